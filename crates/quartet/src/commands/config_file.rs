//! Finds the configuration file of this machine's node: by `--config`, by `QUARTET_CONFIG`, or where the package installs it.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::bail;
use clap::Args;

use super::ownership;
use crate::dev::directory::{self, ClusterDirectory};

/// Where the package installs the configuration file.
pub(super) const INSTALLED: &str = "/etc/quartet/quartet.toml";

/// The flag of commands that work on one node.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct ConfigFile {
    /// Configuration file of the node [default: the file in QUARTET_CONFIG, else /etc/quartet/quartet.toml]
    #[arg(short, long, value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
}

impl ConfigFile {
    /// The file. If there is none, the command line is wrong.
    pub(super) fn path(&self) -> anyhow::Result<PathBuf> {
        if let Some(path) = find(self.config.as_deref())? {
            return Ok(path);
        }
        let advice = match of_local_cluster() {
            Some(path) => format!(", as --config {}", path.display()),
            None => "; `quartet dev` runs a cluster without one".to_owned(),
        };
        let text = format!("there is no {INSTALLED}; name a configuration with --config FILE{advice}\n");
        Err(clap::Error::raw(clap::error::ErrorKind::MissingRequiredArgument, text).into())
    }
}

/// The file of the flag, of the environment, or of the package.
pub(super) fn find(flag: Option<&Path>) -> anyhow::Result<Option<PathBuf>> {
    match flag.map(Path::to_owned).or_else(of_environment) {
        Some(path) => Ok(Some(path)),
        None => installed(),
    }
}

pub(super) fn of_environment() -> Option<PathBuf> {
    std::env::var_os("QUARTET_CONFIG").map(PathBuf::from)
}

/// The file of the first node that `quartet dev` has made in this directory.
pub(super) fn of_local_cluster() -> Option<PathBuf> {
    Some(ClusterDirectory::new(Path::new(directory::DEFAULT)).configuration(1)).filter(|path| path.exists())
}

/// The file of the package, if it is there.
pub(super) fn installed() -> anyhow::Result<Option<PathBuf>> {
    match File::open(INSTALLED).map_err(|error| error.kind()) {
        Err(ErrorKind::NotFound) => Ok(None),
        // Its directory is closed on purpose, since keys are kept there.
        Err(ErrorKind::PermissionDenied) => bail!(
            "{INSTALLED}: user {} may not read it; write sudo -u quartet before the command",
            ownership::this_user()
        ),
        Ok(_) | Err(_) => Ok(Some(INSTALLED.into())),
    }
}

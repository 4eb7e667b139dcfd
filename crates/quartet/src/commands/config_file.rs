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
    /// The path of the configuration file. Returns a usage error if none is found.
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

/// Returns the configuration path from `--config`, else from `QUARTET_CONFIG`, else the package's file if it exists.
pub(super) fn find(flag: Option<&Path>) -> anyhow::Result<Option<PathBuf>> {
    match flag.map(Path::to_owned).or_else(of_environment) {
        Some(path) => Ok(Some(path)),
        None => installed(),
    }
}

pub(super) fn of_environment() -> Option<PathBuf> {
    std::env::var_os("QUARTET_CONFIG").map(PathBuf::from)
}

/// The configuration file of the first node of a `quartet dev` cluster in the current directory, if it exists.
pub(super) fn of_local_cluster() -> Option<PathBuf> {
    Some(ClusterDirectory::new(Path::new(directory::DEFAULT)).configuration(1)).filter(|path| path.exists())
}

/// The path of the configuration file that the package installs, if that file exists.
pub(super) fn installed() -> anyhow::Result<Option<PathBuf>> {
    match File::open(INSTALLED).map_err(|error| error.kind()) {
        Err(ErrorKind::NotFound) => Ok(None),
        // `/etc/quartet` is closed to other users on purpose, because it holds private keys.
        Err(ErrorKind::PermissionDenied) => bail!(
            "{INSTALLED}: user {} may not read it; write sudo -u quartet before the command",
            ownership::this_user()
        ),
        Ok(_) | Err(_) => Ok(Some(INSTALLED.into())),
    }
}

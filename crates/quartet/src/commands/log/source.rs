//! The flags that select the data directory whose Raft log is read.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use quartet_configuration::{Config, Overrides};
use quartet_edge::limits::open_files;
use quartet_replica::DiskInspector;

use crate::commands::config_file;
use crate::commands::style::WARNING;

#[derive(Args, Clone, Debug, Default)]
#[group(multiple = false)]
pub(super) struct LogSource {
    /// Configuration file of the node whose disk is read [default: the file in QUARTET_CONFIG, else /etc/quartet/quartet.toml]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    /// Data directory of the node (node.data_dir), or a copy of it
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

impl LogSource {
    /// Opens the log. Faults of the disk are printed on standard error.
    pub(super) fn open(&self) -> anyhow::Result<DiskInspector> {
        let dir = match &self.data_dir {
            Some(dir) => dir.clone(),
            None => {
                let file = config_file::find(self.config.as_deref())?.context(
                    "name the node whose log is read: its configuration with --config FILE, or its data with --data-dir DIR",
                )?;
                Config::load(&file, Overrides::of_process(&[]))?.node.data_dir
            }
        };
        // Raise the open-file limit, because all files of the databases are kept open.
        open_files::raise_limit();
        let look = DiskInspector::open(&dir).with_context(|| format!("{} cannot be read", dir.display()))?;
        for fault in look.faults() {
            super::line::print_note(format_args!("{WARNING}{fault}{WARNING:#}"))?;
        }
        Ok(look)
    }
}

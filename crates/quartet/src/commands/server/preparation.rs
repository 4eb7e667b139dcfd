//! Offline changes to the data directory whose need only a running node can detect: restoring an import, promoting a site, and rejoining a
//! cluster.
//!
//! The node re-executes itself under the same process id, and makes the change before it starts. So it needs no supervisor and no operator
//! at the machine.

use std::env;
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::Context;
use quartet_configuration::Config;
use quartet_replica::Error;

use crate::commands::site::rejoin;
use crate::system;

/// The environment variable that tells the re-executed process which `Preparation` to run. A flag could be copied from `ps` by mistake, and
/// the node would take over a second time.
const VARIABLE: &str = "QUARTET_STARTED_ANEW";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Preparation {
    /// Restore the state that `quartet import` has written. All seed nodes are empty, and this node has the import's backup.
    RestoreImport,
    /// Form a new cluster from this node's disk. The named standby site was promoted, and this node has its newest log.
    TakeOver(String),
    /// Leave the old cluster, and join the cluster that has replaced it.
    Rejoin,
}

impl Preparation {
    /// Returns the preparation for which this process has re-executed itself, or `None` on a normal start.
    pub(super) fn due() -> Option<Self> {
        let value = env::var(VARIABLE).ok()?;
        let site = value.splitn(3, ' ').nth(2)?.to_owned();
        [Self::RestoreImport, Self::TakeOver(site), Self::Rejoin].into_iter().find(|one| one.value() == value)
    }

    /// Returns the preparation that the replica's stop error asks for, or `None` for an ordinary error.
    pub(super) fn after(error: &Error, site: &str) -> Option<Self> {
        match error {
            Error::FirstStateWaits(_) if Self::due() != Some(Self::RestoreImport) => {
                Some(Self::RestoreImport)
            }
            Error::TakesOver(site) => Some(Self::TakeOver(site.clone())),
            Error::Follows => Some(Self::Rejoin),
            // A disk of 0.5.0 has a fence if this node's own site was promoted.
            Error::Fenced(fence) if fence.by.promoted_site() == Some(site) => Some(Self::Rejoin),
            _ => None,
        }
    }

    fn value(&self) -> String {
        let (name, site) = match self {
            Self::RestoreImport => ("RestoreImport", ""),
            Self::TakeOver(site) => ("TakeOver", site.as_str()),
            Self::Rejoin => ("Rejoin", ""),
        };
        format!("{name} {} {site}", std::process::id())
    }

    /// Re-executes this program so that it runs the preparation. Returns only if `exec` fails.
    pub(super) fn start_anew(self) -> anyhow::Error {
        let error = match system::this_program() {
            Ok(program) => {
                Command::new(program).args(env::args_os().skip(1)).env(VARIABLE, self.value()).exec()
            }
            Err(error) => error,
        };
        let command = match self {
            Self::RestoreImport => "backup restore",
            Self::TakeOver(_) => "cluster recover",
            Self::Rejoin => "site rejoin",
        };
        anyhow::anyhow!("this node cannot start anew: {error}; use `quartet {command}` instead")
    }

    pub(super) async fn run(self, config: &Config, import: &Path) -> anyhow::Result<()> {
        let replica = config.for_node().replica;
        match self {
            Self::RestoreImport => {
                let failed = || {
                    format!(
                        "{} has the state of an import; fix it, or remove it to begin empty",
                        import.display()
                    )
                };
                quartet_replica::restore(&replica, File::open(import).with_context(failed)?)
                    .await
                    .with_context(failed)?;
                tracing::info!("{} is restored; remove it once the cluster works", import.display());
            }
            Self::TakeOver(site) => {
                let new = quartet_replica::take_over(&replica, &site).await?;
                tracing::warn!(
                    damaged_messages = new.disk.lost.numbers.len(),
                    "this is {} now; when the cluster is well, delete {}",
                    new.identity,
                    new.aside.display()
                );
            }
            Self::Rejoin => {
                rejoin::leave_old_cluster(config).await?.iter().for_each(|line| tracing::warn!("{line}"))
            }
        }
        Ok(())
    }
}

//! Work that only a running node can decide on, and that needs the data directory for itself.
//!
//! The node starts anew for it, under the same process id. So it needs no supervisor, and nobody at the machine.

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

/// Tells the new start what to do. A flag could be copied from `ps`, and the node would take over a second time.
const VARIABLE: &str = "QUARTET_STARTED_ANEW";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Preparation {
    /// All seeds are empty, and this is the first node of an import.
    RestoreImport,
    /// This site is promoted, and this node has the newest log.
    TakeOver(String),
    /// The node joins the cluster that has taken the place of its own.
    Rejoin,
}

impl Preparation {
    /// The preparation that this start is for.
    pub(super) fn due() -> Option<Self> {
        let value = env::var(VARIABLE).ok()?;
        let site = value.splitn(3, ' ').nth(2)?.to_owned();
        [Self::RestoreImport, Self::TakeOver(site), Self::Rejoin].into_iter().find(|one| one.value() == value)
    }

    /// The preparation for which the replica has stopped.
    pub(super) fn after(error: &Error, site: &str) -> Option<Self> {
        match error {
            Error::FirstStateWaits(_) if Self::due() != Some(Self::RestoreImport) => {
                Some(Self::RestoreImport)
            }
            Error::TakesOver(site) => Some(Self::TakeOver(site.clone())),
            Error::Follows => Some(Self::Rejoin),
            // A fence of 0.5.0.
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

    /// Returns only if that fails.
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

//! The first settings of a new cluster: those of the configuration, and the newest cluster version that all seeds know.
//!
//! ```text
//!   the cluster is formed ─► noted on the first seed's disk ─► Raft starts ─► proposed until in force ─► the note is removed
//!                                                                                ▲
//!                            a restart finds the note ─► its boot is live ───────┘
//! ```
//!
//! The first seed serves clients only when both are in force. So they are in force once all nodes serve clients, and they are not lost if
//! the process ends early.

use std::sync::atomic::Ordering;

use quartet_broker::{ClusterCommand, Configure, Settings};
use quartet_raft_log::RaftLog;

use crate::Error;
use crate::disk::data_directory::FIRST_RULES_SLOT;
use crate::formed::Formed;
use crate::members::upgrade;
use crate::proposing::gates::Gates;

/// The format of the note. The cluster version follows this byte. The note is empty when nothing is left to do.
const VERSION: u8 = 1;

/// The cluster version that still has to be put in force together with the first settings.
///
/// # Errors
/// [`Error::Log`].
pub(crate) fn noted(log: &RaftLog) -> Result<Option<u16>, Error> {
    let note = log.slot(FIRST_RULES_SLOT)?.unwrap_or_default();
    Ok(match note[..] {
        [VERSION, high, low] => Some(u16::from_be_bytes([high, low])),
        // Written by a later release, which will read it again.
        _ => None,
    })
}

/// Writes the note to disk; durable when this returns.
///
/// # Errors
/// [`Error::Log`].
pub(crate) async fn note(formed: &Formed, gates: &Gates, cluster_version: u16) -> Result<(), Error> {
    gates.first_rules.store(true, Ordering::Release);
    let [high, low] = cluster_version.to_be_bytes();
    Ok(formed.log.save_slot(FIRST_RULES_SLOT, &[VERSION, high, low]).await?)
}

/// Puts the settings and the cluster version in force, and removes the note.
///
/// # Errors
/// [`Error::Stopped`], [`Error::Log`].
pub(crate) async fn put_in_force(formed: &Formed, gates: &Gates, cluster_version: u16) -> Result<(), Error> {
    // In this order: a setting counts only once its cluster version is in force.
    upgrade::propose(formed, cluster_version).await?;
    propose_settings(formed, cluster_version).await?;
    gates.first_rules.store(false, Ordering::Release);
    Ok(formed.log.save_slot(FIRST_RULES_SLOT, &[]).await?)
}

/// Proposes the settings until settings are in force: these, or those that an operator has set since, which must not be overwritten.
async fn propose_settings(formed: &Formed, cluster_version: u16) -> Result<(), Error> {
    let (settings, none) =
        (formed.config.settings.clone().for_formation(cluster_version), Settings::default());
    if settings == none {
        return Ok(());
    }
    let first = ClusterCommand::Configure(Configure::new(settings, cluster_version));
    formed.propose_until(&first, |broker| *broker.settings() != none).await
}

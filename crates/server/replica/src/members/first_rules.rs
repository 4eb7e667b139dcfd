//! The first settings of a new cluster: those of the configuration, and the newest cluster version that all seeds know.
//!
//! ```text
//!   the cluster is formed ─► noted on the first seed's disk ─► Raft starts ─► proposed until in force ─► the note is removed
//!                                                                                ▲
//!                            a restart finds the note ─► its boot is live ───────┘
//! ```
//!
//! The first seed serves clients only once the settings and the cluster version are in force. So both apply by the time all nodes serve
//! clients, and they are not lost if the process ends early.

use std::sync::atomic::Ordering;

use quartet_broker::{ClusterCommand, Configure, Settings};
use quartet_raft_log::RaftLog;

use crate::Error;
use crate::disk::data_directory::FIRST_RULES_SLOT;
use crate::formed::Formed;
use crate::members::upgrade;
use crate::proposing::gates::Gates;

/// The format version of the on-disk note that the first settings are pending. The cluster version follows this byte. The note is emptied
/// when they are in force.
const VERSION: u8 = 1;

/// The cluster version that still has to be put in force together with the first settings.
///
/// # Errors
/// [`Error::Log`] if the note cannot be read.
pub(crate) fn noted(log: &RaftLog) -> Result<Option<u16>, Error> {
    let note = log.slot(FIRST_RULES_SLOT)?.unwrap_or_default();
    Ok(match note[..] {
        [VERSION, high, low] => Some(u16::from_be_bytes([high, low])),
        // The note is empty, or was written by a later release, which will read it again.
        _ => None,
    })
}

/// Durably records that the first settings and `cluster_version` still have to be put in force.
///
/// # Errors
/// [`Error::Log`] if the note cannot be written.
pub(crate) async fn note(formed: &Formed, gates: &Gates, cluster_version: u16) -> Result<(), Error> {
    gates.first_rules.store(true, Ordering::Release);
    let [high, low] = cluster_version.to_be_bytes();
    Ok(formed.log.save_slot(FIRST_RULES_SLOT, &[VERSION, high, low]).await?)
}

/// Puts the settings and the cluster version in force, and removes the note.
///
/// # Errors
/// [`Error::Stopped`] if the replica stops first; [`Error::Log`] if the note cannot be removed.
pub(crate) async fn put_in_force(formed: &Formed, gates: &Gates, cluster_version: u16) -> Result<(), Error> {
    // Upgrade first, because a setting applies only once its cluster version is in force.
    upgrade::propose(formed, cluster_version).await?;
    propose_settings(formed).await?;
    gates.first_rules.store(false, Ordering::Release);
    Ok(formed.log.save_slot(FIRST_RULES_SLOT, &[]).await?)
}

/// Proposes the configured settings until others than those of an empty state are in force. An operator may have set others since, and
/// those must not be overwritten.
async fn propose_settings(formed: &Formed) -> Result<(), Error> {
    // The cluster may have been upgraded since the note was written.
    let cluster_version = formed.applier.read(|applier| applier.broker.cluster_version());
    let settings = formed.config.settings.clone().for_formation(cluster_version);
    let none = Settings::of_empty_state_at(cluster_version);
    if settings == none {
        return Ok(());
    }
    let first = ClusterCommand::Configure(Configure::new(settings, cluster_version));
    formed.propose_until(&first, |broker| *broker.settings() != none).await
}

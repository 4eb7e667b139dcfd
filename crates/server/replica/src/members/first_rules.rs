//! The first settings of a new cluster: those of the first seed's configuration, and the newest cluster version that all seeds know.
//!
//! ```text
//!   first seed   the cluster is formed ─► noted on its disk ─► Raft starts ─► proposed until in force ─► the note is removed
//!                                                                                ▲
//!                                     a restart finds the note ─► its boot is live
//!                                                                                ▲
//!   other seeds  Format brings the note ─► their boots are live ─► the first seed is late
//! ```
//!
//! No seed serves clients while it has the note. So the settings hold for the first client on any node, and they are not lost if the first
//! seed ends early.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quartet_broker::{Broker, ClusterCommand, Configure, Settings};
use quartet_codec::command::{decode_cluster_command, encode_cluster_command};
use quartet_raft_log::RaftLog;
use quartet_replica_core::Input;

use crate::Error;
use crate::config::Config;
use crate::disk::data_directory::FIRST_RULES_SLOT;
use crate::formed::Formed;
use crate::members::upgrade;
use crate::proposing::gates::Gates;

/// The first byte of the first seed's note that the first settings are pending. The cluster version follows. The note is emptied when they
/// are in force.
const OWN: u8 = 1;

/// The first byte of another seed's note. The cluster version follows, and then the command with the settings, if one is needed.
const TOLD: u8 = 2;

/// How long another seed leaves it to the first. Two proposals are harmless, unless an operator changes the settings between them.
const PATIENCE: Duration = Duration::from_secs(5);

/// What still has to be put in force.
pub(crate) enum Pending {
    /// On the first seed: this cluster version, and the settings of its configuration.
    Own(u16),
    /// On another seed: what the first one has sent.
    Told { cluster_version: u16, settings: Option<Box<ClusterCommand>> },
}

/// Reads the note.
///
/// # Errors
/// [`Error::Log`] if the note cannot be read.
pub(crate) fn noted(log: &RaftLog) -> Result<Option<Pending>, Error> {
    let note = log.slot(FIRST_RULES_SLOT)?.unwrap_or_default();
    Ok(match note[..] {
        [OWN, high, low] => Some(Pending::Own(u16::from_be_bytes([high, low]))),
        [TOLD, high, low, ref command @ ..] => Some(Pending::Told {
            cluster_version: u16::from_be_bytes([high, low]),
            settings: decode_cluster_command(Bytes::copy_from_slice(command)).ok().map(Box::new),
        }),
        // The note is empty, or was written by a later release, which will read it again.
        _ => None,
    })
}

/// The note that the first seed sends to the others.
pub(crate) fn note_for_others(config: &Config, cluster_version: u16) -> Bytes {
    let [high, low] = cluster_version.to_be_bytes();
    let mut note = BytesMut::from(&[TOLD, high, low][..]);
    if let Some(command) = first_settings(config, cluster_version) {
        encode_cluster_command(&command, &mut note);
    }
    note.freeze()
}

/// On the first seed: durably records that the first settings and `cluster_version` still have to be put in force.
///
/// # Errors
/// [`Error::Log`] if the note cannot be written.
pub(crate) async fn note(formed: &Formed, gates: &Gates, cluster_version: u16) -> Result<(), Error> {
    gates.first_rules.store(true, Ordering::Release);
    let [high, low] = cluster_version.to_be_bytes();
    Ok(formed.log.save_slot(FIRST_RULES_SLOT, &[OWN, high, low]).await?)
}

/// Puts the settings and the cluster version in force, unless another seed does, and removes the note.
///
/// # Errors
/// [`Error::Stopped`] if the replica stops first; [`Error::Log`] if the note cannot be removed.
pub(crate) async fn put_in_force(formed: &Formed, gates: &Gates, pending: Pending) -> Result<(), Error> {
    // Upgrade first, because a setting applies only once its cluster version is in force.
    let settings = match pending {
        Pending::Own(cluster_version) => {
            upgrade::propose(formed, cluster_version).await?;
            // The cluster may have been upgraded since the note was written.
            first_settings(&formed.config, formed.applier.read(|applier| applier.broker.cluster_version()))
        }
        Pending::Told { cluster_version, settings } => {
            let is_in_force = |broker: &Broker| {
                broker.cluster_version() >= cluster_version && (settings.is_none() || has_settings(broker))
            };
            let in_force = formed.wait_for_state(|broker| is_in_force(broker).then_some(()));
            tokio::time::timeout(PATIENCE, in_force).await.ok();
            upgrade::propose(formed, cluster_version).await?;
            settings.map(|command| *command)
        }
    };
    if let Some(settings) = settings {
        formed.propose_until(&settings, has_settings).await?;
    }
    gates.first_rules.store(false, Ordering::Release);
    formed.member.tell(Input::GateOpened);
    Ok(formed.log.save_slot(FIRST_RULES_SLOT, &[]).await?)
}

/// The command with the configured settings. `None` if an empty state has them anyway.
fn first_settings(config: &Config, cluster_version: u16) -> Option<ClusterCommand> {
    let settings = config.settings.clone().known_to(cluster_version);
    let is_needed = settings != Settings::of_empty_state_at(cluster_version);
    is_needed.then(|| ClusterCommand::Configure(Configure::new(settings, cluster_version)))
}

/// Whether other settings than those of an empty state are in force. They may be an operator's, and those must not be overwritten.
fn has_settings(broker: &Broker) -> bool {
    *broker.settings() != Settings::of_empty_state_at(broker.cluster_version())
}

//! The replicated state of the cluster itself: time, version, settings, digest votes, and each node's applied proposals.

pub(crate) mod command_stream;
pub(crate) mod sites;
pub(crate) mod value_dates;
pub(crate) mod votes;

use alloc::collections::BTreeMap;

use crate::mutant;
use crate::stores::cluster::command_stream::ProposalCursors;
use crate::stores::cluster::sites::SiteState;
use crate::stores::cluster::votes::Votes;
use crate::values::calendar::Calendar;
use crate::values::capability::Capability;
use crate::values::connection_id::Origin;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;
use crate::values::message::id::{Era, MessageId};
use crate::values::mutants::Mutants;
use crate::values::settings::Settings;
use crate::values::timestamp::{LogIndex, Timestamp};

/// Cluster-wide values, such as time and settings, which all other parts of the state read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterState {
    pub(crate) seed: u64,
    pub(crate) cluster_version: u16,
    pub(crate) settings: Settings,
    pub(crate) index: LogIndex,
    pub(crate) time: Timestamp,
    pub(crate) calendar: Calendar,
    /// The prefix of new message ids. It changes with each restore, recovery or promotion. `None` before cluster version 6.
    pub(crate) era: Option<Era>,
    pub(crate) proposal_cursors: ProposalCursors,
    /// The boots (runs of a node) that have ended while sessions still refer to their connections, each with its end time.
    pub(crate) ended_boots: BTreeMap<Origin, Timestamp>,
    pub(crate) votes: Votes,
    pub(crate) sites: SiteState,
    /// The bugs that a test has planted.
    pub(crate) mutants: Mutants,
}

impl ClusterState {
    /// The wall-clock date that corresponds to the current replicated time.
    pub(crate) fn date(&self) -> Timestamp {
        self.calendar.due_date(self.time)
    }

    pub(crate) fn has(&self, capability: Capability) -> bool {
        capability.is_in(self.cluster_version)
    }

    /// The id of a new message that is stored under this handle. `None` before cluster version 6.
    pub(crate) fn message_id(&self, handle: MessageHandle) -> Option<MessageId> {
        self.era
            .filter(|_| !mutant!(self.mutants, IdFollowsHandle))
            .map(|era| MessageId { era, number: handle.number() })
    }

    /// Chooses a new era (the prefix of message ids). `now` is hashed in, so that two restores of one backup get different eras.
    pub(crate) fn begin_era(&mut self, now: Timestamp) {
        if self.has(Capability::LastingIds) && (self.era.is_none() || !mutant!(self.mutants, IdsReused)) {
            let earlier = self.era.map(|era| era.0.get());
            let hash = DigestHasher::new(DigestKind::Header)
                .word(self.seed)
                .optional(earlier)
                .word(self.index.0)
                .word(now.0);
            self.era = Some(Era::of_hash(hash));
        }
    }
}

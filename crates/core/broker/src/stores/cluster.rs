//! What the state knows of the cluster: boots and their numbered streams, time, cluster version, settings and votes.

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

/// The part of the state that all others read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClusterState {
    pub(crate) seed: u64,
    pub(crate) cluster_version: u16,
    pub(crate) settings: Settings,
    pub(crate) index: LogIndex,
    pub(crate) time: Timestamp,
    pub(crate) calendar: Calendar,
    /// The first part of the ids of new messages.
    pub(crate) era: Option<Era>,
    pub(crate) proposal_cursors: ProposalCursors,
    /// Boots that have ended while sessions still name them as owner, and when they ended.
    pub(crate) ended_boots: BTreeMap<Origin, Timestamp>,
    pub(crate) votes: Votes,
    pub(crate) sites: SiteState,
    /// Guards removed by a test.
    pub(crate) mutants: Mutants,
}

impl ClusterState {
    pub(crate) fn date(&self) -> Timestamp {
        self.calendar.due_date(self.time)
    }

    pub(crate) fn has(&self, capability: Capability) -> bool {
        capability.is_in(self.cluster_version)
    }

    /// The id of a message that is first stored under this handle.
    pub(crate) fn message_id(&self, handle: MessageHandle) -> Option<MessageId> {
        self.era
            .filter(|_| !mutant!(self.mutants, IdFollowsHandle))
            .map(|era| MessageId { era, number: handle.number() })
    }

    /// `now` tells two restores of one backup apart.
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

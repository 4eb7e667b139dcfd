//! The replicated state of the cluster itself: time, version, settings, and each node's state hashes and last applied command.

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
use crate::values::old_rule::OldRule;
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
    /// A value that goes into every new message id. It changes with each restore, recovery or failover to a standby site, so that ids do
    /// not repeat. `None` before cluster version 6.
    pub(crate) era: Option<Era>,
    pub(crate) proposal_cursors: ProposalCursors,
    /// The node incarnations that have stopped or were declared down, each with its end time. An entry stays until all of its connections
    /// are detached from their sessions.
    pub(crate) ended_boots: BTreeMap<Origin, Timestamp>,
    pub(crate) votes: Votes,
    pub(crate) sites: SiteState,
    /// The deliberate bugs that are enabled to check that the tests detect them. Always empty in production.
    pub(crate) mutants: Mutants,
}

impl ClusterState {
    /// The current wall-clock date: the timestamp of the last log entry, adjusted by the cluster's clock correction.
    pub(crate) fn date(&self) -> Timestamp {
        self.calendar.due_date(self.time)
    }

    pub(crate) fn has(&self, capability: Capability) -> bool {
        capability.is_in(self.cluster_version)
    }

    /// Whether this state is so old that it follows `rule`. That is true only during a replay.
    pub(crate) fn replays(&self, rule: OldRule) -> bool {
        rule.holds_at(self.cluster_version)
    }

    /// Derives the unique id that subscribers can see from a new message's key in the store. `None` before cluster version 6.
    pub(crate) fn message_id(&self, handle: MessageHandle) -> Option<MessageId> {
        self.era
            .filter(|_| !mutant!(self.mutants, IdFollowsHandle))
            .map(|era| MessageId { era, number: handle.number() })
    }

    /// Chooses a new prefix for message ids, so that a restored cluster does not repeat the ids of the original. `now` is hashed in, so
    /// that two restores of one backup get different prefixes.
    pub(crate) fn begin_era(&mut self, now: Timestamp) {
        if !self.replays(OldRule::BeforeLastingIds)
            && (self.era.is_none() || !mutant!(self.mutants, IdsReused))
        {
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

//! What the state knows of the cluster: boots and their numbered streams, time, cluster version, settings and votes.

pub(crate) mod calendar;
pub(crate) mod cluster_version;
pub(crate) mod connection_id;
pub(crate) mod limit;
pub(crate) mod node_removal;
pub(crate) mod settings;
pub(crate) mod sites;
pub(crate) mod stream;
pub(crate) mod timestamp;
pub(crate) mod value_dates;
pub(crate) mod votes;

use alloc::collections::BTreeMap;

use crate::cluster::stream::ProposalCursors;
use crate::cluster::votes::Votes;
use crate::session::Session;
use crate::{Calendar, ConnectionId, LogIndex, Mutants, Origin, Settings, Timestamp};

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
    pub(crate) era: Option<crate::Era>,
    pub(crate) proposal_cursors: ProposalCursors,
    /// Boots that have ended while sessions still name them as owner, and when they ended.
    pub(crate) ended_boots: BTreeMap<Origin, Timestamp>,
    pub(crate) votes: Votes,
    pub(crate) sites: sites::SiteState,
    /// Guards removed by a test.
    pub(crate) mutants: Mutants,
}

impl ClusterState {
    pub(crate) fn date(&self) -> Timestamp {
        self.calendar.due_date(self.time)
    }

    /// The session's connection, if its boot is alive. Only such a connection can receive packets.
    pub(crate) fn live(&self, session: &Session) -> Option<ConnectionId> {
        session.connection.filter(|connection| self.proposal_cursors.alive(connection.origin()))
    }
}

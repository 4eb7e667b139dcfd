//! What a leader and a follower tell each other with each heartbeat. It does not pass the log: it has to work when the log does not.

use alloc::collections::BTreeMap;
use core::time::Duration;

use quartet_broker::{LogIndex, NodeId, Timestamp};

use crate::Moment;
use crate::leader::clock::later;

/// How one node is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vitals {
    /// How long entries have lately waited there until they were applied.
    pub lag: Duration,
    /// How long none of the node's own proposals has been applied, or its calls to the leader have failed.
    pub stall: Duration,
    /// The node serves clients, and has disk and memory.
    pub is_fit: bool,
    /// How long the node has been out of service while its boot is live.
    pub out_for: Duration,
    /// From a leader: whether a majority is fit without the node that is told. `None` while that is not known.
    pub is_spared: Option<bool>,
    /// The node has lately handed the leadership over for a fault of its own, and does not want it back.
    pub declines_lead: bool,
    /// From a leader: the log is to be kept from here on, for a standby.
    pub standby_reached: Option<LogIndex>,
    /// The node's wall clock.
    pub wall: Timestamp,
}

/// The recent vitals of the other members. A release before 0.5.0 has none.
#[derive(Debug, Default)]
pub(crate) struct PeerVitals(BTreeMap<NodeId, (Vitals, Moment)>);

impl PeerVitals {
    pub(crate) fn hear(&mut self, node: NodeId, vitals: Vitals, now: Moment) {
        self.0.insert(node, (vitals, now));
    }

    pub(crate) fn forget_older(&mut self, age: Duration, now: Moment) {
        self.0.retain(|_, (_, heard)| now - *heard < age);
    }

    pub(crate) fn of(&self, node: NodeId) -> Option<Vitals> {
        self.0.get(&node).map(|(vitals, _)| *vitals)
    }

    /// What the wall clock of a node shows by now.
    pub(crate) fn wall_of(&self, node: NodeId, now: Moment) -> Option<Timestamp> {
        self.0.get(&node).map(|(vitals, heard)| later(vitals.wall, now - *heard))
    }
}

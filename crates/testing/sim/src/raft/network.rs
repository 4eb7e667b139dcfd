//! The simulated network between Raft servers. It loses, delays, duplicates and reorders messages, and can be partitioned in one or both
//! directions.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;
use quartet_broker::NodeId;

use crate::raft::Raft;
use crate::raft::storage::Storage;
use crate::seed::Random;

/// The maximum number of messages in flight; beyond it, the oldest is lost. It is high enough that some messages arrive several terms late.
const ON_THE_WAY: usize = 96;

/// A Raft message in flight between two servers.
#[derive(Clone)]
pub(crate) struct Envelope {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// The request or response, kept only to print it in the run's trace.
    pub(crate) content: Arc<dyn Debug + Send + Sync>,
    /// Creates the task that handles the message at the receiving server.
    pub(super) arrive: Arc<dyn Fn(Raft, Storage) -> BoxFuture<'static, ()> + Send + Sync>,
}

/// The faults of the network, in percent of messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Weather {
    pub(crate) lost: usize,
    pub(crate) repeated: usize,
    pub(crate) reordered: usize,
}

/// The simulated network: the messages in flight, the fault rates and the partitions.
pub(crate) struct RaftNetwork {
    weather: Weather,
    messages: Vec<Envelope>,
    /// Directions (from, to) in which no message arrives.
    cut: BTreeSet<(NodeId, NodeId)>,
    is_calm: bool,
}

impl RaftNetwork {
    pub(crate) fn new(weather: Weather) -> Self {
        Self { weather, messages: Vec::new(), cut: BTreeSet::new(), is_calm: false }
    }

    pub(crate) fn send(&mut self, envelope: Envelope) {
        if self.messages.len() == ON_THE_WAY {
            self.messages.remove(0);
        }
        self.messages.push(envelope);
    }

    /// Picks the next message to deliver. `None` if none is in flight, or if the chosen one is lost or blocked by a partition.
    pub(crate) fn next(&mut self, random: &mut Random) -> Option<Envelope> {
        if self.messages.is_empty() {
            return None;
        }
        let at = match random.chance(self.weather.reordered) {
            true => random.below(self.messages.len()),
            false => 0,
        };
        if random.chance(self.weather.repeated) {
            return self.messages.get(at).filter(|found| !self.is_cut(found.from, found.to)).cloned();
        }
        let envelope = self.messages.remove(at);
        let lost = random.chance(self.weather.lost) || self.is_cut(envelope.from, envelope.to);
        (!lost).then_some(envelope)
    }

    /// Whether no message is on its way.
    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Whether a partition blocks the messages from `from` to `to`.
    pub(crate) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Adds a partition that isolates the leader, one random server or a random group, in one or both directions.
    pub(crate) fn partition(&mut self, servers: &[NodeId], leader: Option<NodeId>, random: &mut Random) {
        let one_way = random.chance(40);
        let inside: BTreeSet<NodeId> = match (random.below(4), leader) {
            (0 | 1, Some(leader)) => BTreeSet::from([leader]),
            (0..3, _) => random.pick(servers).copied().into_iter().collect(),
            _ => servers.iter().copied().filter(|_| random.chance(50)).collect(),
        };
        let outwards = random.chance(50);
        for one in servers {
            for other in servers.iter().filter(|other| inside.contains(one) && !inside.contains(other)) {
                if !one_way || outwards {
                    self.cut.insert((*one, *other));
                }
                if !one_way || !outwards {
                    self.cut.insert((*other, *one));
                }
            }
        }
    }

    /// Heals all partitions.
    pub(crate) fn repair(&mut self) {
        self.cut.clear();
    }

    /// Whether faults have stopped.
    pub(crate) fn is_calm(&self) -> bool {
        self.is_calm
    }

    /// Stops all network faults: from now on, every message arrives once and in order.
    pub(crate) fn calm(&mut self) {
        self.is_calm = true;
        self.repair();
        self.weather = Weather { lost: 0, repeated: 0, reordered: 0 };
    }
}

//! The network between servers: messages are lost, late, repeated and reordered, and directions are cut.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;
use quartet_broker::NodeId;

use crate::raft::Raft;
use crate::raft::storage::Storage;
use crate::seed::Random;

/// Most messages on their way; beyond it the oldest is lost. Enough that some are terms late.
const ON_THE_WAY: usize = 96;

/// A message on its way.
#[derive(Clone)]
pub(crate) struct Envelope {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// For the trace.
    pub(crate) content: Arc<dyn Debug + Send + Sync>,
    /// Makes the task that handles it at its server.
    pub(super) arrive: Arc<dyn Fn(Raft, Storage) -> BoxFuture<'static, ()> + Send + Sync>,
}

/// The faults of the network, in percent of messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Weather {
    pub(crate) lost: usize,
    pub(crate) repeated: usize,
    pub(crate) reordered: usize,
}

/// The network.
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

    /// The next message, if one arrives.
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

    /// Whether no message arrives in this direction.
    pub(crate) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Cuts directions around the leader, around another server, or between two parts of the cluster.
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

    /// Ends all cuts.
    pub(crate) fn repair(&mut self) {
        self.cut.clear();
    }

    /// Whether faults have stopped.
    pub(crate) fn is_calm(&self) -> bool {
        self.is_calm
    }

    /// From now on every message arrives, once and in order.
    pub(crate) fn calm(&mut self) {
        self.is_calm = true;
        self.repair();
        self.weather = Weather { lost: 0, repeated: 0, reordered: 0 };
    }
}

//! The partition fault: blocks the network paths (*wires*) between nodes, in one direction or both, or makes them slow.
//!
//! ```text
//!   alone    one node is cut off from all others                 ring   each node receives nothing from the one before it
//!   deaf     one node receives nothing from the others           slow   all wires of one node are slow
//!   mute     the others receive nothing from one node            lossy  every wire stands still now and then
//!   pair     the wire between two nodes is cut                   apart  all wires are cut
//!   bridge   two groups of nodes are linked through one node only
//! ```
//!
//! A blocked path either drops packets silently or resets connections, as firewalls do.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use super::{FaultContext, Nemesis};
use crate::brokers::BrokerAction;
use crate::cluster::{WireState, Wires};

/// The usual duration of a partition, in milliseconds.
const SHORT: std::ops::Range<u64> = 500..7_000;

/// The duration of an occasional long partition, in milliseconds. It is long enough for the cluster to declare a node dead.
const LONG: std::ops::Range<u64> = 10_500..14_000;

#[derive(Clone, Copy, Debug)]
enum Shape {
    Alone,
    Deaf,
    Mute,
    Pair,
    Ring,
    Bridge,
    Apart,
    Slow(Duration),
    Lossy,
}

struct Partition {
    shape: Shape,
    node: usize,
    other: usize,
    of: usize,
    cut: WireState,
    lasts: Duration,
}

pub(super) fn draw(nodes: usize, rng: &mut StdRng) -> Box<dyn Nemesis> {
    let node = rng.random_range(0..nodes);
    let other = (node + rng.random_range(1..nodes.max(2))) % nodes;
    let slow = Duration::from_millis(rng.random_range(20..300));
    let shape = match rng.random_range(0..13) {
        0..3 => Shape::Alone,
        3..5 => Shape::Deaf,
        5..7 => Shape::Mute,
        7 => Shape::Pair,
        8 => Shape::Ring,
        9 => Shape::Apart,
        10 => Shape::Slow(slow),
        11 => Shape::Bridge,
        _ => Shape::Lossy,
    };
    let cut = if rng.random_bool(0.5) { WireState::Silent } else { WireState::Refused };
    Box::new(Partition { shape, node, other, of: nodes, cut, lasts: length(rng) })
}

pub(super) fn length(rng: &mut StdRng) -> Duration {
    let span = if rng.random_bool(0.15) { LONG } else { SHORT };
    Duration::from_millis(rng.random_range(span))
}

impl Partition {
    /// For `Shape::Bridge`, which of the two groups a node is in. `None` for the node that connects them.
    fn side(&self, node: usize) -> Option<bool> {
        let behind = (node + self.of - self.node) % self.of;
        (behind > 0).then_some(behind * 2 <= self.of)
    }

    /// How this partition treats the traffic from node `from` to node `to`.
    fn wire_state(&self, from: usize, to: usize) -> WireState {
        let is_cut = match self.shape {
            Shape::Alone => from == self.node || to == self.node,
            Shape::Deaf => to == self.node,
            Shape::Mute => from == self.node,
            Shape::Pair => [(self.node, self.other), (self.other, self.node)].contains(&(from, to)),
            Shape::Ring => (from + 1) % self.of == to,
            Shape::Bridge => {
                let ends = [self.side(from), self.side(to)];
                matches!(ends, [Some(one), Some(other)] if one != other)
            }
            Shape::Apart => true,
            Shape::Slow(delay) if from == self.node || to == self.node => return WireState::Slow(delay),
            Shape::Slow(_) => false,
            Shape::Lossy => return WireState::Lossy,
        };
        if is_cut { self.cut } else { WireState::Open }
    }
}

impl Nemesis for Partition {
    fn kind(&self) -> &'static str {
        "partition"
    }

    fn said(&self) -> String {
        let node = self.node + 1;
        let what = match self.shape {
            Shape::Alone => format!("node {node} cut off from all others"),
            Shape::Deaf => format!("node {node} receives nothing from other nodes"),
            Shape::Mute => format!("other nodes receive nothing from node {node}"),
            Shape::Pair => format!("the link between nodes {node} and {} is cut", self.other + 1),
            Shape::Ring => "no node receives anything from the one before it".to_owned(),
            Shape::Bridge => format!("two groups of nodes linked through node {node} only"),
            Shape::Apart => "all links between nodes are cut".to_owned(),
            Shape::Slow(delay) => format!("node {node} reached with {} ms of delay", delay.as_millis()),
            Shape::Lossy => "all links between nodes stand still now and then".to_owned(),
        };
        let how = match (self.shape, self.cut) {
            (Shape::Slow(_) | Shape::Lossy, _) => "",
            (_, WireState::Refused) => " (connections reset)",
            _ => " (packets vanish)",
        };
        format!("{what}{how} for {:.1} s", self.lasts.as_secs_f64())
    }

    fn inflict<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        Box::pin(async move {
            if let Some(wires) = context.brokers.wires() {
                wires.set(|from, to| self.wire_state(from, to));
            }
            Ok(())
        })
    }

    fn lasts(&self) -> Duration {
        self.lasts
    }

    fn undo<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        Box::pin(async move {
            context.brokers.wires().map(Wires::heal);
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(shape: Shape) -> Vec<(usize, usize)> {
        let lasts = Duration::from_secs(1);
        let partition = Partition { shape, node: 1, other: 2, of: 3, cut: WireState::Silent, lasts };
        let pairs = (0..3).flat_map(|from| (0..3).map(move |to| (from, to)));
        pairs.filter(|(from, to)| from != to && partition.wire_state(*from, *to) != WireState::Open).collect()
    }

    #[test]
    fn each_partition_shape_affects_exactly_the_expected_node_pairs() {
        assert_eq!(cut(Shape::Alone), [(0, 1), (1, 0), (1, 2), (2, 1)]);
        assert_eq!(cut(Shape::Deaf), [(0, 1), (2, 1)]);
        assert_eq!(cut(Shape::Mute), [(1, 0), (1, 2)]);
        assert_eq!(cut(Shape::Pair), [(1, 2), (2, 1)]);
        assert_eq!(cut(Shape::Ring), [(0, 1), (1, 2), (2, 0)]);
        assert_eq!(cut(Shape::Bridge), [(0, 2), (2, 0)]);
        assert_eq!(cut(Shape::Apart).len(), 6);
        assert_eq!(cut(Shape::Slow(Duration::from_millis(9))), cut(Shape::Alone));
        assert_eq!(cut(Shape::Lossy).len(), 6);
    }
}

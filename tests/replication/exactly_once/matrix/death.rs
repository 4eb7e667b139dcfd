//! The failures that the QoS 2 test matrix injects, and for each failure the nodes that clients use before and after it.

use anyhow::Result;
use quartet_tests::{BOTH, Cluster, Version};

use crate::matrix::CUTS;

/// The failure to inject: which nodes are killed with `kill -9`, and whether they restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Death {
    /// The node with this index is killed and stays down.
    One(usize),
    /// The node with this index is killed, and restarted before any client reconnects.
    OneAndBack(usize),
    /// All nodes are killed at once and then restarted.
    AllAndBack,
    /// No node is killed. Only the clients' connections are cut.
    None,
}

/// How a client ends its old connection if its node is still running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// The client keeps its connection and continues on it.
    Stays,
    /// The client closes the socket normally (TCP FIN).
    Fin,
    /// The client resets the socket (TCP RST).
    Reset,
    /// The old socket stays open while the new connection takes over.
    HalfOpen,
}

/// One test client's route through a failure: its first node (`home`), how it ends that connection, and the node that it reconnects to
/// (`target`).
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) home: usize,
    pub(crate) cut: Cut,
    pub(crate) target: usize,
    pub(crate) version: Version,
}

impl Place {
    /// Formats this combination as a label for use in a client id and a topic.
    pub(crate) fn word(&self) -> String {
        let Self { home, cut, target, version } = self;
        format!("{}-{home}-{cut:?}-{target}", version.word()).to_lowercase()
    }
}

impl Death {
    /// Returns every combination of MQTT version, first node, way of disconnecting and target node to test with this failure.
    pub(crate) fn places(&self, cluster: &Cluster) -> Vec<Place> {
        let mut places = Vec::new();
        for version in BOTH {
            for home in 0..cluster.size() {
                for target in 0..cluster.size() {
                    for cut in self.cuts(home, target) {
                        places.push(Place { home, cut, target, version });
                    }
                }
            }
        }
        places
    }

    fn cuts(&self, home: usize, target: usize) -> Vec<Cut> {
        match *self {
            Self::One(dead) if target == dead => Vec::new(),
            Self::One(dead) | Self::OneAndBack(dead) if home != dead && home == target => {
                vec![Cut::Stays, Cut::Fin]
            }
            Self::OneAndBack(dead) if target != dead => Vec::new(),
            Self::One(_) | Self::OneAndBack(_) | Self::AllAndBack => vec![Cut::Fin],
            // When no node is killed, the nodes are interchangeable, so starting clients on two of them is enough.
            Self::None if home == 2 => Vec::new(),
            Self::None => CUTS.to_vec(),
        }
    }

    /// Kills the nodes. If this failure includes a restart, also restarts them and waits until they accept clients.
    pub(crate) async fn happens(&self, cluster: &mut Cluster) -> Result<()> {
        match *self {
            Self::One(dead) => cluster.kill(dead),
            Self::OneAndBack(dead) => {
                cluster.kill(dead)?;
                cluster.restart(dead)?;
                cluster.node_serves(dead).await
            }
            Self::AllAndBack => {
                cluster.kill_all()?;
                cluster.restart_all().await
            }
            Self::None => Ok(()),
        }
    }

    /// Whether this failure kills `node`, and so ends its connections.
    pub(crate) fn takes(&self, node: usize) -> bool {
        match *self {
            Self::One(dead) | Self::OneAndBack(dead) => node == dead,
            Self::AllAndBack => true,
            Self::None => false,
        }
    }

    /// Returns a node other than `node` that is running after this failure.
    pub(crate) fn another_survivor(&self, cluster: &Cluster, node: usize) -> usize {
        let lives = |other: &usize| *other != node && !matches!(*self, Self::One(dead) if *other == dead);
        (0..cluster.size()).rev().find(lives).unwrap_or(node)
    }
}

/// Returns the index of the first running node.
pub(crate) fn living(cluster: &Cluster) -> usize {
    (0..cluster.size()).find(|node| cluster.pid(*node).is_ok()).unwrap_or_default()
}

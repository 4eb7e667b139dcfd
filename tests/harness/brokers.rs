//! Selects the broker for tests that only use the MQTT protocol.
//!
//! Usually a [`Cluster`] of our own. `QUARTET_TEST_BROKERS=HOST:PORT,…` runs the same tests against other brokers,
//! which shows whether a test asks for more than the standard.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result};

use crate::{Cluster, ClusterOptions};

/// The broker under test, which is reachable at one or more addresses.
#[derive(Clone, Debug)]
pub enum Brokers {
    /// A Quartet cluster that the test has started.
    Ours(Arc<Cluster>),
    /// An external broker at the addresses in `QUARTET_TEST_BROKERS`.
    Theirs(Vec<SocketAddr>),
}

impl Brokers {
    /// Uses the broker in `QUARTET_TEST_BROKERS` if that variable is set, and otherwise starts a new cluster.
    ///
    /// # Errors
    ///
    /// Fails if the cluster does not start, or if `QUARTET_TEST_BROKERS` is not a list of addresses.
    pub async fn find() -> Result<Self> {
        match std::env::var("QUARTET_TEST_BROKERS") {
            Ok(list) => {
                let addresses: Result<Vec<SocketAddr>, _> = list.split(',').map(str::parse).collect();
                Ok(Self::Theirs(addresses.with_context(|| format!("in QUARTET_TEST_BROKERS=`{list}`"))?))
            }
            Err(_) => Ok(Self::Ours(Arc::new(Cluster::start_with(ClusterOptions::patient()).await?))),
        }
    }

    /// Returns the address of node `turn`, modulo the number of nodes.
    pub fn address(&self, turn: usize) -> SocketAddr {
        match self {
            Self::Ours(cluster) => cluster.address(turn % cluster.size()),
            Self::Theirs(addresses) => addresses[turn % addresses.len()],
        }
    }

    /// Whether the broker is a Quartet cluster started by the test, so that Quartet's limits apply.
    pub fn are_ours(&self) -> bool {
        matches!(self, Self::Ours(_))
    }
}

//! The brokers for tests of the protocol alone.
//!
//! Usually a [`Cluster`] of our own. `QUARTET_TEST_BROKERS=HOST:PORT,…` runs the same tests against other brokers,
//! which shows whether a test asks for more than the standard.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result};

use crate::{Cluster, ClusterOptions};

/// One or more addresses of one broker.
#[derive(Clone, Debug)]
pub enum Brokers {
    /// A cluster of ours.
    Ours(Arc<Cluster>),
    /// Another broker.
    Theirs(Vec<SocketAddr>),
}

impl Brokers {
    /// The brokers of the environment, otherwise a new cluster.
    ///
    /// # Errors
    ///
    /// The cluster does not serve, or the environment is not a list of addresses.
    pub async fn find() -> Result<Self> {
        match std::env::var("QUARTET_TEST_BROKERS") {
            Ok(list) => {
                let addresses: Result<Vec<SocketAddr>, _> = list.split(',').map(str::parse).collect();
                Ok(Self::Theirs(addresses.with_context(|| format!("in QUARTET_TEST_BROKERS=`{list}`"))?))
            }
            Err(_) => Ok(Self::Ours(Arc::new(Cluster::start_with(ClusterOptions::patient()).await?))),
        }
    }

    /// An address, the nodes in turn.
    pub fn address(&self, turn: usize) -> SocketAddr {
        match self {
            Self::Ours(cluster) => cluster.address(turn % cluster.size()),
            Self::Theirs(addresses) => addresses[turn % addresses.len()],
        }
    }

    /// Whether it is our own broker, so that our limits apply.
    pub fn are_ours(&self) -> bool {
        matches!(self, Self::Ours(_))
    }
}

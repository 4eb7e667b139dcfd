//! The brokers under test, as faults and clients see them.
//!
//! There are three kinds: a cluster that this program starts, running brokers with commands for their faults, and the
//! test double. Nodes are counted from 0 in the code and from 1 in the output.

use futures::future::BoxFuture;

use crate::Error;
use crate::cluster::{LocalCluster, Wires};

/// An action on a node; the future ends when the action is complete.
pub type BrokerAction<'a> = BoxFuture<'a, Result<(), Error>>;

/// The actions that brokers support.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Abilities {
    /// [`Brokers::kill`] and [`Brokers::start`].
    pub kill: bool,
    /// [`Brokers::stop`]; `start` starts the node again.
    pub stop: bool,
    /// [`Brokers::pause`] and [`Brokers::resume`].
    pub pause: bool,
    /// [`Brokers::isolate`] and [`Brokers::rejoin`].
    pub isolate: bool,
}

/// The brokers under test.
pub trait Brokers: Send + Sync {
    /// The address for clients of each node, as host and port.
    fn addresses(&self) -> Vec<String>;

    /// The supported actions.
    fn abilities(&self) -> Abilities;

    /// Kills a node's process.
    fn kill(&self, node: usize) -> BrokerAction<'_>;

    /// Stops a node in order.
    fn stop(&self, node: usize) -> BrokerAction<'_>;

    /// Starts a node that was killed or stopped.
    fn start(&self, node: usize) -> BrokerAction<'_>;

    /// Suspends a node's process.
    fn pause(&self, node: usize) -> BrokerAction<'_>;

    /// Resumes a suspended process.
    fn resume(&self, node: usize) -> BrokerAction<'_>;

    /// Cuts a node off from the other nodes. Brokers that have [`Brokers::wires`] do not need it.
    fn isolate(&self, _node: usize) -> BrokerAction<'_> {
        Box::pin(async { Err(Error::Usage("these nodes cannot be isolated".to_owned())) })
    }

    /// Connects an isolated node to the others again.
    fn rejoin(&self, _node: usize) -> BrokerAction<'_> {
        Box::pin(async { Ok(()) })
    }

    /// The wires between the nodes, if they can be cut.
    fn wires(&self) -> Option<&Wires> {
        None
    }

    /// The cluster, if this program has started it.
    fn local(&self) -> Option<&LocalCluster> {
        None
    }

    /// Resident memory and bytes on disk of a node, if they are known.
    fn footprint(&self, _node: usize) -> Option<(Option<u64>, u64)> {
        None
    }
}

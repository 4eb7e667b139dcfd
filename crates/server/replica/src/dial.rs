//! How connections to peers are opened and authenticated.
//!
//! This crate does not handle certificates. A server with certificates passes a [`Dial`] that checks the name of the peer, and adds
//! [`CertifiedNodes`] to the extensions of each request. Without them the identity that a peer reports is not verified.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use quartet_replica_core::Moment;
use tonic::transport::{Channel, Endpoint};

use crate::tick;

/// Opens connections to peers.
pub trait Dial: fmt::Debug + Send + Sync {
    /// A channel that connects to `endpoint` when it is first used, and reconnects when it breaks. It only connects to the node `name`.
    fn channel(&self, endpoint: &Endpoint, name: &str) -> Channel;
}

/// Plain TCP without any proof, for replicas that are served without a cluster port, as in tests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlainDial;

impl Dial for PlainDial {
    fn channel(&self, endpoint: &Endpoint, _name: &str) -> Channel {
        quartet_host::grpc::connect_lazily(endpoint)
    }
}

/// Counts the bytes that a caller's connection has brought. A server adds it to the extensions of each request, so that a node can see a
/// large message arrive. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct ReceivedBytes(Arc<Mutex<Received>>);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Received {
    pub(crate) total: u64,
    /// When a read last brought more than a keep-alive probe.
    pub(crate) data_at: Option<Moment>,
}

impl ReceivedBytes {
    /// Fewer bytes at once may be only a keep-alive probe of HTTP/2.
    pub(crate) const LEAST_DATA: u64 = 512;

    /// Counts the bytes of one read.
    pub fn add(&self, bytes: usize) {
        self.add_at(bytes, tick::now);
    }

    pub(crate) fn add_at(&self, bytes: usize, now: impl FnOnce() -> Moment) {
        let mut received = self.0.lock();
        received.total += bytes as u64;
        if bytes as u64 >= Self::LEAST_DATA {
            received.data_at = Some(now());
        }
    }

    pub(crate) fn get(&self) -> Received {
        *self.0.lock()
    }
}

/// In the extensions of a request: the caller has proved neither a certificate nor the shared key.
#[derive(Clone, Copy, Debug)]
pub struct Unproved;

/// The names of nodes in the certificate of a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertifiedNodes(pub Arc<[String]>);

impl CertifiedNodes {
    /// Whether the certificate is valid for the node called `name`.
    pub(crate) fn include(&self, name: &str) -> bool {
        self.0.iter().any(|node| node == name)
    }
}

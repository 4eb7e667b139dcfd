//! How connections to peers are opened and authenticated.
//!
//! This crate does not handle certificates. A server with certificates passes a [`Dial`] that checks the name of the peer, and adds
//! [`CertifiedNodes`] to the extensions of each request. Without them the identity that a peer reports is not verified.

use std::fmt;
use std::sync::Arc;

use tonic::transport::{Channel, Endpoint};

/// Opens connections to peers.
pub trait Dial: fmt::Debug + Send + Sync {
    /// A channel that connects to `endpoint` when it is first used, and reconnects when it breaks. It only connects to the node `name`.
    fn channel(&self, endpoint: &Endpoint, name: &str) -> Channel;
}

/// Plain TCP without verification of the peer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlainDial;

impl Dial for PlainDial {
    fn channel(&self, endpoint: &Endpoint, _name: &str) -> Channel {
        quartet_host::grpc::connect_lazily(endpoint)
    }
}

/// The names of nodes in the certificate of a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertifiedNodes(pub Arc<[String]>);

impl CertifiedNodes {
    /// Whether the certificate is valid for the node called `name`.
    pub(crate) fn include(&self, name: &str) -> bool {
        self.0.iter().any(|node| node == name)
    }
}

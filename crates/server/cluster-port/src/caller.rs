//! Decides which services a caller may use, by what it has proved.
//!
//! ```text
//!                                        peers    operators
//!   the shared key (without TLS)          yes        yes
//!   nothing (without TLS)                 yes        yes      admitted only below cluster version 9
//!   a node's certificate                  yes        yes      as a peer only under that node's name (`replica`)
//!   an operator's certificate             no         yes
//!   any other of the same CA       no         no
//! ```

use std::net::SocketAddr;
use std::sync::Arc;

use quartet_replica::{CertifiedNodes, ReceivedBytes, Unproved};
use tonic::{Request, Status};

use quartet_edge::tls::holder::HolderNames;

/// Describes a connection to the cluster port. It is attached to each gRPC request as an extension.
#[derive(Clone, Debug)]
pub struct Connection {
    /// The caller's identity.
    pub caller: Caller,
    /// The caller's network address.
    pub from: SocketAddr,
    pub(super) received: ReceivedBytes,
}

fn caller(request: &Request<()>) -> Option<&Caller> {
    request.extensions().get::<Connection>().map(|connection| &connection.caller)
}

/// The authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// It has proved nothing: the port speaks plain TCP, and the cluster may still have nodes of a release without shared keys.
    Unauthenticated,
    /// It has proved the shared key.
    KeyHolder,
    /// The holder of a verified certificate.
    Certified {
        /// The names of nodes in the certificate.
        nodes: Arc<[String]>,
        /// The first operator that the certificate names.
        operator: Option<Arc<str>>,
    },
}

impl Caller {
    /// Reads the names from a verified certificate in DER.
    pub(super) fn certified(certificate: &[u8]) -> Self {
        let HolderNames { nodes, operators } = HolderNames::of(certificate);
        Self::Certified { nodes: nodes.into(), operator: operators.first().map(|name| name.as_str().into()) }
    }
}

/// A gRPC interceptor that admits only nodes, and adds the node names from their certificate and the count of received bytes to the
/// request. Without TLS it admits every caller that the acceptor has admitted.
///
/// # Errors
/// PERMISSION_DENIED if the caller's certificate names no node.
pub(super) fn nodes_only(mut request: Request<()>) -> Result<Request<()>, Status> {
    if let Some(connection) = request.extensions().get::<Connection>() {
        let received = connection.received.clone();
        request.extensions_mut().insert(received);
    }
    match caller(&request) {
        Some(Caller::KeyHolder) => Ok(request),
        Some(Caller::Unauthenticated) => {
            request.extensions_mut().insert(Unproved);
            Ok(request)
        }
        Some(Caller::Certified { nodes, .. }) if !nodes.is_empty() => {
            let nodes = CertifiedNodes(Arc::clone(nodes));
            request.extensions_mut().insert(nodes);
            Ok(request)
        }
        Some(Caller::Certified { .. }) | None => Err(Status::permission_denied(
            "this certificate names no node; `quartet cert node NAME` makes one, which has quartet:node:NAME among its \
             alternative names",
        )),
    }
}

/// A gRPC interceptor that admits operators and nodes. Without TLS it admits every caller that the acceptor has admitted.
///
/// # Errors
/// PERMISSION_DENIED if the caller's certificate names neither an operator nor a node.
pub fn operators(request: Request<()>) -> Result<Request<()>, Status> {
    match caller(&request) {
        Some(Caller::Unauthenticated | Caller::KeyHolder) => Ok(request),
        Some(Caller::Certified { nodes, operator }) if operator.is_some() || !nodes.is_empty() => Ok(request),
        Some(Caller::Certified { .. }) | None => Err(Status::permission_denied(
            "this certificate names no operator; `quartet cert operator NAME` makes one, which has quartet:operator:NAME \
             among its alternative names",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opens(caller: Option<Caller>) -> (bool, bool) {
        let request = || {
            let mut request = Request::new(());
            if let Some(caller) = caller.clone() {
                request.extensions_mut().insert(Connection {
                    caller,
                    from: ([127, 0, 0, 1], 1).into(),
                    received: ReceivedBytes::default(),
                });
            }
            request
        };
        (nodes_only(request()).is_ok(), operators(request()).is_ok())
    }

    #[test]
    fn access_to_peer_and_admin_services_depends_on_the_callers_certificate() {
        let certified = |nodes: &[&str], is_operator: bool| {
            let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
            Some(Caller::Certified { nodes, operator: is_operator.then(|| "ann".into()) })
        };
        assert_eq!(opens(Some(Caller::Unauthenticated)), (true, true));
        assert_eq!(opens(certified(&["node-1"], false)), (true, true));
        assert_eq!(opens(certified(&[], true)), (false, true));
        assert_eq!(opens(certified(&[], false)), (false, false));
        assert_eq!(opens(None), (false, false), "a connection that nobody looked at");
    }
}

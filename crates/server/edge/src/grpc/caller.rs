//! Decides which services a caller may use, by its certificate.
//!
//! ```text
//!                                        peers    operators
//!   plain TCP (loopback, or insecure)     yes        yes
//!   a node's certificate                  yes        yes      as a peer only under that node's name (`replica`)
//!   an operator's certificate             no         yes
//!   any other of the same CA       no         no
//! ```

use std::net::SocketAddr;
use std::sync::Arc;

use quartet_replica::CertifiedNodes;
use tonic::{Request, Status};

use crate::tls::holder::HolderNames;

/// A connection to the cluster's port, in the extensions of each of its requests.
#[derive(Clone, Debug)]
pub struct Connection {
    /// Who calls.
    pub caller: Caller,
    /// The caller's network address.
    pub from: SocketAddr,
}

fn caller(request: &Request<()>) -> Option<&Caller> {
    request.extensions().get::<Connection>().map(|connection| &connection.caller)
}

/// The authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// Unauthenticated: the port speaks plain TCP.
    Unauthenticated,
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

/// Allows nodes only, and adds their names to the request.
///
/// # Errors
/// PERMISSION_DENIED for all others.
pub(super) fn nodes_only(mut request: Request<()>) -> Result<Request<()>, Status> {
    match caller(&request) {
        Some(Caller::Unauthenticated) => Ok(request),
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

/// Allows operators and nodes.
///
/// # Errors
/// PERMISSION_DENIED for all others.
pub fn operators(request: Request<()>) -> Result<Request<()>, Status> {
    match caller(&request) {
        Some(Caller::Unauthenticated) => Ok(request),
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
                request.extensions_mut().insert(Connection { caller, from: ([127, 0, 0, 1], 1).into() });
            }
            request
        };
        (nodes_only(request()).is_ok(), operators(request()).is_ok())
    }

    #[test]
    fn what_each_caller_opens() {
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

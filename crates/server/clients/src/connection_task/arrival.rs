//! From where a client has come, and through which listener.

use std::net::SocketAddr;
use std::sync::Arc;

use quartet_edge::listener::{ClientPeer, Listener};
use quartet_metrics::ProtocolLabel;

use super::over_http::HttpLogin;
use quartet_broker::CertificateSerial;

use crate::connect_lines::PlaceInLine;

/// What is known of a client before its CONNECT is accepted.
pub(super) struct Arrival {
    /// Address and certificate name of the client.
    pub(super) peer: ClientPeer,
    /// The certificate that the client has shown, until its CONNECT takes it.
    pub(super) certificate: Option<Box<CertificateSerial>>,
    pub(super) protocol: ProtocolLabel,
    /// Whether the listener admits clients without credentials.
    pub(super) anonymous: bool,
    /// Whether it does so only until there is a user.
    pub(super) closes_with_first_user: bool,
    /// The tenant that the listener assigns to its clients, if any.
    pub(super) listener_tenant: Option<Arc<str>>,
    pub(super) requires_tenant: bool,
    /// Its identity, if the connection comes through the HTTP API.
    pub(super) http_login: Option<Box<HttpLogin>>,
    /// Its place among the connections that have come with the same credentials, while those are checked.
    pub(super) login_line: Option<PlaceInLine>,
}

impl Arrival {
    pub(super) fn at_listener(listener: &Listener, address: SocketAddr) -> Self {
        Self {
            peer: ClientPeer { address, certificate: None },
            certificate: None,
            protocol: listener.protocol.label(),
            anonymous: listener.anonymous,
            closes_with_first_user: listener.closes_with_first_user,
            listener_tenant: listener.tenant.clone(),
            requires_tenant: listener.requires_tenant,
            http_login: None,
            login_line: None,
        }
    }

    pub(super) fn over_http(login: HttpLogin, address: SocketAddr, protocol: ProtocolLabel) -> Self {
        Self {
            peer: ClientPeer { address, certificate: None },
            certificate: None,
            protocol,
            anonymous: false,
            closes_with_first_user: false,
            listener_tenant: None,
            requires_tenant: false,
            http_login: Some(Box::new(login)),
            login_line: None,
        }
    }
}

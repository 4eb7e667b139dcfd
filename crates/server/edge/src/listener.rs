//! Listeners for clients, and the protocols that they speak.

pub mod proxy_header;
pub mod refusals;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use quartet_packet::Utf8String;
use quartet_websocket::Origins;

use crate::tls::{self, TlsIdentity};
pub use quartet_broker::Network;
use quartet_metrics::ProtocolLabel;
use refusals::{RefusalRun, Refusals, RefusedAt};

/// An address cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("{what} {address}: {source}; end the process that uses it, or choose another address")]
pub struct ListenError {
    /// What the port is for, such as "MQTT listener".
    pub what: &'static str,
    /// The address that could not be bound.
    pub address: SocketAddr,
    /// The error from the operating system.
    pub source: io::Error,
}

/// A configured listener.
#[derive(Clone, Debug)]
pub struct Listener {
    /// The address. An IPv6 address accepts no IPv4 connections; use a listener for each.
    pub address: SocketAddr,
    /// Plain MQTT, or MQTT in WebSockets.
    pub protocol: Protocol,
    /// Whether anonymous clients are accepted.
    pub anonymous: bool,
    /// Whether they are accepted only until there is a user.
    pub closes_with_first_user: bool,
    /// Whether clients may subscribe to `$SYS`.
    pub system_topics: bool,
    /// Whether the user's name replaces the client id.
    pub user_as_client_id: bool,
    /// The tenant to which all clients of this listener belong, if any.
    pub tenant: Option<Arc<str>>,
    /// Whether a client without a tenant is refused.
    pub requires_tenant: bool,
    /// Whether a name that the cluster does not know may connect without a tenant, although no operator has chosen that.
    pub overlooks_tenants: bool,
    /// The certificate, if the listener speaks TLS.
    pub tls: Option<ListenerTls>,
    /// The balancers that send a PROXY header, if the listener requires one.
    pub proxies: Option<Vec<Network>>,
}

/// TLS on a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerTls {
    /// The certificate files, and whether clients must present a certificate.
    pub config: tls::Config,
    /// The name in a client's certificate that identifies it. `None`: user name and password identify the client, and the certificate is
    /// required in addition.
    pub identity: Option<tls::ClientNameKind>,
}

impl ListenerTls {
    /// Whether a client certificate can identify the client.
    pub fn asks_clients(&self) -> bool {
        self.config.client_certificate != tls::ClientCertificate::None && self.identity.is_some()
    }
}

impl Listener {
    /// Whether clients on other machines can connect without authentication.
    pub fn is_open(&self) -> bool {
        let certified = |tls: &ListenerTls| tls.config.client_certificate == tls::ClientCertificate::Required;
        !self.address.ip().is_loopback() && self.anonymous && !self.tls.as_ref().is_some_and(certified)
    }

    /// Whether a client can connect without being a known user: anonymously, or by its certificate alone.
    pub fn admits_someone(&self) -> bool {
        self.anonymous || self.tls.as_ref().is_some_and(ListenerTls::asks_clients)
    }

    /// A warning, if passwords from other machines arrive unencrypted.
    pub fn exposed_passwords(&self) -> Option<String> {
        let (what, address) = (self.protocol.what(), self.address);
        let remedy = if self.proxies.is_some() { ", and let the balancer pass TLS through" } else { "" };
        (!address.ip().is_loopback() && self.tls.is_none() && !self.is_open())
            .then(|| format!("{what} {address} speaks no TLS: passwords can be read on the network; write tls = true for it{remedy}"))
    }
}

/// A listener that accepts connections.
pub struct OpenListener {
    /// The listener's configuration.
    pub listener: Listener,
    /// The listener's TLS identity, which is reloaded when its files change.
    pub identity: Option<Arc<TlsIdentity>>,
    /// The connections that its address has closed before their CONNECT, and those that are open. A reload keeps them.
    pub refusals: Arc<Refusals>,
}

impl OpenListener {
    /// Counts a connection that is closed at this step, and logs a run of them.
    pub fn note_refusal(&self, step: RefusedAt, peer: SocketAddr) {
        if let Some(run) = self.refusals.note_refusal(step, peer.ip().to_canonical()) {
            let [_, remedy] = step.words();
            tracing::warn!("{}; {remedy}", self.describe(&run));
        }
    }

    /// Says what the listener has refused.
    #[must_use]
    pub fn describe(&self, run: &RefusalRun) -> String {
        let [cause, _] = run.step.words();
        format!(
            "the listener {} has closed {} connections in a row, the last from {}: {cause}",
            self.listener.address, run.count, run.peer
        )
    }
}

/// What the transport knows about a client: its address, and the name in its TLS certificate.
#[derive(Clone, Debug)]
pub struct ClientPeer {
    /// The client's address. Behind a load balancer that sends a PROXY header, it is the address from that header.
    pub address: SocketAddr,
    /// The name in the verified certificate.
    pub certificate: Option<Utf8String>,
}

/// What the clients of a listener speak.
#[derive(Clone, Debug)]
pub enum Protocol {
    /// MQTT over the plain stream.
    Mqtt,
    /// MQTT in WebSocket messages.
    WebSocket(WebSocketRules),
}

/// Which HTTP requests are upgraded to a WebSocket.
#[derive(Clone, Debug)]
pub struct WebSocketRules {
    /// The required path; `None` allows any.
    pub path: Option<String>,
    /// The allowed origins of web pages.
    pub origins: Origins,
}

impl Protocol {
    /// This protocol's label in metrics.
    pub fn label(&self) -> ProtocolLabel {
        match self {
            Self::Mqtt => ProtocolLabel::Mqtt,
            Self::WebSocket(_) => ProtocolLabel::WebSocket,
        }
    }

    /// What a listener of this protocol is called in error messages.
    pub fn what(&self) -> &'static str {
        match self {
            Self::Mqtt => "MQTT listener",
            Self::WebSocket(_) => "WebSocket listener",
        }
    }
}

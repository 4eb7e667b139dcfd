//! Listeners for clients, and the protocols that they speak.

mod keepalive;
pub(crate) mod proxy_header;
pub mod tcp;

use std::net::SocketAddr;
use std::sync::Arc;

use quartet_packet::Utf8String;
use quartet_websocket::Origins;

use crate::edge::tls::{self, TlsIdentity};
use crate::metrics::ProtocolLabel;
pub(crate) use quartet_broker::Network;

/// A configured listener.
#[derive(Clone, Debug)]
pub(crate) struct Listener {
    /// The address. An IPv6 address accepts no IPv4 connections; use a listener for each.
    pub(crate) address: SocketAddr,
    pub(crate) protocol: Protocol,
    /// Whether anonymous clients are accepted.
    pub(crate) anonymous: bool,
    /// Whether clients may subscribe to `$SYS`.
    pub(crate) system_topics: bool,
    /// Whether the user's name replaces the client id.
    pub(crate) user_as_client_id: bool,
    /// The certificate, if the listener speaks TLS.
    pub(crate) tls: Option<ListenerTls>,
    /// The balancers that send a PROXY header, if the listener requires one.
    pub(crate) proxies: Option<Vec<Network>>,
}

/// TLS on a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerTls {
    /// The files, and whether clients show certificates.
    pub config: tls::Config,
    /// The name in a client's certificate that identifies it. `None`: user name and password identify the client, and the certificate is
    /// required in addition.
    pub(crate) identity: Option<tls::ClientNameKind>,
}

impl ListenerTls {
    /// Whether a client certificate can identify the client.
    pub(crate) fn asks_clients(&self) -> bool {
        self.config.client_certificate != tls::ClientCertificate::None && self.identity.is_some()
    }
}

impl Listener {
    /// Whether clients on other machines need no authentication.
    pub(crate) fn is_open(&self) -> bool {
        let certified = |tls: &ListenerTls| tls.config.client_certificate == tls::ClientCertificate::Required;
        !self.address.ip().is_loopback() && self.anonymous && !self.tls.as_ref().is_some_and(certified)
    }

    /// Whether a client could connect that no source of users knows.
    pub(crate) fn admits_someone(&self) -> bool {
        self.anonymous || self.tls.as_ref().is_some_and(ListenerTls::asks_clients)
    }

    /// A warning, if passwords from other machines arrive unencrypted.
    pub(crate) fn exposed_passwords(&self) -> Option<String> {
        let (what, address) = (self.protocol.what(), self.address);
        let remedy = if self.proxies.is_some() { ", and let the balancer pass TLS through" } else { "" };
        (!address.ip().is_loopback() && self.tls.is_none() && !self.is_open())
            .then(|| format!("{what} {address} speaks no TLS: passwords can be read on the network; write tls = true for it{remedy}"))
    }
}

/// A listener that accepts connections.
pub(crate) struct OpenListener {
    pub(crate) listener: Listener,
    /// The listener's TLS identity, which is reloaded when its files change.
    pub(crate) identity: Option<Arc<TlsIdentity>>,
}

/// A client as the network identifies it.
#[derive(Clone, Debug)]
pub(crate) struct ClientPeer {
    /// The address of the client, and not of the balancer where that sends a PROXY header.
    pub(crate) address: SocketAddr,
    /// The name in the verified certificate.
    pub(crate) certificate: Option<Utf8String>,
}

#[derive(Clone, Debug)]
pub(crate) enum Protocol {
    /// MQTT over the plain stream.
    Mqtt,
    /// MQTT in WebSocket messages.
    WebSocket(WebSocketRules),
}

/// Which HTTP requests are upgraded to a WebSocket.
#[derive(Clone, Debug)]
pub(crate) struct WebSocketRules {
    /// The required path; `None` allows any.
    pub(crate) path: Option<String>,
    /// The allowed origins of web pages.
    pub(crate) origins: Origins,
}

impl Protocol {
    /// The label in metrics.
    pub(crate) fn label(&self) -> ProtocolLabel {
        match self {
            Self::Mqtt => ProtocolLabel::Mqtt,
            Self::WebSocket(_) => ProtocolLabel::WebSocket,
        }
    }

    /// The name in errors.
    pub(crate) fn what(&self) -> &'static str {
        match self {
            Self::Mqtt => "MQTT listener",
            Self::WebSocket(_) => "WebSocket listener",
        }
    }
}

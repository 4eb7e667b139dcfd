//! Opens TLS connections to a node's cluster port, for other nodes and for CLI commands.
//!
//! The certificate of the server proves which node it is. Its address proves nothing and is not compared. With TLS 1.3 the handshake of a
//! client ends before the server has checked the client's certificate. So the connector waits for the first bytes of HTTP/2, which the
//! server always sends: a refusal then fails the connection, and not the first call on it.

use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

use hyper_util::rt::TokioIo;
use quartet_host::net::TcpStream;
use quartet_replica::Dial;
use rustls::client::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::Service;
use tonic::codegen::http::uri::{Authority, Uri};
use tonic::transport::{Channel, Endpoint};

use super::refusal::LogThrottle;
use quartet_edge::tls::TlsIdentity;
use quartet_edge::tls::holder::HolderNames;

/// The size of the read buffer, in bytes: one HTTP/2 frame header. Larger reads bypass the buffer.
const AHEAD: usize = 9;

type Connection = TokioIo<BufReader<TlsStream<TcpStream>>>;

/// The TLS configuration of the client side.
#[derive(Clone)]
pub enum ClientTls {
    /// The TLS identity of a running node, which is reloaded when its files change.
    Followed(Arc<TlsIdentity>),
    /// A fixed configuration, which a CLI command reads once.
    Once(Arc<ClientConfig>),
}

/// Opens TLS connections to the cluster port of a node.
#[derive(Clone)]
pub struct Connector {
    shown: ClientTls,
    /// The node name that the server's certificate must contain. `None` accepts any node.
    node: Option<String>,
    log: Option<Arc<LogThrottle>>,
}

/// The server has a valid certificate, but not that of the expected node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", match .meant {
    Some(meant) => format!("the certificate there is not that of {meant}, but of {}", list(.shown)),
    None => "the certificate there names no node".to_owned(),
})]
pub(crate) struct WrongNode {
    meant: Option<String>,
    shown: Vec<String>,
}

fn list(names: &[String]) -> String {
    if names.is_empty() { "no node".to_owned() } else { names.join(", ") }
}

impl Connector {
    /// Creates a connector that accepts any node as the server. CLI commands use it.
    pub fn to_any(shown: ClientTls) -> Self {
        Self { shown, node: None, log: None }
    }

    async fn open(self, uri: Uri) -> io::Result<Connection> {
        let socket = TcpStream::connect_to_node(uri.authority().map_or("", Authority::as_str)).await?;
        let config = match &self.shown {
            ClientTls::Followed(identity) => identity.client(),
            ClientTls::Once(config) => Arc::clone(config),
        };
        // Use a dummy server name: our verifier ignores the host, and an IP address is not sent as SNI.
        let nobody = ServerName::from(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let stream = TlsConnector::from(config).connect(nobody, socket).await?;
        let shown = stream.get_ref().1.peer_certificates().and_then(|certificates| certificates.first());
        let HolderNames { nodes, .. } =
            shown.map(|certificate| HolderNames::of(certificate)).unwrap_or_default();
        let is_meant = match &self.node {
            Some(meant) => nodes.contains(meant),
            None => !nodes.is_empty(),
        };
        if !is_meant {
            return Err(io::Error::other(WrongNode { meant: self.node, shown: nodes }));
        }
        let mut stream = BufReader::with_capacity(AHEAD, stream);
        if stream.fill_buf().await?.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(TokioIo::new(stream))
    }
}

impl Service<Uri> for Connector {
    type Response = Connection;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Connection>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let (log, node) = (connector.log.clone(), connector.node.clone().unwrap_or_default());
            let opened = connector.open(uri.clone()).await;
            // Log only TLS and certificate failures. A node that is down is reported elsewhere.
            if let (Err(error), Some(log)) = (&opened, log)
                && let Some(why) = explain(error)
            {
                let at = uri.authority().map(ToString::to_string).unwrap_or_default();
                log.tell(|| tracing::warn!("no connection to {node} at {at}: {why}"));
            }
            opened
        })
    }
}

/// Describes a TLS or certificate failure. Returns `None` for other errors, such as a failed TCP connect.
fn explain(error: &io::Error) -> Option<String> {
    use rustls::{Error, InvalidMessage::InvalidContentType};
    let inner = error.get_ref()?;
    if let Some(another) = inner.downcast_ref::<WrongNode>() {
        return Some(another.to_string());
    }
    Some(match inner.downcast_ref::<Error>()? {
        Error::InvalidMessage(InvalidContentType) => {
            "it speaks no TLS; give it certificate, key and authority under [cluster]".to_owned()
        }
        Error::AlertReceived(alert) => {
            format!(
                "it refuses this node's certificate ({alert:?}); is cluster.authority the same on all nodes?"
            )
        }
        error => error.to_string(),
    })
}

/// Connects a node to its peers.
pub struct TlsDial {
    identity: Arc<TlsIdentity>,
    log: Arc<LogThrottle>,
}

impl TlsDial {
    /// Dials with this node's certificate.
    pub fn new(identity: Arc<TlsIdentity>) -> Self {
        Self { identity, log: Arc::default() }
    }
}

impl Dial for TlsDial {
    fn channel(&self, endpoint: &Endpoint, name: &str) -> Channel {
        endpoint.connect_with_connector_lazy(Connector {
            shown: ClientTls::Followed(Arc::clone(&self.identity)),
            node: Some(name.to_owned()),
            log: Some(Arc::clone(&self.log)),
        })
    }
}

impl fmt::Debug for TlsDial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsDial")
    }
}

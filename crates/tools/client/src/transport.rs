//! The layers between MQTT and the network: a socket, then a proxy, TLS and a WebSocket where they are asked for.

mod stream;
mod tls;
mod url;
mod verifier;
mod websocket;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quartet_egress::socket::{self, Keepalive};
use tokio::net::{TcpSocket, TcpStream, UnixStream, lookup_host};
use tokio_socks::tcp::Socks5Stream;

pub use stream::{Layer, Stream};
pub(crate) use tls::tls_problem;
pub use tls::{Tls, TlsError, TlsFlags, TlsVersion};
pub use url::{BrokerUrl, DEFAULT_WEBSOCKET_PATH, Proxy, Scheme, UrlError};

/// How a broker is reached. The default is plain TCP.
#[derive(Clone, Debug, Default)]
pub struct Transport {
    /// The TLS configuration, from [`TlsFlags::load`]. `None` for no TLS.
    pub tls: Option<Tls>,
    /// The HTTP path for the WebSocket upgrade. `None` for no WebSocket.
    pub websocket: Option<String>,
    /// The local host name or IP address to connect from.
    pub bind: Option<String>,
    /// A Unix socket to connect to instead of host and port.
    pub unix: Option<PathBuf>,
    /// A proxy to connect through.
    pub proxy: Option<Proxy>,
}

/// Why no connection was opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The network failed. Another try may help.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// One side refuses the TLS handshake.
    #[error("{0}")]
    Tls(String),
    /// The server refuses the upgrade to a WebSocket.
    #[error("no WebSocket at the path {path}: {why}; check the port, the path, and whether it needs TLS")]
    WebSocket {
        /// The path of the request.
        path: String,
        /// What the server answered.
        why: String,
    },
}

impl Transport {
    /// Connects and makes the handshakes of all layers.
    pub(crate) async fn open(&self, host: &str, port: u16) -> Result<Stream, OpenError> {
        let mut stream = match (&self.unix, &self.proxy) {
            (Some(path), _) => Stream::Layered(Box::new(UnixStream::connect(path).await?)),
            (None, Some(proxy)) => {
                let failed =
                    |error| io::Error::other(format!("the proxy {}:{}: {error}", proxy.host, proxy.port));
                Stream::tcp(self.through(proxy, host, port).await.map_err(failed)?)
            }
            (None, None) => Stream::tcp(self.socket(host, port).await?),
        };
        if let Some(tls) = &self.tls {
            stream = tls.open(host, stream).await?;
        }
        if let Some(path) = &self.websocket {
            stream = websocket::open(&address(host, port), path, stream).await?;
        }
        Ok(stream)
    }

    async fn socket(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let Some(bind) = &self.bind else { return socket::connect((host, port)).await };
        let from = |error: io::Error| io::Error::new(error.kind(), format!("from {bind}: {error}"));
        let locals: Vec<SocketAddr> = lookup_host((bind.as_str(), 0)).await.map_err(from)?.collect();
        let mut last = io::Error::other("one address is IPv4, and the other is IPv6");
        for remote in lookup_host((host, port)).await? {
            let Some(local) = locals.iter().find(|local| local.is_ipv4() == remote.is_ipv4()) else {
                continue;
            };
            let socket = if remote.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
            socket.bind(*local).map_err(from)?;
            match socket.connect(remote).await {
                Ok(stream) => return socket::tune(&stream, Some(Keepalive::default())).map(|()| stream),
                Err(error) => last = error,
            }
        }
        Err(from(last))
    }

    async fn through(&self, proxy: &Proxy, host: &str, port: u16) -> tokio_socks::Result<TcpStream> {
        let socket = self.socket(&proxy.host, proxy.port).await?;
        let stream = match &proxy.login.user_name {
            None => Socks5Stream::connect_with_socket(socket, (host, port)).await?,
            Some(user) => {
                let password = proxy.login.password.as_ref().map(crate::Password::bytes).unwrap_or_default();
                let password = String::from_utf8_lossy(&password);
                Socks5Stream::connect_with_password_and_socket(socket, (host, port), user, &password).await?
            }
        };
        Ok(stream.into_inner())
    }
}

/// `host:port`, with an IPv6 address in brackets.
pub(crate) fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

//! What carries a test client's bytes: a TCP socket, or a WebSocket for the address of a WebSocket listener.
//!
//! The port selects the transport: ports 8000 to 8999 use WebSocket. So any client of this harness uses WebSocket when it is given
//! [`Cluster::websocket_address`](crate::Cluster::websocket_address).

use std::net::SocketAddr;

use anyhow::{Result, anyhow};
use quartet_host::net::TcpStream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::websocket::{Frame, WebSocket};

/// The buffer space reserved for each read, in bytes.
const READ: usize = 16 * 1024;

/// Ports of WebSocket listeners.
const WEBSOCKET_PORTS: std::ops::Range<u16> = 8000..9000;

/// The transport of a test client's connection: plain TCP or WebSocket.
#[derive(Debug)]
pub(crate) enum Wire {
    Tcp(TcpStream),
    WebSocket(Box<WebSocket>),
}

impl Wire {
    /// Connects, and upgrades to a WebSocket if the port is in `WEBSOCKET_PORTS`.
    pub(crate) async fn open(address: SocketAddr) -> Result<Self> {
        if WEBSOCKET_PORTS.contains(&address.port()) {
            return Ok(Self::WebSocket(Box::new(WebSocket::open(address).await?)));
        }
        let stream = TcpStream::connect(address).await.map_err(|error| anyhow!(error))?;
        stream.set_nodelay(true)?;
        Ok(Self::Tcp(stream))
    }

    /// Sends bytes of MQTT.
    pub(crate) async fn write_all(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.write_all(bytes).await,
            Self::WebSocket(socket) => socket.send_mqtt(bytes).await,
        }
    }

    /// Reads bytes of MQTT once; 0 when the broker has closed. It may be cancelled without loss.
    pub(crate) async fn read(&mut self, into: &mut Vec<u8>) -> std::io::Result<usize> {
        match self {
            Self::Tcp(stream) => {
                into.reserve(READ);
                stream.read_buf(into).await
            }
            Self::WebSocket(socket) => socket.read_mqtt(into).await,
        }
    }

    /// The broker's close frame, if this is a WebSocket and it came.
    pub(crate) fn close_frame(&self) -> Option<&Frame> {
        match self {
            Self::Tcp(_) => None,
            Self::WebSocket(socket) => socket.closed(),
        }
    }

    /// Makes the close a reset. A simulated socket closes as usual.
    pub(crate) fn set_zero_linger(&self) -> std::io::Result<()> {
        match self {
            Self::Tcp(TcpStream::Real(stream)) => stream.set_zero_linger(),
            Self::Tcp(TcpStream::Simulated(_)) => Ok(()),
            Self::WebSocket(socket) => socket.stream.set_zero_linger(),
        }
    }
}

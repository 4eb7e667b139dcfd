//! One connection to a broker: packets in and out.

use std::io;

use bytes::{Buf, BytesMut};
use quartet_packet::{
    ConnAck, Connect, DecodeError, Decoder, DecoderRole, Disconnect, EncodeError, Packet, ReasonCode,
    Version, encode,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio::time::Instant;

use crate::transport::{OpenError, Stream, Transport, tls_problem};

/// The largest packet accepted from a broker, in bytes. This bounds the memory that one packet can use.
pub(crate) const LARGEST_PACKET: usize = 64 << 20;

/// The minimum free space in the input buffer before a read, in bytes, so that one system call can read many small packets.
const READ_SIZE: usize = 2048;

/// First bytes of a TLS alert (RFC 8446, 5.1), the answer of a TLS port to CONNECT. No broker sends a packet of this type.
const TLS_ALERT: [u8; 2] = [0x15, 0x03];

/// First bytes of the answer of an HTTP server. No MQTT packet begins with them.
const HTTP_ANSWER: &[u8] = b"HTTP/";

/// An open connection. Its socket and buffers are public for clients that read and write packets without the codec.
#[derive(Debug)]
pub struct Connection {
    /// The socket.
    pub stream: Stream,
    /// Bytes that were read and not decoded yet.
    pub input: BytesMut,
    /// Bytes that the next [`flush`](Self::flush) writes.
    pub output: BytesMut,
    /// When [`receive`](Self::receive) last read any bytes.
    pub last_read: Instant,
    decoder: Decoder,
    version: Version,
}

/// Why a packet could not be sent or received.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// The broker closed the connection.
    #[error("the broker closed the connection")]
    Closed,
    /// The system reports an error of the socket, or TLS ends the connection.
    #[error("{}", tls_problem(.0).unwrap_or_else(|| .0.to_string()))]
    Io(#[from] io::Error),
    /// The port expects TLS.
    #[error("a TLS alert. This port speaks TLS, and this connection does not")]
    Tls,
    /// The port expects HTTP, or MQTT in a WebSocket.
    #[error("an HTTP answer. This port speaks HTTP")]
    Http,
    /// The broker sent bytes that are no MQTT packet.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The packet has no encoding in this protocol version.
    #[error("the packet cannot be encoded: {0}")]
    Unencodable(#[from] EncodeError),
    /// The broker answered CONNECT with a packet other than CONNACK. Holds the name of the packet type.
    #[error("{0} before CONNACK")]
    NoConnAck(&'static str),
}

impl Connection {
    /// Opens a TCP connection.
    pub async fn open(address: impl ToSocketAddrs, version: Version) -> io::Result<Self> {
        Ok(Self::new(Stream::tcp(TcpStream::connect(address).await?), version))
    }

    /// Opens a connection over any transport. There is no timeout: the caller must apply one.
    pub async fn open_over(
        transport: &Transport,
        host: &str,
        port: u16,
        version: Version,
    ) -> Result<Self, OpenError> {
        // The future of the TLS and WebSocket handshakes is large. Boxing it keeps the caller's task small.
        Ok(Self::new(Box::pin(transport.open(host, port)).await?, version))
    }

    fn new(stream: Stream, version: Version) -> Self {
        let mut decoder = Decoder::new(DecoderRole::Client);
        decoder.set_version(version);
        decoder.set_maximum_packet_size(LARGEST_PACKET);
        let (input, output) = (BytesMut::new(), BytesMut::new());
        Self { stream, input, output, last_read: Instant::now(), decoder, version }
    }

    /// Sends CONNECT and waits for CONNACK, which may refuse the connection.
    pub async fn login(&mut self, connect: Connect) -> Result<ConnAck, ConnectionError> {
        self.send(&[Packet::Connect(Box::new(connect))]).await?;
        match self.receive().await? {
            Packet::ConnAck(connack) => Ok(*connack),
            other => Err(ConnectionError::NoConnAck(other.packet_type().name())),
        }
    }

    /// Sends DISCONNECT and closes the connection.
    pub async fn disconnect(mut self) -> Result<(), ConnectionError> {
        self.send(&[Packet::Disconnect(Disconnect::new(ReasonCode::Success))]).await
    }

    /// Waits for the next packet from the broker. Cancel-safe.
    pub async fn receive(&mut self) -> Result<Packet, ConnectionError> {
        loop {
            let alert = self.input.starts_with(&TLS_ALERT);
            let is_http = self.input.starts_with(HTTP_ANSWER);
            match self.decoder.decode(&mut self.input) {
                Ok(Some(packet)) => return Ok(packet),
                Ok(None) => {}
                Err(_) if alert => return Err(ConnectionError::Tls),
                Err(_) if is_http => return Err(ConnectionError::Http),
                Err(error) => return Err(error.into()),
            }
            self.input.reserve(READ_SIZE);
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(ConnectionError::Closed);
            }
            self.last_read = Instant::now();
        }
    }

    /// Sends packets in one write.
    pub async fn send(&mut self, packets: &[Packet]) -> Result<(), ConnectionError> {
        packets.iter().try_for_each(|packet| self.put(packet))?;
        Ok(self.flush().await?)
    }

    /// Encodes a packet into the output buffer without writing to the socket.
    pub fn put(&mut self, packet: &Packet) -> Result<(), EncodeError> {
        encode(packet, self.version, &mut self.output)
    }

    /// Writes the output buffer to the socket. If a call is cancelled, the next call continues with the first unwritten byte.
    pub async fn flush(&mut self) -> io::Result<()> {
        while !self.output.is_empty() {
            match self.stream.write(&self.output).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                // Unlike `advance`, `clear` keeps the buffer's whole capacity for the next packets.
                written if written == self.output.len() => self.output.clear(),
                written => self.output.advance(written),
            }
        }
        self.stream.flush().await
    }
}

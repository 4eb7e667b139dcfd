//! The client's side of WebSocket: hand-made frames for sending, and a strict check of the server's frames.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

/// The opcode of a text frame.
pub const TEXT: u8 = 1;
/// The opcode of a binary frame.
pub const BINARY: u8 = 2;
/// The opcode of a frame that continues a fragmented text or binary message.
pub const CONTINUATION: u8 = 0;
/// The opcode of a close frame.
pub const CLOSE: u8 = 8;
/// The opcode of a ping frame.
pub const PING: u8 = 9;
/// The opcode of a pong frame.
pub const PONG: u8 = 10;

/// A frame's mask: any value is allowed, and this one is easy to see in a dump.
const MASK: [u8; 4] = [0xa5, 0x5a, 0x3c, 0xc3];

/// Encodes a masked client frame, using the shortest length encoding. `is_final` sets the FIN bit.
pub fn client_frame(opcode: u8, is_final: bool, payload: &[u8]) -> Vec<u8> {
    let mut frame = vec![opcode | u8::from(is_final) << 7];
    match payload.len() {
        short @ 0..=125 => frame.push(0x80 | u8::try_from(short).expect("at most 125")),
        medium @ 126..=0xffff => {
            frame.push(0x80 | 126);
            frame.extend(u16::try_from(medium).expect("two bytes").to_be_bytes());
        }
        long => {
            frame.push(0x80 | 127);
            frame.extend((long as u64).to_be_bytes());
        }
    }
    frame.extend(MASK);
    frame.extend(payload.iter().zip(MASK.iter().cycle()).map(|(byte, mask)| byte ^ mask));
    frame
}

/// Builds the HTTP request for a WebSocket upgrade from the given header `fields`.
pub fn request(host: &str, path: &str, fields: &[(&str, &str)]) -> String {
    let fields: String = fields.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n{fields}\r\n")
}

/// The headers of a valid upgrade request: the example of RFC 6455 section 1.3, with the subprotocol `mqtt`.
pub const FIELDS: [(&str, &str); 5] = [
    ("Upgrade", "websocket"),
    ("Connection", "Upgrade"),
    ("Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="),
    ("Sec-WebSocket-Version", "13"),
    ("Sec-WebSocket-Protocol", "mqtt"),
];

/// The `Sec-WebSocket-Accept` value that RFC 6455 gives for the example key in `FIELDS`.
const ACCEPT: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";

/// A frame of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The frame's opcode.
    pub opcode: u8,
    /// The frame's payload.
    pub payload: Vec<u8>,
}

impl Frame {
    /// The code of a close frame.
    pub fn close_code(&self) -> Option<u16> {
        let code = (self.opcode == CLOSE).then(|| self.payload.get(..2)).flatten()?;
        Some(u16::from_be_bytes([code[0], code[1]]))
    }
}

/// A WebSocket to a node.
#[derive(Debug)]
pub struct WebSocket {
    /// The TCP socket. It is public so that tests can send FIN, RST or raw bytes.
    pub stream: TcpStream,
    buffer: Vec<u8>,
    /// The number of `send_mqtt` calls so far, which selects how the next bytes are split into frames.
    sent: usize,
    closed: Option<Frame>,
}

impl WebSocket {
    /// Opens the socket and upgrades it at the usual path.
    ///
    /// # Errors
    ///
    /// Fails on a network error, or if the response is not a valid WebSocket upgrade.
    pub async fn open(address: SocketAddr) -> Result<Self> {
        let mut stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        stream.write_all(request(&address.to_string(), "/mqtt", &FIELDS).as_bytes()).await?;
        let (head, rest) = Self::answer(&mut stream).await?;
        ensure!(head.starts_with("HTTP/1.1 101 "), "no upgrade: {head}");
        let field = |name: &str, value: &str| {
            let wanted = format!("{name}: {value}").to_ascii_lowercase();
            head.lines().any(|line| line.to_ascii_lowercase() == wanted)
        };
        ensure!(field("Upgrade", "websocket") && field("Connection", "Upgrade"), "no upgrade: {head}");
        ensure!(head.contains(ACCEPT), "another key's answer: {head}");
        ensure!(field("Sec-WebSocket-Protocol", "mqtt"), "the subprotocol is not named: {head}");
        ensure!(!head.to_ascii_lowercase().contains("extensions"), "extensions nobody asked for: {head}");
        Ok(Self { stream, buffer: rest, sent: 0, closed: None })
    }

    /// Sends a request, and returns the whole answer until the server closes.
    ///
    /// # Errors
    ///
    /// Fails on a network error, or if the server does not close within `limit`.
    pub async fn refused(address: SocketAddr, request: &[u8], limit: Duration) -> Result<String> {
        let mut stream = TcpStream::connect(address).await?;
        // Ignore a write error: a node that rejects the request early may already have closed the connection.
        stream.write_all(request).await.ok();
        let mut bytes = Vec::new();
        timeout_at(Instant::now() + limit, stream.read_to_end(&mut bytes))
            .await
            .context("no end in time")??;
        Ok(String::from_utf8(bytes)?)
    }

    /// Reads the head of an HTTP response. Returns it together with any bytes already read after it.
    async fn answer(stream: &mut TcpStream) -> Result<(String, Vec<u8>)> {
        let mut bytes = Vec::new();
        loop {
            if let Some(end) = bytes.windows(4).position(|window| window == b"\r\n\r\n") {
                let rest = bytes.split_off(end + 4);
                return Ok((String::from_utf8(bytes)?, rest));
            }
            let count = stream.read_buf(&mut bytes).await?;
            ensure!(count > 0, "closed in place of an answer: {:?}", String::from_utf8_lossy(&bytes));
            ensure!(bytes.len() < 64 << 10, "an endless answer");
        }
    }

    /// Sends MQTT bytes in binary frames. Successive calls rotate through four framings: a single frame, fragments with a ping between
    /// them, two messages, and (for short input) one byte per frame.
    ///
    /// # Errors
    ///
    /// Fails if writing to the socket fails.
    pub async fn send_mqtt(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        let (a, b) = bytes.split_at(bytes.len() / 2);
        self.sent += 1;
        let frames = match self.sent % 4 {
            1 => [
                client_frame(BINARY, false, a),
                client_frame(PING, true, b"between fragments"),
                client_frame(CONTINUATION, false, &[]),
                client_frame(CONTINUATION, true, b),
            ]
            .concat(),
            2 => [client_frame(BINARY, true, a), client_frame(BINARY, true, b)].concat(),
            3 if bytes.len() < 200 => {
                bytes.chunks(1).flat_map(|byte| client_frame(BINARY, true, byte)).collect()
            }
            _ => client_frame(BINARY, true, bytes),
        };
        self.stream.write_all(&frames).await
    }

    /// Sends bytes as they are.
    ///
    /// # Errors
    ///
    /// Fails if writing to the socket fails.
    pub async fn send_raw(&mut self, bytes: &[u8]) -> Result<()> {
        self.stream.write_all(bytes).await.context("sending")
    }

    /// Appends the payload of the next binary frame to `into`, and returns its length, or 0 if the server has closed. Cancel-safe.
    ///
    /// # Errors
    ///
    /// Fails on a socket error, or on a frame that a server must not send.
    pub async fn read_mqtt(&mut self, into: &mut Vec<u8>) -> std::io::Result<usize> {
        loop {
            while let Some(frame) = self.take_frame().map_err(std::io::Error::other)? {
                match frame.opcode {
                    BINARY if !frame.payload.is_empty() => {
                        into.extend_from_slice(&frame.payload);
                        return Ok(frame.payload.len());
                    }
                    CLOSE => {
                        // Answer the close frame as a real client would. Ignore errors, because the server may already have closed the
                        // socket.
                        let answer = client_frame(CLOSE, true, frame.payload.get(..2).unwrap_or_default());
                        self.stream.write_all(&answer).await.ok();
                        self.closed = Some(frame);
                    }
                    _ => {}
                }
            }
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Ok(0);
            }
        }
    }

    /// The next frame.
    ///
    /// # Errors
    ///
    /// Fails if no frame arrives within `limit`, or on a frame that a server must not send.
    pub async fn frame(&mut self, limit: Duration) -> Result<Frame> {
        let until = Instant::now() + limit;
        loop {
            if let Some(frame) = self.take_frame()? {
                return Ok(frame);
            }
            let read = timeout_at(until, self.stream.read_buf(&mut self.buffer)).await;
            ensure!(read.context("no frame in time")?? > 0, "closed in place of a frame");
        }
    }

    /// Expects the server to close the socket without sending any more bytes.
    ///
    /// # Errors
    ///
    /// Fails if more bytes arrive, or if the socket is still open after `limit`.
    pub async fn ended(&mut self, limit: Duration) -> Result<()> {
        let until = Instant::now() + limit;
        let read = timeout_at(until, self.stream.read_buf(&mut self.buffer)).await.context("still open")?;
        ensure!(
            matches!(read, Ok(0) | Err(_)) && self.buffer.is_empty(),
            "more than the end: {:02x?}",
            self.buffer
        );
        Ok(())
    }

    /// The server's close frame, if `read_mqtt` has received one.
    pub fn closed(&self) -> Option<&Frame> {
        self.closed.as_ref()
    }

    fn take_frame(&mut self) -> Result<Option<Frame>> {
        let [first, second, rest @ ..] = self.buffer.as_slice() else { return Ok(None) };
        let opcode = first & 0x0f;
        ensure!(first & 0xf0 == 0x80, "a server's frame here is whole and has no reserved bits: {first:#x}");
        ensure!(second & 0x80 == 0, "a server does not mask");
        let (length, head) = match (second & 0x7f, rest) {
            (126, [a, b, ..]) => (usize::from(u16::from_be_bytes([*a, *b])), 4),
            (127, [a, b, c, d, e, f, g, h, ..]) => {
                (usize::try_from(u64::from_be_bytes([*a, *b, *c, *d, *e, *f, *g, *h]))?, 10)
            }
            (126 | 127, _) => return Ok(None),
            (short, _) => (usize::from(short), 2),
        };
        match head {
            4 => ensure!(length > 125, "{length} in two bytes"),
            10 => ensure!(length > 0xffff, "{length} in eight bytes"),
            _ => {}
        }
        match opcode {
            BINARY => {}
            CLOSE | PING | PONG => ensure!(length <= 125, "a control frame of {length} bytes"),
            _ => bail!("a server of MQTT does not send opcode {opcode}"),
        }
        ensure!(self.closed.is_none(), "a frame after the close frame");
        if self.buffer.len() < head + length {
            return Ok(None);
        }
        let payload = self.buffer[head..head + length].to_vec();
        self.buffer.drain(..head + length);
        Ok(Some(Frame { opcode, payload }))
    }
}

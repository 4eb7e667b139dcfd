//! A client's socket: MQTT packets over TCP, or over a WebSocket.

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::task::Poll;

use bytes::{Buf, BufMut, BytesMut};
use futures::FutureExt;
use quartet_host::net::TcpStream;
use quartet_packet::{Decoder, DecoderRole, Packet, Version, encode};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::Plan;
use crate::node::{MQTT_PORT, PROXIED_PORT, WEBSOCKET_PORT};
use crate::process::fail;
use crate::world::machine::Machine;

const PROXY_HEADER: &[u8] = b"PROXY TCP4 198.51.100.1 198.51.100.2 40000 1883\r\n";

const UPGRADE: &[u8] = b"GET /mqtt HTTP/1.1\r\nHost: quartet\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
    Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n";

/// The first byte of a WebSocket frame that is a whole binary message.
const BINARY: u8 = 0x82;

pub(super) struct Transport {
    socket: TcpStream,
    version: Version,
    decoder: Decoder,
    /// The bytes of unfinished frames, if this is a WebSocket.
    frames: Option<BytesMut>,
    incoming: BytesMut,
    outgoing: BytesMut,
}

impl Transport {
    pub(super) async fn open(node: Machine, plan: &Plan) -> io::Result<Self> {
        let (port, greeting) = match (plan.has_websocket, plan.node) {
            (true, _) => (WEBSOCKET_PORT, UPGRADE),
            (false, None) => (PROXIED_PORT, PROXY_HEADER),
            (false, Some(_)) => (MQTT_PORT, &[][..]),
        };
        let (mut socket, mut answer) = (TcpStream::connect(node.address(port)).await?, Vec::new());
        socket.write_all(greeting).await?;
        while plan.has_websocket && !answer.ends_with(b"\r\n\r\n") {
            answer.push(socket.read_u8().await?);
        }
        if plan.has_websocket && !answer.starts_with(b"HTTP/1.1 101") {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        let mut decoder = Decoder::new(DecoderRole::Client);
        decoder.set_version(plan.version);
        let frames = plan.has_websocket.then(BytesMut::new);
        Ok(Self {
            socket,
            version: plan.version,
            decoder,
            frames,
            incoming: BytesMut::new(),
            outgoing: BytesMut::new(),
        })
    }

    /// Queues a packet. It is written while the client waits in [`receive`](Self::receive).
    pub(super) fn send(&mut self, packet: &Packet) {
        let mut bytes = BytesMut::new();
        encode(packet, self.version, &mut bytes).expect("a packet of this version");
        if self.frames.is_none() {
            return self.outgoing.unsplit(bytes);
        }
        for part in bytes.chunks(u16::MAX.into()) {
            match (part.len() as u16).to_be_bytes() {
                [0, short @ ..126] => self.outgoing.put_slice(&[BINARY, 0x80 | short]),
                [high, low] => self.outgoing.put_slice(&[BINARY, 0x80 | 126, high, low]),
            }
            // A mask of zeros leaves the payload as it is.
            self.outgoing.put_u32(0);
            self.outgoing.put_slice(part);
        }
    }

    /// Writes what the socket takes. A failure shows at the next read.
    pub(super) fn flush(&mut self) {
        if self.is_backed_up() {
            match self.socket.try_write_vectored(&[IoSlice::new(&self.outgoing)]) {
                Ok(count) => self.outgoing.advance(count),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(_) => self.outgoing.clear(),
            }
        }
    }

    pub(super) fn is_backed_up(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// The next packet, or `None` at the end of the connection. Nothing is lost if the future is dropped.
    pub(super) async fn receive(&mut self) -> Option<Packet> {
        loop {
            while self.unframe().is_some() {}
            if let Some(packet) = self
                .decoder
                .decode(&mut self.incoming)
                .unwrap_or_else(|error| fail("nodes speak MQTT", error))
            {
                return Some(packet);
            }
            self.flush();
            poll_fn(|context| {
                let can_write = self.is_backed_up() && self.socket.poll_write_ready(context).is_ready();
                if can_write { Poll::Ready(()) } else { self.socket.poll_read_ready(context).map(drop) }
            })
            .await;
            let into = self.frames.as_mut().unwrap_or(&mut self.incoming);
            into.reserve(16 << 10);
            if let Some(Ok(0) | Err(_)) = self.socket.read_buf(into).now_or_never() {
                return None;
            }
        }
    }

    /// Takes the MQTT bytes out of the first frame, if that is whole.
    fn unframe(&mut self) -> Option<()> {
        let frames = self.frames.as_mut()?;
        let mut rest = &frames[..];
        let is_control = rest.try_get_u8().ok()? & 0x08 != 0;
        let length = match rest.try_get_u8().ok()? {
            127 => rest.try_get_u64().ok()? as usize,
            126 => rest.try_get_u16().ok()?.into(),
            short => short.into(),
        };
        let payload = rest.split_off(..length)?;
        if !is_control {
            self.incoming.put_slice(payload);
        }
        frames.advance(frames.len() - rest.len());
        Some(())
    }
}

//! MQTT in the binary messages of a WebSocket.
//!
//! ```text
//!   read     the content of messages, at most as many bytes as requested
//!   write    the bytes that are due now, in messages of at most 16 KiB
//!   close    last message, close frame, then wait for the client's close frame or the end of its socket
//! ```
//! A close frame from the client closes the connection, and so does a WebSocket protocol error. MQTT data received earlier is still
//! processed. The connection then ends as if the network had failed, so its will is published.

mod closing;

use std::io::{self, IoSlice, Read, Write};

use bytes::BytesMut;
use quartet_connection::DisconnectReason;
use quartet_websocket::{CloseCode, Socket, SocketEnd};
use tokio::task::coop::consume_budget;

use super::stream::shut_and_read_out;
use super::{ReadOutcome, Stream, Transport};
use crate::write_buffer::{WriteBuffer, WriteOutcome};

/// By how many bytes a WebSocket message may exceed the maximum MQTT packet size, because clients put several packets into one message.
const BESIDE: usize = 1 << 20;

/// A WebSocket after its upgrade.
#[derive(Debug)]
pub struct WebSocket<S> {
    socket: Socket<Wire<S>>,
    /// The bytes read since the last complete WebSocket message: roughly how much of the next one has arrived.
    unfinished: usize,
    /// The close frame to send after the last message.
    close: Option<(CloseCode, String)>,
}

/// Adapts the stream to `Read` and `Write` for the WebSocket library, and counts the bytes in each direction.
#[derive(Debug)]
struct Wire<S> {
    stream: S,
    /// Whether reads ask the kernel directly, bypassing the runtime's cached readiness.
    now: bool,
    read: usize,
    written: usize,
}

impl<S: Stream> Read for Wire<S> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.stream.read_slice(into, self.now)?;
        self.read += count;
        Ok(count)
    }
}

impl<S: Stream> Write for Wire<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.stream.write(&[IoSlice::new(bytes)])?;
        self.written += count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<S: Stream> WebSocket<S> {
    /// Wraps an upgraded stream, to carry MQTT packets of up to `maximum_packet_size` bytes.
    pub fn new(stream: S, maximum_packet_size: u32) -> Self {
        let largest = usize::try_from(maximum_packet_size).unwrap_or(usize::MAX).saturating_add(BESIDE);
        let wire = Wire { stream, now: false, read: 0, written: 0 };
        Self { socket: Socket::new(wire, largest), unfinished: 0, close: None }
    }

    fn read_as(&mut self, into: &mut BytesMut, most: usize, now: bool) -> ReadOutcome {
        let had = into.len();
        let wire = self.socket.stream_mut();
        (wire.now, wire.read) = (now, 0);
        self.socket.read(into, most);
        let read = self.socket.stream().read;
        self.unfinished = if into.len() > had { 0 } else { self.unfinished.saturating_add(read) };
        if into.len() > had || read > 0 {
            return ReadOutcome::Bytes(read);
        }
        if self.socket.end().is_some() { ReadOutcome::Closed } else { ReadOutcome::Nothing }
    }
}

impl<S: Stream> Transport for WebSocket<S> {
    async fn readable(&self) {
        if self.socket.is_ready() {
            // Gives other tasks their turn, however much this client has sent.
            return consume_budget().await;
        }
        // If the wait fails, the next read reports the reason.
        self.socket.stream().stream.readable().await.ok();
    }

    async fn writable(&self) {
        self.socket.stream().stream.writable().await.ok();
    }

    fn read(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        self.read_as(into, most, false)
    }

    fn read_now(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        self.read_as(into, most, true)
    }

    fn unfinished(&self) -> usize {
        self.unfinished.saturating_add(self.socket.left())
    }

    fn has_heard_close(&self) -> bool {
        self.socket.end().is_some() || self.socket.stream().stream.has_heard_close()
    }

    fn delivered_bytes(&self) -> Option<u64> {
        self.socket.stream().stream.delivered_bytes()
    }

    fn acknowledge_input(&self) {
        self.socket.stream().stream.acknowledge_input();
    }

    fn has_due(&self, outgoing: &WriteBuffer) -> bool {
        !outgoing.is_empty() || self.socket.has_due() || self.close.is_some()
    }

    fn write(&mut self, outgoing: &mut WriteBuffer) -> io::Result<WriteOutcome> {
        self.socket.stream_mut().written = 0;
        if self.socket.end().is_some() {
            // Discard pending output: after the client's close frame or a protocol error, only a close frame may be sent.
            outgoing.clear();
        }
        let all = loop {
            if !self.socket.flush()? {
                break false;
            }
            let message = outgoing.take(Socket::<Wire<S>>::MESSAGE);
            if !message.is_empty() {
                self.socket.write(message)?;
            } else if let Some((code, reason)) = self.close.take() {
                self.socket.close(code, &reason)?;
            } else {
                break true;
            }
        };
        let written = self.socket.stream().written;
        Ok(if all { WriteOutcome::All(written) } else { WriteOutcome::Some(written) })
    }

    fn close(&mut self, disconnect_reason: Option<DisconnectReason>) {
        self.close = match self.socket.end() {
            // No close frame is needed here: the WebSocket library echoes the client's close code itself (RFC 6455 section 5.5.1).
            Some(SocketEnd::Closed) | Some(SocketEnd::Gone) => None,
            Some(SocketEnd::Broken(code, reason)) => {
                tracing::debug!("a client violated the WebSocket protocol: {reason}");
                Some((*code, reason.clone()))
            }
            None => closing::words(disconnect_reason),
        };
    }

    async fn linger(&mut self, _: bool) -> io::Result<()> {
        let mut thrown_away = BytesMut::new();
        loop {
            match self.socket.end() {
                // Both sides have sent a close frame. The server closes first (RFC 6455 section 7.1.1).
                Some(SocketEnd::Closed | SocketEnd::Gone) => return Ok(()),
                Some(SocketEnd::Broken(..)) => {
                    return shut_and_read_out(&mut self.socket.stream_mut().stream).await;
                }
                None => {
                    self.readable().await;
                    thrown_away.clear();
                    // Yield to avoid a busy loop: once the task's tokio budget is used up, reads return nothing although the socket stays
                    // readable.
                    if self.read(&mut thrown_away, 4 << 10) == ReadOutcome::Nothing {
                        tokio::task::yield_now().await;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! TLS over a TCP socket, with reads and writes that never wait.
//!
//! ```text
//!   reader ◄── plaintext (16 KiB) ◄── records (18 KiB) ◄── socket        read again once the plaintext is taken
//!   writer ──► records (16 KiB) ──► socket                               written: taken by the socket
//! ```
//! Encrypted bytes cannot be taken back. If the socket takes only a part, the write reports `WouldBlock` as if nothing was written. The
//! caller keeps the bytes and tries again, and then learns that they are written.
//!
//! A close_notify of the peer counts as a close, and so does the end of the socket without one: MQTT packets have a length, and DISCONNECT
//! marks a normal end, so truncation is noticed.

use std::io::{self, BufRead, ErrorKind, IoSlice, Read, Write};
use std::sync::Arc;

use bytes::BytesMut;
use quartet_metrics::TlsHandshakeFailure;
use rustls::pki_types::CertificateDer;
use rustls::server::{ServerConfig, ServerConnection};
use tokio::task::coop::consume_budget;

use super::stream::shut_and_read_out;
use super::{ClientSocket, ReadOutcome, Stream};
use crate::tls::{HandshakeClues, take_refused};

/// The maximum bytes that are encrypted before the socket accepts them: one full TLS record. This is the extra memory for a client that
/// does not read.
const AHEAD: usize = 16 << 10;

/// The maximum number of 4 KiB socket reads in one attempt to get plaintext, which equals what a task reads in one turn. A limit is needed
/// because TLS records may be empty.
const READS: usize = 8;

/// A TLS connection of a client.
#[derive(Debug)]
pub struct TlsSocket {
    socket: ClientSocket,
    connection: Box<ServerConnection>,
    /// The number of decrypted bytes that the caller has not read yet.
    waiting: usize,
    /// No more data will come: the peer has closed or violated the protocol.
    over: bool,
    /// The number of bytes that were already encrypted, but not yet reported to the caller as written.
    owed: usize,
    /// The bytes that the socket has taken, less the plaintext that was reported as written.
    overhead: u64,
    /// The first byte from the client, for the log.
    first: Option<u8>,
    /// The client's certificate, if it was refused.
    refused: Option<CertificateDer<'static>>,
}

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The client has closed, or the network failed.
    #[error("{0}")]
    Socket(#[from] io::Error),
    /// The client does not speak TLS or no common version, or one side refused the other's certificate.
    #[error("{0}")]
    Tls(#[from] rustls::Error),
}

impl From<&HandshakeError> for TlsHandshakeFailure {
    fn from(error: &HandshakeError) -> Self {
        match error {
            HandshakeError::Socket(_) => Self::Closed,
            HandshakeError::Tls(error) => match error {
                rustls::Error::NoCertificatesPresented => Self::NoCertificate,
                rustls::Error::InvalidCertificate(_) => Self::Certificate,
                rustls::Error::AlertReceived(_) => Self::ByClient,
                rustls::Error::PeerIncompatible(_) => Self::Incompatible,
                _ => Self::Malformed,
            },
        }
    }
}

/// Adapts the socket to the `Read` and `Write` traits that rustls uses.
struct Wire<'a> {
    socket: &'a mut ClientSocket,
    /// Whether reads ask the kernel directly, bypassing the runtime's cached readiness.
    now: bool,
}

impl Read for Wire<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.socket.read_slice(into, self.now)
    }
}

impl Write for Wire<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Stream::write(self.socket, &[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        Stream::write(self.socket, slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl TlsSocket {
    /// Prepares the handshake with a client.
    ///
    /// # Errors
    /// rustls refuses the configuration.
    pub fn new(socket: ClientSocket, config: Arc<ServerConfig>) -> Result<Self, rustls::Error> {
        let mut connection = Box::new(ServerConnection::new(config)?);
        connection.set_buffer_limit(Some(AHEAD));
        let (first, refused) = (None, None);
        Ok(Self { socket, connection, waiting: 0, over: false, owed: 0, overhead: 0, first, refused })
    }

    /// Performs the handshake. The caller sets a time-out.
    ///
    /// # Errors
    /// [`HandshakeError`] if the socket closes, or the TLS negotiation fails.
    pub async fn handshake(&mut self) -> Result<(), HandshakeError> {
        let mut first = [0];
        self.first = (self.socket.tcp.peek(&mut first).await? > 0).then_some(first[0]);
        loop {
            self.flush_whole().await?;
            if !self.connection.is_handshaking() {
                return Ok(());
            }
            if self.over {
                return Err(io::Error::from(ErrorKind::UnexpectedEof).into());
            }
            self.socket.readable().await?;
            match self.receive(false) {
                Err(HandshakeError::Socket(error)) if error.kind() == ErrorKind::WouldBlock => {
                    // Yield if the task's tokio budget is used up: reads then return nothing although the socket stays readable.
                    consume_budget().await;
                }
                result => result?,
            }
        }
    }

    /// Closes after a failed handshake. Input is read and discarded, so that the alert with the reason reaches the client.
    pub async fn leave(&mut self) -> io::Result<()> {
        self.connection.send_close_notify();
        self.flush_whole().await?;
        shut_and_read_out(&mut self.socket).await
    }

    /// The verified certificate of the client, if it has shown one.
    pub fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.connection.peer_certificates().and_then(<[_]>::first)
    }

    /// The peer's certificate, followed by the certificates that lead to a CA.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        self.connection.peer_certificates().unwrap_or_default()
    }

    /// Details of a failed handshake for the log.
    pub fn clues(&self) -> HandshakeClues<'_> {
        HandshakeClues { first: self.first, refused: self.refused.as_ref() }
    }

    /// Whether the client resumed a session with a ticket, without a signature.
    pub fn is_resumed(&self) -> bool {
        self.connection.handshake_kind() == Some(rustls::HandshakeKind::Resumed)
    }

    /// Reads the socket once and decrypts.
    fn receive(&mut self, now: bool) -> Result<(), HandshakeError> {
        let mut wire = Wire { socket: &mut self.socket, now };
        self.over |= self.connection.read_tls(&mut wire)? == 0;
        // Discards a certificate that another handshake on this thread left behind.
        drop(take_refused());
        match self.connection.process_new_packets() {
            Ok(state) => {
                self.waiting = state.plaintext_bytes_to_read();
                self.over |= state.peer_has_closed();
                Ok(())
            }
            Err(error) => {
                self.over = true;
                self.refused = take_refused();
                // Sends an alert with the reason, if the socket takes it.
                self.flush().ok();
                Err(error.into())
            }
        }
    }

    /// Reads until there is plaintext. Returns false if the client has closed.
    fn fill(&mut self, now: bool) -> io::Result<bool> {
        for _ in 0..READS {
            if self.waiting > 0 || self.over {
                return Ok(self.waiting > 0);
            }
            self.receive(now).map_err(|error| match error {
                HandshakeError::Socket(error) => error,
                HandshakeError::Tls(error) => io::Error::new(ErrorKind::InvalidData, error),
            })?;
        }
        Err(ErrorKind::WouldBlock.into())
    }

    fn read_as(&mut self, into: &mut BytesMut, most: usize, now: bool) -> ReadOutcome {
        let had = into.len();
        let ended = loop {
            let left = most - (into.len() - had);
            match self.fill(now) {
                Ok(true) if left > 0 => self.take(into, left),
                ended => break ended,
            }
        };
        match (into.len() - had, ended) {
            (0, Ok(_)) => ReadOutcome::Closed,
            (0, Err(error)) if error.kind() == ErrorKind::WouldBlock => ReadOutcome::Nothing,
            (0, Err(error)) => {
                tracing::debug!("a client violated the TLS protocol: {error}");
                ReadOutcome::Closed
            }
            (count, _) => ReadOutcome::Bytes(count),
        }
    }

    /// Moves up to `most` decrypted bytes, from a single TLS record, to `into`.
    fn take(&mut self, into: &mut BytesMut, most: usize) {
        let mut reader = self.connection.reader();
        let count = match reader.fill_buf() {
            Ok(plaintext) => {
                let taken = plaintext.get(..most).unwrap_or(plaintext);
                into.extend_from_slice(taken);
                taken.len()
            }
            Err(_) => 0,
        };
        if count > 0 {
            reader.consume(count);
        }
        self.waiting = if count > 0 { self.waiting.saturating_sub(count) } else { 0 };
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.connection.wants_write() {
            self.overhead +=
                self.connection.write_tls(&mut Wire { socket: &mut self.socket, now: false })? as u64;
        }
        Ok(())
    }

    async fn flush_whole(&mut self) -> io::Result<()> {
        loop {
            match self.flush() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.socket.writable().await?,
                result => return result,
            }
        }
    }
}

impl Stream for TlsSocket {
    async fn readable(&self) -> io::Result<()> {
        if self.waiting > 0 || self.over {
            // Gives other tasks their turn, however much this client has sent.
            consume_budget().await;
            return Ok(());
        }
        Stream::readable(&self.socket).await
    }

    async fn writable(&self) -> io::Result<()> {
        self.socket.writable().await
    }

    fn read(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        self.read_as(into, most, false)
    }

    fn read_now(&mut self, into: &mut BytesMut, most: usize) -> ReadOutcome {
        self.read_as(into, most, true)
    }

    fn read_slice(&mut self, into: &mut [u8], now: bool) -> io::Result<usize> {
        if !self.fill(now)? {
            return Ok(0);
        }
        let count = self.connection.reader().read(into)?;
        self.waiting = self.waiting.saturating_sub(count);
        Ok(count)
    }

    fn has_heard_close(&self) -> bool {
        self.over || self.socket.has_heard_close()
    }

    fn delivered_bytes(&self) -> Option<u64> {
        // Callers compare this with the plaintext that they have written. It is too low by up to a record.
        Some(self.socket.delivered_bytes()?.saturating_sub(self.overhead))
    }

    fn acknowledge_input(&self) {
        self.socket.acknowledge_input();
    }

    fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.flush()?;
        if self.owed == 0 {
            self.owed = self.connection.writer().write_vectored(slices)?;
            self.flush()?;
        }
        match std::mem::take(&mut self.owed) {
            0 => Err(ErrorKind::WriteZero.into()),
            written => {
                self.overhead = self.overhead.saturating_sub(written as u64);
                Ok(written)
            }
        }
    }

    async fn shut(&mut self) -> io::Result<()> {
        self.connection.send_close_notify();
        self.flush_whole().await?;
        self.socket.shut().await
    }
}

/// Sends close_notify however the connection ends, if the socket accepts it, so that the client knows that nothing was truncated.
impl Drop for TlsSocket {
    fn drop(&mut self) {
        self.connection.send_close_notify();
        self.flush().ok();
    }
}

#[cfg(test)]
mod tests;

//! Prepares an accepted socket for MQTT: the steps that a listener requires, in the order of the bytes on the wire.
//!
//! ```text
//!   accepted ─► PROXY header ─► TLS handshake ─► WebSocket upgrade ─► MQTT
//!               └────────── each if the listener requires it ──────┘
//! ```
//! A socket counts as "half-open" until it has sent CONNECT. All setup steps share the CONNECT timeout, which starts at the accept, and the
//! oldest half-open sockets are closed when there are too many. Handshakes have no limit of their own, because attackers could exhaust it
//! and shut out everyone else. Plain MQTT listeners skip this module.

use std::sync::Arc;

use tokio::time::{Instant, sleep_until, timeout};

use super::event_loop::evicted;
use super::unanswered_connect::UnansweredConnect;
use super::{LINGER, Task};
use quartet_broker::CertificateSerial;
use quartet_edge::listener::refusals::RefusedAt;
use quartet_edge::listener::{ListenerTls, OpenListener, Protocol, proxy_header};
use quartet_edge::tls::{SerialId, TlsIdentity, serial_number};
use quartet_edge::transport::{ClientSocket, HandshakeError, Plain, Stream, TlsSocket, WebSocket};
use quartet_metrics::{ProxyRefused, TlsHandshakeFailure, TlsHandshakeKind};

/// The first bytes of a TLS connection: a handshake record, and its version.
const HANDSHAKE: [u8; 2] = [0x16, 3];

/// Why a step before CONNECT was interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interrupted {
    Stopping,
    /// The time-out for CONNECT has passed.
    Timeout,
    /// The socket was evicted because too many sockets have not sent CONNECT yet.
    CrowdedOut,
}

impl Task {
    /// Performs the PROXY, TLS and WebSocket steps that the listener requires, then runs MQTT until the socket closes. Each step's future
    /// is boxed, so that its memory is freed when the step ends.
    pub(super) async fn enter(
        mut self: Box<Self>,
        mut socket: ClientSocket,
        entrance: Arc<OpenListener>,
    ) -> Option<UnansweredConnect> {
        let listener = &entrance.listener;
        if listener.proxies.is_some() && !Box::pin(self.read_proxy_header(&mut socket, &entrance)).await {
            return None;
        }
        match (&entrance.identity, &listener.tls) {
            (Some(identity), Some(secured)) => {
                let tls = Box::pin(self.tls_handshake(socket, identity, secured, &entrance)).await?;
                self.speak(tls, &entrance).await
            }
            _ => self.speak(socket, &entrance).await,
        }
    }

    async fn speak(
        mut self: Box<Self>,
        mut stream: impl Stream,
        entrance: &OpenListener,
    ) -> Option<UnansweredConnect> {
        let listener = &entrance.listener;
        // Box each branch, so that a connection's future is only as large as its own transport needs.
        match &listener.protocol {
            Protocol::Mqtt => {
                let _open = entrance.refusals.admit();
                Box::pin(self.run(Plain::new(stream))).await
            }
            Protocol::WebSocket(door) => {
                if !Box::pin(self.upgrade(&mut stream, door, entrance)).await {
                    return None;
                }
                let _open = entrance.refusals.admit();
                let most = self.reloadable.connection(listener).maximum_packet_size;
                Box::pin(self.run(WebSocket::new(stream, most))).await
            }
        }
    }

    /// Logs a client that speaks TLS to a listener without it. Otherwise it would look like a malformed CONNECT.
    pub(super) fn log_unexpected_tls(&self) {
        if self.connection.client_id().is_none() && self.incoming.buffer.starts_with(&HANDSHAKE) {
            tracing::warn!(
                client = %self.arrival.peer.address,
                "a client speaks TLS to a listener without it; write tls = true under that [[listener]], or let the client \
                 connect to one that has it"
            );
        }
    }

    /// Runs one setup step, such as the TLS handshake. Aborts it if the node stops, the CONNECT timeout passes, or the socket is evicted.
    pub(super) async fn before_connect<T>(
        &mut self,
        step: impl Future<Output = T>,
    ) -> Result<T, Interrupted> {
        let deadline = self.alarm.unwrap_or_else(Instant::now);
        tokio::select! {
            biased;
            done = step => Ok(done),
            // Before CONNECT, the only item that can arrive in the mailbox is the node's request to stop.
            () = self.mailbox.arrived() => Err(Interrupted::Stopping),
            () = sleep_until(deadline) => Err(Interrupted::Timeout),
            () = evicted(&self.half_open), if self.half_open.is_some() => Err(Interrupted::CrowdedOut),
        }
    }

    /// Reads the PROXY header and returns whether it is valid. From then on, limits and logs use the address of the client.
    async fn read_proxy_header(&mut self, socket: &mut ClientSocket, entrance: &OpenListener) -> bool {
        let proxy = self.arrival.peer.address;
        let why = match self.before_connect(proxy_header::read(&mut socket.tcp)).await {
            Ok(Ok(client)) => {
                if let Some(client) = client {
                    self.arrival.peer.address = client;
                    // Release the slot taken under the proxy's address first. Otherwise the socket would count twice, and could evict
                    // another.
                    self.half_open = None;
                    self.half_open = Some(self.context.half_open.enter(client.ip()));
                }
                return true;
            }
            Ok(Err(error)) => {
                tracing::debug!(%proxy, "closed: {error}");
                ProxyRefused::from(&error)
            }
            Err(Interrupted::Timeout) => ProxyRefused::Timeout,
            Err(Interrupted::Stopping | Interrupted::CrowdedOut) => return false,
        };
        self.context.metrics.edge.proxy_refused(why);
        // A balancer's check of the port only connects and closes.
        if why != ProxyRefused::Closed {
            entrance.note_refusal(RefusedAt::ProxyHeader, proxy);
        }
        false
    }

    /// Performs the TLS handshake. Takes the client's name from its certificate if the listener wants it.
    async fn tls_handshake(
        &mut self,
        socket: ClientSocket,
        identity: &Arc<TlsIdentity>,
        secured: &ListenerTls,
        entrance: &OpenListener,
    ) -> Option<TlsSocket> {
        let client = self.arrival.peer.address;
        let mut tls = match TlsSocket::new(socket, identity.server()) {
            Ok(tls) => tls,
            Err(error) => {
                tracing::error!(%client, "TLS cannot be set up for a client: {error}");
                return None;
            }
        };
        let failed = match self.before_connect(tls.handshake()).await {
            Ok(Ok(())) => {
                let kind = if tls.is_resumed() { TlsHandshakeKind::Resumed } else { TlsHandshakeKind::Full };
                self.context.metrics.edge.secured(kind);
                if identity.can_revoke() {
                    self.mailbox
                        .proofs
                        .note_certificates(identity, tls.chain().iter().filter_map(SerialId::of).collect());
                }
                let serial = tls.certificate().and_then(|certificate| serial_number(certificate));
                self.arrival.certificate = serial.map(|serial| Box::new(CertificateSerial::new(serial)));
                // Unless the listener takes client names from certificates and the client sent one, the CONNECT's credentials identify the
                // client.
                let (Some(wanted), Some(certificate)) = (secured.identity, tls.certificate()) else {
                    return Some(tls);
                };
                match wanted.of(certificate) {
                    Ok(name) => {
                        self.arrival.peer.certificate = Some(name);
                        return Some(tls);
                    }
                    Err(error) => {
                        identity.log_nameless(client, wanted, error, certificate);
                        TlsHandshakeFailure::Nameless
                    }
                }
            }
            Ok(Err(error)) => {
                match &error {
                    HandshakeError::Socket(_) => identity.log_broken_off(client, false, tls.clues()),
                    HandshakeError::Tls(error) => identity.log_refusal(client, error, tls.clues()),
                }
                TlsHandshakeFailure::from(&error)
            }
            Err(Interrupted::Timeout) => {
                identity.log_broken_off(client, true, tls.clues());
                TlsHandshakeFailure::Timeout
            }
            Err(Interrupted::Stopping | Interrupted::CrowdedOut) => return None,
        };
        self.context.metrics.edge.handshake_failed(failed);
        if failed != TlsHandshakeFailure::Closed {
            entrance.note_refusal(RefusedAt::Tls, client);
        }
        // Give the client time to receive the TLS alert that explains the failure.
        timeout(LINGER, tls.leave()).await.ok();
        None
    }
}

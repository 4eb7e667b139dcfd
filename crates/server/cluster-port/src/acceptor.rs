//! Accepts connections to the cluster port, and authenticates them.
//!
//! ```text
//!   accepted ─► unidentified ── TLS handshake, certificate verified ─► GrpcSocket ─► HTTP/2
//!   (bounded)     │  │           (plain port: the shared key proved)
//!                 │  └ in time, or closed
//!                 └ one too many: the oldest of the address with the most is closed
//! ```
//! An unidentified connection costs a descriptor and at most one handshake. No HTTP/2 is read from it. tonic's own TLS is not used, so that
//! each handshake takes the certificate that is in force, and a renewal needs no restart.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quartet_host::net::{TcpListener, TcpStream};
use quartet_replica::ReceivedBytes;
use quartet_replica::shared_key::NodeKey;
use tokio::io::AsyncWriteExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_rustls::TlsAcceptor;

use super::caller::{Caller, Connection};
use super::proof;
use super::refusal::{LogThrottle, RefusedConnection};
use super::socket::{GrpcSocket, GrpcStream};
use quartet_edge::limits::half_open::HalfOpenSockets;
use quartet_edge::limits::open_files;
use quartet_edge::tls::TlsIdentity;
use quartet_metrics::Metrics;
use quartet_metrics::cluster_port::ClusterRefusal;

/// The maximum number of connections to the cluster port. A peer has a few and a CLI command has one, so nine voters and a few dozen
/// learners need a few hundred.
const CONNECTIONS: usize = 384;

/// The maximum number of connections that are not yet authenticated. All nodes of a cluster may start at once, but each handshake takes
/// only milliseconds.
pub(super) const UNIDENTIFIED: usize = 64;

/// How long a new connection has to authenticate. It is enough even on a slow network.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause after a failed accept, until resources are freed.
const PAUSE: Duration = Duration::from_millis(100);

/// The first byte of a TLS connection: a handshake record (RFC 8446, 5.1).
const HANDSHAKE: u8 = 0x16;

/// The answer to TLS on a plain port. It is not valid TLS, so the client reports a protocol error.
const NO_TLS: &[u8] = b"no TLS is spoken here\n";

pub(super) struct Acceptor {
    /// The node's TLS identity; without it the port is plain.
    identity: Option<Arc<TlsIdentity>>,
    /// What callers prove on a plain port. With neither, nobody gets in.
    shared_key: Option<Arc<NodeKey>>,
    metrics: Arc<Metrics>,
    unidentified: Arc<HalfOpenSockets>,
    log: LogThrottle,
}

impl Acceptor {
    pub(super) fn new(
        identity: Option<Arc<TlsIdentity>>,
        shared_key: Option<Arc<NodeKey>>,
        metrics: Arc<Metrics>,
    ) -> Self {
        let unidentified =
            Arc::new(HalfOpenSockets::new(UNIDENTIFIED, metrics.cluster_port.unidentified.clone()));
        Self { identity, shared_key, metrics, unidentified, log: LogThrottle::default() }
    }

    /// Accepts connections, and sends the authenticated ones to `inside`. Closes the port when the channel's receiver is dropped.
    pub(super) async fn accept(self, listener: TcpListener, inside: mpsc::Sender<io::Result<GrpcSocket>>) {
        let acceptor = Arc::new(self);
        let places = Arc::new(Semaphore::new(open_files::sockets(CONNECTIONS)));
        loop {
            let next = async {
                let place = Arc::clone(&places).acquire_owned().await.map_err(io::Error::other)?;
                listener.accept().await.map(|(socket, from)| (socket, from, place))
            };
            let accepted = tokio::select! {
                accepted = next => accepted,
                () = inside.closed() => return,
            };
            match accepted {
                Ok((socket, from, place)) => {
                    let (acceptor, inside) = (Arc::clone(&acceptor), inside.clone());
                    tokio::spawn(async move {
                        if let Some(socket) = acceptor.enter(socket, from, place).await {
                            // If the server has stopped, the send fails and the socket is closed.
                            inside.send(Ok(socket)).await.ok();
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(
                        "the cluster port cannot accept connections: {error}; trying again in {} ms",
                        PAUSE.as_millis()
                    );
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    /// Authenticates a connection. Refusals are counted and logged.
    async fn enter(
        &self,
        socket: TcpStream,
        from: SocketAddr,
        place: OwnedSemaphorePermit,
    ) -> Option<GrpcSocket> {
        let unidentified = self.unidentified.enter(from.ip());
        let shown = tokio::select! {
            shown = tokio::time::timeout(AUTHENTICATION_TIMEOUT, self.authenticate(socket)) => {
                shown.unwrap_or_else(|_| Err(Some(RefusedConnection::of(ClusterRefusal::Silent))))
            }
            () = unidentified.evicted() => Err(Some(RefusedConnection::of(ClusterRefusal::Crowded))),
        };
        match shown {
            Ok((stream, caller)) => {
                let admitted_by = self.shared_key.clone().filter(|_| caller == Caller::Unauthenticated);
                let connection = Connection { caller, from, received: ReceivedBytes::default() };
                Some(GrpcSocket { stream, connection, admitted_by, _place: place })
            }
            Err(refusal) => {
                if let Some(refusal) = refusal {
                    self.metrics.cluster_port.refused(refusal.why);
                    self.log.refused(from.ip(), &refusal);
                }
                None
            }
        }
    }

    /// Performs the TLS handshake, if the port has TLS, and identifies the caller. Returns `Err(None)` for a connection that closed without
    /// sending anything.
    async fn authenticate(
        &self,
        mut socket: TcpStream,
    ) -> Result<(GrpcStream, Caller), Option<RefusedConnection>> {
        // Disable Nagle's algorithm, so that small batches are sent at once.
        if let Err(error) = socket.set_nodelay(true) {
            tracing::debug!("tcp_nodelay: {error}");
        }
        let Some(identity) = &self.identity else {
            let mut first = [0];
            return match socket.peek(&mut first).await {
                Ok(0) | Err(_) => Err(None),
                Ok(_) if first == [HANDSHAKE] => {
                    socket.write_all(NO_TLS).await.ok();
                    Err(Some(RefusedConnection::of(ClusterRefusal::Tls)))
                }
                Ok(_) => self.ask_for_key(socket, first[0]).await,
            };
        };
        let stream = TlsAcceptor::from(identity.server()).accept(socket).await;
        let stream = stream.map_err(|error| RefusedConnection::of_handshake(&error))?;
        let shown = stream.get_ref().1.peer_certificates().and_then(|certificates| certificates.first());
        // The certificate should always be present: without one, the handshake would have failed.
        let caller =
            Caller::certified(shown.ok_or_else(|| RefusedConnection::of(ClusterRefusal::Certificate))?);
        Ok((GrpcStream::Tls(Box::new(stream)), caller))
    }

    /// Identifies a caller on a plain port, whose first byte is `first`.
    async fn ask_for_key(
        &self,
        socket: TcpStream,
        first: u8,
    ) -> Result<(GrpcStream, Caller), Option<RefusedConnection>> {
        let refusal = || RefusedConnection::of(ClusterRefusal::Key);
        let key = self.shared_key.as_ref().ok_or_else(refusal)?;
        let admits_unproved = key.admits_unproved();
        if first != proof::MARK[0] {
            return if admits_unproved {
                Ok((GrpcStream::Plain(socket), Caller::Unauthenticated))
            } else {
                Err(Some(refusal()))
            };
        }
        match proof::answer(socket, &key.key(), admits_unproved).await {
            Ok(stream) => Ok((GrpcStream::Tls(Box::new(stream)), Caller::KeyHolder)),
            // A caller with another key hangs up, and calls again without proof.
            Err(_) if admits_unproved => Err(None),
            Err(_) => Err(Some(refusal())),
        }
    }
}

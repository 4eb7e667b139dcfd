//! The gRPC server of one node, for peers and operators, on one port.
//!
//! ```text
//!   port ─► acceptor ──────► socket ─► HTTP/2 ─► caller ──────► peer service, admin service
//!           (who is this?)                       (is it allowed?)
//! ```
//! It runs on Raft's thread: a storm of clients must not delay a heartbeat.

mod acceptor;
pub mod caller;
pub mod connector;
pub(crate) mod operator_dial;
mod refusal;
mod socket;
#[cfg(test)]
mod tests;

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::poll_fn;
use quartet_replica::{CONNECTION_WINDOW, Replica, STREAM_WINDOW};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tonic::codegen::InterceptedService;
use tonic::service::Routes;
use tonic::transport::Server;

use crate::listener::tcp::{self, ListenError};
use crate::tls::TlsIdentity;
use acceptor::Acceptor;
use quartet_metrics::Metrics;

/// How long the server may take to close. Its long calls end with the replica.
const CLOSE: Duration = Duration::from_secs(1);

/// Calls at once on one connection. A peer makes a few, and each may hold a message in memory.
const CALLS: u32 = 64;

/// Most bytes in one HTTP/2 frame that a peer sends. With the usual 16 KiB, a large entry takes a hundred system calls.
const FRAME: u32 = 256 << 10;

/// A silent connection is probed after this time: the machine of a command may be asleep, and its slot is needed. Peers probe much sooner
/// from their side.
const PROBE: Duration = Duration::from_secs(30);

/// Authenticated connections that wait for the server, which takes them at once.
const INSIDE: usize = 16;

/// The bound port, before it serves.
#[derive(Debug)]
pub struct GrpcPort {
    listener: TcpListener,
    address: SocketAddr,
}

/// The running server.
#[derive(Debug)]
pub struct GrpcServer {
    close: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl GrpcPort {
    /// Binds the port.
    ///
    /// # Errors
    /// [`ListenError`].
    pub fn bind(address: SocketAddr) -> Result<Self, ListenError> {
        let listener =
            tcp::bind(address).map_err(|source| ListenError { what: "cluster address", address, source })?;
        Ok(Self { listener, address })
    }

    /// Serves the peers and `services` to holders of a certificate of the CA in `identity`, or to everybody without an identity.
    ///
    /// # Errors
    /// [`ListenError`].
    pub fn start(
        self,
        replica: &Replica,
        services: Routes,
        identity: Option<Arc<TlsIdentity>>,
        metrics: Arc<Metrics>,
    ) -> Result<GrpcServer, ListenError> {
        let Self { listener, address } = self;
        let runtime = replica.runtime();
        let listener = {
            let _on = runtime.enter();
            let what = "cluster address";
            tokio::net::TcpListener::from_std(listener).map_err(|source| ListenError {
                what,
                address,
                source,
            })?
        };
        let (close, closed) = oneshot::channel::<()>();
        let routes =
            services.add_service(InterceptedService::new(replica.peer_service(), caller::nodes_only));
        let (accepted, mut inside) = mpsc::channel(INSIDE);
        runtime.spawn(Acceptor::new(identity, metrics).accept(listener, accepted));
        let task = runtime.spawn(async move {
            let incoming = poll_fn(move |cx| inside.poll_recv(cx));
            let until = async {
                closed.await.ok();
            };
            let server = Server::builder()
                .max_concurrent_streams(CALLS)
                .max_frame_size(FRAME)
                .initial_stream_window_size(STREAM_WINDOW)
                .initial_connection_window_size(CONNECTION_WINDOW)
                .http2_keepalive_interval(Some(PROBE))
                .add_routes(routes);
            if let Err(error) = server.serve_with_incoming_shutdown(incoming, until).await {
                tracing::error!("the server of the cluster port has failed: {error}");
            }
        });
        Ok(GrpcServer { close, task })
    }
}

impl GrpcServer {
    /// Stops the server.
    pub async fn close(self) {
        let Self { close, mut task } = self;
        close.send(()).ok();
        if tokio::time::timeout(CLOSE, &mut task).await.is_err() {
            task.abort();
        }
    }
}

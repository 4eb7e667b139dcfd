//! The gRPC server of one node, for peers and operators, on one port.
//!
//! ```text
//!   port ─► acceptor ──────► socket ─► HTTP/2 ─► caller ──────► peer service, admin service
//!           (who is this?)                       (is it allowed?)
//! ```
//! The server runs on the replica's threads, so that a flood of MQTT clients cannot delay a heartbeat.

mod acceptor;
pub mod caller;
pub mod connector;
mod frames;
pub mod key_connector;
mod key_pair;
pub(crate) mod operator_dial;
mod proof;
mod refusal;
mod socket;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::poll_fn;
use quartet_host::net::Port;
use quartet_replica::{CONNECTION_WINDOW, Replica, STREAM_WINDOW};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tonic::codegen::InterceptedService;
use tonic::service::Routes;
use tonic::transport::Server;
use tower::util::MapRequestLayer;

use acceptor::Acceptor;
use quartet_edge::listener::ListenError;
use quartet_edge::tls::TlsIdentity;
use quartet_metrics::Metrics;

/// How long the gRPC server may take to shut down. Its long-running calls end when the replica stops.
const CLOSE: Duration = Duration::from_secs(1);

/// The maximum number of concurrent calls on one connection. A peer makes a few, and each may hold a message in memory.
const CALLS: u32 = 64;

/// The maximum size of an HTTP/2 frame from a peer, in bytes. With the default of 16 KiB, a large log entry takes a hundred system calls.
const FRAME: u32 = 256 << 10;

/// An idle connection is pinged after this time, so that an operator's machine that went to sleep does not keep a connection slot. Peers
/// ping much sooner from their side.
const PROBE: Duration = Duration::from_secs(30);

/// The capacity of the channel that passes authenticated connections to the server. It is small because the server takes them at once.
const INSIDE: usize = 16;

/// The cluster port after it is bound, and before the gRPC server starts on it.
#[derive(Debug)]
pub struct GrpcPort {
    listener: Port,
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
    /// [`ListenError`] if the address cannot be bound.
    pub fn bind(address: SocketAddr) -> Result<Self, ListenError> {
        let listener =
            Port::bind(address).map_err(|source| ListenError { what: "cluster address", address, source })?;
        Ok(Self { listener, address })
    }

    /// Starts serving the peer service and `services`. Callers need a certificate from the CA of `identity`. If `identity` is `None`,
    /// they need the replica's shared key.
    ///
    /// # Errors
    /// [`ListenError`] if the socket cannot be registered with the runtime.
    pub fn start(
        self,
        replica: &Replica,
        services: Routes,
        identity: Option<Arc<TlsIdentity>>,
        metrics: Arc<Metrics>,
    ) -> Result<GrpcServer, ListenError> {
        let Self { listener, address } = self;
        let runtime = replica.peer_runtime();
        let listener = {
            let _on = runtime.enter();
            let what = "cluster address";
            listener.listen().map_err(|source| ListenError { what, address, source })?
        };
        let (close, closed) = oneshot::channel::<()>();
        let routes =
            services.add_service(InterceptedService::new(replica.peer_service(), caller::nodes_only));
        let (accepted, mut inside) = mpsc::channel(INSIDE);
        runtime.spawn(Acceptor::new(identity, replica.shared_key(), metrics).accept(listener, accepted));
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
                .layer(MapRequestLayer::new(frames::split_large))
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

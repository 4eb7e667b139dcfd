//! HTTP for operators: probes, metrics and the API.
//!
//! ```text
//!   GET /livez  /startupz  /readyz     `?verbose` lists each check and its result   probes.rs
//!   GET /metrics                       OpenMetrics, or the text of Prometheus       exposition.rs, named_series.rs
//!   /api/v1/…                          for operators with a token                   api.rs, described in /openapi.json
//!   GET /console/                      a web page that uses the API                 console.rs
//! ```
//! HTTP has its own thread: ten thousand reconnecting clients must not make a node look dead, and a scrape must not delay Raft's
//! heartbeats. The server starts before the state is loaded, so that probes can report a slow start, and runs until the process ends.
//!
//! `room.rs` reserves sockets for probes and operators, and `connection.rs` moves TLS connections and publishers to other threads. Probes
//! and metrics contain nothing that clients publish, so the port may be open to other machines. The API has its own access checks.

mod answer;
pub(crate) mod api;
mod connection;
mod console;
mod exposition;
mod named_series;
mod room;
mod routes;

use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use futures::future::select_all;
use hyper_util::service::TowerToHyperService;
use quartet_host::net::bind_real;
use tokio::sync::oneshot;

use crate::admin::Service;
use crate::handle::Handle;
use crate::probes::Probes;
use quartet_configuration::for_node::{ApiConfig, HttpConfig};
use quartet_edge::listener::ListenError;
use quartet_edge::tls::TlsIdentity;

use api::Api;
use connection::{Connection, Port};
use room::PortRoom;

/// The maximum number of worker threads for TLS connections and HTTP publishers. That many can read messages as fast as the Raft log
/// accepts them.
const WORKERS: usize = 4;

/// The pause before `accept` is retried after an error.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What the HTTP port is called in error messages.
const NAME: &str = "HTTP address";

/// What the HTTP handlers need to answer requests: the probes, the node, the API and the TLS identity.
pub struct Sources {
    probes: Arc<Probes>,
    /// The running node. It is set once the state has been loaded from disk.
    node: OnceLock<Handle>,
    api: OnceLock<Api>,
    identity: Option<Arc<TlsIdentity>>,
}

impl Sources {
    /// Creates the sources at startup, when only probes can be answered. `attach` adds the node later.
    pub fn new(probes: Arc<Probes>, identity: Option<Arc<TlsIdentity>>) -> Self {
        Self { probes, node: OnceLock::new(), api: OnceLock::new(), identity }
    }

    /// The API, if it is enabled: there must be a token, or single sign-on.
    fn api(&self) -> Option<&Api> {
        self.api.get().filter(|api| api.is_on())
    }

    /// Adds the running node and its API.
    pub fn attach(&self, node: Handle, api: Option<(ApiConfig, Arc<Service>)>) {
        if let Some((config, admin)) = api {
            self.api.get_or_init(|| Api::new(config, admin));
        }
        self.node.get_or_init(|| node);
    }
}

/// The HTTP port after it is bound, and before the server starts on it.
#[derive(Debug)]
pub struct Http {
    listeners: Vec<TcpListener>,
    /// An additional loopback address for the API, which is bound only once the cluster has an API token.
    later: Option<SocketAddr>,
    address: SocketAddr,
}

/// The running server, until it is dropped.
#[derive(Debug)]
pub struct Serving {
    _close: oneshot::Sender<()>,
}

impl Http {
    /// Binds the port, also on loopback if the API needs that.
    ///
    /// # Errors
    /// [`ListenError`] if the configured address cannot be bound.
    pub fn bind(config: &HttpConfig) -> Result<Self, ListenError> {
        let address = config.address;
        let listener = bind_real(address).map_err(|source| ListenError { what: NAME, address, source })?;
        let mut later = config.on_loopback;
        let now = later.take_if(|_| config.api.tokens.is_some()).and_then(bind_loopback);
        Ok(Self { listeners: [listener].into_iter().chain(now).collect(), later, address })
    }

    /// Starts the HTTP server on its own thread.
    ///
    /// # Errors
    /// [`ListenError`]: the system gives no thread.
    pub fn start(self, sources: Arc<Sources>) -> Result<Serving, ListenError> {
        let Self { listeners, later, address } = self;
        let failed = |source| ListenError { what: NAME, address, source };
        // Use a multi-thread runtime even for one thread: only its workers can hand the probes to another thread while a request blocks on
        // the state.
        let runtime = |name, threads| {
            tokio::runtime::Builder::new_multi_thread()
                .worker_threads(threads)
                .thread_name(name)
                .enable_all()
                .build()
                .map_err(failed)
        };
        let half_the_cores = quartet_edge::system::usable_cores().div_ceil(2);
        let (runtime, workers) = (runtime("http", 1)?, runtime("http-work", half_the_cores.min(WORKERS))?);
        let (close, closed) = oneshot::channel::<()>();
        let serve = move || {
            runtime.block_on(async {
                tokio::select! {
                    served = accept(listeners, later, sources, workers.handle().clone()) => if let Err(error) = served {
                        tracing::error!("{NAME} {address}: {error}");
                    },
                    _ = closed => {}
                }
            });
            runtime.shutdown_background();
            workers.shutdown_background();
        };
        thread::Builder::new().name("http".to_owned()).spawn(serve).map_err(failed)?;
        Ok(Serving { _close: close })
    }
}

fn bind_loopback(loopback: SocketAddr) -> Option<TcpListener> {
    // A failure is only a warning: several nodes on one machine may use this port at different addresses, and only one gets it on loopback.
    let warn = |error: &_| {
        tracing::warn!(
            "{NAME} {loopback}: {error}; this machine cannot use the API and the console there: give http.address another port"
        )
    };
    bind_real(loopback).inspect_err(warn).ok()
}

/// Waits until the API is enabled, as happens when the first token is added.
async fn when_on(sources: &Sources) {
    while sources.api().is_none() {
        quartet_replica::tick(Duration::from_secs(1)).await;
    }
}

async fn accept(
    listeners: Vec<TcpListener>,
    mut later: Option<SocketAddr>,
    sources: Arc<Sources>,
    workers: tokio::runtime::Handle,
) -> std::io::Result<()> {
    let mut listeners =
        listeners.into_iter().map(tokio::net::TcpListener::from_std).collect::<Result<Vec<_>, _>>()?;
    let routes = TowerToHyperService::new(routes::router(Arc::clone(&sources)));
    let port = Arc::new(Port { sources: Arc::clone(&sources), routes, room: PortRoom::new(), workers });
    loop {
        let Some(own) = port.room.own_place().await else { return Ok(()) };
        // Rotate the listeners, so that a busy one cannot starve the other.
        listeners.rotate_left(1);
        let next = tokio::select! {
            (accepted, ..) = select_all(listeners.iter().map(|listener| Box::pin(listener.accept()))) => Some(accepted),
            () = when_on(&sources), if later.is_some() => None,
        };
        let Some(accepted) = next else {
            listeners.extend(
                later.take().and_then(bind_loopback).map(tokio::net::TcpListener::from_std).transpose()?,
            );
            continue;
        };
        match accepted {
            Ok((socket, peer)) => {
                let place =
                    sources.node.get().and_then(|node| port.room.lent_place(&node.context)).unwrap_or(own);
                tokio::spawn(Connection::new(Arc::clone(&port), peer, place).run(socket));
            }
            Err(error) => {
                tracing::warn!(
                    "{NAME} cannot accept connections: {error}; trying again in {} ms",
                    ACCEPT_PAUSE.as_millis()
                );
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use tokio::io::AsyncReadExt;
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn idle_connections_are_evicted_so_that_probes_are_answered() {
        let listener = bind_real(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
        let address = listener.local_addr().expect("bound");
        let sources = Sources::new(Arc::new(Probes::new(Arc::default())), None);
        let serving =
            tokio::spawn(accept(vec![listener], None, Arc::new(sources), tokio::runtime::Handle::current()));
        let open = || std::net::TcpStream::connect(address).expect("it listens");
        let probe = || {
            let mut socket = open();
            socket.write_all(b"GET /livez HTTP/1.1\r\n\r\n").expect("sent");
            socket
        };
        // Open all connections before the server runs. The first is the oldest, but must not be evicted, because it has sent a request.
        let first = probe();
        let silent: Vec<_> = (0..room::OWN_SOCKETS).map(|_| open()).collect();
        for socket in [first, probe()] {
            socket.set_nonblocking(true).expect("a socket");
            let mut socket = TcpStream::from_std(socket).expect("a socket");
            let mut answer = String::new();
            let read =
                tokio::time::timeout(connection::REQUEST_TIMEOUT, socket.read_to_string(&mut answer)).await;
            read.expect("it answers").expect("it reads");
            assert!(answer.starts_with("HTTP/1.1 200"), "{answer:?}");
        }
        let is_open = |socket: &std::net::TcpStream| {
            socket.set_nonblocking(true).expect("a socket");
            socket.peek(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
        };
        assert!(silent.iter().any(is_open), "it has waited for the time-out of the silent ones");
        serving.abort();
    }
}

//! HTTP for operators: probes, metrics and the API.
//!
//! ```text
//!   GET /livez  /startupz  /readyz     `?verbose` lists each check and its result   probes.rs
//!   GET /metrics                       OpenMetrics, or the text of Prometheus       metrics.rs, exposition.rs
//!   /api/v1/…                          for operators with a token                   api.rs, described in /openapi.json
//!   GET /console/                      a web page that uses the API                 console.rs
//! ```
//! HTTP has its own thread: ten thousand clients that reconnect must not make a node look dead, and a scrape must not delay heartbeats of
//! Raft. It starts before the state is read from the disk, so that a long start is seen as one, and answers until the process ends.
//!
//! A connection has one request, with limits of bytes and time. Connections without a request are closed when others need their place.
//! Probes and metrics contain nothing that clients publish, so the port may be open to other machines. The API has its own checks.

mod answer;
pub(crate) mod api;
mod console;
mod exposition;
mod routes;

use std::convert::Infallible;
use std::future::pending;
use std::net::{SocketAddr, TcpListener};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use futures::future::select_all;
use http_body_util::BodyExt as _;
use hyper::Request;
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use quartet_admin::exchanges::BACKUP;
use tokio::net::TcpStream;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::task::yield_now;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use crate::admin::Service;
use crate::handle::Handle;
use crate::probes::Probes;
use quartet_configuration::for_node::{ApiConfig, HttpConfig};
use quartet_edge::limits::half_open::{HalfOpenSocket, HalfOpenSockets};
use quartet_edge::limits::open_files;
use quartet_edge::listener::tcp::{self, ListenError};
use quartet_edge::tls::TlsIdentity;

use api::{Api, HttpPeer};

/// Most connections at once: enough for a few probes and scrapers. Further ones wait until one ends, which is soon.
const MAXIMUM_CONNECTIONS: usize = 64;

/// Most connections without a request, which usually comes at once. Beyond it, the oldest one of the address that has the most is closed.
/// Otherwise silent connections could keep probes out, and a healthy node would be restarted.
const MAXIMUM_SILENT: usize = MAXIMUM_CONNECTIONS / 2;

/// Longest time for the header of a request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest time for a connection: a scrape over a slow line takes less. Only backups, traces and WebSockets may take longer.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// After that, the client has to read a next part of the backup within this time. The first part may have to wait for a large checkpoint,
/// or for a majority that does not answer. The node gives up on those earlier, so that the client gets the reason.
const PART_TIMEOUT: Duration = Duration::from_secs(300);

/// Most bytes of a request's header, and of the read buffer. Browsers send the cookies of all programs on a host, and a single sign-on in
/// front adds its tokens. All connections together hold less than 4 MiB.
const MAXIMUM_HEADER: usize = 60 << 10;

/// Pause after a failed accept, as for clients.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The first byte of TLS, with which no HTTP request begins.
const TLS_HANDSHAKE: u8 = 0x16;

/// The name of the address in errors.
const NAME: &str = "HTTP address";

/// The sources of the answers.
pub struct Sources {
    probes: Arc<Probes>,
    /// The node, once its state is read.
    node: OnceLock<Handle>,
    api: OnceLock<Api>,
    identity: Option<Arc<TlsIdentity>>,
}

impl Sources {
    /// For a process that begins.
    pub fn new(probes: Arc<Probes>, identity: Option<Arc<TlsIdentity>>) -> Self {
        Self { probes, node: OnceLock::new(), api: OnceLock::new(), identity }
    }

    /// The API, if there are tokens for it.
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

/// The port, bound and not yet served.
#[derive(Debug)]
pub struct Http {
    listeners: Vec<TcpListener>,
    /// Bound once the cluster has a token.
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
    /// [`ListenError`].
    pub fn bind(config: &HttpConfig) -> Result<Self, ListenError> {
        let address = config.address;
        let listener = tcp::bind(address).map_err(|source| ListenError { what: NAME, address, source })?;
        let mut later = config.on_loopback;
        let now = later.take_if(|_| config.api.tokens.is_some()).and_then(bind_loopback);
        Ok(Self { listeners: [listener].into_iter().chain(now).collect(), later, address })
    }

    /// Starts the thread that answers.
    ///
    /// # Errors
    /// [`ListenError`]: the system gives no thread.
    pub fn start(self, sources: Arc<Sources>) -> Result<Serving, ListenError> {
        let Self { listeners, later, address } = self;
        let failed = |source| ListenError { what: NAME, address, source };
        // Only a worker can hand over the probes while a request waits for the state.
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("http")
            .enable_all()
            .build()
            .map_err(failed)?;
        let (close, closed) = oneshot::channel::<()>();
        let serve = move || {
            runtime.block_on(async {
                tokio::select! {
                    served = accept(listeners, later, sources) => if let Err(error) = served {
                        tracing::error!("{NAME} {address}: {error}");
                    },
                    _ = closed => {}
                }
            });
            runtime.shutdown_background();
        };
        thread::Builder::new().name("http".to_owned()).spawn(serve).map_err(failed)?;
        Ok(Serving { _close: close })
    }
}

fn bind_loopback(loopback: SocketAddr) -> Option<TcpListener> {
    // Several nodes may share a machine, each with an address of its own.
    let warn = |error: &_| {
        tracing::warn!(
            "{NAME} {loopback}: {error}; this machine cannot use the API and the console there: give http.address another port"
        )
    };
    tcp::bind(loopback).inspect_err(warn).ok()
}

/// Waits until the API is on.
async fn when_on(sources: &Sources) {
    while sources.api().is_none() {
        quartet_replica::tick(Duration::from_secs(1)).await;
    }
}

async fn accept(
    listeners: Vec<TcpListener>,
    mut later: Option<SocketAddr>,
    sources: Arc<Sources>,
) -> std::io::Result<()> {
    let mut listeners =
        listeners.into_iter().map(tokio::net::TcpListener::from_std).collect::<Result<Vec<_>, _>>()?;
    let connections = Arc::new(Semaphore::new(open_files::sockets(MAXIMUM_CONNECTIONS)));
    let routes = TowerToHyperService::new(routes::router(Arc::clone(&sources)));
    let silent = Arc::new(HalfOpenSockets::new(MAXIMUM_SILENT, Default::default()));
    loop {
        let Ok(permit) = Arc::clone(&connections).acquire_owned().await else { return Ok(()) };
        // They take turns, so that a busy one does not keep the other waiting.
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
                let (sources, routes) = (Arc::clone(&sources), routes.clone());
                let place = silent.enter(peer.ip());
                tokio::spawn(async move {
                    serve(socket, peer, place, sources, routes).await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!("{NAME}: accept: {error}; trying again in {ACCEPT_PAUSE:?}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Serves one connection. Connections without a request are not logged, since some probes only connect.
async fn serve(
    socket: TcpStream,
    peer: SocketAddr,
    place: HalfOpenSocket,
    sources: Arc<Sources>,
    routes: TowerToHyperService<Router>,
) {
    let (progress, requested) = (Arc::new(AtomicBool::new(false)), Notify::new());
    let connection = async {
        let stream = tokio::time::timeout(HEADER_TIMEOUT, plain_or_tls(socket, &sources)).await??;
        let peer = HttpPeer { address: peer, tls: matches!(stream, Either::Right(_)) };
        let service = service_fn(|mut request: Request<Incoming>| {
            // These answers are long and need no token. A client that does not read them could hold its place like a silent one.
            if !["/metrics", "/openapi.json", console::PATH]
                .iter()
                .any(|long| request.uri().path().starts_with(long))
            {
                requested.notify_one();
            }
            progress.store(request.uri().path() == BACKUP, Ordering::Relaxed);
            request.extensions_mut().insert(peer);
            let (response, progress) = (routes.call(request), Arc::clone(&progress));
            async move { Ok::<_, Infallible>(response.await?.map(|body| watched(body, progress))) }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_buf_size(MAXIMUM_HEADER)
            .max_header_size(MAXIMUM_HEADER)
            .serve_connection(TokioIo::new(stream), service);
        connection.with_upgrades().await.map_err(std::io::Error::other)
    };
    let over = tokio::select! {
        biased;
        over = while_it_progresses(connection, &progress, CONNECTION_TIMEOUT, PART_TIMEOUT) => over,
        () = evicted(place, &requested) => {
            tracing::debug!(%peer, "{NAME}: a silent connection was closed to make room");
            return;
        }
    };
    match over {
        Some(Ok(())) => {}
        Some(Err(error)) => tracing::debug!("{NAME}: {error}"),
        None => tracing::debug!("{NAME}: a connection took too long"),
    }
}

/// Sets `progress` with each part of a stream that the client reads. Other bodies get no more time.
fn watched(body: Body, progress: Arc<AtomicBool>) -> Body {
    let is_stream = body.size_hint().exact().is_none();
    progress.store(is_stream, Ordering::Relaxed);
    if !is_stream {
        return body;
    }
    Body::new(body.map_frame(move |part| {
        progress.store(true, Ordering::Relaxed);
        part
    }))
}

/// One port speaks both, so that probes and scrapers work unchanged when it gets a certificate.
async fn plain_or_tls(
    socket: TcpStream,
    sources: &Sources,
) -> std::io::Result<Either<TcpStream, TlsStream<TcpStream>>> {
    socket.set_nodelay(true)?;
    let mut first = [0];
    match &sources.identity {
        Some(identity) if socket.peek(&mut first).await? == 1 && first == [TLS_HANDSHAKE] => {
            TlsAcceptor::from(identity.server()).accept(socket).await.map(Either::Right)
        }
        _ => Ok(Either::Left(socket)),
    }
}

/// Waits until a connection has to make room for others. One with a request never has to.
async fn evicted(place: HalfOpenSocket, requested: &Notify) {
    let evicted = async {
        place.evicted().await;
        // The request may have arrived and not be read yet.
        yield_now().await;
    };
    tokio::select! {
        biased;
        () = requested.notified() => {}
        () = evicted => return,
    }
    drop(place);
    pending().await
}

/// Runs a connection for the time `longest`, and after that as long as `progress` is set again within each `part`. `None`: the time was
/// over first. Otherwise a client that stops reading a backup would keep its place for ever.
async fn while_it_progresses<T>(
    connection: impl Future<Output = T>,
    progress: &AtomicBool,
    longest: Duration,
    part: Duration,
) -> Option<T> {
    let mut connection = pin!(connection);
    let mut most = longest;
    loop {
        if let Ok(over) = tokio::time::timeout(most, connection.as_mut()).await {
            return Some(over);
        }
        if !progress.swap(false, Ordering::Relaxed) {
            return None;
        }
        most = part;
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn silent_connections_make_room_for_probes() {
        let listener = tcp::bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
        let address = listener.local_addr().expect("bound");
        let sources = Sources::new(Arc::new(Probes::new(Arc::default())), None);
        let serving = tokio::spawn(accept(vec![listener], None, Arc::new(sources)));
        let open = || std::net::TcpStream::connect(address).expect("it listens");
        let probe = || {
            let mut socket = open();
            socket.write_all(b"GET /livez HTTP/1.1\r\n\r\n").expect("sent");
            socket
        };
        // All connections are made before the first is served. That one is the oldest, but it has a request.
        let first = probe();
        let silent: Vec<_> = (0..MAXIMUM_CONNECTIONS).map(|_| open()).collect();
        for socket in [first, probe()] {
            socket.set_nonblocking(true).expect("a socket");
            let mut socket = TcpStream::from_std(socket).expect("a socket");
            let mut answer = String::new();
            let read = tokio::time::timeout(CONNECTION_TIMEOUT, socket.read_to_string(&mut answer)).await;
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

    #[tokio::test]
    async fn a_connection_lasts_while_it_progresses() {
        let (soon, late) = (Duration::from_millis(1), Duration::from_secs(60));
        let progress = AtomicBool::new(false);
        assert_eq!(
            while_it_progresses(pending::<()>(), &progress, soon, late).await,
            None,
            "the time is over"
        );
        progress.store(true, Ordering::Relaxed);
        assert_eq!(
            while_it_progresses(pending::<()>(), &progress, soon, soon).await,
            None,
            "no next part is read"
        );
        progress.store(true, Ordering::Relaxed);
        let slow = tokio::time::sleep(20 * soon);
        assert_eq!(while_it_progresses(slow, &progress, soon, late).await, Some(()));
    }
}

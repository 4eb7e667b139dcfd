//! Serves one connection of the HTTP port, within limits of bytes and time. Only connections that publish messages are kept alive for
//! further requests.
//!
//! A connection ends at its `Deadline`, which each request and each part of a response moves. While it is silent it may also be evicted, to
//! make room for another (`room.rs`). Requests to publish go to `api/publish.rs`, and all others to the router.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse as _;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use hyper::header::CONNECTION;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use quartet_admin::exchanges::BACKUP;
use quartet_edge::limits::half_open::HalfOpenSocket;
use quartet_edge::listener::proxy_header;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;

use super::api::{Api, HttpPeer, PublishRoute};
use super::room::{Place, PortRoom};
use super::{NAME, Sources, console};

/// The time limit for a request's header, on a connection that uses one of the HTTP port's few reserved sockets.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// The time limit for a request, which is enough for a scrape over a slow line. It also covers the TLS handshakes of an application that
/// opens a thousand connections at once. Backups, traces and WebSockets may take longer.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The time limit for a publish request, and for the idle time after it. It exceeds the 60 s for which load balancers keep an idle
/// connection, so that they close it first.
const KEEP_ALIVE: Duration = Duration::from_secs(75);

/// The client must read the next part of a streamed response within this time. The first part of a backup may have to wait for a large
/// checkpoint, or for a majority that does not answer. Those waits time out earlier, so that the client gets the reason.
const PART_TIMEOUT: Duration = Duration::from_secs(300);

/// The maximum size of a request's header and of the read buffer, in bytes. Browsers send the cookies of all programs on a host, and a
/// single sign-on proxy adds its tokens.
const MAXIMUM_HEADER: usize = 60 << 10;

/// The first byte of TLS, with which no HTTP request begins.
const TLS_HANDSHAKE: u8 = 0x16;

/// The first byte of a POST.
const POST: u8 = b'P';

/// The state shared by all connections of the HTTP port.
pub(super) struct Port {
    pub(super) sources: Arc<Sources>,
    pub(super) routes: TowerToHyperService<Router>,
    pub(super) room: PortRoom,
    /// The runtime for TLS connections and publishers, which is separate so that their work does not delay probes.
    pub(super) workers: tokio::runtime::Handle,
}

pub(super) struct Connection {
    port: Arc<Port>,
    address: SocketAddr,
    place: Place,
    deadline: Deadline,
    /// This connection's entry among the evictable sockets. `None` while it must not be closed to free a slot.
    silent: Mutex<Option<Arc<HalfOpenSocket>>>,
    silent_changed: Notify,
}

impl Connection {
    pub(super) fn new(port: Arc<Port>, address: SocketAddr, place: Place) -> Arc<Self> {
        let deadline = Deadline::after(if place.is_lent() { REQUEST_TIMEOUT } else { HEADER_TIMEOUT });
        let connection =
            Self { port, address, place, deadline, silent: Mutex::default(), silent_changed: Notify::new() };
        connection.set_evictable(!connection.place.is_lent());
        Arc::new(connection)
    }

    /// Serves the connection, on the worker threads if it begins with TLS or a POST. One without a request is not logged, since some probes
    /// only connect.
    pub(super) async fn run(self: Arc<Self>, mut socket: TcpStream) {
        let sort = async {
            let mut first = [0];
            socket.set_nodelay(true)?;
            skip_proxy_header(&mut socket).await?;
            socket.peek(&mut first).await?;
            if !matches!(first, [TLS_HANDSHAKE | POST]) {
                return self.serve(socket, false).await;
            }
            let socket = socket.into_std()?;
            let moved = Arc::clone(&self);
            self.port.workers.spawn(async move {
                moved
                    .run_until_evicted_or_timeout(async {
                        moved.serve(TcpStream::from_std(socket)?, first == [TLS_HANDSHAKE]).await
                    })
                    .await;
            });
            Ok(())
        };
        self.run_until_evicted_or_timeout(sort).await;
    }

    async fn run_until_evicted_or_timeout(&self, work: impl Future<Output = io::Result<()>>) {
        let why = tokio::select! {
            biased;
            over = work => match over {
                Ok(()) => return,
                Err(error) => error.to_string(),
            },
            () = self.wait_until_evicted() => "a silent connection was closed to make room".to_owned(),
            () = self.deadline.wait_until_passed() => "a connection took too long".to_owned(),
        };
        tracing::debug!(peer = %self.address, "{NAME}: {why}");
    }

    /// Serves HTTP, or HTTPS if `is_tls`. The port accepts both, so that probes and scrapers keep working when it gets a certificate.
    async fn serve(self: &Arc<Self>, socket: TcpStream, is_tls: bool) -> io::Result<()> {
        let (is_long, stream) = match &self.port.sources.identity {
            Some(identity) if is_tls => {
                let mut secured = Box::new(TlsAcceptor::from(identity.server()).accept(socket).await?);
                (is_long_lived_request(secured.fill_buf().await?), Either::Right(secured))
            }
            _ => {
                let mut first = [0; 32];
                let length = socket.peek(&mut first).await?;
                (is_long_lived_request(&first[..length]), Either::Left(socket))
            }
        };
        let peer = HttpPeer { address: self.address, tls: matches!(stream, Either::Right(_)) };
        let service = service_fn(|request| Arc::clone(self).answer_request(peer, request));
        let connection = http1::Builder::new()
            .header_read_timeout(None)
            .half_close(!is_long)
            .max_buf_size(MAXIMUM_HEADER)
            .max_header_size(MAXIMUM_HEADER)
            .serve_connection(TokioIo::new(stream), service);
        connection.with_upgrades().await.map_err(io::Error::other)
    }

    async fn answer_request(
        self: Arc<Self>,
        peer: HttpPeer,
        mut request: Request<Incoming>,
    ) -> Result<Response<Body>, Infallible> {
        if let Some(route) = PublishRoute::from_request(&request)
            && let Some(api) = self.port.sources.api.get()
        {
            return Ok(self.answer_publish(api, route, peer, request.map(Body::new)).await);
        }
        // Stay evictable during large responses that need no token. A client that never reads one could otherwise occupy a slot.
        let path = request.uri().path();
        self.set_evictable(
            ["/metrics", "/openapi.json", console::PATH].iter().any(|long| path.starts_with(long)),
        );
        self.deadline.set(if path == BACKUP { PART_TIMEOUT } else { REQUEST_TIMEOUT });
        request.extensions_mut().insert(peer);
        Ok(self.port.routes.call(request).await?.map(|body| self.with_write_idle_timeout(body)))
    }

    async fn answer_publish(
        &self,
        api: &Api,
        route: PublishRoute,
        peer: HttpPeer,
        request: Request<Body>,
    ) -> Response<Body> {
        let Port { room, sources, .. } = &*self.port;
        let place = &self.place;
        let permit = room.admit_publisher(place);
        self.set_evictable(permit.is_none() && !place.is_lent());
        self.deadline.set(KEEP_ALIVE);
        let mut response = api.handle_publish(route, peer, request, permit.is_some()).await.into_response();
        // Close the connection after a 503 or during a shutdown, so that the client may reconnect to a node that is serving.
        let stays = response.status() != StatusCode::SERVICE_UNAVAILABLE
            && sources
                .node
                .get()
                .is_some_and(|node| !node.life.is_ending() && room.keeps_alive(place, &node.context));
        if stays {
            response.headers_mut().remove(CONNECTION);
        }
        self.set_evictable(!place.is_lent());
        self.deadline.set(KEEP_ALIVE);
        response
    }

    /// Extends the deadline each time the client reads a part of a streamed body. A client that stops reading a backup then times out.
    fn with_write_idle_timeout(self: &Arc<Self>, body: Body) -> Body {
        if body.size_hint().exact().is_some() {
            self.deadline.set(REQUEST_TIMEOUT);
            return body;
        }
        let connection = Arc::clone(self);
        Body::new(body.map_frame(move |part| {
            connection.deadline.set(PART_TIMEOUT);
            part
        }))
    }

    fn set_evictable(&self, is_evictable: bool) {
        let mut silent = self.silent.lock();
        if silent.is_some() != is_evictable {
            *silent = if is_evictable {
                Some(Arc::new(self.port.room.silent.enter(self.address.ip())))
            } else {
                None
            };
            self.silent_changed.notify_one();
        }
    }

    /// Waits until this connection is evicted to free a slot for another.
    async fn wait_until_evicted(&self) {
        loop {
            let silent = self.silent.lock().clone();
            let evicted = async {
                match silent {
                    Some(silent) => silent.evicted().await,
                    None => pending().await,
                }
                // Yield once before closing, in case a request has arrived but has not been read yet.
                yield_now().await;
            };
            tokio::select! {
                biased;
                () = self.silent_changed.notified() => {}
                () = evicted => return,
            }
        }
    }
}

/// Whether a request that begins with these bytes may be silent for long while it holds a scarce place. It ends as soon as its client
/// closes its side. All others are still answered then, since `nc` and small devices close their side after the request.
fn is_long_lived_request(first: &[u8]) -> bool {
    let path = first.strip_prefix(b"GET ").unwrap_or_default();
    [BACKUP, "/api/v1/trace"].iter().any(|long| path.starts_with(long.as_bytes()))
}

/// A deadline that can be changed. If it is moved earlier, a waiter notices that only at the previous deadline.
struct Deadline(Mutex<Instant>);

impl Deadline {
    fn after(time: Duration) -> Self {
        Self(Mutex::new(Instant::now() + time))
    }

    fn set(&self, from_now: Duration) {
        *self.0.lock() = Instant::now() + from_now;
    }

    async fn wait_until_passed(&self) {
        loop {
            let at = *self.0.lock();
            if at <= Instant::now() {
                return;
            }
            sleep_until(at).await;
        }
    }
}

/// Discards the PROXY header that an AWS NLB sends before each health check. Of an HTTP request it discards only leading empty lines, with
/// which that header begins too.
async fn skip_proxy_header(socket: &mut TcpStream) -> io::Result<()> {
    for expected in proxy_header::BINARY_PREFIX {
        let mut next = [0];
        if socket.peek(&mut next).await? == 0 || next != [*expected] {
            return Ok(());
        }
        socket.read_u8().await?;
    }
    proxy_header::skip_rest(socket).await
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn deadline_expires_unless_it_is_extended() {
        let soon = Duration::from_millis(1);
        Deadline::after(soon).wait_until_passed().await;
        let deadline = Deadline::after(soon);
        let passed = pin!(deadline.wait_until_passed());
        deadline.set(PART_TIMEOUT);
        assert!(timeout(20 * soon, passed).await.is_err());
    }

    #[test]
    fn only_traces_and_backups_end_when_the_client_closes_its_side() {
        assert!(
            is_long_lived_request(b"GET /api/v1/trace?client_id=a")
                && is_long_lived_request(b"GET /api/v1/backup HTTP/1.1")
        );
        assert!(
            !is_long_lived_request(b"GET /readyz HTTP/1.1")
                && !is_long_lived_request(b"POST /api/v1/publish")
        );
    }
}

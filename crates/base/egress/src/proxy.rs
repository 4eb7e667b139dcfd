//! Reaches HTTP servers through a forward proxy.
//!
//! ```text
//!   this machine, or a direct host ─► no proxy
//!   https:// ─► CONNECT, then TLS with the server itself
//!   http://  ─► the request goes to the proxy, with the whole URL
//! ```
//! Plain HTTP uses no tunnel, because Squid allows CONNECT only to port 443 by default. The tunnel is an upgrade in hyper. The `Tunnel` of
//! hyper-util hides the proxy's status, so it could not tell a forbidden host from one that is down.
//!
//! Nothing here has a timeout, so the caller must set one.

mod credentials;
mod direct;

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Empty;
use hyper::header::{CACHE_CONTROL, HOST, HeaderValue, PROXY_AUTHORIZATION, SERVER, USER_AGENT};
use hyper::http::response::Parts;
use hyper::http::uri::{Authority, Scheme};
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;

use crate::http::HttpConnection;
use credentials::Credentials;
pub use credentials::check_credentials;
pub use direct::DirectHost;

/// The proxies of a node, and the hosts that it reaches without one. The default has no proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proxies {
    for_http: Option<Arc<Proxy>>,
    for_https: Option<Arc<Proxy>>,
    direct: Vec<DirectHost>,
}

/// One forward proxy. It is displayed without its credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proxy {
    host: String,
    port: u16,
    credentials: Credentials,
}

/// Why a server cannot be reached through a proxy. The text names the proxy, and says what to do.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ProxyError(String);

impl Proxies {
    /// Uses one proxy for all servers.
    #[must_use]
    pub fn one(proxy: Proxy) -> Self {
        let proxy = Some(Arc::new(proxy));
        Self { for_http: proxy.clone(), for_https: proxy, direct: Vec::new() }
    }

    /// Reads `https_proxy`, `http_proxy` and `no_proxy`, in small or capital letters. `variable` looks one up.
    ///
    /// # Errors
    /// Names the variable that is not understood. To ignore it would send requests on a way that nobody has chosen.
    pub fn of_environment(variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let find = |name: &str| {
            [name.to_owned(), name.to_ascii_uppercase()]
                .into_iter()
                .find_map(|name| Some((variable(&name).filter(|text| !text.trim().is_empty())?, name)))
        };
        let proxy = |name: &str| {
            find(name)
                .map(|(url, name)| Proxy::read(&url).map(Arc::new).map_err(|why| format!("{name}: {why}")))
                .transpose()
        };
        let (hosts, name) = find("no_proxy").unwrap_or_default();
        let direct = hosts.split([',', ' ']).filter(|host| !host.is_empty()).map(|host| {
            DirectHost::read(host).ok_or_else(|| format!("{name}: {host:?} is no host, domain or network"))
        });
        Ok(Self {
            for_http: proxy("http_proxy")?,
            for_https: proxy("https_proxy")?,
            direct: direct.collect::<Result<_, _>>()?,
        })
    }

    /// Adds hosts that are reached without a proxy.
    #[must_use]
    pub fn except(mut self, direct: Vec<DirectHost>) -> Self {
        self.direct.extend(direct);
        self
    }

    /// Returns the proxy for a server, or `None` if it is reached directly. An IPv6 `host` has no brackets.
    #[must_use]
    pub fn to(&self, host: &str, port: u16, has_tls: bool) -> Option<&Proxy> {
        // A proxy would take this for its own machine. And plain HTTP to loopback is trusted only because it never leaves the node.
        let is_local = host.eq_ignore_ascii_case("localhost")
            || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback());
        let proxy = if has_tls { &self.for_https } else { &self.for_http };
        proxy.as_deref().filter(|_| !is_local && !self.direct.iter().any(|one| one.covers(host, port)))
    }
}

impl Proxy {
    /// Reads `http://HOST:PORT`, which may have `USER:PASSWORD@`. As in curl, the scheme may be left out.
    ///
    /// # Errors
    /// Says what is wrong. It never repeats `url`, which may have a password.
    pub fn read(url: &str) -> Result<Self, &'static str> {
        let (scheme, rest) = url.trim().split_once("://").unwrap_or(("http", url.trim()));
        if !scheme.eq_ignore_ascii_case("http") {
            return Err(
                "only a proxy with http:// is supported; requests to https:// servers stay encrypted through it",
            );
        }
        let (credentials, address) = match rest.rsplit_once('@') {
            Some((login, address)) => (Credentials::of_url(login), address),
            None => (Credentials::None, rest),
        };
        let address = address.trim_end_matches('/').parse::<Authority>().ok();
        let (host, port) = address
            .as_ref()
            .and_then(|address| {
                let port = if address.as_str() == address.host() { 80 } else { address.port_u16()? };
                Some((address.host().trim_matches(['[', ']']), port))
            })
            .filter(|(host, port)| !host.is_empty() && *port != 0)
            .ok_or("this is no address of a proxy; write http://HOST:PORT")?;
        Ok(Self { host: host.to_owned(), port, credentials })
    }

    /// Logs in with the `USER:PASSWORD` in a file. It is read for each connection, so a new password needs no restart.
    #[must_use]
    pub fn with_credentials(self, file: PathBuf) -> Self {
        Self { credentials: Credentials::File(file), ..self }
    }

    /// Opens a tunnel to a server, for TLS.
    ///
    /// # Errors
    /// The proxy is unreachable, refuses, or cannot reach the server.
    pub async fn tunnel(&self, host: &str, port: u16) -> Result<TcpStream, ProxyError> {
        let (server, (socket, authorization)) = (address(host, port), self.connect().await?);
        let mut request = Request::connect(server.as_str())
            .header(HOST, server.as_str())
            .header(USER_AGENT, concat!("quartet/", env!("CARGO_PKG_VERSION")))
            .body(Empty::<Bytes>::new())
            .map_err(|error| self.broken(&error))?;
        request.headers_mut().extend(authorization.map(|value| (PROXY_AUTHORIZATION, value)));
        let (mut sender, connection) = crate::http::lenient_client()
            .handshake(TokioIo::new(socket))
            .await
            .map_err(|error| self.broken(&error))?;
        let _task = AbortOnDropHandle::new(tokio::spawn(connection.with_upgrades()));
        let answer = sender.send_request(request).await.map_err(|error| self.broken(&error))?;
        if !answer.status().is_success() {
            return Err(self.refusal(answer.status(), &server));
        }
        let upgraded = hyper::upgrade::on(answer).await.map_err(|error| self.broken(&error))?;
        // In TLS the client speaks first, so no byte of the server can have been read yet.
        let parts = upgraded.downcast::<TokioIo<TcpStream>>().ok().filter(|parts| parts.read_buf.is_empty());
        Ok(parts.ok_or_else(|| self.broken(&"it answers CONNECT with content"))?.io.into_inner())
    }

    /// Opens a connection whose requests the proxy passes on to a server without TLS.
    ///
    /// # Errors
    /// The proxy is unreachable.
    pub async fn forwarding(&self, host: &str, port: u16) -> Result<HttpConnection, ProxyError> {
        let (server, (socket, authorization)) = (address(host, port), self.connect().await?);
        // The proxy makes the `Host` header from this, and some servers do not expect the default port there.
        let server = server.strip_suffix(":80").unwrap_or(&server).parse::<Authority>();
        let server = server.map_err(|error| self.broken(&error))?;
        let connection = HttpConnection::new(socket).await.map_err(|error| self.broken(&error))?;
        Ok(connection.through(Forwarding { proxy: self.clone(), server, authorization }))
    }

    /// The error for a wait that the caller has ended.
    #[must_use]
    pub fn silence(&self) -> ProxyError {
        ProxyError(format!("no answer through {self}; check that it runs, and that it can reach the server"))
    }

    async fn connect(&self) -> Result<(TcpStream, Option<HeaderValue>), ProxyError> {
        let authorization = self
            .credentials
            .header()
            .await
            .map_err(|why| ProxyError(format!("no login for {self}: {why}")))?;
        let socket = crate::socket::connect((self.host.as_str(), self.port)).await.map_err(|error| {
            ProxyError(format!(
                "{self} cannot be reached: {error}; check that it runs, and its address under [forward_proxy]"
            ))
        })?;
        Ok((socket, authorization))
    }

    fn broken(&self, why: &dyn fmt::Display) -> ProxyError {
        ProxyError(format!("{self} gives no usable answer: {why}; check that it is an HTTP proxy"))
    }

    /// The body of the proxy's answer is never quoted: Squid's error pages can repeat the request, with all its credentials.
    fn refusal(&self, status: StatusCode, server: &str) -> ProxyError {
        let advice = match status.as_u16() {
            401 | 407 if self.credentials == Credentials::None => {
                "it wants a login, so set forward_proxy.credentials"
            }
            401 | 407 => "check the proxy's user and password, and that it allows Basic authentication",
            413 => "raise its limit for the size of a request, or list the host in forward_proxy.direct",
            500.. => {
                "check that the server runs and the proxy can reach it, or list it in forward_proxy.direct"
            }
            _ => "have this host and port allowed there, or list the host in forward_proxy.direct",
        };
        ProxyError(format!("{self} answers {status} for {server}; {advice}"))
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the proxy {}", address(&self.host, self.port))
    }
}

/// What a connection needs to send plain HTTP through a proxy.
#[derive(Debug)]
pub(crate) struct Forwarding {
    proxy: Proxy,
    server: Authority,
    authorization: Option<HeaderValue>,
}

impl Forwarding {
    /// Gives a request the form that a proxy needs (RFC 9112, section 3.2.2).
    pub(crate) fn address(&self, request: &mut Request<Bytes>) {
        let mut parts = request.uri().clone().into_parts();
        (parts.scheme, parts.authority) = (Some(Scheme::HTTP), Some(self.server.clone()));
        if let Ok(whole) = Uri::from_parts(parts) {
            *request.uri_mut() = whole;
        }
        let headers = request.headers_mut();
        headers.extend(self.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));
        // A cached key set would keep a revoked key valid.
        headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-cache"));
    }

    /// Returns the error if this answer is the proxy's own. Its 403 would otherwise look like a wrong password at the server, and its
    /// block page with the status 200 like a delivery.
    pub(crate) fn refusal(&self, answer: &Parts) -> Option<ProxyError> {
        let has = |name: &str, part: &str| {
            answer
                .headers
                .get_all(name)
                .iter()
                .any(|value| value.to_str().is_ok_and(|text| text.contains(part)))
        };
        let is_own = matches!(answer.status.as_u16(), 407 | 502 | 504)
            || has("x-squid-error", "")
            || ["squid", "tinyproxy"].iter().any(|name| has(SERVER.as_str(), name))
            || has("proxy-status", "error=");
        is_own.then(|| self.proxy.refusal(answer.status, self.server.as_str()))
    }

    /// The credentials as they were sent, in Base64.
    pub(crate) fn secret(&self) -> Option<&str> {
        Some(self.authorization.as_ref()?.to_str().ok()?.strip_prefix("Basic ")?.trim_end_matches('='))
    }
}

fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

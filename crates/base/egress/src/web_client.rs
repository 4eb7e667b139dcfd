//! An HTTP and HTTPS client that opens a new connection for each request. The caller must set a timeout.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::header::{ACCEPT, AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, USER_AGENT};
use hyper::{Method, Request, Response, Uri};
use rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::TlsConnector;

use crate::http::HttpConnection;
use crate::proxy::{Proxies, Proxy};
use crate::{tls, trust};

/// The maximum size of a response body, in bytes. A JSON Web Key Set with certificates takes some tens of kilobytes.
const LONGEST_ANSWER: usize = 1 << 20;

/// An HTTP client for services that respond with JSON. Without a TLS connector it supports only `http://`.
#[derive(Clone)]
pub struct WebClient {
    tls: Option<TlsConnector>,
    proxies: Proxies,
}

impl WebClient {
    /// Creates a client without TLS, which supports only `http://` URLs.
    #[must_use]
    pub fn plain() -> Self {
        Self { tls: None, proxies: Proxies::default() }
    }

    /// A client that trusts these CAs, or else those of the machine. It resumes TLS sessions.
    pub fn trusting(authorities: Option<Vec<CertificateDer<'static>>>) -> Result<Self, String> {
        let builder = tls::builder(rustls::DEFAULT_VERSIONS).map_err(text)?.dangerous();
        let config = builder
            .with_custom_certificate_verifier(trust::verifier(authorities, true).map_err(text)?)
            .with_no_client_auth();
        Ok(Self { tls: Some(Arc::new(config).into()), proxies: Proxies::default() })
    }

    /// Makes the client use these proxies.
    #[must_use]
    pub fn through(self, proxies: Proxies) -> Self {
        Self { proxies, ..self }
    }

    /// Describes a request of this client that has timed out.
    #[must_use]
    pub fn silence(&self, url: &Uri, limit: Duration) -> String {
        silence(&self.proxies, url, limit)
    }

    /// Sends a POST with `json` as its body, or a GET if `json` is `None`. Returns the response, or a message that says why there is none.
    pub async fn ask(
        &self,
        url: &Uri,
        json: Option<Bytes>,
        bearer: Option<&str>,
    ) -> Result<Response<Bytes>, String> {
        let authorization = bearer.map(|token| format!("Bearer {token}"));
        // The body of an error response is not read, because callers of `ask` need only its status.
        self.send(url, json.map(|json| ("application/json", json)), authorization, false).await
    }

    /// Posts a URL-encoded form, as OAuth requires. Unlike `ask`, this also returns the body of an error response.
    pub async fn post_form(
        &self,
        url: &Uri,
        form: String,
        authorization: Option<String>,
    ) -> Result<Response<Bytes>, String> {
        self.send(url, Some(("application/x-www-form-urlencoded", form.into())), authorization, true).await
    }

    async fn send(
        &self,
        url: &Uri,
        content: Option<(&str, Bytes)>,
        authorization: Option<String>,
        reads_refusal: bool,
    ) -> Result<Response<Bytes>, String> {
        let mut connection = self.connect(url).await?;
        let mut request = Request::builder()
            .uri(url.path_and_query().map_or("/", |path| path.as_str()))
            .header(HOST, url.authority().map_or("", |authority| authority.as_str()))
            // Kubernetes serves its signing keys only as `application/jwk-set+json`.
            .header(ACCEPT, "application/json, application/jwk-set+json")
            // Some firewalls reject requests without a User-Agent header.
            .header(USER_AGENT, concat!("quartet/", env!("CARGO_PKG_VERSION")))
            .header(CONNECTION, "close");
        if let Some(value) = authorization {
            request = request.header(AUTHORIZATION, value.into_bytes());
        }
        let request = match content {
            Some((kind, body)) => request.method(Method::POST).header(CONTENT_TYPE, kind).body(body),
            None => request.body(Bytes::new()),
        };
        let answer = connection.send(request.map_err(text)?).await;
        let (head, body) = answer.map_err(|error| format!("{error}{}", self.way(url)))?.into_parts();
        if let Some(refusal) = connection.proxy_refusal(&head) {
            return Err(refusal.to_string());
        }
        let body = match head.status.is_success() || reads_refusal {
            true => Limited::new(body, LONGEST_ANSWER)
                .collect()
                .await
                .map_err(|error| format!("its answer: {error}"))?
                .to_bytes(),
            false => Bytes::new(),
        };
        Ok(Response::from_parts(head, body))
    }

    async fn connect(&self, url: &Uri) -> Result<HttpConnection, String> {
        let (host, port, is_https) = server(url);
        let socket = match self.proxies.to(host, port, is_https) {
            Some(proxy) if is_https => proxy.tunnel(host, port).await.map_err(text)?,
            Some(proxy) => return proxy.forwarding(host, port).await.map_err(text),
            None => crate::socket::connect((host, port)).await.map_err(text)?,
        };
        if !is_https {
            return HttpConnection::new(socket).await.map_err(text);
        }
        let connector = self.tls.as_ref().ok_or("it needs TLS")?;
        let secured = connector.connect(ServerName::try_from(host.to_owned()).map_err(text)?, socket).await;
        // Some proxies inspect TLS, and then present a certificate of their own.
        HttpConnection::new(secured.map_err(|error| explained(&error) + &self.way(url))?).await.map_err(text)
    }

    fn way(&self, url: &Uri) -> String {
        proxy_for(&self.proxies, url).map(|proxy| format!(" (through {proxy})")).unwrap_or_default()
    }
}

/// Describes a request to `url` that has timed out. It names the proxy if there is one, since the fault may be there.
#[must_use]
pub fn silence(proxies: &Proxies, url: &Uri, limit: Duration) -> String {
    match proxy_for(proxies, url) {
        Some(proxy) => format!("after {limit:?}, {}", proxy.silence()),
        None => format!("no answer within {limit:?}"),
    }
}

fn proxy_for<'a>(proxies: &'a Proxies, url: &Uri) -> Option<&'a Proxy> {
    let (host, port, is_https) = server(url);
    proxies.to(host, port, is_https)
}

/// The host and the port of a URL, and whether it asks for TLS.
fn server(url: &Uri) -> (&str, u16, bool) {
    let is_https = url.scheme_str() == Some("https");
    let port = url.port_u16().unwrap_or(if is_https { 443 } else { 80 });
    (url.host().unwrap_or_default().trim_matches(['[', ']']), port, is_https)
}

fn explained(tls_error: &std::io::Error) -> String {
    let advice = if tls::cause(tls_error) == Some(&rustls::CertificateError::UnknownIssuer.into()) {
        "; name the CA of its certificate with the key `authority`"
    } else {
        ""
    };
    format!("TLS: {tls_error}{advice}")
}

fn text(error: impl Display) -> String {
    error.to_string()
}

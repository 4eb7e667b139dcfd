//! Delivers a link's messages to an HTTP server, at least once. Idempotency keys let the server discard duplicates.

mod masking;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HOST, HeaderName, HeaderValue, LOCATION, RETRY_AFTER, USER_AGENT};
use hyper::http::response::Parts;
use hyper::{HeaderMap, Request, Response};
use quartet_broker::text_digest;
use quartet_egress::http::{HttpConnection, read_body};
use quartet_egress::proxy::Proxy;
use quartet_link::http::{Format, HttpPlan, HttpRequest};
use quartet_link::{Answer, Disposition, Hint, Host, Record, Refusal, Rejection, TargetUrl};
use tokio::time::timeout;

use crate::Runner;
use crate::batches::{BatchTarget, Shaped};
use crate::error::{Failure, SecretError, explained};
use crate::hosts::first_open;
use crate::socket::Dialer;
use crate::timeouts::CONNECT_TIMEOUT;
use masking::Masking;

/// The cap on a server's `Retry-After`, so that a wrong value does not stop the link for days.
pub(crate) const LONGEST_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// The maximum number of characters of a response body that an error message quotes.
const LONGEST_ANSWER: usize = 300;

/// How long to wait for a response body. It is short, because the status code alone decides success or failure.
const BODY_TIMEOUT: Duration = Duration::from_secs(2);

/// For each unfinished record that needs several HTTP requests: its position, and how many of its requests the server has accepted.
pub(crate) type TakenRequests = BTreeMap<u64, usize>;

pub(crate) struct HttpTarget<'a> {
    runner: &'a Runner,
    plan: &'a HttpPlan,
    dialer: Dialer,
    headers: HeaderMap,
    /// The request path from the URL in `--url-secret`. If set, it replaces the path of every request.
    secret_path: Option<String>,
    masking: Masking,
    connection: HttpConnection,
    taken: &'a mut TakenRequests,
    /// The position and the requests of the record that is partly sent.
    begun: Option<(u64, Vec<HttpRequest>)>,
}

impl<'a> HttpTarget<'a> {
    pub(crate) async fn open(
        runner: &'a Runner,
        plan: &'a HttpPlan,
        taken: &'a mut TakenRequests,
    ) -> Result<Self, Failure> {
        let (dialer, secret_path) = (Dialer::new(runner)?, secret_path(runner)?);
        let (headers, secrets) = headers(runner, plan)?;
        let path = secret_path.clone().unwrap_or_else(|| runner.plan.url.request_path());
        Ok(Self {
            connection: connect(runner, &dialer).await?,
            runner,
            plan,
            dialer,
            headers,
            secret_path,
            masking: Masking::new(secrets, &path, &runner.plan.definition.headers),
            taken,
            begun: None,
        })
    }

    /// Sends one HTTP request. Returns `None` for a 2xx response, and otherwise why the request was rejected.
    async fn send(&mut self, request: HttpRequest) -> Result<Option<Rejection>, Failure> {
        let builder = Request::builder()
            .method(self.plan.method)
            .uri(self.secret_path.as_ref().unwrap_or(&request.path));
        let mut built = builder.body(request.body).map_err(|error| explained(&error))?;
        for (name, value) in request.headers {
            let name = HeaderName::try_from(name).map_err(|error| explained(&error))?;
            built.headers_mut().insert(name, value.try_into().map_err(|error| explained(&error))?);
        }
        built.headers_mut().extend(self.headers.clone());
        let (head, body) = match self.exchange(built).await? {
            Ok(response) => response.into_parts(),
            // Treat a broken connection as a rejection of this request, because some servers simply close when a request is too large.
            Err(error) => {
                return Ok(Some(Rejection {
                    code: Some(0),
                    ..Rejection::new(Hint::Target, explained(&error).to_string())
                }));
            }
        };
        // Read the body even on success, so that the connection can be reused.
        let body = timeout(BODY_TIMEOUT, read_body(body)).await.ok().and_then(Result::ok).unwrap_or_default();
        if let Some(refusal) = self.connection.proxy_refusal(&head) {
            return Ok(Some(Rejection { answer: refusal.to_string(), ..self.judge(&head, &Bytes::new()) }));
        }
        Ok((!head.status.is_success()).then(|| self.judge(&head, &body)))
    }

    /// Sends a request, on a new connection if necessary. The inner error is a connection that has broken without an answer.
    async fn exchange(
        &mut self,
        request: Request<Bytes>,
    ) -> Result<hyper::Result<Response<Incoming>>, Failure> {
        if self.connection.is_ready().await {
            // Servers close idle connections, and tinyproxy closes each after one answer, without notice. A request can cross that close,
            // which is no failure of the target.
            let may_be_stale = self.connection.is_used();
            let answer = self.connection.send(request.clone()).await;
            if answer.is_ok() || !may_be_stale {
                return Ok(answer);
            }
        }
        self.reopen().await?;
        Ok(self.connection.send(request).await)
    }

    /// Converts an HTTP error response to a `Rejection`. The status decides the pauses and the number of retries, but not whether the
    /// message or the server is blamed.
    fn judge(&self, head: &Parts, body: &Bytes) -> Rejection {
        let (status, wait) = (head.status.as_u16(), retry_after(&head.headers));
        let answer = match self.shown(body) {
            words if words.is_empty() => format!("it answers {}", head.status),
            words => format!("it answers {}: {words}", head.status),
        };
        let why = match status {
            400 | 422 => return Rejection { code: Some(status), ..Rejection::new(Hint::Open, answer) },
            300..=399 => {
                let location = self.shown(head.headers.get(LOCATION).map_or(&[][..], HeaderValue::as_bytes));
                format!(
                    "it answers {}, to {location:?}; a link follows no redirect, so give it the final URL",
                    head.status
                )
            }
            401 | 403 => format!("{answer}; check the link's secrets"),
            404 | 405 => format!("{answer}; check the method and the path of the URL"),
            _ => answer,
        };
        let hint = match (status, wait) {
            (300..=399 | 401 | 405 | 407 | 408 | 425 | 429 | 502..=504, _) | (_, Some(_)) => {
                Hint::Busy(wait.unwrap_or_default().min(LONGEST_RETRY_AFTER))
            }
            (403 | 404 | 500.., None) => Hint::Target,
            (413, None) => Hint::Message,
            _ => Hint::Open,
        };
        let says_later = wait.is_some() || matches!(status, 408 | 423 | 425 | 429 | 502..=504);
        Rejection {
            code: Some(status),
            says_later,
            is_timeout: matches!(status, 408 | 504),
            ..Rejection::new(hint, why)
        }
    }

    /// Prepares text from the server for an error message: masks the link's secrets, collapses whitespace, and truncates it.
    fn shown(&self, bytes: &[u8]) -> String {
        let text = self.masking.apply(&self.connection.mask(String::from_utf8_lossy(bytes).into_owned()));
        text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(LONGEST_ANSWER).collect()
    }
}

impl BatchTarget for HttpTarget<'_> {
    fn position(&self) -> Option<u64> {
        None
    }

    async fn stage(&mut self, records: &[Record]) -> Result<Answer, Failure> {
        let (Runner { name, stream, plan, .. }, http) = (self.runner, self.plan);
        let records = if http.format == Format::Single { &records[..1] } else { records };
        let position = records[0].position();
        let (dispositions, requests) = match self.begun.take() {
            Some((begun, requests)) if begun == position => (vec![Disposition::Written], requests),
            _ => {
                let Shaped { dispositions, parts } =
                    Shaped::new(&plan.shape, records, |part| http.share(part, stream));
                (
                    dispositions,
                    http.requests(parts.into_iter().flat_map(|(_, shares)| shares).collect(), name, stream),
                )
            }
        };
        // Send only one request per call of `stage`, so that each request gets the full write timeout.
        let next = self.taken.get(&position).copied().unwrap_or(0);
        if let Some(request) = requests.get(next)
            && let Some(mut rejection) = self.send(request.clone()).await?
        {
            // If the URL's path is a template, record which path was rejected, because it typically identifies a device. Ignore the query,
            // which often holds changing values.
            let path = request
                .path
                .split('?')
                .next()
                .filter(|_| plan.definition.to.split('?').next().is_some_and(|url| url.contains('{')));
            rejection.place = path.map(text_digest);
            if requests.len() > 1 {
                rejection.answer =
                    format!("request {} of {}: {}", next + 1, requests.len(), rejection.answer);
            }
            return Ok(Answer::Whole(dispositions.len(), rejection));
        }
        if next + 1 >= requests.len() {
            self.taken.remove(&position);
            return Ok(Answer::Each(dispositions));
        }
        self.taken.insert(position, next + 1);
        self.begun = Some((position, requests));
        Ok(Answer::Partly)
    }

    async fn reopen(&mut self) -> Result<(), Failure> {
        connect(self.runner, &self.dialer).await.map(|new| self.connection = new)
    }

    async fn undo(&mut self) -> Result<(), Failure> {
        Ok(())
    }

    async fn commit(&mut self, until: u64, _: &[(Record, Refusal)]) -> Result<(), Failure> {
        self.taken.retain(|position, _| *position > until);
        Ok(())
    }
}

async fn connect(runner: &Runner, dialer: &Dialer) -> Result<HttpConnection, Failure> {
    let url = &runner.plan.url;
    if let Some(host) = url.hosts.first()
        && let Some(proxy) = runner.proxies.to(&host.name, host.port, url.tls)
    {
        return connect_through(proxy, host, url.tls, dialer).await;
    }
    let socket = first_open(runner, |host, address| dialer.connect(host, address)).await?;
    HttpConnection::new(socket).await.map_err(|error| explained(&error))
}

/// The proxy looks up the host's name, since a node behind one often cannot.
async fn connect_through(
    proxy: &Proxy,
    host: &Host,
    has_tls: bool,
    dialer: &Dialer,
) -> Result<HttpConnection, Failure> {
    let silence = |_| proxy.silence();
    if !has_tls {
        return Ok(timeout(CONNECT_TIMEOUT, proxy.forwarding(&host.name, host.port))
            .await
            .map_err(silence)??);
    }
    let socket = timeout(CONNECT_TIMEOUT, proxy.tunnel(&host.name, host.port)).await.map_err(silence)??;
    HttpConnection::new(dialer.secure(host, socket).await?).await.map_err(|error| explained(&error))
}

fn secret_path(runner: &Runner) -> Result<Option<String>, SecretError> {
    let Some(text) = runner.secret(&runner.plan.definition.url_secret)? else { return Ok(None) };
    let shown = &runner.plan.url;
    let url = TargetUrl::parse(&text)
        .ok()
        .filter(|url| (url.scheme, url.tls, &url.hosts) == (shown.scheme, shown.tls, &shown.hosts));
    Ok(Some(url.ok_or(SecretError::OtherUrl)?.request_path()))
}

/// Returns the headers that every request carries, and the secret values in them, which must be masked in errors.
fn headers(runner: &Runner, plan: &HttpPlan) -> Result<(HeaderMap, Vec<String>), SecretError> {
    let (url, mut secrets) = (&runner.plan.url, Vec::new());
    let host = url.host_list();
    let mut texts = vec![
        (HOST, host.strip_suffix(if url.tls { ":443" } else { ":80" }).unwrap_or(&host).to_owned()),
        (USER_AGENT, concat!("quartet/", env!("CARGO_PKG_VERSION")).to_owned()),
    ];
    if let Some(password) = runner.password()? {
        let basic = url.user.as_ref().map(|user| STANDARD.encode(format!("{user}:{password}")));
        texts.push((
            AUTHORIZATION,
            basic.as_ref().map_or_else(|| format!("Bearer {password}"), |basic| format!("Basic {basic}")),
        ));
        secrets.extend(basic.into_iter().chain([password]));
    }
    for (name, secret) in &plan.secret_headers {
        let (name, value) = (
            HeaderName::try_from(name)
                .map_err(|error| SecretError::HeaderName { name: name.clone(), error })?,
            runner.secrets.read(secret)?,
        );
        // In a header value such as `Token abc`, only the last word is the secret to mask.
        secrets.extend(value.split_whitespace().next_back().map(str::to_owned));
        texts.push((name, value));
    }
    let mut headers = HeaderMap::new();
    for (name, text) in texts {
        let mut value =
            HeaderValue::try_from(text).map_err(|_| SecretError::HeaderValue { name: name.clone() })?;
        value.set_sensitive(true);
        headers.insert(name, value);
    }
    Ok((headers, secrets))
}

fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    match text.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok(),
    }
}

//! Delivers a link's messages to an HTTP server, at least once. Idempotency keys let the server discard duplicates.

mod handover;
mod masking;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::FutureExt;
use hyper::header::{AUTHORIZATION, HOST, HeaderName, HeaderValue, LOCATION, RETRY_AFTER, USER_AGENT};
use hyper::http::response::Parts;
use hyper::{HeaderMap, Request};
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
use crate::output_room::{OUTPUT_ROOM, TakenRoom};
use crate::socket::Dialer;
use crate::timeouts::CONNECT_TIMEOUT;
pub(crate) use handover::Handovers;
use handover::{Exchanged, Handover, OpenRequest};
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
    /// `None` while a request has it.
    connection: Option<HttpConnection>,
    /// The request that awaits its answer. It is kept here, so that it outlasts a call of `stage` that is dropped.
    open: Option<OpenRequest>,
    /// How many records that call writes.
    writing: usize,
    taken: &'a mut TakenRequests,
    /// The position and the requests of the record that is partly sent, and their room.
    begun: Option<(u64, Vec<HttpRequest>, TakenRoom<'static>)>,
}

/// The first records of a side queue, if its link has begun them.
struct TakenOver {
    /// How many they are.
    records: usize,
    /// Their next request, if the link has sent it.
    request: Option<Exchanged>,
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
            connection: Some(connect(runner, &dialer).await?),
            open: None,
            writing: 0,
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
            built
                .headers_mut()
                .insert(name, HeaderValue::from_bytes(value.as_bytes()).map_err(|error| explained(&error))?);
        }
        built.headers_mut().extend(self.headers.clone());
        let exchanged = self.exchange(built).await?;
        Ok(self.outcome(exchanged))
    }

    /// Sends a request, on a new connection if necessary.
    async fn exchange(&mut self, request: Request<Bytes>) -> Result<Exchanged, Failure> {
        if let Some(mut connection) = self.connection.take()
            && connection.wait_until_ready().await
        {
            // Servers close idle connections, and tinyproxy closes each after one answer, without notice. A request can cross that close,
            // which is no failure of the target.
            let may_be_stale = connection.is_used();
            let exchanged = self.finish(begin(connection, request.clone())).await;
            if exchanged.answer.is_ok() || !may_be_stale {
                return Ok(exchanged);
            }
        }
        let connection = connect(self.runner, &self.dialer).await?;
        Ok(self.finish(begin(connection, request)).await)
    }

    async fn finish(&mut self, request: OpenRequest) -> Exchanged {
        let exchanged = self.open.insert(request).await;
        self.open = None;
        exchanged
    }

    /// Returns why a request was rejected, or `None` for a 2xx response. Keeps the connection for the next one.
    fn outcome(&mut self, Exchanged { connection, answer }: Exchanged) -> Option<Rejection> {
        let rejection = match answer {
            // Treat a broken connection as a rejection of this request, because some servers simply close when a request is too large.
            Err(error) => Some(Rejection {
                code: Some(0),
                ..Rejection::new(Hint::Target, explained(&error).to_string())
            }),
            Ok((head, _)) if let Some(refusal) = connection.proxy_refusal(&head) => Some(Rejection {
                answer: refusal.to_string(),
                ..self.judge(&connection, &head, &Bytes::new())
            }),
            Ok((head, _)) if head.status.is_success() => None,
            Ok((head, body)) => Some(self.judge(&connection, &head, &body)),
        };
        self.connection = Some(connection);
        rejection
    }

    /// In a side queue: waits for the request that the link has left open, and goes on where the link has stopped.
    async fn take_over(&mut self, records: &[Record]) -> Option<TakenOver> {
        let progress = &self.runner.progress;
        if !progress.is_side_queue() {
            return None;
        }
        let tenant = records[0].tenant()?;
        let Handover { last, taken, open } = progress.handovers().take(tenant)?;
        // Even if its records have expired meanwhile, later ones must not overtake that request.
        let request = match open {
            Some(open) => Some(open.await),
            None => None,
        };
        let count = records.iter().take_while(|record| record.link_position() <= last).count();
        if count == 0 {
            return None;
        }
        self.taken.entry(records[0].position()).or_insert(taken);
        // The side queue may get the records of that request in several parts.
        let is_taken =
            matches!(&request, Some(Exchanged { answer: Ok((head, _)), .. }) if head.status.is_success());
        let taken = taken + usize::from(is_taken);
        if taken > 0 {
            progress.handovers().put(tenant, Handover { last, taken, open: None });
        }
        Some(TakenOver { records: count, request })
    }

    /// Converts an HTTP error response to a `Rejection`. The status decides the pauses and the number of retries, but not whether the
    /// message or the server is blamed.
    fn judge(&self, connection: &HttpConnection, head: &Parts, body: &Bytes) -> Rejection {
        let (status, wait) = (head.status.as_u16(), retry_after(&head.headers));
        let answer = match self.shown(connection, body) {
            words if words.is_empty() => format!("it answers {}", head.status),
            words => format!("it answers {}: {words}", head.status),
        };
        let why = match status {
            400 | 422 => return Rejection { code: Some(status), ..Rejection::new(Hint::Open, answer) },
            300..=399 => {
                let location =
                    self.shown(connection, head.headers.get(LOCATION).map_or(&[][..], HeaderValue::as_bytes));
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
    fn shown(&self, connection: &HttpConnection, bytes: &[u8]) -> String {
        let text = self.masking.apply(&connection.mask(String::from_utf8_lossy(bytes).into_owned()));
        text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(LONGEST_ANSWER).collect()
    }
}

impl BatchTarget for HttpTarget<'_> {
    fn position(&self) -> Option<u64> {
        None
    }

    async fn stage(&mut self, records: &[Record]) -> Result<Answer, Failure> {
        let (Runner { name, stream, plan, .. }, http) = (self.runner, self.plan);
        let mut records = &records[..records.len().min(self.most_at_once())];
        let position = records[0].position();
        let mut adopted = None;
        let taken_over = self.take_over(records).await;
        // What a side queue has taken over cannot be taken a second time.
        let may_wait = taken_over.is_none();
        if let Some(taken_over) = taken_over {
            records = &records[..taken_over.records];
            adopted = taken_over.request;
        }
        let (dispositions, requests, room) = match self.begun.take() {
            Some((begun, requests, room)) if begun == position => {
                (vec![Disposition::Written], requests, room)
            }
            _ => {
                let Shaped { dispositions, parts, bytes } =
                    Shaped::new(&plan.shape, records, |part| http.share(part, stream));
                let room = if may_wait {
                    OUTPUT_ROOM.take(bytes, &self.runner.progress)?
                } else {
                    OUTPUT_ROOM.take_anyway(bytes)
                };
                let shares = parts.into_iter().flat_map(|(_, shares)| shares).collect();
                (dispositions, http.requests(shares, name, stream), room)
            }
        };
        // Send only one request per call of `stage`, so that each request gets the full write timeout.
        let next = self.taken.get(&position).copied().unwrap_or(0);
        self.writing = dispositions.len();
        let rejection = match (adopted, requests.get(next)) {
            (Some(exchanged), _) => self.outcome(exchanged),
            (None, Some(request)) => self.send(request.clone()).await?,
            (None, None) => None,
        };
        if let Some((request, mut rejection)) = requests.get(next).zip(rejection) {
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
        self.begun = Some((position, requests, room));
        Ok(Answer::Partly)
    }

    fn most_at_once(&self) -> usize {
        if self.plan.format == Format::Single { 1 } else { usize::MAX }
    }

    async fn leave(&mut self, records: &[Record]) {
        let last = &records[self.writing - 1];
        let taken = self.taken.remove(&records[0].position()).unwrap_or(0);
        if let Some(tenant) = last.tenant() {
            let handover = Handover { last: last.position(), taken, open: self.open.take() };
            self.runner.progress.handovers().put(tenant, handover);
        }
    }

    fn close(&mut self) -> bool {
        // The next request connects by itself.
        self.connection = None;
        false
    }

    async fn reopen(&mut self) -> Result<(), Failure> {
        self.open = None;
        self.connection = Some(connect(self.runner, &self.dialer).await?);
        Ok(())
    }

    async fn undo(&mut self) -> Result<(), Failure> {
        Ok(())
    }

    async fn commit(&mut self, until: u64, _: &[(Record, Refusal)]) -> Result<(), Failure> {
        self.taken.retain(|position, _| *position > until);
        Ok(())
    }
}

fn begin(mut connection: HttpConnection, request: Request<Bytes>) -> OpenRequest {
    async move {
        let answer = match connection.send(request).await {
            Ok(response) => {
                // Read the body even on success, so that the connection can be reused.
                let (head, body) = response.into_parts();
                let body = timeout(BODY_TIMEOUT, read_body(body)).await.ok().and_then(Result::ok);
                Ok((head, body.unwrap_or_default()))
            }
            Err(error) => Err(error),
        };
        Exchanged { connection, answer }
    }
    .boxed()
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
        // A secret need not be ASCII, which `HeaderValue::from_str` would demand.
        let mut value = HeaderValue::from_bytes(text.as_bytes())
            .map_err(|_| SecretError::HeaderValue { name: name.clone() })?;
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

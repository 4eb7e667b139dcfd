//! The API: the table of operations (crate `admin`) over HTTP, in JSON.
//!
//! ```text
//!   this machine, or TLS? ─► a token or its cookie? ─► a route? ─► the role for it? ─► its handler ─► JSON
//!          403                       401             400, 404, 405       403           409, 500, 502
//! ```
//! Every API request is checked, because the port may be open to all machines for probes and metrics. Web pages of other origins cannot use
//! the API: there is no CORS, no browser sends the `Authorization` header by itself, and cookies in their requests are ignored
//! (`own_page.rs`). A server on another port gets the cookie, but cannot use it (`page_key.rs`).

mod body;
mod cookie;
mod forbidden;
mod link_keys;
mod misunderstood;
mod own_page;
mod page_key;
mod publish;
mod sign_in;
mod single_sign_on;
mod streams;
mod user_login;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use axum::body::Body;
use hyper::header::{ALLOW, HOST};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Method, Request, StatusCode};
use quartet_admin::exchanges::Exchange;
use quartet_admin::routing::{Miss, Parameters};
use quartet_admin::{About, Entry, Who, Work};
use quartet_broker::TokenRole;
use quartet_clients::http_publishers::HttpRefusal;
use tonic::{Code, Status};

use super::answer::Answer;
use crate::admin::actor::Actor;
use crate::admin::{Service, TABLE};
use crate::logging::requests::LoggedRequest;
use body::BodyRoom;
pub(super) use publish::PublishRoute;
use quartet_configuration::for_node::ApiConfig;
use quartet_configuration::tokens::{Operator, SETTING};
pub(super) use sign_in::bearer_token;
use sign_in::{Credential, SignIns};
use single_sign_on::SingleSignOn;
use streams::Streams;

/// The header that lets a POST stand for a GET or DELETE, with the query in the body. A client id or topic may be longer than proxies and
/// hyper allow in a URL.
const METHOD_OVERRIDE: &str = "x-http-method-override";

/// The maximum number of characters logged of a query that was sent in the request body.
const LOGGED_QUERY: usize = 1000;

/// The state of the HTTP API under `/api/v1`.
pub(super) struct Api {
    config: ApiConfig,
    sign_ins: Arc<SignIns>,
    streams: Streams,
    forbidden: forbidden::ForbiddenRequests,
    publishers: publish::Publishers,
    /// Limits the memory for the request bodies of operators. Publishers have a separate limit.
    bodies: BodyRoom,
    admin: Arc<Service>,
}

/// Where a request comes from.
#[derive(Clone, Copy)]
pub(super) struct HttpPeer {
    pub(super) address: SocketAddr,
    pub(super) tls: bool,
}

/// An authenticated sender of a request.
struct Requester {
    peer: HttpPeer,
    credential: Credential,
    operator: Operator,
}

impl Requester {
    fn actor(&self, headers: &HeaderMap) -> Actor {
        Actor::of_operator(&self.operator, self.peer.address, own_page::text(headers, "x-forwarded-for"))
    }
}

impl Api {
    /// Creates the API. Call this on the runtime that serves MQTT clients, because the console's MQTT connections are spawned there.
    pub(super) fn new(config: ApiConfig, admin: Arc<Service>) -> Self {
        let sign_ins = Arc::new(SignIns::new(&config, Arc::clone(&admin)));
        Self {
            streams: Streams::new(Arc::clone(&admin), Arc::clone(&sign_ins)),
            sign_ins,
            config,
            admin,
            publishers: Default::default(),
            bodies: BodyRoom::default(),
            forbidden: Default::default(),
        }
    }

    /// Whether the API is enabled: there must be tokens, or a single sign-on provider.
    pub(super) fn is_on(&self) -> bool {
        self.sign_ins.is_possible()
    }

    /// The file of `http.metrics_token`. That token is none of the API's, and works while the API is off.
    pub(super) fn metrics_token_file(&self) -> Option<&Path> {
        self.config.metrics_token.as_deref()
    }

    /// Answers a request that came from `peer`.
    pub(super) async fn answer(&self, peer: HttpPeer, request: Request<Body>) -> Answer {
        self.checked(peer, request).await.unwrap_or_else(|refusal| refusal)
    }

    async fn checked(&self, peer: HttpPeer, request: Request<Body>) -> Result<Answer, Answer> {
        let ((head, body), people) = (request.into_parts(), self.sign_ins.people.as_ref());
        if let Some(people) = people.filter(|_| head.uri.path().starts_with("/api/v1/oidc/")) {
            return self.sign_on(people, peer, &head).await;
        }
        let requester =
            self.requester(peer, &head).await.map_err(|why| Answer::error(status_code(why), &why.text()))?;
        let (requester, mut request) = (
            requester.ok_or_else(|| Answer::unauthorized(people.map(SingleSignOn::login_url)))?,
            Request::from_parts(head, body),
        );
        let overriding = overriding(&request);
        let method = overriding.clone().unwrap_or_else(|| request.method().clone());
        let (Entry { about, work }, mut parameters) = TABLE.route(&method, request.uri()).map_err(missed)?;
        let (actor, asked) =
            (requester.actor(request.headers()), format!("{method} {}", request.uri().path()));
        if !allows(&requester.operator, about) {
            self.forbid(actor, asked).await;
            return Err(Answer::error(StatusCode::FORBIDDEN, only_for(&requester.operator)));
        }
        let mut target = page_key::loggable(request.uri());
        if overriding.is_some() {
            let (query, _) = self.bodies.text(request.body_mut()).await.map_err(failed)?;
            parameters.add_query(&query).map_err(missed)?;
            target.extend(['?'].into_iter().chain(query.chars().take(LOGGED_QUERY)));
        }
        if !method.is_safe() {
            if overriding.is_none() && !parameters.takes_body() {
                (parameters.body, _) = self.bodies.text(request.body_mut()).await.map_err(failed)?;
            }
            misunderstood::check(&parameters).map_err(failed)?;
        }
        let logged = about.logged.then(|| {
            LoggedRequest::begin(&requester.operator.name, format!("{method} {}", target.escape_debug()))
        });
        let answer =
            Actor::run(Some(actor.clone()), self.perform(work, parameters, requester, request)).await;
        if let (Some(logged), Err(status)) = (logged, &answer) {
            logged.failed(status);
        }
        match answer {
            Err(status) if status.code() == Code::PermissionDenied => {
                self.forbid(actor, asked).await;
                Err(Answer::error(StatusCode::FORBIDDEN, status.message()))
            }
            answer => answer.map_err(failed),
        }
    }

    /// Handles the OpenID Connect login and callback routes, which need no credential.
    async fn sign_on(&self, people: &SingleSignOn, peer: HttpPeer, head: &Parts) -> Result<Answer, Answer> {
        if let Some(why) = refusal(&self.config, peer, true) {
            return Err(Answer::error(StatusCode::FORBIDDEN, why));
        }
        let (Entry { work, .. }, parameters) = TABLE.route(&head.method, &head.uri).map_err(missed)?;
        Ok(match work {
            Work::Exchange(Exchange::OidcCallback) => {
                people.finish(parameters.request().map_err(failed)?, &head.headers).await
            }
            _ => people.begin(parameters.request().map_err(failed)?).await,
        })
    }

    /// Records a forbidden request in the log and the audit trail.
    async fn forbid(&self, actor: Actor, request: String) {
        Actor::run(Some(actor.clone()), self.forbidden.record(&self.admin, &actor.who, request)).await;
    }

    /// Authenticates a request by its first valid cookie or token. Unknown ones are skipped, since they may be meant for a proxy or another
    /// cluster. `None` if none is valid.
    async fn requester(&self, peer: HttpPeer, head: &Parts) -> Result<Option<Requester>, HttpRefusal> {
        let is_sign_in = head.uri.path() == "/api/v1/sign-in";
        let headers = &head.headers;
        let (cookies, token) = match is_sign_in && head.method == Method::POST {
            true => (Vec::new(), Credential::for_sign_in(headers)),
            false => (Credential::cookies(head), Credential::bearer(headers)),
        };
        let needs_cookie = is_sign_in || (token.is_none() && !cookies.is_empty());
        let is_remote = !is_for_localhost(headers);
        if let Some(why) = refusal(&self.config, peer, needs_cookie && is_remote) {
            return Err(HttpRefusal::Forbidden(why));
        }
        let cookies_count = refusal(&self.config, peer, is_remote).is_none();
        for credential in cookies.into_iter().filter(|_| cookies_count).chain(token) {
            let operator = self.sign_ins.operator(&credential).await.map_err(|error| {
                tracing::error!("{SETTING} {error}; no operator can use the API until this is fixed");
                HttpRefusal::Unavailable("the tokens cannot be read")
            })?;
            if let Some(operator) = operator {
                return Ok(Some(Requester { peer, credential, operator }));
            }
        }
        Ok(None)
    }

    async fn perform(
        &self,
        work: &Work<Service>,
        mut parameters: Parameters,
        requester: Requester,
        mut http: Request<Body>,
    ) -> Result<Answer, Status> {
        match work {
            Work::Handler { http: perform, .. } => {
                let _room;
                if parameters.takes_body() {
                    (parameters.body, _room) = self.bodies.text(http.body_mut()).await?;
                }
                self.admin.handle.replica.freshen().await;
                let (status, mut answer) = perform(&self.admin, parameters).await?;
                if requester.operator.role == TokenRole::Read {
                    link_keys::hide(&mut answer);
                }
                Ok(Answer::json(status, &answer))
            }
            Work::Exchange(Exchange::Backup | Exchange::Trace) if http.method() == Method::HEAD => {
                Ok(Answer::head_of_stream())
            }
            Work::Exchange(Exchange::Backup) => self.streams.backup().await,
            Work::Exchange(Exchange::Trace) => self.streams.trace(requester, parameters.request()?).await,
            Work::Exchange(Exchange::Mqtt) => self.streams.mqtt(requester, http),
            Work::Exchange(Exchange::Publish) => {
                Err(Status::unavailable("the node has just started; send the request again"))
            }
            Work::Exchange(Exchange::OidcLogin | Exchange::OidcCallback) => {
                Err(Status::not_found("this node has no single sign-on; see http.oidc"))
            }
            Work::Exchange(Exchange::Operator) => Ok(sign_in::describe(&requester.operator)),
            Work::Exchange(Exchange::SignIn) => Ok(self.sign_ins.begin(&requester, http.headers())),
            Work::Exchange(Exchange::SignOut) => Ok(self.sign_ins.end(requester).await),
        }
    }
}

fn allows(operator: &Operator, about: &About) -> bool {
    match operator.role {
        TokenRole::Read => about.who == Who::Reader,
        TokenRole::Users if about.needs_whole_tenant => has_whole_tenant(operator),
        TokenRole::Users => about.is_for_users,
        TokenRole::Write => true,
    }
}

fn has_whole_tenant(operator: &Operator) -> bool {
    operator.role == TokenRole::Users && operator.tenant.is_some() && operator.groups.is_empty()
}

/// The error message for an operator whose role does not allow the request.
fn only_for(operator: &Operator) -> &'static str {
    match operator.role {
        _ if operator.identity.is_some() => "your role does not allow this; see http.oidc",
        TokenRole::Users if has_whole_tenant(operator) => {
            "this token only manages one tenant; see quartet token list"
        }
        TokenRole::Users => "this token only manages users; see quartet token list",
        TokenRole::Read | TokenRole::Write => {
            "this token only reads; see http.api.tokens, or quartet token list"
        }
    }
}

fn status_code(why: HttpRefusal) -> StatusCode {
    StatusCode::from_u16(why.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Returns the method that a POST names in `X-HTTP-Method-Override`. Only GET and DELETE are accepted, because their body is free to carry
/// the query.
fn overriding(request: &Request<Body>) -> Option<Method> {
    let named = request.headers().get(METHOD_OVERRIDE).filter(|_| request.method() == Method::POST)?;
    [Method::GET, Method::DELETE].into_iter().find(|method| named == method.as_str())
}

fn failed(status: Status) -> Answer {
    Answer::error(code(status.code()), status.message())
}

/// The error response for a request that matches no route.
fn missed(miss: Miss) -> Answer {
    match miss {
        Miss::Path => Answer::error(StatusCode::NOT_FOUND, "there is no such path; see /openapi.json"),
        Miss::Method(others) => {
            Answer::error(StatusCode::METHOD_NOT_ALLOWED, &format!("write {}", others.join(" or ")))
                .with(ALLOW, others.join(", "))
        }
        Miss::Encoding => {
            Answer::error(StatusCode::BAD_REQUEST, "the characters written with % are not UTF-8")
        }
    }
}

/// Returns the reason if the peer's address or lack of TLS bars it from the API, whatever its token.
fn refusal(config: &ApiConfig, peer: HttpPeer, has_remote_cookie: bool) -> Option<&'static str> {
    match peer {
        _ if peer.address.ip().is_loopback() => None,
        _ if !config.from_anywhere => Some(
            "the API is only open to its own machine, at localhost (ssh -L leads there); see http.api.from",
        ),
        HttpPeer { tls: true, .. } => None,
        _ if config.has_tls => Some("other machines have to use https:// on this port"),
        _ => has_remote_cookie.then_some("the console needs TLS for other machines; see http.certificate"),
    }
}

/// Whether the browser has asked its own machine, which forwards that port into a container. Its cookie then crosses no network.
/// Anybody can claim this, so it never opens more than `node.insecure` has opened for tokens.
fn is_for_localhost(headers: &HeaderMap) -> bool {
    let host = headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    host.is_some_and(|host| ["localhost", "127.0.0.1", "[::1]"].contains(&host.host()))
}

/// The HTTP status for an error of a handler.
fn code(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument => StatusCode::BAD_REQUEST,
        Code::OutOfRange => StatusCode::PAYLOAD_TOO_LARGE,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::DeadlineExceeded => StatusCode::REQUEST_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::FailedPrecondition | Code::Aborted => StatusCode::CONFLICT,
        Code::Unavailable => StatusCode::BAD_GATEWAY,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_api_access_must_be_enabled_and_needs_tls_unless_insecure() {
        let admits = |address: &str, [from_anywhere, has_tls, tls, cookie]: [bool; 4]| {
            let peer = HttpPeer { address: address.parse().expect("an address"), tls };
            refusal(
                &ApiConfig { oidc: None, tokens: None, from_anywhere, has_tls, metrics_token: None },
                peer,
                cookie,
            )
            .is_none()
        };
        assert!(admits("[::1]:1", [false, true, false, true]));
        assert!(!admits("192.0.2.1:1", [false, true, true, false]));
        assert!(admits("192.0.2.1:1", [true, true, true, true]));
        assert!(!admits("192.0.2.1:1", [true, true, false, false]));
        assert!(!admits("192.0.2.1:1", [true, false, false, true]));
        assert!(admits("192.0.2.1:1", [true, false, false, false]), "with node.insecure");
    }

    #[test]
    fn only_the_browsers_own_machine_is_localhost() {
        for (host, is_local) in
            [("localhost:9884", true), ("[::1]:1", true), ("localhost.example", false), ("10.0.0.1", false)]
        {
            let headers = HeaderMap::from_iter([(HOST, host.parse().expect("a header"))]);
            assert_eq!(is_for_localhost(&headers), is_local, "{host}");
        }
    }
}

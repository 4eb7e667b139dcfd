//! The API: the table of operations (crate `admin`) over HTTP, in JSON.
//!
//! ```text
//!   this machine, or TLS? ─► a token or its cookie? ─► a route? ─► the role for it? ─► its handler ─► JSON
//!          403                       401             400, 404, 405       403           409, 500, 502
//! ```
//! It checks each request, since the port may be open to all machines for probes and metrics. Web pages of other origins cannot use it:
//! there is no CORS, no browser sends the `Authorization` header by itself, and their cookies do not count (`own_page.rs`).

mod body;
mod forbidden;
mod link_keys;
mod misunderstood;
mod own_page;
mod publish;
mod sign_in;
mod streams;
mod user_login;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use hyper::header::ALLOW;
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use quartet_admin::exchanges::Exchange;
use quartet_admin::routing::{Miss, Parameters};
use quartet_admin::{About, Entry, Who, Work};
use quartet_broker::TokenRole;
use quartet_connection::ClientCredentials;
use tonic::{Code, Status};

use super::answer::Answer;
use crate::admin::actor::Actor;
use crate::admin::publish::HttpPublisher;
use crate::admin::{Service, TABLE};
use quartet_configuration::for_node::ApiConfig;
use quartet_configuration::tokens::{Operator, SETTING};
use sign_in::{Credential, SignIns};
use streams::Streams;

/// Names the method of a POST that has its query in the body. An id or topic may be longer than proxies and hyper allow for a URL.
const METHOD_OVERRIDE: &str = "x-http-method-override";

/// Most characters of such a query in the log.
const LOGGED_QUERY: usize = 1000;

/// The API.
pub(super) struct Api {
    config: ApiConfig,
    sign_ins: Arc<SignIns>,
    streams: Streams,
    forbidden: forbidden::ForbiddenRequests,
    /// Held while a message with many receivers is published.
    wide_turn: tokio::sync::Mutex<()>,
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

impl Api {
    /// Creates the API. Call this on the clients' runtime.
    pub(super) fn new(config: ApiConfig, admin: Arc<Service>) -> Self {
        let sign_ins = Arc::new(SignIns::new(config.tokens.clone(), Arc::clone(&admin)));
        Self {
            streams: Streams::new(Arc::clone(&admin), Arc::clone(&sign_ins)),
            sign_ins,
            config,
            admin,
            wide_turn: Default::default(),
            forbidden: Default::default(),
        }
    }

    /// Whether there is an API: there are tokens for it.
    pub(super) fn is_on(&self) -> bool {
        self.sign_ins.has_tokens()
    }

    /// Answers a request that came from `peer`.
    pub(super) async fn answer(&self, peer: HttpPeer, request: Request<Body>) -> Answer {
        self.checked(peer, request).await.unwrap_or_else(|refusal| refusal)
    }

    async fn checked(&self, peer: HttpPeer, request: Request<Body>) -> Result<Answer, Answer> {
        let (head, body) = request.into_parts();
        let requester = self.requester(peer, &head).await;
        let mut request = Request::from_parts(head, body);
        let requester = match requester {
            Err(_) if let Some(credentials) = Self::user_of(&request) => {
                return self.publish_as_user(peer, credentials, request).await;
            }
            requester => requester?,
        };
        let overriding = overriding(&request);
        let method = overriding.clone().unwrap_or_else(|| request.method().clone());
        let (Entry { about, work }, mut parameters) = TABLE.route(&method, request.uri()).map_err(missed)?;
        let (Operator { name, role, groups }, asked) =
            (requester.operator.clone(), format!("{method} {}", request.uri().path()));
        let actor = Actor {
            groups,
            ..Actor::new(&name, "token", peer.address, own_page::text(request.headers(), "x-forwarded-for"))
        };
        if let Some(why) = lacks(role, about) {
            return Err(self.forbid(actor, asked, why).await);
        }
        let mut target = request.uri().to_string();
        if overriding.is_some() {
            let query = body::text(&mut request).await.map_err(failed)?;
            parameters.add_query(&query).map_err(missed)?;
            target.extend(['?'].into_iter().chain(query.chars().take(LOGGED_QUERY)));
        }
        if !method.is_safe() {
            if overriding.is_none() && !parameters.takes_body() {
                parameters.body = body::text(&mut request).await.map_err(failed)?;
            }
            misunderstood::check(&parameters).map_err(failed)?;
        }
        if about.logged {
            tracing::info!(who = requester.operator.name, "{method} {}", target.escape_debug());
        }
        let answer =
            Actor::run(Some(actor.clone()), self.perform(work, parameters, requester, request)).await;
        match answer {
            Err(status) if status.code() == Code::PermissionDenied => {
                Err(self.forbid(actor, asked, status.message()).await)
            }
            answer => answer.map_err(failed),
        }
    }

    async fn forbid(&self, actor: Actor, request: String, why: &str) -> Answer {
        Actor::run(Some(actor.clone()), self.forbidden.record(&self.admin, &actor.who, request)).await;
        Answer::error(StatusCode::FORBIDDEN, why)
    }

    /// The login of a user, if the request publishes. That needs no token.
    pub(super) fn user_of(request: &Request<Body>) -> Option<ClientCredentials> {
        user_login::credentials(request.headers())
            .filter(|_| request.method() == Method::POST && request.uri().path() == "/api/v1/publish")
    }

    async fn publish_as_user(
        &self,
        peer: HttpPeer,
        credentials: ClientCredentials,
        request: Request<Body>,
    ) -> Result<Answer, Answer> {
        if let Some(why) = refusal(&self.config, peer, false) {
            return Err(Answer::error(StatusCode::FORBIDDEN, why));
        }
        let user = user_login::identify(&self.admin.handle, credentials, peer.address).await?;
        misunderstood::check(&TABLE.route(request.method(), request.uri()).map_err(missed)?.1)
            .map_err(failed)?;
        publish::answer(&self.admin, &self.wide_turn, &user, request).await.map_err(failed)
    }

    /// The operator of the first credential that is known. Others may be a proxy's, or those of another cluster.
    async fn requester(&self, peer: HttpPeer, head: &Parts) -> Result<Requester, Answer> {
        let is_sign_in = head.uri.path() == "/api/v1/sign-in";
        let headers = &head.headers;
        let (cookies, token) = match is_sign_in && head.method == Method::POST {
            true => (Vec::new(), Credential::for_sign_in(headers)),
            false => (Credential::cookies(headers), Credential::bearer(headers)),
        };
        let needs_cookie = is_sign_in || (token.is_none() && !cookies.is_empty());
        if let Some(why) = refusal(&self.config, peer, needs_cookie) {
            return Err(Answer::error(StatusCode::FORBIDDEN, why));
        }
        let cookies_count = refusal(&self.config, peer, true).is_none();
        for credential in cookies.into_iter().filter(|_| cookies_count).chain(token) {
            let operator = self.sign_ins.operator(&credential).await.map_err(|error| {
                tracing::error!("{SETTING} {error}; no operator can use the API until this is fixed");
                Answer::error(StatusCode::SERVICE_UNAVAILABLE, "the tokens cannot be read")
            })?;
            if let Some(operator) = operator {
                return Ok(Requester { peer, credential, operator });
            }
        }
        Err(Answer::unauthorized())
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
                if parameters.takes_body() {
                    parameters.body = body::text(&mut http).await?;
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
                publish::answer(
                    &self.admin,
                    &self.wide_turn,
                    &HttpPublisher::Operator(requester.operator.name),
                    http,
                )
                .await
            }
            Work::Exchange(Exchange::Operator) => Ok(sign_in::describe(&requester.operator)),
            Work::Exchange(Exchange::SignIn) => Ok(self.sign_ins.begin(&requester, http.headers())),
            Work::Exchange(Exchange::SignOut) => Ok(self.sign_ins.end(requester).await),
        }
    }
}

/// Why this role may not use an operation.
fn lacks(role: TokenRole, about: &About) -> Option<&'static str> {
    match role {
        TokenRole::Read if about.who == Who::Writer => {
            Some("this token only reads; see http.api.tokens, or quartet token list")
        }
        TokenRole::Users if !about.is_for_users => {
            Some("this token only manages users; see quartet token list")
        }
        TokenRole::Read | TokenRole::Users | TokenRole::Write => None,
    }
}

/// The method that a POST with its query in the body stands for. Only these two have no body of their own.
fn overriding(request: &Request<Body>) -> Option<Method> {
    let named = request.headers().get(METHOD_OVERRIDE).filter(|_| request.method() == Method::POST)?;
    [Method::GET, Method::DELETE].into_iter().find(|method| named == method.as_str())
}

fn failed(status: Status) -> Answer {
    Answer::error(code(status.code()), status.message())
}

/// The answer to a request without an operation.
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

/// Why a peer is refused, whatever its token.
fn refusal(config: &ApiConfig, peer: HttpPeer, uses_cookie: bool) -> Option<&'static str> {
    match peer {
        _ if peer.address.ip().is_loopback() => None,
        _ if !config.from_anywhere => Some(
            "the API is only open to its own machine, at localhost (ssh -L leads there); see http.api.from",
        ),
        HttpPeer { tls: true, .. } => None,
        _ if config.has_tls => Some("other machines have to use https:// on this port"),
        _ => uses_cookie.then_some("the console needs TLS for other machines; see http.certificate"),
    }
}

/// The HTTP status for an error of a handler.
fn code(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument => StatusCode::BAD_REQUEST,
        Code::OutOfRange => StatusCode::PAYLOAD_TOO_LARGE,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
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
    fn other_machines_need_permission_and_tls() {
        let admits = |address: &str, [from_anywhere, has_tls, tls, cookie]: [bool; 4]| {
            let peer = HttpPeer { address: address.parse().expect("an address"), tls };
            refusal(&ApiConfig { tokens: None, from_anywhere, has_tls }, peer, cookie).is_none()
        };
        assert!(admits("[::1]:1", [false, true, false, true]));
        assert!(!admits("192.0.2.1:1", [false, true, true, false]));
        assert!(admits("192.0.2.1:1", [true, true, true, true]));
        assert!(!admits("192.0.2.1:1", [true, true, false, false]));
        assert!(!admits("192.0.2.1:1", [true, false, false, true]));
        assert!(admits("192.0.2.1:1", [true, false, false, false]), "with node.insecure");
    }
}

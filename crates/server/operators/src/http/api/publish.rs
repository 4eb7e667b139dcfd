//! Publishes MQTT messages over HTTP: handles `POST /api/v1/publish` and `POST /api/v1/publish/batch`, and the first steps of
//! `POST /api/v1/request` (`publish/request.rs`).
//!
//! ```text
//!   room? ─► this machine, or TLS? ─► a token or a user? ─► the body ─► the log ─► a result for each message
//!    429             403                  401, 503          400, 413    403, 422, 429, 503
//! ```

mod request;
mod reserve;
mod responses;
mod results;

use axum::body::Body;
use hyper::header::{AUTHORIZATION, CONTENT_ENCODING, ORIGIN, WWW_AUTHENTICATE};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode};
use quartet_admin::exchanges::MAXIMUM_BATCH;
use quartet_admin::nodes::HELD_BY_DEV;
use quartet_authentication::OPERATOR_PREFIX;
use quartet_broker::{IDEMPOTENCY_KEY, Message, TenantState, TokenRole};
use quartet_clients::http_publishers::{HttpRefusal, HttpSender};
use quartet_configuration::tokens::Operator;
use quartet_link::message_json::request as json_messages;
use quartet_metrics::CountGauge;
use quartet_packet::PublishProperty;
use tokio::sync::Mutex;
use tonic::{Code, Status};

use super::body::{self, BodyRoom};
use super::user_login::{self, UserLogins};
use super::{Api, HttpPeer, refusal};
use crate::admin::publish::HttpPublisher;
use crate::http::answer::Answer;
use reserve::Reserve;
use results::{Refused, Verdict};

/// The `WWW-Authenticate` challenge for Basic authentication. Some clients send a password only after receiving it.
const BASIC: &str = r#"Basic realm="quartet", charset="UTF-8""#;

/// The refusal of Basic authentication from a web page. A browser adds a cached password automatically, even to requests from other sites.
const FROM_A_PAGE: HttpRefusal = HttpRefusal::Login(
    "Basic authentication is refused together with an Origin header, against CSRF; leave that header out, or send a JWT or a token (Bearer)",
);

/// A message with its idempotency key.
struct Keyed {
    key: Option<Vec<u8>>,
    message: Message,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::http) enum PublishRoute {
    One,
    Batch,
    Request,
}

impl PublishRoute {
    pub(in crate::http) fn from_request<B>(request: &Request<B>) -> Option<Self> {
        if request.method() != Method::POST {
            return None;
        }
        let path = request.uri().path().strip_prefix("/api/v1/")?;
        match path.strip_suffix('/').unwrap_or(path) {
            "publish" => Some(Self::One),
            "publish/batch" => Some(Self::Batch),
            "request" => Some(Self::Request),
            _ => None,
        }
    }
}

/// The state shared by all HTTP publish requests.
#[derive(Default)]
pub(super) struct Publishers {
    logins: UserLogins,
    bodies: BodyRoom,
    reserve: Reserve,
    open_requests: request::OpenRequests,
    /// Lets only one batch be parsed at a time, so that a small request is delayed by at most one batch.
    reading_turn: Mutex<()>,
}

/// Decrements the gauge of open requests when dropped, even if the client disconnects before the response.
struct Open<'a>(&'a CountGauge);

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Api {
    pub(in crate::http) async fn handle_publish(
        &self,
        route: PublishRoute,
        peer: HttpPeer,
        request: Request<Body>,
        has_room: bool,
    ) -> Answer {
        let context = &self.admin.handle.context;
        let (head, mut body) = request.into_parts();
        let mut sender = HttpSender::new(context, peer.address);
        let metrics = &context.metrics.http;
        metrics.open.inc();
        let _open = Open(&metrics.open);
        let answered = async {
            let Publishers { bodies, reserve, .. } = &self.publishers;
            let in_reserve = if has_room { None } else { reserve.admit() };
            let (publisher, operator) = self
                .authenticate_publisher(peer, &head, has_room || in_reserve.is_some(), &mut sender)
                .await?;
            let counted = reserve.count(publisher.tenancy().map(|tenancy| tenancy.tenant.id));
            if !has_room && counted.bodies.is_none() {
                return Err(HttpRefusal::Busy(body::NO_ROOM).into());
            }
            let read = counted.bodies.unwrap_or(bodies).messages(&head.headers, &mut body).await;
            let (text, room) = read.map_err(|status| match head.headers.get(CONTENT_ENCODING) {
                Some(_) if status.code() == Code::InvalidArgument => {
                    Status::invalid_argument("the body cannot be read; send it without Content-Encoding")
                }
                _ => status,
            })?;
            let (text, wait) = match route {
                PublishRoute::Request => request::split_body(&text).map(|(text, wait)| (text, Some(wait)))?,
                PublishRoute::One | PublishRoute::Batch => (text, None),
            };
            let mut messages = self.parse_messages(route, &publisher, &head, text).await?;
            if let Some(most) =
                publisher.tenancy().and_then(|tenancy| tenancy.rate.exceeded_by(messages.len()))
            {
                let why =
                    format!("this tenant may publish {most} messages a second; send no more in one batch");
                return Err(Status::out_of_range(why).into());
            }
            if let Some(tenancy) = publisher.tenancy()
                && !tenancy.rate.admits(messages.len(), context.instant(tokio::time::Instant::now()))
            {
                return Err(HttpRefusal::Busy(
                    "this tenant publishes faster than its quota allows; try again",
                )
                .into());
            }
            if let Some(wait) = wait {
                let keyed = messages.remove(0).map_err(Status::invalid_argument)?;
                let caller = request::Caller { publisher, operator, sender: &sender, address: peer.address };
                return Box::pin(self.send_request(caller, keyed, wait, room)).await;
            }
            Ok::<_, Refused>(results::answer(
                route,
                self.publish_and_report(&publisher, messages, &sender).await,
            ))
        };
        let answer = match answered.await {
            Ok(answer) => answer,
            Err(refused) => {
                // Do not record a missing login as a refusal: many clients first send each request without one, to get the challenge.
                if refused.why != HttpRefusal::NoLogin {
                    sender.note_refusal(refused.why, None);
                }
                body::discard(body).await;
                refused.answer()
            }
        };
        metrics.request(answer.status().as_u16());
        match answer.status() {
            // Send no Basic challenge to a web page: the browser would prompt for a password that would be refused anyway.
            StatusCode::UNAUTHORIZED if head.headers.contains_key(ORIGIN) => {
                answer.with(WWW_AUTHENTICATE, "Bearer")
            }
            StatusCode::UNAUTHORIZED => answer.with(WWW_AUTHENTICATE, BASIC).with(WWW_AUTHENTICATE, "Bearer"),
            _ => answer,
        }
    }

    /// Authenticates the publisher, and stores its name in `sender`. Also returns the operator, if it is one.
    async fn authenticate_publisher(
        &self,
        peer: HttpPeer,
        head: &Parts,
        has_room: bool,
        sender: &mut HttpSender<'_>,
    ) -> Result<(HttpPublisher, Option<Operator>), HttpRefusal> {
        let credentials = user_login::credentials(&head.headers);
        let basic_name = credentials.as_ref().and_then(|credentials| credentials.user_name.clone());
        sender.user = basic_name.as_ref().map(|name| name.as_str().to_owned()).unwrap_or_default();
        if !has_room {
            return Err(HttpRefusal::Busy(body::NO_ROOM));
        }
        if let Some(why) = refusal(&self.config, peer, false) {
            return Err(HttpRefusal::Forbidden(why));
        }
        if self.admin.handle.life.holds_clients() {
            return Err(HttpRefusal::Unavailable(HELD_BY_DEV));
        }
        match (self.requester(peer, head).await, credentials) {
            (Ok(Some(requester)), _) => {
                sender.user = format!("{OPERATOR_PREFIX}{}", requester.operator.name);
                if requester.operator.role == TokenRole::Write {
                    return Ok((
                        HttpPublisher::Operator(requester.operator.name.clone()),
                        Some(requester.operator),
                    ));
                }
                self.forbid(requester.actor(&head.headers), format!("POST {}", head.uri.path())).await;
                Err(HttpRefusal::Forbidden(super::only_for(&requester.operator)))
            }
            (_, Some(_)) if basic_name.is_some() && head.headers.contains_key(ORIGIN) => Err(FROM_A_PAGE),
            (_, Some(credentials)) => {
                let identity =
                    self.publishers.logins.identify(&self.admin.handle, credentials, peer.address).await?;
                identity.principal.0.as_str().clone_into(&mut sender.user);
                let tenancy = user_login::tenancy(&self.admin.handle, &identity)?;
                sender.tenant = tenancy.as_ref().map(|tenancy| tenancy.tenant.clone());
                Ok((HttpPublisher::User(identity, peer.address.ip().to_canonical(), tenancy), None))
            }
            (Ok(None), None) if head.headers.contains_key(AUTHORIZATION) => Err(HttpRefusal::Login(
                "the header Authorization has no known token, no JWT and no Basic login",
            )),
            (Ok(None), None) => Err(HttpRefusal::NoLogin),
            (Err(why), None) => Err(why),
        }
    }

    async fn parse_messages(
        &self,
        route: PublishRoute,
        publisher: &HttpPublisher,
        head: &Parts,
        text: String,
    ) -> Result<Vec<Result<Keyed, String>>, Status> {
        if let Some(name) =
            head.uri.query().and_then(|query| query.split(['=', '&']).find(|name| !name.is_empty()))
        {
            return Err(Status::invalid_argument(format!(
                "nothing is changed: this route has no parameter {name:?}; it has none"
            )));
        }
        let header =
            ["idempotency-key", "x-idempotency-key"].into_iter().find_map(|name| head.headers.get(name));
        let header = header.map(|key| self.admin.unquoted_key(publisher, key.as_bytes()));
        if header.is_some_and(<[u8]>::is_empty) {
            return Err(Status::invalid_argument("the header Idempotency-Key is empty"));
        }
        let uses_property = self.admin.handle.replica.uses_keys();
        let read = |json: &str| parse_message_and_key(json, route, header, uses_property);
        if route != PublishRoute::Batch {
            return Ok(vec![read(&text)]);
        }
        let _turn = self.publishers.reading_turn.lock().await;
        tokio::task::yield_now().await;
        let messages =
            json_messages::split_batch(&text).map_err(|why| Status::invalid_argument(why.to_string()))?;
        if messages.len() > MAXIMUM_BATCH {
            return Err(Status::out_of_range(format!(
                "a batch has at most {MAXIMUM_BATCH} messages; send the rest in another"
            )));
        }
        Ok(messages.into_iter().map(read).collect())
    }

    /// Publishes the valid messages, and reports what became of each.
    async fn publish_and_report(
        &self,
        publisher: &HttpPublisher,
        messages: Vec<Result<Keyed, String>>,
        sender: &HttpSender<'_>,
    ) -> Vec<Verdict> {
        let valid = messages.iter().flatten().map(|one| (one.key.as_deref(), one.message.clone()));
        let mut results = self.admin.publish_all(publisher, valid.collect()).await.into_iter();
        let mut verdicts = Vec::new();
        let is_disabled =
            publisher.tenancy().is_some_and(|tenancy| tenancy.tenant.state == TenantState::Disabled);
        for read in messages {
            let (mut verdict, message) = match read {
                Ok(Keyed { message, .. }) => {
                    (results::verdict(results.next().unwrap_or(Ok(None))), Some(message))
                }
                Err(why) => (Err(Status::invalid_argument(why).into()), None),
            };
            if is_disabled && verdict.as_ref().is_err_and(|refused| refused.why == HttpRefusal::Denied) {
                verdict = Err(HttpRefusal::TenantDisabled.into());
            }
            if let Some(message) = &message {
                sender.note_sent(message, results::is_new(&verdict));
            }
            if let Err(refused) = &verdict {
                sender.note_refusal(refused.why, message.as_ref().map(|message| message.topic.as_str()));
            }
            self.admin.handle.metrics.http.message(results::status(&verdict));
            verdicts.push(verdict);
        }
        sender.note_published(verdicts.iter().filter(|verdict| results::is_new(verdict)).count() as u64);
        verdicts
    }
}

/// Parses a message and picks its idempotency key. The `key` field wins over the header, which some libraries set randomly on each request.
/// Without either, the MQTT user property is used if `uses_property` is set.
fn parse_message_and_key(
    json: &str,
    route: PublishRoute,
    header: Option<&[u8]>,
    uses_property: bool,
) -> Result<Keyed, String> {
    let (own, message) = json_messages::read(json).map_err(|why| why.to_string())?;
    if route == PublishRoute::Batch && own.is_none() && header.is_some() {
        return Err(
            "the header Idempotency-Key does not protect a batch; give each message the field key".to_owned()
        );
    }
    let property = || {
        message.properties.iter().find_map(|property| match property {
            PublishProperty::UserProperty(name, key)
                if uses_property && name.as_str() == IDEMPOTENCY_KEY && !key.is_empty() =>
            {
                Some(key.as_bytes().to_vec())
            }
            _ => None,
        })
    };
    let key = own.map(String::into_bytes).or_else(|| header.map(<[u8]>::to_vec)).or_else(property);
    Ok(Keyed { key, message })
}

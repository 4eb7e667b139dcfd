//! `POST /api/v1/request`: publishes a request, and waits for the device's response.
//!
//! ```text
//!   subscribe to the response topic ─► publish, expiring with the timeout ─┬─► a response with the same correlation data   200
//!                403, 429, 503                  as any message             ├─► nobody subscribes                           404
//!                                                                          └─► the log's time has passed the expiry        504
//! ```
//! A timeout says that the request has not arrived only if that is certain: all its receivers have been offline since before it.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use parking_lot::Mutex;
use quartet_admin::exchanges::RequestOutcome;
use quartet_broker::{Broker, Delay, Message, Timestamp};
use quartet_clients::connection_task::over_http::HttpLogin;
use quartet_clients::http_publishers::{HttpRefusal, HttpSender};
use quartet_configuration::tokens::Operator;
use quartet_connection::reason_name;
use quartet_link::message_json::MessageJson;
use quartet_metrics::ProtocolLabel;
use quartet_packet::{PublishProperties, PublishProperty, ReasonCode, Topic, TopicFilter};
use quartet_units::{parse_span, words};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Status;

use super::Keyed;
use super::responses::{Ended, LARGEST, Responses};
use super::results::{self, Refused};
use crate::admin::publish::HttpPublisher;
use crate::http::answer::Answer;
use crate::http::api::Api;

const USUAL_SECONDS: u32 = 10;

/// With the steps around it, the longest wait stays below the 60 s after which most proxies give up.
const MOST_SECONDS: u32 = 50;

/// The time for the subscription, and that for the publishing. Each is enough for an election.
const STEP_SECONDS: u32 = 5;
const STEP: Duration = Duration::from_secs(STEP_SECONDS as u64);

/// The requests that may wait at once. They hold half of the HTTP port's places for publishers.
const MOST_OPEN: usize = 768;

/// What the caller waits for.
pub(super) struct Wait {
    response_topic: Topic,
    seconds: u32,
    /// Whether a message without correlation data counts as the response.
    takes_uncorrelated: bool,
}

pub(super) struct Caller<'a> {
    pub(super) publisher: HttpPublisher,
    pub(super) operator: Option<Operator>,
    pub(super) sender: &'a HttpSender<'a>,
    pub(super) address: SocketAddr,
}

/// The number of open requests of each tenant, and of each user or operator without one.
#[derive(Default)]
pub(super) struct OpenRequests(Mutex<HashMap<String, usize>>);

struct OpenRequest<'a>(&'a OpenRequests, String);

impl OpenRequests {
    /// Nobody gets more than twice the places that are still free, so some are always left for the others.
    fn enter(&self, holder: String) -> Option<OpenRequest<'_>> {
        let mut all = self.0.lock();
        let free = MOST_OPEN.saturating_sub(all.values().sum());
        if all.get(&holder).copied().unwrap_or(0) >= 2 * free {
            return None;
        }
        *all.entry(holder.clone()).or_default() += 1;
        Some(OpenRequest(self, holder))
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        let mut all = self.0.0.lock();
        if let Some(count @ 2..) = all.remove(&self.1) {
            all.insert(self.1.clone(), count - 1);
        }
    }
}

/// Takes the fields of the wait out of a request's body. The rest is a message, whose payload stays as it was written.
pub(super) fn split_body(body: &str) -> Result<(String, Wait), Status> {
    let invalid = |reason: String| Status::invalid_argument(reason);
    let mut fields: HashMap<String, &RawValue> = serde_json::from_str(body).map_err(|error| {
        invalid(format!("the body is an object with topic, payload and response_topic: {error}"))
    })?;
    let mut take =
        |name: &str| fields.remove(name).and_then(|json| json.get().parse().ok()).unwrap_or(Value::Null);
    let response_topic = take("response_topic").as_str().and_then(|text| Topic::try_from(text).ok());
    let response_topic = response_topic.filter(|topic| !topic.is_reserved()).ok_or_else(|| {
        invalid("response_topic: write the topic on which the device responds; it has no wildcard, and is not reserved like $SYS".to_owned())
    })?;
    let seconds = match take("timeout") {
        Value::Null => Some(USUAL_SECONDS),
        value => {
            value.as_str().and_then(whole_seconds).filter(|seconds| (1..=MOST_SECONDS).contains(seconds))
        }
    };
    let seconds = seconds
        .ok_or_else(|| invalid(format!("timeout: write whole seconds from \"1s\" to \"{MOST_SECONDS}s\"")))?;
    let takes_uncorrelated = match take("uncorrelated") {
        Value::Null => false,
        value => value.as_bool().ok_or_else(|| invalid("uncorrelated: write true or false".to_owned()))?,
    };
    let message = serde_json::to_string(&fields).map_err(|error| invalid(error.to_string()))?;
    Ok((message, Wait { response_topic, seconds, takes_uncorrelated }))
}

fn whole_seconds(text: &str) -> Option<u32> {
    let span = parse_span(text).ok()?.0;
    if span.subsec_nanos() == 0 { span.as_secs().try_into().ok() } else { None }
}

fn correlation_of(message: &Message) -> Option<Bytes> {
    message.properties.iter().find_map(|property| match property {
        PublishProperty::CorrelationData(data) => Some(data),
        _ => None,
    })
}

/// The response topic as the device names it. A caller without a tenant writes both topics with the prefix of the device's tenant.
fn response_topic_of_device(
    broker: &Broker,
    caller: &Caller<'_>,
    topic: &Topic,
    wait: &Wait,
) -> Result<Topic, Status> {
    let first_level = topic.as_str().split_once('/').map(|(first, _)| first);
    let tenant = first_level
        .filter(|name| caller.sender.tenant.is_none() && broker.registry().tenants().named(name).is_some());
    let Some(tenant) = tenant else { return Ok(wait.response_topic.clone()) };
    let seen = wait
        .response_topic
        .as_str()
        .strip_prefix(&format!("{tenant}/"))
        .and_then(|rest| Topic::try_from(rest).ok());
    seen.ok_or_else(|| {
        Status::invalid_argument(format!(
            "response_topic: a device of the tenant {tenant} can respond only below {tenant}/"
        ))
    })
}

/// Gives a message the response topic `seen`, its expiry and, unless it has some, the correlation data `usual`. Returns its correlation data.
fn make_request(message: &mut Message, wait: &Wait, seen: Topic, usual: u128) -> Result<Bytes, Status> {
    let refuse = |why: &str| Err(Status::invalid_argument(why));
    if message.retain || Delay::of(&message.topic).is_some() {
        return refuse(
            "a request is neither retained nor delayed, since nobody would wait for a later response",
        );
    }
    if message.topic == wait.response_topic {
        return refuse("the request would be its own response; choose another response_topic");
    }
    if message.properties.iter().any(|property| matches!(property, PublishProperty::ResponseTopic(_))) {
        return refuse("properties.response_topic: write response_topic only beside topic");
    }
    let mut properties = vec![PublishProperty::ResponseTopic(seen)];
    let own = correlation_of(message);
    // Text, because devices often copy it into JSON or into a log.
    let correlation = own.clone().unwrap_or_else(|| format!("{usual:032x}").into());
    if own.is_none() {
        properties.push(PublishProperty::CorrelationData(correlation.clone()));
    }
    properties.extend(message.properties.iter());
    message.properties = PublishProperties::new(properties)
        .map_err(|problem| Status::invalid_argument(format!("properties: {problem}")))?;
    message.message_expiry = Some(message.message_expiry.map_or(wait.seconds, |own| own.min(wait.seconds)));
    Ok(correlation)
}

/// `published` is `None` if it is not known whether the request is published.
fn failure(status: StatusCode, mut error: String, may_have_arrived: bool, published: Option<Sent>) -> Answer {
    let Sent { receivers, repeated, has_key } = published.unwrap_or_default();
    if repeated {
        error += ". An earlier request had this key, so this one has sent nothing; to send it anew, use another key";
    } else if has_key && !may_have_arrived {
        error += ". Its key is used up; to send it anew, use another key";
    }
    Answer::json(
        status,
        &json!(RequestOutcome { response: None, error: Some(error), may_have_arrived, repeated, receivers }),
    )
}

/// What the cluster has made of a request.
#[derive(Clone, Copy, Default)]
struct Sent {
    receivers: Option<u32>,
    repeated: bool,
    has_key: bool,
}

/// Why nothing was published.
fn refusal_of(ended: &Ended) -> Refused {
    let (Ended::Session(reason) | Ended::Subscription(reason)) = *ended else {
        return HttpRefusal::Unavailable("the response topic cannot be read; try again").into();
    };
    let why = match (ended, reason) {
        (Ended::Subscription(_), ReasonCode::NotAuthorized) => HttpRefusal::Forbidden(
            "the ACL does not let this user receive the response topic; a token counts as the user console:NAME",
        ),
        (_, ReasonCode::NotAuthorized | ReasonCode::Banned | ReasonCode::ClientIdentifierNotValid) => {
            HttpRefusal::Forbidden(
                "this user or its tenant is disabled or banned, or may use only its own client ids",
            )
        }
        (_, ReasonCode::QuotaExceeded | ReasonCode::ConnectionRateExceeded | ReasonCode::ServerBusy) => {
            HttpRefusal::Busy("a limit on connections, sessions or subscriptions is reached; try again")
        }
        _ => HttpRefusal::Unavailable("this node cannot wait for a response now; try again at any node"),
    };
    Refused { why, text: format!("{} ({})", why.text(), reason_name(reason)) }
}

impl Api {
    /// `body_room` is the request's share of the memory for bodies, which it gives back before it waits. After an error, nothing was sent.
    pub(super) async fn send_request(
        &self,
        caller: Caller<'_>,
        Keyed { key, mut message }: Keyed,
        wait: Wait,
        body_room: impl Send,
    ) -> Result<Answer, Refused> {
        let Caller { publisher, sender, .. } = &caller;
        let replica = &self.admin.handle.replica;
        // A repetition has the same correlation data, and so finds a response that is still to come.
        let usual =
            key.as_deref().map_or_else(rand::random, |key| u128::from_be_bytes(publisher.hash_key(key)));
        let seen = replica.read(|broker| response_topic_of_device(broker, &caller, &message.topic, &wait))?;
        let correlation = make_request(&mut message, &wait, seen, usual)?;
        let holder = sender
            .tenant
            .as_ref()
            .map_or_else(|| format!(" {}", sender.user), |tenant| tenant.name.to_string());
        let places = &self.admin.handle.context.places;
        let _room = (self.publishers.open_requests.enter(holder).zip(places.lend()).zip(places.lend()))
            .ok_or(HttpRefusal::Busy("too many requests wait for their responses at this node; try again"))?;
        let mut responses = self.subscribe(&caller, &wait).await?;

        let stored_topic =
            sender.tenant.as_ref().and_then(|tenant| tenant.namespace().stored_topic(&message.topic));
        let topic = stored_topic.unwrap_or_else(|| message.topic.clone());
        let qos = message.qos;
        let offline = replica.read(|broker| broker.offline_receivers(&topic, qos));
        let publishing = self.admin.publish_within(publisher, key.as_deref(), message.clone(), STEP_SECONDS);
        let result = timeout(STEP, publishing).await.unwrap_or(Ok(None));
        if matches!(result, Ok(None)) {
            let error =
                "the request may or may not be published; send it to any node again with the same key"
                    .to_owned();
            return Ok(failure(StatusCode::SERVICE_UNAVAILABLE, error, true, None));
        }
        let verdict = results::verdict(result);
        sender.note_sent(&message, results::is_new(&verdict));
        self.admin.handle.metrics.http.message(results::status(&verdict));
        let published = verdict?;
        sender.note_published((!published.repeated).into());
        drop((message, body_room));
        let (receivers, repeated) = (published.receivers, published.repeated);
        let sent = Some(Sent { receivers, repeated, has_key: key.is_some() });
        if receivers == Some(0) {
            let error =
                "nobody subscribes to the topic, so the request was not sent; see quartet why".to_owned();
            return Ok(failure(StatusCode::NOT_FOUND, error, false, sent));
        }

        let expired_at = replica.read(Broker::time).plus_seconds(wait.seconds);
        let others = match wait_for_response(&mut responses, &wait, &correlation).await {
            Waited::Response(response) => {
                let response = Some(json!(MessageJson::from(&*response)));
                let outcome =
                    RequestOutcome { response, error: None, may_have_arrived: true, repeated, receivers };
                return Ok(Answer::json(StatusCode::OK, &json!(outcome)));
            }
            Waited::Ended(Ended::TooLarge) => {
                let error = format!(
                    "a message on the response topic has more than {}; receive it over MQTT",
                    words::size(LARGEST as u64)
                );
                return Ok(failure(StatusCode::BAD_GATEWAY, error, true, sent));
            }
            Waited::Ended(Ended::Session(reason) | Ended::Subscription(reason)) => {
                let error = format!(
                    "the wait for the response has ended ({}); the device may have the request, or still get it",
                    reason_name(reason)
                );
                return Ok(failure(StatusCode::SERVICE_UNAVAILABLE, error, true, sent));
            }
            Waited::TimedOut { uncorrelated } => uncorrelated,
        };
        drop(responses);
        let has_expired = timeout(STEP, self.wait_until_log_time_passes(expired_at)).await.is_ok();
        let was_offline = offline.is_some_and(|before| {
            receivers.is_some_and(|count| count as usize == before.len())
                && replica.read(|broker| broker.offline_receivers(&topic, qos)) == Some(before)
        });
        let fate = match (has_expired, was_offline) {
            (true, true) => "the device was offline, and will never get the request",
            (true, false) => "the device may have the request, or still get it if it was on its way",
            (false, _) => "the cluster has no majority, and the device may have the request, or still get it",
        };
        let mut error = format!("no response within {} s; {fate}", wait.seconds);
        if others > 0 {
            let messages = words::count(others, "message");
            error += &format!(
                ". The response topic had {messages} without correlation data; for MQTT 3.1.1, add \"uncorrelated\": true"
            );
        }
        Ok(failure(StatusCode::GATEWAY_TIMEOUT, error, !(has_expired && was_offline), sent))
    }

    async fn subscribe(&self, caller: &Caller<'_>, wait: &Wait) -> Result<Responses, Refused> {
        let login = match (&caller.publisher, &caller.operator) {
            (HttpPublisher::User(identity, ..), _) => HttpLogin::of_user(identity.clone()),
            (HttpPublisher::Operator(_), Some(operator)) => HttpLogin::of_operator(operator),
            (HttpPublisher::Operator(_), None) => return Err(HttpRefusal::NoLogin.into()),
        };
        let filter = TopicFilter::try_from(wait.response_topic.as_str())
            .map_err(|problem| Status::invalid_argument(format!("response_topic: {problem}")))?;
        let socket = login.and_then(|login| self.streams.connect(login, caller.address, ProtocolLabel::Mqtt));
        let socket = socket
            .map_err(|_| HttpRefusal::Busy("this node has no socket left for the response; try again"))?;
        let subscribed = timeout(STEP, Responses::subscribe(socket, filter)).await;
        let subscribed = subscribed.unwrap_or(Err(Ended::Session(ReasonCode::ServerUnavailable)));
        subscribed.map_err(|ended| refusal_of(&ended))
    }

    /// Messages expire by the time of the log, which stands still while there is no leader.
    async fn wait_until_log_time_passes(&self, time: Timestamp) {
        let replica = &self.admin.handle.replica;
        loop {
            replica.catch_up().await;
            let left = time.0.saturating_add(1).saturating_sub(replica.read(Broker::time).0);
            if left == 0 {
                return;
            }
            sleep(Duration::from_millis(left)).await;
        }
    }
}

enum Waited {
    Response(Box<Message>),
    Ended(Ended),
    /// So many messages without correlation data were passed over.
    TimedOut {
        uncorrelated: u64,
    },
}

async fn wait_for_response(responses: &mut Responses, wait: &Wait, correlation: &Bytes) -> Waited {
    let deadline = Instant::now() + Duration::from_secs(wait.seconds.into());
    let mut uncorrelated = 0;
    // A busy topic must not keep the wait from ending.
    while Instant::now() < deadline {
        let message = match timeout_at(deadline, responses.next_message()).await {
            Ok(Ok(message)) => message,
            Ok(Err(ended)) => return Waited::Ended(ended),
            Err(_) => break,
        };
        match correlation_of(&message) {
            Some(data) if data != *correlation => {}
            None if !wait.takes_uncorrelated => uncorrelated += 1,
            Some(_) | None => return Waited::Response(Box::new(message)),
        }
    }
    Waited::TimedOut { uncorrelated }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_holder_leaves_places_for_the_others() {
        let all = OpenRequests::default();
        let first = Vec::from_iter(std::iter::from_fn(|| all.enter("a".to_owned())));
        let second = Vec::from_iter(std::iter::from_fn(|| all.enter("b".to_owned())));
        assert_eq!([first.len(), second.len()], [512, 171]);
        assert!(all.enter("c".to_owned()).is_some());
        drop((first, second));
        assert!(all.0.lock().is_empty());
    }

    #[test]
    fn payload_of_a_request_stays_as_it_was_written() {
        let (message, wait) =
            split_body(r#"{"payload": {"b":1.10, "a":2}, "response_topic": "r", "timeout": "3s"}"#)
                .expect("valid");
        assert_eq!((message.as_str(), wait.seconds), (r#"{"payload":{"b":1.10, "a":2}}"#, 3));
    }
}

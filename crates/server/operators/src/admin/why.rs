//! Implements `quartet why`, which explains why a client gets or misses messages. It uses the replicated state, and the recent events that
//! each node remembers of the client.

mod obstacles;
pub(crate) mod restarts;
mod sentences;
mod waiting;

use std::cmp::Reverse;
use std::collections::HashSet;

use futures::future::try_join_all;
use quartet_admin::Perform;
use quartet_admin::access::{Action, TestAccess};
use quartet_admin::sessions::FindSession;
use quartet_admin::why::{
    ClientEvent, ClientEventKind, ClientEvents, ClientEventsHere, ExplainClient, Explanation, Finding,
};
use quartet_broker::Delay;
use quartet_connection::{
    DisconnectReason, reason_name, why_filter_is_refused, why_key_is_refused, why_message_is_refused,
};
use quartet_packet::{ReasonCode, Topic, TopicFilter};
use tonic::Status;

use super::scan::in_turn;
use super::status::milliseconds;
use super::{Service, decisions};
use quartet_clients::client_events::{Happened, RememberedEvent};
use quartet_clients::disconnects::{RefusedRequest, with_advice};
use quartet_clients::http_publishers::{HTTP_CLIENT_ID, HTTP_PUBLISHER, HttpRefusal};
use sentences::ClientFacts;

/// The maximum number of a client's filters that are matched against other clients' refused messages. Each filter is compared with every
/// such message.
const MOST_FILTERS: usize = 20;

/// The maximum number of other clients' refused messages that one node reports.
const MOST_OF_OTHERS: usize = 3;

/// The maximum number of clients explained for one user name. A whole fleet may share a user.
const MOST_CLIENTS: usize = 3;

impl Perform<ExplainClient> for Service {
    async fn perform(
        &self,
        ExplainClient { client_id: name, is_user, topic }: ExplainClient,
    ) -> Result<Explanation, Status> {
        let topic =
            (!topic.is_empty()).then(|| decisions::published_topic(self.replica(), &topic)).transpose()?;
        let tries_user =
            is_user || self.replica().read(|broker| broker.inspect().last_connect(&name).is_none());
        let mut clients =
            if tries_user && !name.is_empty() { self.clients_of(&name).await? } else { Vec::new() };
        let (mut findings, over_http) = (Vec::new(), format!("{HTTP_PUBLISHER}{name}"));
        if clients == [over_http.as_str()] {
            return Ok(Explanation { findings: self.explain(over_http, topic).await? });
        }
        if is_user || clients.iter().any(|id| *id != name) {
            let (sessions, _) = self.replica().read(|broker| broker.inspect().sessions_of(&name));
            findings.push(sentences::of_user(&name, sessions, &clients));
        }
        if !is_user && !clients.contains(&name) && !clients.contains(&over_http) {
            clients.push(name);
        }
        findings.extend(
            try_join_all(clients.into_iter().map(|id| self.explain(id, topic.clone())))
                .await?
                .into_iter()
                .flatten(),
        );
        Ok(Explanation { findings })
    }
}

impl Service {
    /// Some client ids of a user: those with recent events, and then those with a session.
    async fn clients_of(&self, user: &str) -> Result<Vec<String>, Status> {
        let nodes =
            self.ask_all(ClientEventsHere { client_id: user.to_owned(), filters: Vec::new() }).await?;
        let mut all = Vec::from_iter(
            nodes.into_iter().filter_map(|(_, answer)| answer).flat_map(|answer| answer.clients_of_user),
        );
        let names = [user.to_owned()];
        all.extend(
            self.replica()
                .inspect(move |broker| {
                    Vec::from_iter(
                        broker
                            .inspect()
                            .clients_of(&names)
                            .take(MOST_CLIENTS)
                            .map(|client| client.client_id.to_owned()),
                    )
                })
                .await,
        );
        let mut seen = HashSet::new();
        Ok(all.into_iter().filter(|id| seen.insert(id.clone())).take(MOST_CLIENTS).collect())
    }

    async fn explain(&self, client_id: String, topic: Option<Topic>) -> Result<Vec<Finding>, Status> {
        let session = self.perform(FindSession { client_id: client_id.clone() }).await?.state;
        let subscribed = session.iter().flat_map(|session| &session.subscriptions).take(MOST_FILTERS);
        let filters = match &topic {
            Some(topic) => vec![topic.as_str().to_owned()],
            None => subscribed.map(|subscription| subscription.filter.clone()).collect(),
        };
        let nodes = self.ask_all(ClientEventsHere { client_id: client_id.clone(), filters }).await?;
        let decide = |user: &str, client_id: &str, action: Action, topic: &str| {
            let client_id = if client_id.starts_with(HTTP_PUBLISHER) { HTTP_CLIENT_ID } else { client_id };
            let (user, client_id, topic) = (user.to_owned(), client_id.to_owned(), topic.to_owned());
            decisions::by_acl_and_token(self.replica(), &TestAccess { user, client_id, action, topic }).ok()
        };
        let facts = ClientFacts {
            client_id: &client_id,
            topic: topic.as_ref(),
            session: session.as_ref(),
            obstacles: self
                .replica()
                .read(|broker| obstacles::findings(broker, &client_id, session.as_ref(), &nodes)),
            nodes,
            queues_qos0: self.replica().read(|broker| broker.settings().queue_qos0_messages),
            has_receivers: topic.as_ref().is_none_or(|topic| {
                self.replica()
                    .routes()
                    .read()
                    .receivers(Delay::of(topic).as_ref().map_or(topic, |delay| &delay.topic), None)
                    > 0
            }),
            is_current: self.handle.context.serves(),
            decide: &decide,
        };
        Ok(facts.findings())
    }
}

impl Perform<ClientEventsHere> for Service {
    async fn perform(
        &self,
        ClientEventsHere { client_id, filters }: ClientEventsHere,
    ) -> Result<ClientEvents, Status> {
        let context = self.handle.context.clone();
        let filters =
            filters.iter().take(MOST_FILTERS).filter_map(|text| TopicFilter::try_from(text.as_str()).ok());
        let filters: Vec<_> = filters.collect();
        in_turn(move || {
            let owner = context
                .replica
                .read(|broker| broker.inspect().owner_of(&client_id.as_str().try_into().ok()?));
            let mailbox = owner.filter(|owner| context.origin() == Some(owner.origin()));
            let mailbox = mailbox.and_then(|owner| context.mailboxes.get(owner.serial));
            let connected = mailbox.as_ref().and_then(|mailbox| mailbox.view());
            let dropped = connected.as_ref().map_or(0, |view| view.dropped);
            let connected =
                connected.map(|view| (milliseconds(view.since.elapsed()), view.address.to_string()));
            // Copy the events out of the lock, so that connections are not blocked while the events are matched against the filters.
            let (since, own, mut others, clients_of_user) = {
                let memory = context.client_events.lock();
                let others = memory.refused_messages(&client_id).filter(|_| !filters.is_empty());
                let others: Vec<_> = others.map(|(id, event)| (id.to_owned(), event.clone())).collect();
                (
                    memory.since(),
                    memory.of(&client_id).to_vec(),
                    others,
                    memory.clients_of(&client_id).take(MOST_CLIENTS).map(str::to_owned).collect(),
                )
            };
            others.retain(|(_, event)| {
                let topic = event.topic.as_deref().and_then(|topic| Topic::try_from(topic).ok());
                topic
                    .is_some_and(|topic| filters.iter().any(|filter| quartet_packet::matches(filter, &topic)))
            });
            others.sort_unstable_by_key(|(_, event)| Reverse(event.at));
            others.truncate(MOST_OF_OTHERS);
            let dropped = own
                .iter()
                .filter(|event| event.happened == Happened::FellBehind)
                .fold(dropped, |sum, event| sum + event.times);
            let [published, left_while_waiting] = [Happened::PublishedOverHttp, Happened::LeftWhileWaiting]
                .map(|happened| {
                    let event = own.iter().find(|event| event.happened == happened)?;
                    Some((milliseconds(event.at.elapsed()), event.times))
                });
            let tenant =
                context.replica.read(|broker| Some(broker.registry().tenants().of_client(&client_id)?.id));
            let now = context.instant(tokio::time::Instant::now());
            let all = own.into_iter().map(|event| (client_id.clone(), event)).chain(others);
            ClientEvents {
                reach: milliseconds(since.elapsed()),
                connected,
                client_events: all.filter_map(in_words).collect(),
                dropped,
                clients_of_user,
                published,
                left_while_waiting,
                tenant_slowed: tenant.and_then(|tenant| context.tenant_rates.slowed_ago(tenant, now)),
            }
        })
        .await
    }
}

fn in_words((client_id, event): (String, RememberedEvent)) -> Option<ClientEvent> {
    let RememberedEvent { happened, topic, user, address, at, times, had_grants, cause } = event;
    let code = |code: ReasonCode, text: Option<&str>| match text.filter(|_| code != ReasonCode::NotAuthorized)
    {
        Some(text) => format!("{text} ({:#04x})", code.value()),
        None => format!("{} ({:#04x})", reason_name(code).replace('_', " "), code.value()),
    };
    let (kind, why) = match happened {
        Happened::Ended(DisconnectReason::Disconnected(reason)) if !reason.is_error() => {
            (ClientEventKind::Left, String::new())
        }
        Happened::Ended(disconnect_reason) => (ClientEventKind::Ended, with_advice(disconnect_reason)),
        Happened::FellBehind | Happened::PublishedOverHttp | Happened::LeftWhileWaiting => return None,
        Happened::Refused(RefusedRequest::Http(refusal)) => {
            (ClientEventKind::PublishRefused, format!("{}, {}", refusal.status(), refusal.text()))
        }
        Happened::NotAccepted(disconnect_reason) => {
            (ClientEventKind::ConnectRefused, with_advice(disconnect_reason))
        }
        Happened::Refused(RefusedRequest::Filters(reason)) => {
            (ClientEventKind::SubscribeRefused, code(reason, cause.or(why_filter_is_refused(reason))))
        }
        Happened::Refused(RefusedRequest::Message(reason)) => {
            (ClientEventKind::PublishRefused, code(reason, cause.or(why_message_is_refused(reason))))
        }
        Happened::Refused(RefusedRequest::Key(reason, refusal)) => {
            (ClientEventKind::PublishRefused, code(reason, Some(why_key_is_refused(refusal))))
        }
        Happened::Refused(RefusedRequest::Will) => {
            (ClientEventKind::WillDenied, code(ReasonCode::NotAuthorized, None))
        }
        Happened::Refused(RefusedRequest::NotConnected) => (
            ClientEventKind::PublishRefused,
            "it was sent before CONNACK, and the connection was not accepted".to_owned(),
        ),
        Happened::Refused(RefusedRequest::TooLarge) => (ClientEventKind::TooLarge, String::new()),
    };
    let is_denial = matches!(
        happened,
        Happened::Refused(
            RefusedRequest::Will
                | RefusedRequest::Http(HttpRefusal::Denied)
                | RefusedRequest::Filters(ReasonCode::NotAuthorized)
                | RefusedRequest::Message(ReasonCode::NotAuthorized)
        )
    );
    // The client's token was discarded with its connection, so it is no longer known whether the token or the ACL denied the action.
    let why = if is_denial && had_grants { format!("{why}, by its token or the ACL") } else { why };
    let (ago, address) = (milliseconds(at.elapsed()), address.ip().to_string());
    Some(ClientEvent {
        kind,
        ago,
        times,
        client_id,
        user: user.into(),
        address,
        topic: topic.map(Into::into),
        why,
        is_denial,
    })
}

//! Lists sessions and subscriptions a page at a time, and finds and ends one session.

use std::time::Duration;

use quartet_admin::Perform;
use quartet_admin::access::{Action, Decision, TestAccess};
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::sessions::{
    EndSession, Ended, FindSession, FoundSession, GetSession, ListClients, ListSessions, ListSubscriptions,
    Order, Session, SessionState, SessionSummary, Sessions, SubscriptionOfClient, Subscriptions, page_size,
};
use quartet_admin::waiting::PublisherWait;
use quartet_broker::Intent;
use quartet_broker::{
    Broker, Capability, QueueName, Receiver, ReceiverKind, SessionOrder, SessionQuery, SessionSearch,
    StreamRequest, SubscriptionSummary, Timestamp,
};
use quartet_packet::Topic;
use quartet_replica::MemberStatus;
use quartet_replica::Replica;
use tokio::time::timeout;
use tonic::Status;

use super::backlog::rate_in_words;
use super::caller::Caller;
use super::collectors::seconds;
use super::plan::Prepared;
use super::service::{Service, refused, topic_name};
use super::session::{kind, presence, session, subscription, user};
use super::status::node_name;
use super::{decisions, scan};

/// The maximum length of a search text, in bytes. The text is compared with every session or topic.
const MAXIMUM_SEARCH: usize = 256;

/// How long a client's node gets to report on its connection. The session must be shown in time although that node hangs.
const PATIENCE: Duration = Duration::from_millis(500);

pub(super) fn check_search(text: &str) -> Result<(), Status> {
    if text.len() > MAXIMUM_SEARCH {
        return Err(Status::invalid_argument(format!("a search has at most {MAXIMUM_SEARCH} bytes")));
    }
    Ok(())
}

impl Perform<ListSessions> for Service {
    async fn perform(&self, request: ListSessions) -> Result<Sessions, Status> {
        let order = match request.sort() {
            Order::Unsorted => None,
            Order::Queued => Some(SessionOrder::Queued),
            Order::Bytes => Some(SessionOrder::Bytes),
            Order::Dropped => Some(SessionOrder::Dropped),
            Order::Unanswered => Some(SessionOrder::Unanswered),
        };
        let ListSessions { from, limit, connected, search: text, offline_for, old_secret, .. } = request;
        check_search(&text)?;
        let caller = Caller::of_request(self.replica())?;
        let (index, now, date) = self.replica().read(|broker| (broker.index(), broker.time(), broker.date()));
        let query = SessionQuery {
            text,
            connected,
            offline_since: self.offline_since(&offline_for, date)?,
            has_old_secret: old_secret,
            prefix: caller.stored_client_id(""),
            includes_internal: false,
            order,
            limit: page_size(limit),
        };
        let search = SessionSearch::new(query, caller.stored_client_id(&from));
        let page = scan::run(self.replica(), search, SessionSearch::step).await?.into_page();
        let members = self.replica().status().members;
        let seen = |session: &quartet_broker::SessionSummary| SessionSummary {
            client_id: caller.seen_client_id(session.client_id.as_str()).to_owned(),
            ..summary(session, now, date, &members)
        };
        Ok(Sessions {
            cluster_id: self.cluster_id(),
            applied: index.0,
            sessions: page.items.iter().map(seen).collect(),
            next: page.next.map(|next| caller.seen_client_id(&next).to_owned()),
        })
    }
}

impl Service {
    /// The date that lies the span `offline_for` before `date`. `None` for an empty text.
    fn offline_since(&self, offline_for: &str, date: Timestamp) -> Result<Option<Timestamp>, Status> {
        if offline_for.is_empty() {
            return Ok(None);
        }
        self.check_capability(Capability::DeviceControl, "a search by the time offline")?;
        let seconds = seconds("offline_for", offline_for, 0, None)?;
        Ok(Some(Timestamp(date.0.saturating_sub(u64::from(seconds) * 1000))))
    }
}

impl Perform<ListClients> for Service {
    async fn perform(&self, request: ListClients) -> Result<Sessions, Status> {
        self.perform(ListSessions { connected: true, ..request.list }).await
    }
}

fn summary(
    session: &quartet_broker::SessionSummary,
    now: Timestamp,
    date: Timestamp,
    members: &[MemberStatus],
) -> SessionSummary {
    SessionSummary {
        client_id: session.client_id.as_str().to_owned(),
        protocol_level: session.version.level().into(),
        node: session.connection.map(|owner| node_name(members, owner.node.0)),
        expires_in_milliseconds: session.expires_at.map(|at| at.0.saturating_sub(now.0)),
        subscriptions: session.subscriptions,
        queued_messages: session.queued_messages,
        inflight: session.inflight,
        unreleased: session.unreleased,
        user: user(&session.principal),
        queued_bytes: session.queued_bytes,
        overflowed: session.overflowed,
        presence: Some(presence(&session.device, date)),
    }
}

impl Perform<FindSession> for Service {
    async fn perform(&self, request: FindSession) -> Result<FoundSession, Status> {
        let read = move |broker: &Broker| {
            let view = broker.inspect().session(&request.client_id);
            let queue = view.as_ref().and_then(|view| broker.ledger().holding(QueueName::Session(view.slot)));
            (broker.index(), broker.time(), broker.date(), view, queue)
        };
        let (index, time, date, view, queue) = self.replica().inspect(read).await;
        let mut state = None;
        if let Some(view) = view {
            let plain = session(&view, queue.as_ref(), time, date, &self.replica().status().members);
            let keeps_waiting = self.lines_behind(view.client_id.as_str());
            let report = timeout(PATIENCE, self.report_of(view.connection)).await.ok().flatten();
            state = Some(SessionState {
                wait: self.wait_of(&view, report.as_ref().and_then(|report| report.held)),
                keeps_waiting,
                traffic: report.and_then(|report| report.traffic),
                rate: self.replica().rate_of(&view.principal.0, &view.client_id).map(rate_in_words),
                ..plain
            });
        }
        Ok(FoundSession { cluster_id: self.cluster_id(), applied: index.0, state })
    }
}

impl Perform<GetSession> for Service {
    async fn perform(&self, GetSession { client_id }: GetSession) -> Result<Session, Status> {
        let caller = Caller::of_request(self.replica())?;
        let found = self.perform(FindSession { client_id: caller.stored_client_id(&client_id) }).await?;
        let mut state = found.state.ok_or_else(|| Status::not_found("there is no such session"))?;
        if caller.tenant.is_some() {
            state.client_id = client_id;
            for subscription in &mut state.subscriptions {
                subscription.filter = caller.seen_filter(&subscription.filter);
            }
            if let Some(will) = &mut state.will {
                will.topic = caller.seen_topic(&topic_name(&will.topic)?).to_string();
            }
            // These name clients and queues outside the tenant.
            state.keeps_waiting.clear();
            state.wait = state.wait.map(|wait| PublisherWait { waits_for: None, topic: None, ..wait });
        }
        Ok(Session { applied: found.applied, state })
    }
}

impl Prepare<EndSession> for Service {
    async fn prepare(&self, EndSession { client_id }: EndSession) -> Prepared<'_, Ended> {
        if let Some(receiver) = self.replica().read(|broker| broker.receivers().receiver(&client_id))
            && let Some(command) = removal(&receiver)
        {
            return Err(refused(format!(
                "this is the session of a {}; {command} ends it",
                receiver.kind.name()
            )));
        }
        let found = self.replica().read(|broker| broker.inspect().last_connect(&client_id));
        let lines = found.map(|_| format!("- session {client_id:?}")).into_iter().collect();
        Ok(Draft::new(
            lines,
            Intent { ended_sessions: [client_id.clone()].into(), ..Intent::default() },
            async move {
                let ended = self.replica().end_session(&client_id).await.map_err(refused)?;
                if ended {
                    tracing::info!(client_id, "an operator has ended the session of this client");
                }
                Ok(Ended { ended })
            },
        ))
    }
}

/// The CLI command that removes an internal receiver, such as a link or a stream. `None` for clients and shared subscriptions.
fn removal(Receiver { kind, name }: &Receiver) -> Option<String> {
    match kind {
        ReceiverKind::Client | ReceiverKind::SharedGroup => None,
        ReceiverKind::Link => Some(format!("quartet link remove {name}")),
        ReceiverKind::Stream => Some(format!("quartet stream remove {name}")),
        ReceiverKind::WorkQueue => Some(format!("quartet queue remove {name}")),
        ReceiverKind::DeadLetters => Some(format!("quartet link refused {name} --clear")),
        ReceiverKind::SideQueue => name
            .as_str()
            .split_once('/')
            .map(|(link, tenant)| format!("quartet link skip {link} --tenant {tenant}")),
    }
}

impl Perform<ListSubscriptions> for Service {
    async fn perform(&self, request: ListSubscriptions) -> Result<Subscriptions, Status> {
        let ListSubscriptions { topic, from, limit, stream } = request;
        let topic = (!topic.is_empty()).then(|| topic_name(&topic)).transpose()?;
        let index = self.replica().read(|broker| broker.index());
        let asked = topic.clone();
        let look = move |broker: &Broker, from: &str, most| {
            let mut page = broker.inspect().subscription_page(asked.as_ref(), from, most);
            page.items.retain(|one| {
                if stream.is_empty() {
                    return asked.is_some() || one.kind.is_created_by_clients();
                }
                StreamRequest::parse(one.filter.as_str()).is_some_and(|read| read.name == stream)
            });
            page
        };
        let page = scan::fill(self.replica(), from, page_size(limit), look).await?;
        let members = self.replica().status().members;
        let replica = self.replica().clone();
        let of_client = move |one: &SubscriptionSummary| SubscriptionOfClient {
            client_id: one.client_id.as_str().to_owned(),
            kind: kind(one.kind),
            node: one.connection.map(|owner| node_name(&members, owner.node.0)),
            subscription: subscription(&one.filter, &one.subscription, one.group.as_ref()),
            access: topic.as_ref().and_then(|topic| decide_receiving(&replica, one, topic)),
        };
        // Check access on a blocking thread: finding the line of the deciding rule is slow in a large ACL.
        let subscriptions = scan::in_turn(move || page.items.iter().map(of_client).collect()).await?;
        Ok(Subscriptions { cluster_id: self.cluster_id(), applied: index.0, subscriptions, next: page.next })
    }
}

fn decide_receiving(replica: &Replica, one: &SubscriptionSummary, topic: &Topic) -> Option<Decision> {
    let Some(principal) = &one.principal else {
        return Some(Decision { allowed: true, reason: format!("since it is a {}", one.kind.name()) });
    };
    let decide = |action, topic: &str| {
        let (user, client_id) = (principal.0.as_str().to_owned(), one.client_id.as_str().to_owned());
        decisions::by_acl_and_token(replica, &TestAccess { user, client_id, action, topic: topic.to_owned() })
            .ok()
    };
    // A member of a shared subscription needs permission for the subscription's whole filter.
    let as_member = one.filter.is_shared().then(|| decide(Action::Subscribe, one.filter.as_str())).flatten();
    as_member.filter(|decision| !decision.allowed).or_else(|| decide(Action::Receive, topic.as_str()))
}

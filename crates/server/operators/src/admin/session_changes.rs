//! Withdraws the waiting messages of a client, and adds or removes its subscriptions.

use std::ops::Range;

use quartet_admin::access::{Action, TestAccess};
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::session_changes::{
    AddSubscription, ChangedSubscription, NewSubscription, RemoveSubscription, WithdrawMessages, Withdrawn,
};
use quartet_broker::{
    Capability, Cause, Intent, MAX_WITHDRAWN, MessageLoss, Receiver, ReceiverKind, RegistryChange,
    RejectReason, SessionChange, SessionView, StreamRequest, Unchanged,
};
use quartet_packet::{QoS, TopicFilter};
use quartet_units::words;
use tonic::Status;

use super::caller::Caller;
use super::decisions;
use super::plan::Prepared;
use super::queue_items;
use super::registry::Reach;
use super::service::{Service, refused};
use super::session_messages::no_session;

impl Service {
    /// The session that the caller knows by this client id, if an operator can change it now.
    async fn session_to_change(&self, caller: &Caller, client_id: &str) -> Result<SessionView, Status> {
        self.check_serving()?;
        self.check_capability(Capability::DeviceControl, "this change of a session")?;
        let stored_id = caller.stored_client_id(client_id);
        let session = self.replica().inspect(move |broker| broker.inspect().session(&stored_id)).await;
        let session = session.ok_or_else(|| no_session(client_id))?;
        if session.kind != ReceiverKind::Client {
            return Err(refused(format!(
                "this is the session of a {}, and not of a client",
                session.kind.name()
            )));
        }
        Ok(session)
    }
}

/// The positions that a request names, and the same in words.
fn chosen_positions(request: &WithdrawMessages) -> Result<(Range<u64>, String), Status> {
    match (request.all, request.position, request.last_position) {
        (true, None, None) => Ok((0..u64::MAX, "all messages".to_owned())),
        (false, Some(first), None) => {
            Ok((first..first.saturating_add(1), format!("the message at position {first}")))
        }
        (false, Some(first), Some(last)) if first <= last => {
            Ok((first..last.saturating_add(1), format!("the messages at positions {first} to {last}")))
        }
        _ => Err(Status::invalid_argument(
            "say which messages to withdraw: all, or a position, or a position and a later last_position",
        )),
    }
}

impl Prepare<WithdrawMessages> for Service {
    async fn prepare(&self, request: WithdrawMessages) -> Prepared<'_, Withdrawn> {
        let (positions, which) = chosen_positions(&request)?;
        let WithdrawMessages { client_id, all, seen, .. } = request;
        let session = self.session_to_change(&Caller::of_request(self.replica())?, &client_id).await?;
        let stored_id = session.client_id.clone();
        let found = self.replica().read(|broker| broker.inspect().withdrawal(stored_id.as_str(), positions));
        let (mut withdrawal, chosen) = found.ok_or_else(|| no_session(&client_id))?;
        withdrawal.first_later_message = withdrawal.first_later_message.min(seen.unwrap_or(u64::MAX));
        if chosen == 0 && !all {
            return Err(Status::not_found(format!(
                "the queue of {client_id:?} does not have {which}. It is too late for one that has been sent; see quartet client queue"
            )));
        }
        if !all && chosen <= MAX_WITHDRAWN.into() {
            let found = queue_items::read(
                self.replica(),
                stored_id.as_str(),
                withdrawal.positions.start,
                chosen as usize,
            )
            .await?;
            withdrawal.only = found.items.into_iter().map(|(position, item)| (position, item.size)).collect();
            withdrawal.only.retain(|(position, _)| withdrawal.positions.contains(position));
        }
        let in_flight = session.inflight.len() as u64;
        let mut warnings = Vec::new();
        if all && in_flight > 0 {
            warnings.push(format!(
                "it is too late for {} in flight, which the client gets or has",
                words::count(in_flight, "message")
            ));
        }
        if all && !session.replays.is_empty() {
            warnings.push(
                "retained or stream messages that are still to come for its subscriptions are not withdrawn"
                    .to_owned(),
            );
        }
        if session.subscriptions.iter().any(|(filter, _)| StreamRequest::parse(filter.as_str()).is_some()) {
            warnings.push("the client reads a stream, and gets its messages from there if its queue overflows; quartet stream purge deletes them for good".to_owned());
        }
        let loser = Receiver { kind: ReceiverKind::Client, name: stored_id.clone() };
        let intent =
            Intent { deletions: vec![MessageLoss::new(loser, Cause::Deleted, chosen)], ..Intent::default() };
        let lines = vec![format!("- {which} of {client_id:?}")];
        let commit = async move {
            let change =
                RegistryChange::ChangeSession(stored_id.as_str().into(), SessionChange::Withdraw(withdrawal));
            let explain = |Unchanged { why, .. }| match why {
                RejectReason::Full => {
                    refused("the queue has too many gaps for another; withdraw its first or last messages")
                }
                _ => no_session(&client_id),
            };
            let mut deed = self.deed("client withdraw", &format!("{stored_id}: {which}"));
            let mut withdrawn = 0;
            loop {
                let step = self.commit(deed.take(), change.clone()).await?.outcome.map_err(explain)?.added;
                withdrawn += u64::from(step);
                if step < MAX_WITHDRAWN {
                    return Ok(Withdrawn {
                        withdrawn,
                        too_late: chosen.saturating_sub(withdrawn),
                        in_flight,
                    });
                }
            }
        };
        Ok(Draft::new(lines, intent, commit).with_warnings(warnings))
    }
}

impl Prepare<AddSubscription> for Service {
    async fn prepare(
        &self,
        AddSubscription { client_id, body }: AddSubscription,
    ) -> Prepared<'_, ChangedSubscription> {
        let NewSubscription { filter: seen_filter, qos: level } = body;
        let qos = QoS::from_u8(level).ok_or_else(|| Status::invalid_argument("qos is 0, 1 or 2"))?;
        let caller = Caller::of_request(self.replica())?;
        let filter = caller.stored_filter(&seen_filter)?;
        let session = self.session_to_change(&caller, &client_id).await?;
        let test = TestAccess {
            user: session.principal.0.as_str().to_owned(),
            client_id: session.client_id.as_str().to_owned(),
            action: Action::Subscribe,
            topic: filter.as_str().to_owned(),
        };
        let decision = decisions::by_acl_and_token(self.replica(), &test)?;
        if !decision.allowed {
            // The rules of the ACL are not a tenant's to see.
            let reason = if caller.tenant.is_some() { "by the ACL or its token" } else { &decision.reason };
            return Err(refused(format!(
                "{client_id:?} may not subscribe to {seen_filter:?}: denied {reason}"
            )));
        }
        let mut lines = vec![format!("+ subscription of {client_id:?} to {seen_filter:?} at QoS {level}")];
        let mut warnings = Vec::from_iter(super::plan::doubtful_name("filter", &seen_filter));
        if let Some(before) = qos_of(&session, &filter) {
            lines = vec![format!(
                "~ subscription of {client_id:?} to {seen_filter:?}: QoS {} -> {level}",
                before.value()
            )];
            if qos < before {
                warnings.push(format!("later messages of this subscription have QoS {level} at most"));
            }
        }
        if session.session_expiry == 0 {
            warnings.push("the session ends with its connection, and so does the subscription".to_owned());
        }
        let audited = ("client subscribe", format!("{} {filter} at QoS {level}", session.client_id));
        let change =
            RegistryChange::ChangeSession(test.client_id.into(), SessionChange::Subscribe(filter, qos));
        let answer = ChangedSubscription { client_id: client_id.clone(), filter: seen_filter.clone() };
        let explain = move |Unchanged { why, .. }| match why {
            RejectReason::Missing => no_session(&client_id),
            RejectReason::Full => refused(format!(
                "{client_id:?} or its tenant has reached a limit of subscriptions; remove one first"
            )),
            RejectReason::OutOfScope => {
                refused(format!("{client_id:?} may not subscribe to {seen_filter:?}; see quartet acl test"))
            }
            _ => refused(format!(
                "{seen_filter:?} names no stream or work queue that can be read so; check the filter and the QoS"
            )),
        };
        Ok(self
            .draft_registry(lines, audited, change, Reach::Grants, explain)
            .with_warnings(warnings)
            .map(|_| answer))
    }
}

fn qos_of(session: &SessionView, filter: &TopicFilter) -> Option<QoS> {
    session
        .subscriptions
        .iter()
        .find(|(own, _)| own == filter)
        .map(|(_, subscription)| subscription.options.qos)
}

impl Prepare<RemoveSubscription> for Service {
    async fn prepare(&self, request: RemoveSubscription) -> Prepared<'_, ChangedSubscription> {
        let RemoveSubscription { client_id, filter: seen_filter } = request;
        let caller = Caller::of_request(self.replica())?;
        let filter = caller.stored_filter(&seen_filter)?;
        // The session does not keep the place at which it began to read a stream.
        let filter = StreamRequest::parse(filter.as_str())
            .and_then(|request| request.stored_filter())
            .unwrap_or_else(|| filter.clone());
        let session = self.session_to_change(&caller, &client_id).await?;
        let missing = Status::not_found(format!(
            "{client_id:?} has no subscription {seen_filter:?}; see quartet client show"
        ));
        qos_of(&session, &filter).ok_or_else(|| missing.clone())?;
        // A shared subscription ends with its last member.
        let ending = session.groups.iter().find(|group| group.filter == filter && group.consumers == 1);
        let deletions = Vec::from_iter(ending.map(|group| {
            let loser = Receiver { kind: ReceiverKind::SharedGroup, name: filter.as_utf8().clone() };
            MessageLoss::new(loser, Cause::Deleted, group.waiting_messages)
        }));
        let lines = vec![format!("- subscription of {client_id:?} to {seen_filter:?}")];
        let audited = ("client unsubscribe", format!("{} {filter}", session.client_id));
        let change = RegistryChange::ChangeSession(
            session.client_id.as_str().into(),
            SessionChange::Unsubscribe(filter),
        );
        let mut draft = self.draft_registry(lines, audited, change, Reach::Withdraws, |_| missing);
        draft.intent.deletions = deletions;
        Ok(draft.map(|_| ChangedSubscription { client_id, filter: seen_filter }))
    }
}

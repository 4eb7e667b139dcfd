//! What clients lose when their sessions end or their rights shrink, and what that means for their shared subscriptions.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::Cell;

use quartet_acl::Decision;
use quartet_packet::TopicFilter;

use crate::broker::Broker;
use crate::forecast::closings::{Closing, Closings};
use crate::forecast::loss::{Cause, MessageLoss};
use crate::forecast::rights::{Client, NewRights};
use crate::forecast::source::{ForecastSource, each_session};
use crate::forecast::stock::{Place, Stock};
use crate::forecast::touched::Touched;
use crate::gate::certificate::Certificate;
use crate::receivers::collectors::CollectorKind;
use crate::receivers::reading::is_notice;
use crate::receivers::session::Session;
use crate::stores::acl::client_rights::queue_named_by;
use crate::stores::acl::stored_rights::StoredRights;
use crate::values::message::Message;
use crate::values::receiver::{QUEUE_PREFIX, QueueName, ReceiverKind, SessionSlot, worker_filter};
use crate::values::tenant::namespace::Namespace;

/// What the change does to the members of one shared subscription, or to the workers of one queue.
#[derive(Default)]
struct Members {
    /// How many of them the change touches.
    touched: u64,
    /// Why a member's session ends, if any does.
    ending: Option<Cause>,
    /// The messages that those sessions give back.
    returned: u64,
    any_stays: bool,
    any_may_stay: bool,
    any_is_locked_out: bool,
    any_loses_its_right: bool,
    any_has_the_right: bool,
}

struct Scan<'a> {
    rights: &'a NewRights<'a>,
    closings: Closings<'a>,
    bars_characters: bool,
}

/// How a change ends a session.
#[derive(Clone, Copy)]
struct Ending {
    cause: Cause,
    is_lock_out: bool,
    is_certain: bool,
}

/// What a change costs one session. It has both parts if the plan cannot know whether the session ends.
struct Finding {
    if_ended: Option<[MessageLoss; 2]>,
    if_staying: Option<Suspect>,
}

/// A session whose messages have to be read.
struct Suspect {
    stock: Stock,
    client: Client,
    if_unread: Cause,
    bars_characters: bool,
}

pub(super) fn forecast(
    rights: &NewRights<'_>,
    source: &impl ForecastSource,
    found: &mut dyn FnMut(MessageLoss),
) {
    let scan = source.read(|broker| Scan::new(rights, broker));
    let slots = scan.touched().slots(source);
    let mut shared = BTreeMap::new();
    for Finding { if_ended, if_staying } in
        each_session(source, &slots, |broker, slot, session| scan.examine(broker, slot, session, &mut shared))
    {
        if_ended.iter().flatten().cloned().for_each(&mut *found);
        let Some(Suspect { stock, client, if_unread, bars_characters }) = if_staying else { continue };
        let is_lock_out = Cell::new(true);
        let judge = |place: &Place, _: &_, message: &Arc<Message>| {
            let decide = |rights: StoredRights<'_>| decide_delivery(rights, place, message);
            if rights.takes(&client, |rights| decide(rights).allowed) {
                is_lock_out.set(is_lock_out.get() && !rights.withdraws(&client, decide));
                return Some(Cause::Denied);
            }
            if bars_characters && message.properties.disallowed().is_some() {
                is_lock_out.set(false);
                return Some(Cause::Characters);
            }
            None
        };
        let are_unread_locked_out = !bars_characters && !rights.may_withdraw(&client);
        for mut loss in stock.count(source, if_unread, judge) {
            loss.is_lock_out = is_lock_out.get() && (loss.is_exact || are_unread_locked_out);
            found(if if_ended.is_some() { loss.at_most() } else { loss });
        }
    }
    for (name, mut members) in shared {
        if members.is_withheld() {
            members.any_has_the_right = has_other_reader(rights, source, name, &slots);
        }
        source.read(|broker| members.loss(broker, name)).into_iter().for_each(&mut *found);
    }
}

/// Whether a member outside the sorted slots `touched` may read a shared subscription or a work queue.
fn has_other_reader(
    rights: &NewRights<'_>,
    source: &impl ForecastSource,
    name: QueueName,
    touched: &[SessionSlot],
) -> bool {
    let mut others = source.read(|broker| members_of(broker, name));
    others.retain(|slot| touched.binary_search(slot).is_err());
    let reads = |broker: &Broker, _, session: &Session| {
        let client = rights.client(broker, &session.principal.0, &session.client_id, session.login.tenant);
        let [_, after] = rights.of(&client);
        Some(memberships(session).any(|filter| {
            shared_queue(broker, filter)
                .is_some_and(|(own, jobs)| own == name && after.subscribe(filter, jobs).allowed)
        }))
    };
    each_session(source, &others, reads).any(|reads| reads)
}

/// The members of a shared subscription, or the workers of a queue.
fn members_of(broker: &Broker, name: QueueName) -> Vec<SessionSlot> {
    let receivers = &broker.receivers;
    let mut slots = Vec::new();
    let mut shares = Vec::new();
    match name {
        QueueName::Group(id) => shares.extend(receivers.groups.get(id).map(|group| group.filter.clone())),
        QueueName::Session(slot) => {
            let Some(queue) = receivers.collectors.queue(slot) else { return slots };
            shares.extend(queue.shares());
            for filter in
                [false, true].into_iter().filter_map(|is_shared| worker_filter(&queue.name, is_shared))
            {
                let levels = filter.as_bytes().split(|byte| *byte == b'/');
                receivers.subscriptions.matching_levels(levels, |slot, _| slots.push(slot), |_, _| {});
            }
        }
    }
    for consumers in shares.iter().filter_map(|share| receivers.sessions.consumers().of(share)) {
        slots.extend(consumers.receiving());
    }
    slots
}

/// The filters by which a session may be a member of a shared subscription, or a worker.
pub(super) fn memberships(session: &Session) -> impl Iterator<Item = &TopicFilter> {
    let queues = session
        .filters
        .beginning_with(QUEUE_PREFIX)
        .take_while(|(filter, _)| filter.as_str().starts_with(QUEUE_PREFIX));
    session.filters.shared().chain(queues).map(|(filter, _)| filter)
}

/// The first denial of a stored message, if there is one.
fn decide_delivery(rights: StoredRights<'_>, place: &Place, message: &Message) -> Decision {
    const ALLOWED: Decision = Decision { allowed: true, rule: None };
    if is_notice(&message.topic) {
        return ALLOWED;
    }
    if let Place::Stream { name, .. } = place
        && !rights.reads_stream(name)
    {
        // ACL rules name a stream without its tenant.
        let seen = Namespace::split_name(name).filter(|_| rights.0.subject.tenant.is_some());
        let denial = rights.0.rule_against_stream(seen.map_or(name, |(_, seen)| seen));
        return denial.unwrap_or(Decision { allowed: false, rule: None });
    }
    let original = Certificate::original(message);
    let mut decisions = original.iter().chain([&message.topic]).map(|topic| rights.receive(topic));
    decisions.find(|decision| !decision.allowed).unwrap_or(ALLOWED)
}

impl<'a> Scan<'a> {
    fn new(rights: &'a NewRights<'a>, broker: &Broker) -> Self {
        let intent = rights.intent;
        let bars_characters = broker.settings().control_characters_in_properties
            && intent.settings.as_ref().is_some_and(|settings| !settings.control_characters_in_properties);
        Self { rights, closings: Closings::new(intent, broker), bars_characters }
    }

    fn touched(&self) -> Touched<'a> {
        let intent = self.rights.intent;
        let mut touched = self.rights.touched();
        touched.is_everybody |= self.bars_characters;
        self.closings.add_to(&mut touched);
        touched.client_ids.extend(intent.ended_sessions.iter().chain(&intent.kicked).map(|id| id.as_str()));
        touched
    }

    fn examine(
        &self,
        broker: &Broker,
        slot: SessionSlot,
        session: &Session,
        shared: &mut BTreeMap<QueueName, Members>,
    ) -> Option<Finding> {
        let mut memberships = memberships(session).peekable();
        let has_messages = session.waiting() > 0 || !session.outbound.replays().is_empty();
        if session.kind() != ReceiverKind::Client || !has_messages && memberships.peek().is_none() {
            return None;
        }
        let client =
            self.rights.client(broker, &session.principal.0, &session.client_id, session.login.tenant);
        let (ending, may_shrink) = (self.ending(broker, session), self.rights.may_shrink(&client));
        for filter in memberships {
            let Some((name, jobs)) = shared_queue(broker, filter) else { continue };
            let (members, allows) = (shared.entry(name).or_default(), |rights: StoredRights<'_>| {
                rights.subscribe(filter, jobs).allowed
            });
            members.touched += 1;
            members.ending = members.ending.or(ending.map(|ending| ending.cause));
            members.any_stays |= ending.is_none();
            members.any_may_stay |= ending.is_some_and(|ending| !ending.is_certain);
            members.any_is_locked_out |= ending.is_some_and(|ending| ending.is_lock_out);
            members.any_loses_its_right |= may_shrink && self.rights.takes(&client, allows);
            members.any_has_the_right =
                members.any_has_the_right || ending.is_none() && allows(self.rights.of(&client)[1]);
        }
        let mut finding = Finding { if_ended: None, if_staying: None };
        if let Some(Ending { cause, is_lock_out, is_certain }) = ending {
            let losses = of_ending(broker, session, cause, shared);
            finding.if_ended =
                Some(losses.map(|loss| MessageLoss { is_lock_out, is_exact: is_certain, ..loss }));
        }
        let may_stay = ending.is_none_or(|ending| !ending.is_certain);
        let bars_characters = self.bars_characters && session.version.is_v5();
        if may_stay && has_messages && (may_shrink || bars_characters) {
            let loses_topics = session.filters.iter().any(|(filter, _)| self.loses_topics(&client, filter));
            let if_unread = if loses_topics { Cause::Denied } else { Cause::Unchecked };
            let stock = Stock::of(broker, slot, session);
            finding.if_staying = Some(Suspect { stock, client, if_unread, bars_characters });
        }
        Some(finding)
    }

    fn loses_topics(&self, client: &Client, filter: &TopicFilter) -> bool {
        self.rights.takes(client, |rights| rights.subscribe(filter, None).allowed)
            || self.rights.takes(client, |rights| {
                rights.with_seen_filter(filter, |seen| rights.0.receive_all(seen)).allowed
            })
    }

    /// How the change ends this session, if it does.
    fn ending(&self, broker: &Broker, session: &Session) -> Option<Ending> {
        let (intent, id, name) =
            (self.rights.intent, session.client_id.as_str(), session.principal.0.as_str());
        let (before, after, login) = (broker.registry.users.get(name), intent.users.get(name), session.login);
        let moves = after.and_then(Option::as_ref).is_some_and(|user| {
            user.tenant != before.and_then(|user| user.tenant) && user.tenant != login.tenant
        });
        if moves || intent.ended_sessions.contains(id) {
            return Some(Ending { cause: Cause::Deleted, is_lock_out: false, is_certain: true });
        }
        if session.connection.is_none() || session.session_expiry > 0 {
            return None;
        }
        let is_kicked = intent.kicked.as_deref() == Some(id);
        let (is_lock_out, is_certain) = match self.closings.of(broker, session) {
            Some(Closing::Disabled) => (true, true),
            Some(Closing::Refused | Closing::UserGone) => (false, true),
            _ if is_kicked => (false, true),
            // Like any lock-out, a new secret is never held up. So no refusal tells whether it equals the present one.
            Some(Closing::SecretEnds | Closing::OtherSecretEnds) => (true, !intent.has_unchecked_secrets),
            None => return None,
        };
        Some(Ending { cause: Cause::Disconnected, is_lock_out, is_certain })
    }
}

/// The shared subscription or work queue behind a filter. For a work queue, also the topics of its jobs.
fn shared_queue<'a>(
    broker: &'a Broker,
    filter: &TopicFilter,
) -> Option<(QueueName, Option<&'a TopicFilter>)> {
    if let Some(id) = broker.receivers.groups.find(filter).filter(|_| broker.job_topics(filter).is_none()) {
        return Some((QueueName::Group(id), None));
    }
    let slot = broker.receivers.collector_slot(CollectorKind::Queue, queue_named_by(filter)?)?;
    Some((QueueName::Session(slot), Some(&broker.receivers.collectors.queue(slot)?.rules.filter)))
}

/// What an ending session loses: its queue, and the messages in flight that nobody else takes over.
fn of_ending(
    broker: &Broker,
    session: &Session,
    cause: Cause,
    shared: &mut BTreeMap<QueueName, Members>,
) -> [MessageLoss; 2] {
    let mut in_flight = 0;
    for (_, sent) in session
        .outbound
        .inflight()
        .iter()
        .filter(|(_, sent)| sent.step.delivery().is_some() && !sent.is_job())
    {
        match sent
            .from
            .filter(|from| sent.is_returnable() && broker.receivers.groups.has_consumers(from.group))
        {
            Some(from) => shared.entry(QueueName::Group(from.group)).or_default().returned += 1,
            None => in_flight += 1,
        }
    }
    let sent = if session.connection.is_some() { in_flight } else { 0 };
    [(cause, session.outbound.queue().len() + in_flight - sent), (Cause::NotResent, sent)]
        .map(|(cause, messages)| MessageLoss::new(session.receiver(), cause, messages))
}

impl Members {
    fn is_withheld(&self) -> bool {
        self.any_loses_its_right && !self.any_has_the_right
    }

    /// Whether the change ends all members of a shared subscription.
    fn is_abandoned(&self, broker: &Broker, name: QueueName) -> bool {
        let QueueName::Group(id) = name else { return false };
        let consumers = broker
            .receivers
            .groups
            .get(id)
            .and_then(|group| broker.receivers.sessions.consumers().of(&group.filter));
        !self.any_stays && consumers.is_none_or(|consumers| consumers.counts().0 <= self.touched)
    }

    fn loss(&self, broker: &Broker, name: QueueName) -> Option<MessageLoss> {
        let cause = match self.ending {
            Some(cause) if self.is_abandoned(broker, name) => cause,
            _ if self.is_withheld() => Cause::Withheld,
            _ => return None,
        };
        let holding = broker.ledger().holding(name)?;
        Some(MessageLoss {
            is_lock_out: self.any_is_locked_out,
            is_exact: !self.any_may_stay,
            ..MessageLoss::new(holding.owner, cause, holding.messages + self.returned)
        })
    }
}

//! [`FanOut`]: delivers one message to every matching session, and to one consumer of every matching shared subscription.
//!
//! All messages reach sessions this way. The message of a PUBLISH is stored when the first receiver needs it. A will is already stored, and
//! the fan-out takes over the session's reference to it.
//!
//! With RETAIN the message also replaces its topic's retained message ([MQTT-3.3.1-5]). If its payload is empty, it deletes the retained
//! message and is not retained itself ([MQTT-3.3.1-6], [MQTT-3.3.1-7]).
//!
//! A fan-out has three steps: `matching` finds the receivers, `refusal` may reject the message because a queue is full, and `delivering`
//! sends or queues the copies. A queued copy is either in memory or in the *backlog*, the on-disk part of the receiver's queue.

mod audience;
mod collecting;
mod delivering;
mod filtered_share;
mod full_links;
pub(super) mod matching;
pub(crate) mod refusal;
mod replaced;
mod retried;
mod sharing;
mod skipped;
mod spreading;

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::{QoS, Topic, sparkplug};

use crate::broker::Broker;
use crate::gate::certificate::Certificate;
use crate::gate::fan_out::collecting::CopyKind;
use crate::gate::fan_out::full_links::FullLink;
use crate::gate::fan_out::matching::{Matched, matching};
use crate::gate::fan_out::refusal::Admitted;
use crate::gate::fan_out::sharing::Sharing;
use crate::gate::inbound::Permit;
use crate::mutant;
use crate::receivers::ledger::limits::QueueLoad;
use crate::receivers::ledger::lines::Standing;
use crate::receivers::routes::MessageCopy;
use crate::receivers::session::Session;
use crate::stores::cluster::value_dates::ValueName;
use crate::stores::retained;
use crate::stores::user_usage::ANONYMOUS;
use crate::values::delivery::Lifetime;
use crate::values::effect::effects::Effects;
use crate::values::mark::Mark;
use crate::values::message::stored::StoredMessage;
use crate::values::message::{Message, MessageHandle};
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;
use crate::values::undelivered::Undelivered;
use crate::values::waiting::{Leeway, MessageOutline};

/// How many receivers ahead the fan-out prefetches session memory. Three deliveries take about as long as one memory access.
const PREFETCH_DISTANCE: usize = 3;

/// A message and its receivers. Created and run within one command: nothing may change the state in between.
pub(crate) struct FanOut {
    bytes: MessageBytes,
    qos: QoS,
    retain: bool,
    message_expiry: Option<u32>,
    size: u32,
    retention: Retention,
    matched: Matched,
    /// Whether the message is a `$SYS` value. Such values are not queued for offline sessions.
    system: bool,
    /// Before cluster version 9: whether the message may go into the extra space above a full queue's limit, because its MQTT 3.x
    /// publisher cannot be sent a rejection.
    takes_reserve: bool,
    pub(super) standing: Standing,
    /// Whether the message is retained also at a limit.
    is_always_retained: bool,
    admitted: Option<Admitted>,
    /// The original publishing time of a message that moves to or from a link's dead letters. `None` means now.
    link_time: Option<Timestamp>,
    /// Set if the message is stored already, and only moves. No limit then applies.
    moved: Option<Lifetime>,
    /// The number of the dead letter that the message was.
    retried_letter: Option<u64>,
    birth: Option<Box<Birth>>,
}

/// How certain it is that a receiver takes responsibility for a message. A work queue uses this to decide whether it can forget a failed
/// job after publishing its dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Custody {
    /// No receiver will acknowledge the message.
    Nobody,
    /// A receiver may acknowledge the message. But the receiver may also disconnect, be denied the message, or filter it out.
    Uncertain,
    /// A receiver keeps the message even if its connection ends.
    Kept,
}

/// The extra data for the fan-out of a Sparkplug birth or death message. A link that drops such a message must record which device it was
/// for, and a birth may need a retained copy.
struct Birth {
    /// The topic of the birth message. For a death message, the topic of the corresponding birth.
    topic: Topic,
    certificate: Option<Certificate>,
}

impl Birth {
    /// Returns the data of a Sparkplug birth message, if a link receives it or the broker retains a copy of it.
    #[inline]
    fn for_birth_message(
        broker: &Broker,
        message: &Message,
        publisher: Option<SessionSlot>,
        matched: &Matched,
    ) -> Option<Box<Self>> {
        // Make no retained copy of a birth that was recovered from a lost site: edge nodes publish a new one when they reach the new site.
        let retains_copy = broker.cluster.settings.sparkplug_aware && message.saved_at().is_none();
        if !retains_copy && !matched.has_link {
            return None;
        }
        if !broker.registry.tenants.sparkplug(&message.topic).is_some_and(sparkplug::SparkplugTopic::is_birth)
        {
            return None;
        }
        let session = publisher.and_then(|slot| broker.receivers.sessions.get(slot));
        let user = session.map_or(ANONYMOUS, |session| session.user);
        let certificate = if retains_copy { Certificate::of(message, user) } else { None };
        Some(Box::new(Self { topic: message.topic.clone(), certificate }))
    }

    /// If a link receives a Sparkplug death message on `topic`, identifies the birth that the death ends, so that a drop can be recorded
    /// for that device. Returns `None` for all other messages.
    fn for_death_message(broker: &Broker, topic: &Topic, matched: &Matched) -> Option<Box<Self>> {
        if !matched.has_link || broker.cluster.replays(OldRule::BeforeLinkHistory) {
            return None;
        }
        let death = broker.registry.tenants.sparkplug(topic).filter(|topic| topic.is_death())?;
        Some(Box::new(Self { topic: death.birth().as_str().try_into().ok()?, certificate: None }))
    }
}

/// The change to the topic's retained message.
enum Retention {
    Unchanged,
    Deleted(Topic),
    Set {
        topic: Topic,
        /// The hash of the publisher's client id, for the No Local option.
        publisher: u64,
        /// The hash of the publisher's user, whose limits the retained message counts towards.
        user: u64,
    },
}

impl Retention {
    /// Records that the retained value has changed, so that no older message overwrites it: one that is recovered from a lost site, or a
    /// dead letter.
    fn record_change(&self, message: Option<&Message>, retried_letter: Option<u64>, broker: &mut Broker) {
        let (topic, ended) = match self {
            Self::Unchanged => return,
            Self::Deleted(topic) => (topic, Some(broker.cluster.date())),
            Self::Set { topic, .. } => (topic, None),
        };
        broker
            .cluster
            .record_value_date(ValueName::Retained(topic), message.and_then(Message::saved_at).or(ended));
        broker.outdate_letters(ValueName::Retained(topic), retried_letter);
    }

    fn for_message(
        broker: &Broker,
        retain: bool,
        has_payload: bool,
        topic: &Topic,
        publisher: Option<SessionSlot>,
    ) -> Self {
        if !retain {
            return Self::Unchanged;
        }
        if !has_payload {
            return Self::Deleted(topic.detach());
        }
        let session = publisher.and_then(|slot| broker.receivers.sessions.get(slot));
        let client_id = session.map_or(&[][..], |session| session.client_id.as_bytes());
        Self::Set {
            topic: topic.detach(),
            publisher: retained::publisher(broker.cluster.seed, client_id),
            user: session.map_or(ANONYMOUS, |session| session.user),
        }
    }
}

/// Where the message's bytes are.
enum MessageBytes {
    /// Not stored yet. A `Store` effect stores the message when the first receiver needs it, so a message without receivers is never
    /// stored.
    Unstored(Message),
    /// Already in the message store. The fan-out holds one reference, which it releases when it finishes.
    Stored(MessageHandle),
}

impl FanOut {
    /// Finds the receivers of a new message. `publisher` is the publishing session, for No Local ([MQTT-3.8.3-3]).
    pub(crate) fn for_new_message(broker: &Broker, message: Message, publisher: Option<SessionSlot>) -> Self {
        let matched =
            matching(broker, &message.topic, message.qos, publisher, message.published_by.as_deref());
        Self::for_matched_message(broker, message, publisher, matched)
    }

    /// Finds the receivers of a client's message, only to check their room.
    pub(super) fn for_outline(
        broker: &Broker,
        outline: &MessageOutline,
        publisher: SessionSlot,
        standing: Standing,
    ) -> Self {
        let matched = matching(broker, &outline.topic, outline.qos, Some(publisher), None);
        let message = Message { qos: outline.qos, ..Message::lost() };
        Self { size: outline.size, standing, ..Self::new(message, matched, Retention::Unchanged) }
    }

    pub(super) fn into_matched(self) -> Matched {
        self.matched
    }

    #[inline]
    pub(super) fn for_matched_message(
        broker: &Broker,
        mut message: Message,
        publisher: Option<SessionSlot>,
        matched: Matched,
    ) -> Self {
        if matched.has_link && !broker.cluster.replays(OldRule::BeforeRelay) && message.published_by.is_none()
        {
            message.published_by =
                publisher.and_then(|slot| broker.receivers.sessions.get(slot)).map(Session::as_publisher);
        }
        if message.retain
            && !broker.cluster.replays(OldRule::BeforeRetainedOrigin)
            && let Some(session) = publisher.and_then(|slot| broker.receivers.sessions.get(slot))
        {
            message.record_publisher(session.as_publisher());
        }
        let retention = Retention::for_message(
            broker,
            message.retain,
            !message.payload.is_empty(),
            &message.topic,
            publisher,
        );
        let birth = Birth::for_birth_message(broker, &message, publisher, &matched)
            .or_else(|| Birth::for_death_message(broker, &message.topic, &matched));
        Self { birth, ..Self::new(message, matched, retention) }
    }

    /// Creates a fan-out to a single link, regardless of the link's filters. `time` is when the message was published.
    pub(crate) fn for_link(broker: &Broker, message: Message, link: SessionSlot, time: Timestamp) -> Self {
        let subscription =
            broker.receivers.sessions.get(link).and_then(|session| session.filters.iter().next());
        let qos = subscription.map_or(QoS::AtLeastOnce, |(_, subscription)| subscription.options.qos);
        let copy = MessageCopy { qos, retain_as_published: true, subscription_identifiers: Vec::new() };
        let matched = Matched { sessions: [(link, copy, CopyKind::Plain)].into(), ..Matched::default() };
        let qos = message.qos.max(QoS::AtLeastOnce);
        Self { qos, link_time: Some(time), ..Self::new(message, matched, Retention::Unchanged) }
    }

    /// Creates a fan-out that moves a stored message to another queue of its link.
    pub(crate) fn for_move(
        broker: &Broker,
        message: Message,
        to: SessionSlot,
        time: Timestamp,
        lifetime: Lifetime,
    ) -> Self {
        Self { moved: Some(lifetime), ..Self::for_link(broker, message, to, time) }
    }

    /// Creates a fan-out of a new message to a link's side queue. If that is full, its rule decides. With `keep`, only QoS 0 is dropped.
    pub(crate) fn for_side_queue(
        broker: &Broker,
        message: Message,
        side: SessionSlot,
        time: Timestamp,
    ) -> Self {
        let qos = message.qos;
        let limit = broker.ledger().side_queue_limit(side, QueueLoad::new(1, message.size()));
        let mut fan_out = Self { qos, ..Self::for_link(broker, message, side, time) }.admitted();
        if let Some(limit) = limit {
            let tenant = broker.receivers.tenant_of_side_queue(side);
            fan_out.matched.full_links.push(FullLink { slot: side, tenant, limit });
        }
        fan_out
    }

    /// Creates a fan-out without receivers, which only changes the topic's retained message.
    pub(crate) fn only_retained(broker: &Broker, message: Message) -> Self {
        let retention =
            Retention::for_message(broker, true, !message.payload.is_empty(), &message.topic, None);
        Self::new(message, Matched::default(), retention)
    }

    fn new(message: Message, matched: Matched, retention: Retention) -> Self {
        Self {
            matched,
            qos: message.qos,
            retain: message.retain,
            message_expiry: message.message_expiry,
            size: message.size(),
            retention,
            bytes: MessageBytes::Unstored(message),
            system: false,
            takes_reserve: false,
            standing: Standing::AHEAD,
            is_always_retained: false,
            admitted: None,
            link_time: None,
            moved: None,
            retried_letter: None,
            birth: None,
        }
    }

    /// Finds the receivers of a `$SYS` value, which has no publisher.
    pub(crate) fn for_system_value(broker: &Broker, message: Message) -> Self {
        Self { system: true, ..Self::for_new_message(broker, message, None) }
    }

    /// Finds the receivers of an already stored message, and takes over the caller's reference to it. Its expiry interval starts now.
    pub(crate) fn for_stored_message(
        broker: &Broker,
        stored: StoredMessage,
        publisher: Option<SessionSlot>,
    ) -> Self {
        let matched = matching(broker, &stored.topic, stored.qos, publisher, None);
        let birth = Birth::for_death_message(broker, &stored.topic, &matched);
        Self {
            matched,
            qos: stored.qos,
            retain: stored.retain,
            message_expiry: stored.message_expiry,
            size: stored.size,
            retention: Retention::for_message(
                broker,
                stored.retain,
                stored.has_payload,
                &stored.topic,
                publisher,
            ),
            bytes: MessageBytes::Stored(stored.handle),
            system: false,
            takes_reserve: false,
            standing: Standing::AHEAD,
            is_always_retained: false,
            admitted: None,
            link_time: None,
            moved: None,
            retried_letter: None,
            birth,
        }
    }

    /// Counts the retained message towards the limits of the user whose hash is `owner`.
    pub(crate) fn with_retained_owner(mut self, owner: u64) -> Self {
        if let Retention::Set { user, .. } = &mut self.retention {
            *user = owner;
        }
        if let Some(certificate) = self.birth.as_mut().and_then(|birth| birth.certificate.as_mut()) {
            certificate.user = owner;
        }
        self
    }

    /// Whether the message has any receiver. The fan-out must run even if it has none, because the message may have to be retained.
    pub(crate) fn has_receivers(&self) -> bool {
        self.copy_count() > 0 || self.matched.skipped.is_some()
    }

    /// The number of copies to deliver, which is the fan-out's cost in work units.
    pub(crate) fn copy_count(&self) -> u32 {
        let matched = &self.matched;
        u32::try_from(matched.sessions.len() + matched.groups.len() + matched.streams.len())
            .unwrap_or(u32::MAX)
    }

    /// Sends the message to connected receivers, queues it for the others, and retains it if requested.
    pub(crate) fn deliver(mut self, _: Permit, broker: &mut Broker, effects: &mut Effects) -> Custody {
        self.count_copies_faults_and_skipped(broker);
        self.send_replaced(broker, effects);
        let is_spread = self.is_spread(broker);
        let (handle, unstored) = self.bytes.into_handle_and_unstored_message(broker);
        self.retention.record_change(unstored.as_ref(), self.retried_letter, broker);
        let expires_at = match self.moved {
            Some(lifetime) if !mutant!(broker.cluster.mutants, MoveAgesAnew) => lifetime.expires_at,
            _ => self.message_expiry.map(|seconds| broker.cluster.time.plus_seconds(seconds)),
        };
        let is_new = unstored.is_some();
        let mut run = FanOutRun {
            broker: &mut *broker,
            effects: &mut *effects,
            handle,
            qos: self.qos,
            retain: self.retain,
            expires_at,
            message_expiry: self.message_expiry,
            size: self.size,
            system: self.system,
            takes_reserve: self.takes_reserve,
            leeway: self.standing.leeway,
            is_always_retained: self.is_always_retained,
            admitted: self.admitted,
            link_time: self.link_time,
            moved: self.moved,
            birth: self.birth.as_ref().map(|birth| &birth.topic),
            is_new,
            unstored,
            in_backlogs: None,
            sharing: Sharing::default(),
            is_charged: false,
            references: 0,
            holds_reference: !is_new,
            custody: Custody::Nobody,
        };
        run.filter_and_catch_up_receivers(&mut self.matched, is_spread);
        run.deliver_copies(self.matched);
        run.take_sample();
        let replaced = run.retain(self.retention);
        let custody = run.custody;
        run.finish();
        if let Some(replaced) = replaced {
            broker.store.messages.release(replaced, effects);
        }
        if let Some(certificate) = self.birth.and_then(|birth| birth.certificate) {
            certificate.publish(broker, effects);
        }
        custody
    }

    /// Counts the copies, and what the matching has found beside them.
    fn count_copies_faults_and_skipped(&mut self, broker: &mut Broker) {
        broker.counts.copies += u64::from(self.copy_count());
        if !self.matched.faults.is_empty() {
            broker.counts.faults.add(&self.matched.faults);
        }
        if let Some(skipped) = self.matched.skipped.take()
            && !self.system
        {
            skipped.count(self.qos, broker);
        }
    }
}

impl MessageBytes {
    /// The handle that the message has or will get, and the message with its id if it is not stored yet.
    fn into_handle_and_unstored_message(self, broker: &Broker) -> (MessageHandle, Option<Message>) {
        match self {
            Self::Unstored(mut message) => {
                let handle = broker.store.messages.next();
                message.id = message.id.or(broker.cluster.message_id(handle));
                (handle, Some(message))
            }
            Self::Stored(handle) => (handle, None),
        }
    }
}

/// A fan-out in progress.
struct FanOutRun<'a> {
    broker: &'a mut Broker,
    effects: &'a mut Effects,
    handle: MessageHandle,
    qos: QoS,
    retain: bool,
    expires_at: Option<Timestamp>,
    message_expiry: Option<u32>,
    size: u32,
    system: bool,
    takes_reserve: bool,
    leeway: Leeway,
    is_always_retained: bool,
    admitted: Option<Admitted>,
    link_time: Option<Timestamp>,
    moved: Option<Lifetime>,
    /// For a Sparkplug birth or death message, the topic of the birth.
    birth: Option<&'a Topic>,
    /// Whether the message was not in the store before this fan-out. `handle` is then only the store's next free handle, which `finish`
    /// allocates if the message gets stored.
    is_new: bool,
    /// The message's content, until the first receiver needs it and it moves to the message store.
    unstored: Option<Message>,
    /// The handle under which the message is stored on disk, once for all queues that keep it there. `None` until the first such queue
    /// needs it.
    in_backlogs: Option<MessageHandle>,
    sharing: Sharing,
    /// Whether a queue has taken the message within its tenant's quota. A message has one tenant.
    is_charged: bool,
    /// The number of new references to the message that the store has not counted yet.
    references: u32,
    /// Whether the fan-out itself holds a reference to the message, which `finish` releases.
    holds_reference: bool,
    custody: Custody,
}

impl FanOutRun<'_> {
    /// Takes out the receivers that get no copy now, and gives the others their earlier messages. This comes before any delivery, because
    /// queueing may evict messages, which is safe only while the store's reference counts are up to date.
    fn filter_and_catch_up_receivers(&mut self, matched: &mut Matched, is_spread: bool) {
        if !matched.full_links.is_empty() {
            self.leave_out_full_links(matched);
        }
        if !matched.full_side_queues.is_empty() {
            self.apply_rules_of_side_queues(matched);
        }
        // With very many receivers, background work queues the copies of offline sessions.
        if is_spread {
            matched.sessions.retain(|(slot, copy, kind)| {
                !(matches!(kind, CopyKind::Plain) && self.postpone(*slot, copy))
            });
        }
        // What an earlier message has left to background work must not be overtaken.
        if self.broker.is_broadcasting() {
            for (slot, ..) in &matched.sessions {
                self.broker.catch_up(*slot, self.effects);
            }
        }
    }

    /// Gives each receiver its copy. Streams come before sessions, since their readers need the message's position.
    fn deliver_copies(&mut self, matched: Matched) {
        if !self.system {
            for receiver in matched.denied {
                self.broker.queues().count_matched(1);
                self.drop_copy(receiver, Undelivered::ReceiverDenied);
            }
        }
        let mut unfit = Vec::new();
        for (stream, signature) in matched.streams {
            if !self.append(stream, signature) {
                unfit.push(stream);
            }
        }
        let mut sessions = matched.sessions.into_iter();
        while let Some((slot, copy, kind)) = sessions.next() {
            self.prefetch_sessions(sessions.as_slice());
            match kind {
                CopyKind::Plain => self.give(slot, copy, Mark::None),
                CopyKind::Job(key) => self.give(slot, copy, key.map_or(Mark::None, Mark::Key)),
                // The message has no position, but those who read now need not miss it.
                CopyKind::Read(stream) if unfit.contains(&stream) => self.give(slot, copy, Mark::None),
                CopyKind::Read(stream) => self.deliver_to_reader(slot, copy, stream),
            }
        }
        for group in matched.groups {
            self.share(group);
        }
    }

    fn prefetch_sessions(&self, later: &[(SessionSlot, MessageCopy, CopyKind)]) {
        if let Some((near, ..)) = later.get(PREFETCH_DISTANCE) {
            self.broker.receivers.prefetch_window(*near);
        }
        if let Some((far, ..)) = later.get(2 * PREFETCH_DISTANCE) {
            self.broker.receivers.prefetch_session(*far);
        }
    }
}

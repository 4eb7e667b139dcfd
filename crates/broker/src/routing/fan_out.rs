//! [`FanOut`]: delivers one message to every matching session, and to one consumer of every matching shared subscription, within one entry.
//!
//! All messages reach sessions this way. The message of a PUBLISH is stored when the first session needs it. A message that the state
//! has kept (a will) is stored already, and its reference passes to the fan-out.
//!
//! With RETAIN the message also replaces its topic's retained message ([MQTT-3.3.1-5]). Without a payload it deletes that one and is not
//! kept ([MQTT-3.3.1-6], [MQTT-3.3.1-7]).
//!
//! Before anything changes, `fan_out/refusal.rs` can refuse the publisher because of a full queue.

mod collecting;
mod filtered_share;
mod refusal;

use alloc::vec::Vec;

use quartet_packet::{QoS, Topic};
use smallvec::SmallVec;

use crate::effect::send;
use crate::faults::{FaultKind, Faults};
use crate::gate::inbound::Permit;
use crate::message::retained::{self, RetainedMessage};
use crate::message::stored::StoredMessage;
use crate::routing::routes::{MatchedSubscriptions, MessageCopy, merge};
use crate::session::Session;
use crate::session::queue::Delivery;
use crate::session::queue::room::QueueLoad;
use crate::session::users::ANONYMOUS;
use crate::shared::consumers::ConsumerChoice;
use crate::{
    BACKLOG_SINCE, Broker, ConnectionId, Effect, Effects, GroupId, Label, Limit, Mark, Message,
    MessageHandle, PublishedBy, QueueName, RELAY_SINCE, ServerPacket, SessionSlot, Timestamp, TopicSignature,
    Undelivered, WhenQueueFull,
};
use collecting::CopyKind;
use filtered_share::ShareReceiver;
use refusal::Admitted;
pub(crate) use refusal::QueueAdmission;

/// So many deliveries take as long as memory needs to answer.
const AHEAD: usize = 3;

/// A message and its receivers. Created and run within one command: nothing may change the state in between.
pub(crate) struct FanOut {
    bytes: MessageBytes,
    qos: QoS,
    retain: bool,
    message_expiry: Option<u32>,
    size: u32,
    retention: Retention,
    matched: Matched,
    /// It is a value of `$SYS`, which is not queued for sessions that are away.
    system: bool,
    /// See [`QueueLoad`].
    takes_reserve: bool,
    admitted: Option<Admitted>,
    /// The time of publishing for a link, if that is not now.
    link_time: Option<Timestamp>,
}

/// The receivers of a message.
#[derive(Default)]
struct Matched {
    /// The copies for living sessions, in ascending slots.
    sessions: SmallVec<[(SessionSlot, MessageCopy, CopyKind); 1]>,
    /// The shared subscriptions, in ascending ids.
    groups: Vec<GroupId>,
    /// The receivers that may not read its topic.
    denied: Vec<QueueName>,
    /// The streams, ascending. Their readers are among `sessions`.
    streams: Vec<(SessionSlot, TopicSignature)>,
    has_link: bool,
    faults: Faults,
}

/// The change to the topic's retained message.
enum Retention {
    Unchanged,
    Deleted(Topic),
    Set {
        topic: Topic,
        /// Hash of the publisher's client id.
        publisher: u64,
        /// Hash of the publisher's user, for the limits of one user.
        user: u64,
    },
}

impl Retention {
    fn of(
        broker: &Broker,
        (retain, has_payload): (bool, bool),
        topic: &Topic,
        publisher: Option<SessionSlot>,
    ) -> Self {
        match (retain, has_payload) {
            (false, _) => Self::Unchanged,
            (true, false) => Self::Deleted(topic.detach()),
            (true, true) => {
                let session = publisher.and_then(|slot| broker.sessions.get(slot));
                let client_id = session.map_or(&[][..], |session| session.client_id.as_bytes());
                Self::Set {
                    topic: topic.detach(),
                    publisher: retained::publisher(broker.seed, client_id),
                    user: session.map_or(ANONYMOUS, |session| session.user),
                }
            }
        }
    }
}

/// The place of the message's bytes.
enum MessageBytes {
    /// Not stored yet: the `Store` effect takes it when the first session needs it. A message without receivers is not stored.
    Brought(Message),
    /// In the store, with one reference that the fan-out gives up.
    Stored(MessageHandle),
}

impl FanOut {
    /// A message of a PUBLISH. `publisher` is its session, for No Local ([MQTT-3.8.3-3]).
    pub(crate) fn of_message(broker: &Broker, mut message: Message, publisher: Option<SessionSlot>) -> Self {
        let matched = matching(broker, &message.topic, (publisher, message.published_by.as_deref()));
        if matched.has_link && broker.behaviour >= RELAY_SINCE && message.published_by.is_none() {
            message.published_by =
                publisher.and_then(|slot| broker.sessions.get(slot)).map(Session::as_publisher);
        }
        let retention =
            Retention::of(broker, (message.retain, !message.payload.is_empty()), &message.topic, publisher);
        Self::new(message, matched, retention)
    }

    /// A message for one link alone, whatever its filters. It was published at `time`.
    pub(crate) fn for_link(broker: &Broker, message: Message, link: SessionSlot, time: Timestamp) -> Self {
        let subscription = broker.sessions.get(link).and_then(|session| session.filters.iter().next());
        let qos = subscription.map_or(QoS::AtLeastOnce, |(_, subscription)| subscription.options.qos);
        let copy = MessageCopy { qos, retain_as_published: true, subscription_identifiers: Vec::new() };
        let matched = Matched { sessions: [(link, copy, CopyKind::Plain)].into(), ..Matched::default() };
        let qos = message.qos.max(QoS::AtLeastOnce);
        Self { qos, link_time: Some(time), ..Self::new(message, matched, Retention::Unchanged) }
    }

    fn new(message: Message, matched: Matched, retention: Retention) -> Self {
        Self {
            matched,
            qos: message.qos,
            retain: message.retain,
            message_expiry: message.message_expiry,
            size: message.size(),
            retention,
            bytes: MessageBytes::Brought(message),
            system: false,
            takes_reserve: false,
            admitted: None,
            link_time: None,
        }
    }

    /// A value of `$SYS`, which has no publisher.
    pub(crate) fn of_system(broker: &Broker, message: Message) -> Self {
        Self { system: true, ..Self::of_message(broker, message, None) }
    }

    /// A message that is stored already. Its expiry counts from now. It takes over the caller's reference.
    pub(crate) fn of_stored(broker: &Broker, stored: StoredMessage, publisher: Option<SessionSlot>) -> Self {
        Self {
            matched: matching(broker, &stored.topic, (publisher, None)),
            qos: stored.qos,
            retain: stored.retain,
            message_expiry: stored.message_expiry,
            size: stored.size,
            retention: Retention::of(broker, (stored.retain, stored.has_payload), &stored.topic, publisher),
            bytes: MessageBytes::Stored(stored.handle),
            system: false,
            takes_reserve: false,
            admitted: None,
            link_time: None,
        }
    }

    /// Counts its retained message towards the limits of this user.
    pub(crate) fn retained_for(mut self, owner: u64) -> Self {
        if let Retention::Set { user, .. } = &mut self.retention {
            *user = owner;
        }
        self
    }

    /// Whether any session receives it. Run it even if none does.
    pub(crate) fn is_wanted(&self) -> bool {
        self.width() > 0
    }

    /// The number of copies: the work that running it costs.
    pub(crate) fn width(&self) -> u32 {
        let matched = &self.matched;
        u32::try_from(matched.sessions.len() + matched.groups.len() + matched.streams.len())
            .unwrap_or(u32::MAX)
    }

    /// Sends it to connected receivers, queues it for the others, and retains it if requested. Returns whether a receiver keeps it, or
    /// has to acknowledge it.
    pub(crate) fn run(self, _: Permit, broker: &mut Broker, effects: &mut Effects) -> bool {
        let expires_at = self.message_expiry.map(|seconds| broker.time.plus_seconds(seconds));
        let (handle, unstored, is_new) = match self.bytes {
            MessageBytes::Brought(message) => (broker.messages.next(), Some(message), true),
            MessageBytes::Stored(handle) => (handle, None, false),
        };
        if !self.matched.faults.is_empty() {
            broker.faults.add(&self.matched.faults);
        }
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
            admitted: self.admitted,
            link_time: self.link_time,
            is_new,
            unstored,
            in_backlogs: None,
            references: 0,
            holds_reference: !is_new,
            is_taken: false,
        };
        for receiver in self.matched.denied.into_iter().filter(|_| !self.system) {
            run.broker.count_matched(1);
            run.drop_copy(receiver, Undelivered::ReceiverDenied);
        }
        for (slot, signature) in self.matched.streams {
            run.append(slot, signature);
        }
        let mut receivers = self.matched.sessions.into_iter();
        while let Some((slot, merged, kind)) = receivers.next() {
            if let Some((near, ..)) = receivers.as_slice().get(AHEAD) {
                run.broker.prefetch_window(*near);
            }
            if let Some((far, ..)) = receivers.as_slice().get(2 * AHEAD) {
                run.broker.prefetch_session(*far);
            }
            match kind {
                CopyKind::Plain => run.give(slot, merged, Mark::None),
                CopyKind::Job(key) => run.give(slot, merged, key.map_or(Mark::None, Mark::Key)),
                CopyKind::Read(stream) => run.give_to_reader(slot, merged, stream),
            }
        }
        for group in self.matched.groups {
            run.share(group);
        }
        let replaced = run.retain(self.retention);
        let is_taken = run.is_taken;
        run.finish();
        if let Some(replaced) = replaced {
            broker.messages.release(replaced, effects);
        }
        is_taken
    }
}

/// The receivers of a message on this topic. Consumers of shared subscriptions are checked when one is chosen.
fn matching(
    broker: &Broker,
    topic: &Topic,
    (publisher, by): (Option<SessionSlot>, Option<&PublishedBy>),
) -> Matched {
    let mut found = MatchedSubscriptions::new();
    let (mut matched, mut consumers) = (Matched::default(), Vec::new());
    broker.subscriptions.matching(
        topic,
        |slot, subscription| found.push((slot, *subscription)),
        |filter, share| match filtered_share::receiver(broker, filter, share, topic) {
            ShareReceiver::WorkQueue => {}
            // A share whose consumers have all ended is in the trie until they are removed, but has no group any more.
            ShareReceiver::Group => matched.groups.extend(broker.groups.find(filter)),
            ShareReceiver::Consumer(slot, copy) => consumers.push((slot, filter.clone(), copy)),
            ShareReceiver::Nobody => matched.denied.extend(broker.groups.find(filter).map(QueueName::Group)),
        },
    );
    matched.groups.sort_unstable();
    matched.denied.sort_unstable();
    matched.sessions.reserve(found.len());
    let copies = broker.settings.copy_for_each_identifier;
    merge(&mut found, publisher, copies, |slot, merged| {
        let session = matched.faults.expect(broker.sessions.get(slot), FaultKind::Subscription);
        match session.filter(|session| !session.ending && !session.expired(broker.time)) {
            Some(session) if broker.rights().receives(session.client(), topic) => {
                matched.has_link |= session.link.is_some();
                matched.sessions.push((slot, merged, CopyKind::Plain))
            }
            Some(_) => matched.denied.push(QueueName::Session(slot)),
            None => {}
        }
    });
    if !consumers.is_empty() {
        // The order of the trie may differ between nodes.
        consumers.sort_unstable_by(|one, other| one.1.cmp(&other.1));
        matched.sessions.extend(consumers.into_iter().map(|(slot, _, copy)| (slot, copy, CopyKind::Plain)));
        matched.sessions.sort_by_key(|(slot, ..)| *slot);
    }
    if matched.has_link && !broker.collectors.is_empty() {
        matched.collect(broker, topic, (publisher, by));
    }
    matched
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
    admitted: Option<Admitted>,
    link_time: Option<Timestamp>,
    /// Whether its handle is the next one, and not used up yet.
    is_new: bool,
    unstored: Option<Message>,
    /// The copy that backlogs share, once one needs it.
    in_backlogs: Option<MessageHandle>,
    /// New references to the message in the state.
    references: u32,
    /// Whether the fan-out has one itself, which it gives up at its end.
    holds_reference: bool,
    /// Whether a receiver keeps it, or has to acknowledge it.
    is_taken: bool,
}

impl FanOutRun<'_> {
    fn give(&mut self, slot: SessionSlot, merged: MessageCopy, mark: Mark) {
        let owner = self.broker.sessions.get(slot);
        let to = owner.and_then(|session| self.broker.live(session));
        let qos = owner.map_or(QoS::AtMostOnce, |session| session.outbound.qos(self.qos, merged.qos));
        // It gets the retained value when it is resumed.
        if to.is_none() && self.system {
            return;
        }
        self.broker.count_matched(1);
        match (qos, to) {
            // A QoS 0 message for a link cannot be refused, and would fill the disk.
            _ if qos > self.qos && self.broker.streams.short_of_disk() => {
                self.drop_qos0(QueueName::Session(slot), Undelivered::ShortOfDisk)
            }
            (qos @ QoS::AtMostOnce, to) if self.keeps_qos0(slot, to) => {
                self.deliver(slot, to, (qos, mark), merged)
            }
            (QoS::AtMostOnce, Some(to)) => self.send_once(to, merged, Label::None),
            (QoS::AtMostOnce, None) => self.drop_qos0(QueueName::Session(slot), Undelivered::AwayAtQos0),
            (qos @ (QoS::AtLeastOnce | QoS::ExactlyOnce), to) => self.deliver(slot, to, (qos, mark), merged),
        }
    }

    fn drop_copy(&mut self, receiver: QueueName, reason: Undelivered) {
        self.broker.count_undelivered(receiver, reason, 1, self.effects);
    }

    fn drop_qos0(&mut self, receiver: QueueName, reason: Undelivered) {
        self.broker.counters.unsent += 1;
        self.drop_copy(receiver, reason);
    }

    fn overflow(&mut self, receiver: QueueName, limit: Limit) {
        self.broker.count_overflow(receiver, limit, 1);
        self.drop_copy(receiver, Undelivered::QueueFull);
    }

    /// Whether a QoS 0 message goes into this session's queue: because its client is away and the settings say so, or because
    /// others wait there, which it must not overtake.
    fn keeps_qos0(&self, slot: SessionSlot, to: Option<ConnectionId>) -> bool {
        self.broker.sessions.get(slot).is_some_and(|session| match to {
            Some(_) => session.outbound.holds_qos0(),
            None => {
                let queues = self.broker.settings.queue_qos0_messages && session.session_expiry > 0;
                queues && !self.broker.streams.short_of_disk()
            }
        })
    }

    /// Sends it at QoS 0 to a connected subscriber.
    fn send_once(&mut self, to: ConnectionId, merged: MessageCopy, label: Label) {
        self.store();
        self.broker.count_delivered(1);
        let packet = ServerPacket::Publish {
            handle: self.handle,
            packet_id: None,
            qos: QoS::AtMostOnce,
            dup: false,
            retain: self.retain && merged.retain_as_published,
            message_expiry: self.message_expiry,
            subscription_identifiers: merged.subscription_identifiers,
            label,
        };
        self.effects.push(send(to, packet));
    }

    fn deliver(
        &mut self,
        slot: SessionSlot,
        to: Option<ConnectionId>,
        (qos, mark): (QoS, Mark),
        merged: MessageCopy,
    ) {
        let now = self.broker.time;
        let broker = &mut *self.broker;
        let Some(session) = broker.faults.expect(broker.sessions.get(slot), FaultKind::Session) else {
            return;
        };
        let link_time = if let Mark::Position(_) | Mark::Live(..) = mark {
            now
        } else {
            session.outbound.link_time(self.link_time.unwrap_or(now))
        };
        let waits = to.is_none() || !session.outbound.sends_at_once();
        if waits && self.broker.expires_at_once(self.expires_at) {
            return self.broker.count_expired(QueueName::Session(slot), 1, self.effects);
        }
        let name = QueueName::Session(slot);
        // `give_to_reader` has made room for a live message.
        if waits
            && !matches!(mark, Mark::Live(..))
            && let Some(limit) = self.limit(name)
        {
            return self.overflow(name, limit);
        }
        let delivery = Delivery {
            qos,
            retain: self.retain && merged.retain_as_published,
            subscription_identifiers: merged.subscription_identifiers,
            link_time,
            mark,
            ..self.as_published()
        };
        let in_memory = if waits { self.queue(name, delivery) } else { Some(self.refer(delivery)) };
        if let Some(delivery) = in_memory {
            self.broker.sessions.deliver(slot, delivery, to, now, self.effects);
        }
    }

    /// The limit that keeps the message out of a queue.
    fn limit(&mut self, name: QueueName) -> Option<Limit> {
        // A queue that gives way may drop a copy that it has just got, so the references must be counted by then.
        if self.references > 0 {
            let own = u32::from(!core::mem::replace(&mut self.holds_reference, true));
            self.broker.messages.refer(self.handle, self.size, core::mem::take(&mut self.references) + own);
        }
        if self.broker.ledger().limits(name).when_full != WhenQueueFull::Keep {
            return self.broker.queue_limit(name, self.load(), 0, self.effects);
        }
        let was_asked =
            self.admitted.is_some_and(|admitted| admitted.exempt.map(QueueName::Session) != Some(name));
        // Wills and the like cannot be refused. They have the reserve.
        let load = QueueLoad { takes_reserve: self.qos > QoS::AtMostOnce, ..self.load() };
        (!was_asked).then(|| self.broker.queue_limit(name, load, 0, self.effects)).flatten()
    }

    /// Lets a copy wait. It goes to the queue's backlog, or is returned to be queued in memory.
    fn queue(&mut self, name: QueueName, delivery: Delivery) -> Option<Delivery> {
        let delivery = delivery.with_age_limit(self.broker.time, self.broker.ledger().limits(name).age);
        let delivery = self.broker.as_waiting(name, delivery);
        if !self.broker.spills(name) {
            return Some(self.refer(delivery));
        }
        let handle = self.store_for_backlogs();
        self.is_taken |= delivery.qos > QoS::AtMostOnce;
        self.broker.spill(name, Delivery { handle, ..delivery }, self.effects);
        None
    }

    /// Stores the message for a copy in memory.
    fn refer(&mut self, delivery: Delivery) -> Delivery {
        self.store();
        self.is_taken |= delivery.qos > QoS::AtMostOnce;
        self.references += 1;
        delivery
    }

    /// Stores the message once for all backlogs.
    fn store_for_backlogs(&mut self) -> MessageHandle {
        if let Some(handle) = self.in_backlogs {
            return handle;
        }
        let handle = if self.is_new {
            let handle = self.handle.in_backlog();
            self.broker.room.add(self.size.into());
            self.effects.push(match self.unstored.clone() {
                Some(message) => Effect::Store { handle, message },
                None => Effect::Copy { from: self.handle, to: handle },
            });
            handle
        } else {
            self.broker.copy_for_backlogs(self.handle, self.size, self.effects)
        };
        *self.in_backlogs.insert(handle)
    }

    /// The queue space that the message needs.
    fn load(&self) -> QueueLoad {
        QueueLoad { count: 1, size: self.size, takes_reserve: self.takes_reserve }
    }

    /// Begins it with one consumer of a shared subscription, or queues it until a consumer takes it.
    fn share(&mut self, id: GroupId) {
        let name = QueueName::Group(id);
        // Before behaviour 4 room was made also for a message that does not wait.
        let early = (self.broker.behaviour < BACKLOG_SINCE).then(|| self.limit(name));
        let broker = &mut *self.broker;
        let group = broker.faults.expect(broker.groups.get(id), FaultKind::Group);
        let Some(waits) = group.map(|group| group.waits()) else {
            return;
        };
        broker.count_matched(1);
        match (broker.choose_consumer(id, self.qos), waits) {
            (ConsumerChoice::Nobody, _) => self.drop_qos0(QueueName::Group(id), Undelivered::AwayAtQos0),
            (ConsumerChoice::Once(slot), _) => {
                let slot = broker.consumer_for_qos0(id, slot, self.size).unwrap_or(slot);
                self.send_once_to_consumer(id, slot);
            }
            (ConsumerChoice::Begin(slot), false) => {
                let delivery = self.refer(self.as_published());
                self.broker.begin_with_consumer(id, slot, delivery, self.effects);
            }
            (ConsumerChoice::Begin(_) | ConsumerChoice::Wait, _)
                if broker.expires_at_once(self.expires_at) =>
            {
                broker.count_expired(QueueName::Group(id), 1, self.effects);
            }
            (ConsumerChoice::Begin(_) | ConsumerChoice::Wait, _) => {
                if let Some(limit) = early.unwrap_or_else(|| self.limit(name)) {
                    return self.overflow(name, limit);
                }
                if let Some(delivery) = self.queue(name, self.as_published()) {
                    self.broker.groups.change(id, |group| group.push(delivery));
                }
                // Making room may have taken away what a free consumer was waiting for.
                if early.is_none()
                    && matches!(self.broker.choose_consumer(id, self.qos), ConsumerChoice::Begin(_))
                {
                    self.broker.groups.change(id, |group| group.unpumped = true);
                }
            }
        }
    }

    /// The message as it waits in a group.
    fn as_published(&self) -> Delivery {
        Delivery {
            retain: self.retain,
            expires_at: self.expires_at,
            ..Delivery::new(self.handle, self.qos, self.size)
        }
    }

    fn send_once_to_consumer(&mut self, id: GroupId, slot: SessionSlot) {
        let filter = self.broker.groups.change(id, |group| {
            group.cursor = slot;
            group.filter.clone()
        });
        let session = self.broker.sessions.get(slot);
        let to = session.and_then(|session| self.broker.live(session));
        let subscription = session.zip(filter).and_then(|(session, filter)| session.filters.get(&filter));
        let consumer = to.zip(subscription.copied());
        if let Some((to, subscription)) = self.broker.faults.expect(consumer, FaultKind::Group) {
            let retain_as_published = subscription.options.retain_as_published;
            let subscription_identifiers = subscription.identifier.iter().map(|id| id.get()).collect();
            let qos = QoS::AtMostOnce;
            self.send_once(
                to,
                MessageCopy { qos, retain_as_published, subscription_identifiers },
                Label::None,
            );
        }
    }

    /// Changes the topic's retained message; returns the previous one.
    fn retain(&mut self, retention: Retention) -> Option<MessageHandle> {
        let (topic, publisher, user) = match retention {
            Retention::Unchanged => return None,
            Retention::Deleted(topic) => return self.broker.retained.remove(&topic),
            Retention::Set { topic, publisher, user } => (topic, publisher, user),
        };
        let short = self.broker.streams.short_of_disk();
        let limit = self.broker.retained_limit(&topic, self.size, user, self.effects);
        let grows = || short && self.broker.retained.grows_by(&topic, self.size);
        if let Some(limit) = limit.or_else(|| grows().then_some(Limit::DiskReserve)) {
            self.broker.counters.retained_refused += 1;
            self.broker.counters.reached.count(limit);
            return None;
        }
        self.store();
        self.references += 1;
        let (handle, qos, expires_at, size) = (self.handle, self.qos, self.expires_at, self.size);
        let number = self.broker.retained.number();
        let retained = RetainedMessage { handle, qos, expires_at, size, number, publisher, user };
        self.broker.retained.set(&topic, retained)
    }

    fn store(&mut self) {
        if let Some(message) = self.unstored.take() {
            let handle = self.handle;
            self.effects.push(Effect::Store { handle, message });
        }
    }

    /// Updates the references: a new message that was stored gets its handle, a kept one loses the reference that it had.
    fn finish(self) {
        let (handle, size, is_new, messages) =
            (self.handle, self.size, self.is_new, &mut self.broker.messages);
        if is_new && (self.unstored.is_none() || self.in_backlogs.is_some()) {
            messages.name();
        }
        if self.unstored.is_some() {
            return;
        }
        if self.references > 0 {
            messages.refer(handle, size, self.references);
        }
        if self.holds_reference {
            messages.release(handle, self.effects);
        } else if self.references == 0 {
            self.effects.push(Effect::Release { handle });
        }
    }
}

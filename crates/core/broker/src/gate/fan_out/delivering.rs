//! Delivers a message to each of its receivers: the copy is sent, queued, or dropped and counted.

use core::num::NonZeroU64;

use quartet_packet::QoS;

use crate::gate::fan_out::{Custody, FanOutRun, Retention};
use crate::mutant;
use crate::receivers::groups::consumers::ConsumerChoice;
use crate::receivers::ledger::limits::{LEFT_FOR_OTHERS, QueueLoad};
use crate::receivers::link::spans::DropNote;
use crate::receivers::routes::MessageCopy;
use crate::stores::retained::RetainedMessage;
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::effect::{Effect, RouteChange, ServerPacket, send};
use crate::values::faults::FaultKind;
use crate::values::limit::Limit;
use crate::values::mark::{Label, Mark};
use crate::values::message::MessageHandle;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::undelivered::Undelivered;

impl FanOutRun<'_> {
    /// Sends, queues or drops one session's copy, depending on its QoS and on whether the client is connected.
    pub(super) fn give(&mut self, slot: SessionSlot, merged: MessageCopy, mark: Mark) {
        let owner = self.broker.receivers.sessions.get(slot);
        let to = owner.and_then(|session| self.broker.cluster.live(session));
        let qos =
            owner.map_or(QoS::AtMostOnce, |session| session.outbound.delivery_qos(self.qos, merged.qos));
        // `$SYS` values are not queued for an offline session. It gets the current retained value when it resumes.
        if to.is_none() && self.system {
            return;
        }

        self.broker.queues().count_matched(1);
        match (qos, to) {
            // A link (a bridge to another system) queues even QoS 0 messages. Their publishers cannot be rejected, so drop the copy while a
            // node is short of disk.
            _ if qos > self.qos && self.broker.cluster.proposal_cursors.short_of_disk() => {
                self.drop_qos0(QueueName::Session(slot), Undelivered::ShortOfDisk)
            }
            (qos @ QoS::AtMostOnce, to) if self.keeps_qos0(slot, to) => {
                self.deliver(slot, to, qos, mark, merged)
            }
            (QoS::AtMostOnce, Some(to)) => self.send_once(to, merged, Label::None),
            (QoS::AtMostOnce, None) => self.drop_qos0(QueueName::Session(slot), Undelivered::AwayAtQos0),
            (qos @ (QoS::AtLeastOnce | QoS::ExactlyOnce), to) => self.deliver(slot, to, qos, mark, merged),
        }
    }

    pub(super) fn drop_copy(&mut self, receiver: QueueName, reason: Undelivered) {
        self.broker.queues().count_undelivered(receiver, reason, 1, self.effects);
        self.note_drop(receiver);
    }

    /// If the receiver is a link (a bridge to another system), records that it has missed this message. After a missed Sparkplug birth, for
    /// example, it must not decode data with the definitions of an older birth.
    pub(super) fn note_drop(&mut self, receiver: QueueName) {
        self.broker.queues().note_drop(receiver, DropNote::Arrivals);
        if let Some(topic) = self.birth {
            self.broker.queues().note_drop(receiver, DropNote::Birth(topic.as_str()));
        }
    }

    pub(super) fn drop_qos0(&mut self, receiver: QueueName, reason: Undelivered) {
        self.broker.counts.counters.unsent += 1;
        self.drop_copy(receiver, reason);
    }

    pub(super) fn overflow(&mut self, receiver: QueueName, limit: Limit) {
        self.broker.queues().count_overflow(receiver, limit, 1);
        self.drop_copy(receiver, Undelivered::QueueFull);
    }

    /// Whether a QoS 0 message is queued for this session. For an offline client the setting `queue_qos0_messages` decides. For a connected
    /// client the message is queued if earlier QoS 0 messages are still in the queue, so that it does not overtake them.
    fn keeps_qos0(&self, slot: SessionSlot, to: Option<ConnectionId>) -> bool {
        self.broker.receivers.sessions.get(slot).is_some_and(|session| match to {
            Some(_) => session.outbound.has_queued_qos0(),
            None => {
                let queues = self.broker.cluster.settings.queue_qos0_messages && session.session_expiry > 0;
                queues && !self.broker.cluster.proposal_cursors.short_of_disk()
            }
        })
    }

    /// Sends the message at QoS 0 to a connected subscriber.
    pub(super) fn send_once(&mut self, to: ConnectionId, merged: MessageCopy, label: Label) {
        self.store();
        self.broker.queues().count_delivered(1);
        let packet = ServerPacket::Publish {
            size: self.size,
            handle: self.handle,
            packet_id: None,
            qos: QoS::AtMostOnce,
            dup: false,
            retain: self.retain && merged.retain_as_published,
            message_expiry: self.message_expiry,
            subscription_identifiers: merged.subscription_identifiers,
            label,
            is_replayed: false,
        };
        self.effects.push(send(to, packet));
    }

    /// Sends a copy if the session can take it now, and queues it otherwise. `to` is the session's connection, `None` if it is offline.
    pub(super) fn deliver(
        &mut self,
        slot: SessionSlot,
        to: Option<ConnectionId>,
        qos: QoS,
        mark: Mark,
        merged: MessageCopy,
    ) {
        let now = self.broker.cluster.time;
        let broker = &mut *self.broker;
        let Some(session) =
            broker.counts.faults.expect(broker.receivers.sessions.get(slot), FaultKind::Session)
        else {
            return;
        };
        let link_time = if let Mark::Position(_) | Mark::Live(..) = mark {
            now
        } else {
            session.outbound.arrival_time_if_link(self.link_time.unwrap_or(now))
        };
        let custody = match qos {
            QoS::AtMostOnce => Custody::Nobody,
            _ if session.surely_keeps(self.size) => Custody::Kept,
            QoS::AtLeastOnce | QoS::ExactlyOnce => Custody::Uncertain,
        };
        let is_link = session.outbound.is_link;
        let waits = to.is_none() || !session.outbound.can_send_at_once();
        if waits && self.broker.cluster.expires_at_once(self.expires_at) {
            return self.broker.queues().count_expired(QueueName::Session(slot), 1, self.effects);
        }
        let name = QueueName::Session(slot);
        // For a stream reader's copy (`Mark::Live`), `deliver_to_reader` has already checked the limits.
        if waits
            && !matches!(mark, Mark::Live(..))
            && (self.moved.is_none() || mutant!(self.broker.cluster.mutants, MoveJudgedAnew))
            && let Some(limit) = self.limit_of_copy(name, qos)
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
        self.custody = self.custody.max(custody);
        // Look only now, since making room may have dropped the last of the others.
        let may_be_first_at_qos0 = qos == QoS::AtMostOnce && to.is_some() && !self.has_queued_qos0(slot);
        let in_memory = if waits {
            self.queue(name, delivery)
        } else if is_link && self.may_wait_later(name) {
            let delivery = self.with_age_limit(name, delivery);
            Some(self.refer(delivery))
        } else {
            Some(self.refer(delivery))
        };
        if let Some(delivery) = in_memory {
            self.broker.receivers.sessions.deliver(slot, delivery, to, now, self.effects);
        }
        if may_be_first_at_qos0 {
            self.route_qos0_behind_queue(slot);
        }
    }

    fn has_queued_qos0(&self, slot: SessionSlot) -> bool {
        self.broker.receivers.sessions.get(slot).is_some_and(|session| session.outbound.has_queued_qos0())
    }

    /// If a QoS 0 message is queued for a connected client, tells the nodes that later ones must not go to it directly.
    #[cold]
    fn route_qos0_behind_queue(&mut self, slot: SessionSlot) {
        if let Some(session) = self.broker.receivers.sessions.get(slot)
            && let Some(connection) = session.connection
            && session.outbound.has_queued_qos0()
        {
            self.effects.push(Effect::Route(RouteChange::Attached {
                session: slot,
                connection,
                holds_qos0: true,
                maximum_packet_size: session.maximum_packet_size(),
            }));
        }
    }

    /// Like [`limit`](Self::limit). The check of the publisher has left out a copy at QoS 0, so that one has to find room by itself.
    fn limit_of_copy(&mut self, name: QueueName, qos: QoS) -> Option<Limit> {
        let limit = self.limit(name);
        let is_unchecked = qos == QoS::AtMostOnce
            && !self.broker.cluster.replays(OldRule::BeforeQos0AtFullQueue)
            && self.broker.ledger().limits(name).when_full == WhenQueueFull::Keep;
        if limit.is_some() || !is_unchecked {
            return limit;
        }
        let load = self.load();
        self.broker.queues().queue_limit(name, load, 0, self.effects)
    }

    /// Makes space for the message in a queue, by eviction where that is allowed. Returns the exceeded limit if it still does not fit.
    pub(super) fn limit(&mut self, name: QueueName) -> Option<Limit> {
        // Making space may evict a copy that this fan-out has just queued, which lowers the message's reference count. So bring that count
        // up to date first.
        if self.references > 0 {
            let own = u32::from(!core::mem::replace(&mut self.holds_reference, true));
            self.broker.store.messages.add_references(
                self.handle,
                self.size,
                core::mem::take(&mut self.references) + own,
            );
        }
        if self.broker.ledger().limits(name).when_full != WhenQueueFull::Keep {
            let load = self.load();
            return self.broker.queues().queue_limit(name, load, 0, self.effects);
        }
        let was_checked =
            self.admitted.is_some_and(|admitted| admitted.exempt.map(QueueName::Session) != Some(name));
        if was_checked {
            return None;
        }
        let takes_reserve = self.qos > QoS::AtMostOnce && !self.broker.cluster.has(Capability::WaitingLine);
        let load = QueueLoad { takes_reserve, ..self.load() }.with_leeway(self.leeway);
        self.broker.queues().queue_limit(name, load, 0, self.effects)
    }

    /// Whether a message that is sent at once may still have to wait, since its link can move it to a side queue.
    fn may_wait_later(&self, name: QueueName) -> bool {
        let cluster = &self.broker.cluster;
        !cluster.replays(OldRule::BeforeMoves)
            && self.broker.ledger().kind(name).has_runner()
            && !mutant!(cluster.mutants, SentMessageNeverAges)
    }

    /// Applies the age limit of a queue to a new message.
    fn with_age_limit(&self, name: QueueName, delivery: Delivery) -> Delivery {
        let cluster = &self.broker.cluster;
        if matches!(delivery.mark, Mark::Live(..)) && !cluster.replays(OldRule::BeforeAgelessReading) {
            return delivery;
        }
        match self.moved {
            Some(_) if !mutant!(cluster.mutants, MoveAgesAnew) => delivery,
            _ => delivery.with_age_limit(cluster.time, self.broker.ledger().limits(name).age),
        }
    }

    /// Appends a copy to the backlog (the on-disk part of the queue) and returns `None`, or returns the copy for the caller to queue in
    /// memory.
    fn queue(&mut self, name: QueueName, delivery: Delivery) -> Option<Delivery> {
        let delivery = self.with_age_limit(name, delivery);
        let delivery = self.broker.receivers.as_waiting(&self.broker.cluster, name, delivery);
        if !self.is_new
            && let QueueName::Session(slot) = name
        {
            self.broker.work_queues().move_barriers_back(slot);
        }
        if !self.is_charged && !self.broker.cluster.replays(OldRule::BeforeTenantIsolation) {
            let ledger = self.broker.ledger();
            self.is_charged = ledger.tenant_of(name).is_some_and(|tenant| {
                ledger
                    .over_quota(tenant, self.load(), ledger.size_charged_to(name).weight() / LEFT_FOR_OTHERS)
                    .is_none()
            });
        }
        // Keep the copy in memory unless the queue has to continue on disk. A copy that a very large fan-out left to background work always
        // goes to disk, because its message is stored only there.
        if self.in_backlogs != Some(self.handle) && !self.broker.ledger().spills(name) {
            return Some(self.refer(delivery));
        }
        let handle = self.store_for_backlogs();
        let is_shared = self.share_bytes();
        self.broker.queues().spill(name, Delivery { handle, ..delivery }, is_shared, self.effects);
        self.note_holder(name);
        None
    }

    /// Stores the message, and counts one reference for a copy that stays in memory.
    fn refer(&mut self, delivery: Delivery) -> Delivery {
        self.store();
        self.references += 1;
        delivery
    }

    /// Stores the message on disk, once for all queues and streams that keep it there, and returns the handle of that copy.
    pub(super) fn store_for_backlogs(&mut self) -> MessageHandle {
        if let Some(handle) = self.in_backlogs {
            return handle;
        }
        let handle = if self.is_new {
            let handle = self.handle.in_backlog();
            self.broker.store.budget.add_queued_bytes(self.size.into());
            self.effects.push(match self.unstored.clone() {
                Some(message) => Effect::Store { handle, message },
                None => Effect::Copy { from: self.handle, to: handle },
            });
            handle
        } else {
            self.broker.queues().copy_for_backlogs(self.handle, self.size, self.effects)
        };
        *self.in_backlogs.insert(handle)
    }

    /// The queue space that the message needs.
    pub(super) fn load(&self) -> QueueLoad {
        QueueLoad {
            takes_reserve: self.takes_reserve,
            is_stored: self.sharing.has_holder(),
            is_charged: self.is_charged,
            ..QueueLoad::new(1, self.size)
        }
    }

    /// Sends the message to one consumer of a shared subscription, or queues it until a consumer takes it.
    pub(super) fn share(&mut self, id: GroupId) {
        let name = QueueName::Group(id);
        // Before cluster version 4, the queue's limit was enforced, possibly by eviction, even for a message that a consumer takes
        // immediately. Those versions must still behave that way.
        let early = (self.broker.cluster.replays(OldRule::BeforeBacklogs)).then(|| self.limit(name));
        let broker = &mut *self.broker;
        let group = broker.counts.faults.expect(broker.receivers.groups.get(id), FaultKind::Group);
        let Some(waits) = group.map(|group| group.has_messages()) else {
            return;
        };
        broker.queues().count_matched(1);
        match (broker.shared_groups().choose_consumer(id, self.qos), waits) {
            (ConsumerChoice::Nobody, _) => self.drop_qos0(QueueName::Group(id), Undelivered::AwayAtQos0),
            (ConsumerChoice::SendQos0(slot), _) => {
                let slot = broker.shared_groups().consumer_for_qos0(id, slot, self.size).unwrap_or(slot);
                self.send_once_to_consumer(id, slot);
            }
            (ConsumerChoice::Begin(slot), false) => {
                self.custody = self.custody.max(Custody::Uncertain);
                let delivery = self.refer(self.as_published());
                self.broker.shared_groups().begin_with_consumer(id, slot, delivery, self.effects);
            }
            (ConsumerChoice::Begin(_) | ConsumerChoice::Wait, _)
                if broker.cluster.expires_at_once(self.expires_at) =>
            {
                broker.queues().count_expired(QueueName::Group(id), 1, self.effects);
            }
            (ConsumerChoice::Begin(_) | ConsumerChoice::Wait, _) => {
                if let Some(limit) = early.unwrap_or_else(|| self.limit(name)) {
                    return self.overflow(name, limit);
                }
                let is_kept = self.broker.receivers.has_absent_consumer(id);
                self.custody = self.custody.max(if is_kept { Custody::Kept } else { Custody::Uncertain });
                if let Some(delivery) = self.queue(name, self.as_published()) {
                    self.broker.receivers.groups.change(id, |group| group.push(delivery));
                }
                // A consumer may be idle while it waits for older messages of this shared subscription, and making space may just have
                // evicted those. Have background work try to send, so that the new message is not stuck.
                if early.is_none()
                    && matches!(
                        self.broker.shared_groups().choose_consumer(id, self.qos),
                        ConsumerChoice::Begin(_)
                    )
                {
                    self.broker.receivers.groups.change(id, |group| group.unpumped = true);
                }
            }
        }
    }

    /// A delivery with the publisher's QoS and RETAIN flag, before the options of any subscription are applied.
    pub(super) fn as_published(&self) -> Delivery {
        Delivery {
            retain: self.retain,
            expires_at: self.expires_at,
            extra_lifetime: self.moved.unwrap_or_default().extra,
            ..Delivery::new(self.handle, self.qos, self.size)
        }
    }

    fn send_once_to_consumer(&mut self, id: GroupId, slot: SessionSlot) {
        let filter = self.broker.receivers.groups.change(id, |group| {
            group.cursor = slot;
            group.filter.clone()
        });
        let session = self.broker.receivers.sessions.get(slot);
        let to = session.and_then(|session| self.broker.cluster.live(session));
        let subscription = session.zip(filter).and_then(|(session, filter)| session.filters.get(&filter));
        let consumer = to.zip(subscription.copied());
        if let Some((to, subscription)) = self.broker.counts.faults.expect(consumer, FaultKind::Group) {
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

    /// Changes the topic's retained message. Returns the handle of the replaced or deleted message, which the caller must release.
    pub(super) fn retain(&mut self, retention: Retention) -> Option<MessageHandle> {
        let (topic, publisher, user) = match retention {
            Retention::Unchanged => return None,
            Retention::Deleted(topic) => return self.broker.store.retained.remove(&topic),
            Retention::Set { topic, publisher, user } => (topic, publisher, user),
        };
        let short = self.broker.cluster.proposal_cursors.short_of_disk();
        let limit = self.broker.queues().retained_limit(&topic, self.size, user, self.effects);
        let grows = || short && self.broker.store.retained.grows_by(&topic, self.size);
        if !self.is_always_retained
            && let Some(limit) = limit.or_else(|| grows().then_some(Limit::DiskReserve))
        {
            self.broker.counts.counters.retained_refused += 1;
            self.broker.count_limit_reached(limit, &topic);
            // The new value cannot be retained, but subscribers have received it. So remove the old value, which is now stale.
            let is_outdated = !self.broker.cluster.replays(OldRule::BeforeNoStaleRetained);
            return is_outdated.then(|| self.broker.store.retained.remove(&topic)).flatten();
        }
        self.store();
        self.references += 1;
        let (handle, qos, expires_at, size) = (self.handle, self.qos, self.expires_at, self.size);
        let number = self.broker.store.retained.allocate_number();
        let cluster = &self.broker.cluster;
        let set_at =
            NonZeroU64::new(cluster.date().0).filter(|_| !cluster.replays(OldRule::BeforeRetainedOrigin));
        let retained = RetainedMessage { handle, qos, expires_at, size, number, publisher, user, set_at };
        self.broker.store.retained.set(&topic, retained)
    }

    fn store(&mut self) {
        if let Some(message) = self.unstored.take() {
            let handle = self.handle;
            self.effects.push(Effect::Store { handle, message });
        }
    }

    /// Ends the fan-out: allocates the handle of a newly stored message, counts the new references, and releases the fan-out's own.
    pub(super) fn finish(self) {
        let (handle, size, is_new, messages) =
            (self.handle, self.size, self.is_new, &mut self.broker.store.messages);
        if is_new && (self.unstored.is_none() || self.in_backlogs.is_some()) {
            messages.allocate_handle();
        }
        if self.unstored.is_some() {
            return;
        }
        if self.references > 0 {
            messages.add_references(handle, size, self.references);
        }
        if self.holds_reference {
            messages.release(handle, self.effects);
        } else if self.references == 0 {
            self.effects.push(Effect::Release { handle });
        }
    }
}

//! The part of a fan-out that serves collectors (streams and work queues).
//!
//! A stream or work queue subscribes through an internal session. A stream appends the message, and its readers get copies. A work queue
//! gets the message as a job, marked with the job's ordering key.

use alloc::vec::Vec;

use quartet_packet::{QoS, Topic};

use crate::broker::Broker;
use crate::gate::fan_out::matching::Matched;
use crate::gate::fan_out::{Custody, FanOutRun};
use crate::mutant;
use crate::receivers::collectors::Collector;
use crate::receivers::routes::{MatchedSubscriptions, MessageCopy, merge};
use crate::receivers::session::Session;
use crate::receivers::session::cursors::{Cursor, Loss};
use crate::values::backlog::BacklogId;
use crate::values::capability::Capability;
use crate::values::delivery::Delivery;
use crate::values::limit::Limit;
use crate::values::mark::{Label, Mark};
use crate::values::message::PublishedBy;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::topic_signature::TopicSignature;
use crate::values::undelivered::Undelivered;

/// Why a session gets a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CopyKind {
    /// The session has an ordinary subscription.
    Plain,
    /// The session belongs to a work queue. The value is the hash of the job's ordering key, if the job has one.
    Job(Option<u64>),
    /// The session subscribes to a stream that stores the message. The value identifies the stream by the slot of its internal session.
    Read(SessionSlot),
}

impl CopyKind {
    /// Whether the stream keeps the message for this reader, so that the reader's queue needs no room for it.
    pub(super) fn can_be_read_later(self, broker: &Broker) -> bool {
        matches!(self, Self::Read(_)) && broker.cluster.has(Capability::WaitingLine)
    }
}

impl Matched {
    /// Replaces each matched stream in `sessions` by its readers, and computes the job's ordering key for each matched work queue.
    pub(super) fn collect(
        &mut self,
        broker: &Broker,
        topic: &Topic,
        publisher: Option<SessionSlot>,
        by: Option<&PublishedBy>,
    ) {
        let client_id =
            publisher.and_then(|slot| broker.receivers.sessions.get(slot)).map(|session| &session.client_id);
        let client_id = by.map(|by| &by.client_id).or(client_id).map_or(&[][..], |id| id.as_bytes());
        let mut readers = Vec::new();
        self.sessions.retain_mut(|(slot, _, kind)| match broker.receivers.collectors.get(*slot) {
            Some(Collector::Queue(queue)) => {
                *kind = CopyKind::Job(queue.rules.key.of(broker.cluster.seed, topic, client_id));
                true
            }
            Some(Collector::Stream(stream)) => {
                let (mut found, name) = (MatchedSubscriptions::new(), [b"$stream", stream.name.as_bytes()]);
                let levels = name.into_iter().chain(topic.as_bytes().split(|byte| *byte == b'/'));
                broker.receivers.subscriptions.matching_levels(
                    levels,
                    |reader, subscription| found.push((reader, *subscription)),
                    |_, _| {},
                );
                merge(
                    &mut found,
                    publisher,
                    broker.cluster.settings.copy_for_each_identifier,
                    |reader, copy| readers.push((reader, copy, CopyKind::Read(*slot), &*stream.name)),
                );
                self.streams.push((*slot, TopicSignature::of(broker.cluster.seed, topic)));
                false
            }
            None => true,
        });
        if readers.is_empty() {
            return;
        }
        for (slot, copy, kind, stream) in readers {
            let is_reader = |session: &&Session| {
                !session.ending
                    && !session.expired(broker.cluster.time)
                    && broker.receivers.collectors.get(slot).is_none()
            };
            match broker.receivers.sessions.get(slot).filter(is_reader) {
                Some(session)
                    if broker.rights().may_receive(session.client(), topic)
                        && broker.rights().may_read_stream(session.client(), stream) =>
                {
                    self.sessions.push((slot, copy, kind))
                }
                Some(_) => self.denied.push(QueueName::Session(slot)),
                None => {}
            }
        }
        self.sessions.sort_by_key(|(slot, ..)| *slot);
    }
}

impl FanOutRun<'_> {
    /// Whether streams store the message. They skip `$SYS` values. They also skip QoS 0 messages while a node is short of disk, because
    /// those cannot be rejected and would fill the disk.
    fn is_stored_by_streams(&self) -> bool {
        !self.system && (self.qos > QoS::AtMostOnce || !self.broker.cluster.proposal_cursors.short_of_disk())
    }

    /// Returns the limit that keeps the message out of a stream, if any.
    fn limit_of_stream(&mut self, slot: SessionSlot) -> Option<Limit> {
        if self.broker.cluster.settings.wait_for_room && self.is_stored_by_streams() {
            self.limit(QueueName::Session(slot))
        } else {
            self.broker.queues().is_too_large_for_stream(slot, self.size).then_some(Limit::TenantStorage)
        }
    }

    /// Returns false if the stream has no room for the message.
    pub(super) fn append(&mut self, slot: SessionSlot, signature: TopicSignature) -> bool {
        if let Some(limit) = self.limit_of_stream(slot) {
            self.broker.queues().count_matched(1);
            self.overflow(QueueName::Session(slot), limit);
            return false;
        }
        if self.is_stored_by_streams() {
            let (handle, link_time) = (self.store_for_backlogs(), self.broker.cluster.time);
            let item = Delivery { handle, link_time, mark: Mark::Topic(signature), ..self.as_published() };
            self.custody = Custody::Kept;
            let is_shared = self.share_bytes();
            self.broker.queues().append(slot, item, is_shared, self.effects);
            self.note_holder(QueueName::Session(slot));
        } else if !self.system {
            self.broker.queues().count_matched(1);
            self.drop_qos0(QueueName::Session(slot), Undelivered::ShortOfDisk);
        }
        true
    }

    /// Delivers a just appended message to a reader of the stream. The reader gets it at the QoS of its subscription, and in stream order
    /// even at QoS 0.
    pub(super) fn deliver_to_reader(&mut self, slot: SessionSlot, merged: MessageCopy, stream: SessionSlot) {
        let stream = self.broker.receivers.collectors.stream(stream).filter(|_| self.is_stored_by_streams());
        let Some((stream, position)) = stream.map(|stream| (stream.items.id, stream.positions().end - 1))
        else {
            if !self.broker.cluster.replays(OldRule::BeforeLinkHistory) {
                self.note_drop(QueueName::Session(slot));
            }
            return;
        };
        let Some((mark, session)) = self
            .make_space_for_reader(slot, merged.qos, stream, position)
            .zip(self.broker.receivers.sessions.get(slot))
        else {
            return;
        };
        let to = self.broker.cluster.live(session);
        let outbound = &session.outbound;
        let qos = outbound.delivery_qos(QoS::ExactlyOnce, merged.qos);
        let is_first = outbound.queue().is_empty() && outbound.replays().is_empty();
        self.broker.queues().count_matched(1);
        if let Some(to) = to.filter(|_| qos == QoS::AtMostOnce && is_first) {
            return self.send_once(to, merged, Label::Position(position, self.broker.cluster.time));
        }
        self.deliver(slot, to, qos, mark, merged);
    }

    /// Makes space for a new stream message in a subscriber's queue, and returns the `Mark` that tags the copy with its stream position.
    /// Returns `None` if the queue is full or the subscriber lags behind. It then reads the message from the stream's storage later.
    fn make_space_for_reader(
        &mut self,
        slot: SessionSlot,
        granted: QoS,
        stream: BacklogId,
        position: u64,
    ) -> Option<Mark> {
        let (name, session) = (QueueName::Session(slot), self.broker.receivers.sessions.get(slot)?);
        let outbound = Some(&session.outbound).filter(|outbound| !outbound.cursors.is_behind(stream))?;
        let needs_no_slot = outbound.delivery_qos(QoS::ExactlyOnce, granted) == QoS::AtMostOnce
            && outbound.queue().is_empty()
            && outbound.replays().is_empty();
        let is_sent =
            self.broker.cluster.live(session).is_some() && (outbound.can_send_at_once() || needs_no_slot);
        if self.broker.cluster.replays(OldRule::BeforeReaderCatchesUp)
            || mutant!(self.broker.cluster.mutants, ReaderQueueDrops)
            || is_sent && outbound.cursors.0.is_empty()
        {
            return Some(Mark::Position(position));
        }
        let ledger = self.broker.ledger();
        // Do not make space by dropping this subscriber's older messages: it would only have to read them from the stream again. Treat its
        // queue as full instead.
        let drops_own = |limit: Limit| {
            ledger.limits(name).when_full == WhenQueueFull::DropOldest
                && ledger.eviction_victim(name, limit).is_none()
        };
        // No publisher has waited for room in this queue.
        let keeps = self.broker.cluster.has(Capability::WaitingLine)
            && ledger.limits(name).when_full == WhenQueueFull::Keep;
        let is_full = !is_sent
            && (ledger.excess(name, self.load(), 0).is_some_and(|excess| keeps || drops_own(excess.limit))
                || self.limit(name).is_some());
        let is_live = self
            .broker
            .receivers
            .sessions
            .get(slot)
            .is_some_and(|session| self.broker.cluster.live(session).is_some());
        let update_cursor = |session: &mut Session| {
            let queue_position = session.outbound.next_position();
            let is_sent = is_sent || is_live && session.outbound.can_send_at_once();
            let cursor = session.outbound.cursors.of(stream, position);
            if is_full || cursor.loss.is_some() {
                cursor.loss = cursor.loss.or(Some(Loss::Newest));
                session.unpumped |= is_live;
                return None;
            }
            if is_sent {
                cursor.next = position + 1;
            } else {
                cursor.queue_end = queue_position + 1;
            }
            Some(Mark::Live(position, Cursor::tag(stream)))
        };
        self.broker.receivers.sessions.change(slot, update_cursor)?
    }
}

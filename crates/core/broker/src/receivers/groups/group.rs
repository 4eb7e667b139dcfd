//! A group: the messages of one shared subscription, `$share/{name}/{filter}`, that have not been sent to a consumer yet.
//!
//! ```text
//!   published ──► a consumer is free, and nothing waits ──► sent to it: in flight in that consumer's session
//!       │                                                    │            │ PUBACK, PUBCOMP, refused: done
//!       ▼ else                                               │            │ QoS 2: stays until that session ends,
//!     queue ───► a consumer is free again, and pulls ──────────┘            │   then is dropped [MQTT-4.8.2-4], -5
//!       ▲                                                                 │
//!       └──────── before everything else, in the old order ◄──────────────┘ QoS 1, and that session ended
//! ```
//!
//! Consumers pull messages, and only messages in flight belong to a consumer. So unsent messages stay in the group when a consumer
//! vanishes, and a slow consumer gets less because it pulls less. `sharing/passing_on.rs` reassigns the messages in flight of a consumer
//! that stays offline, or for which they are too large. A message that comes back to the group is called *returned*.
//!
//! The consumers are derived from the sessions' filters ([`Consumers`](crate::receivers::groups::consumers::Consumers)). A group whose last
//! consumer has left is *abandoned*: its filter no longer finds it, and its messages are dropped in bounded steps.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quartet_packet::{QoS, TopicFilter};

use crate::receivers::queue::{ExpiryChange, Queue, QueueItem};
use crate::values::amount::Amount;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::message::MessageHandle;
use crate::values::receiver::{GroupId, Receiver, ReceiverKind, SessionSlot};
use crate::values::subscription::Subscription;
use crate::values::timestamp::Timestamp;
use crate::values::undelivered::{UndeliveredCounts, mix_counts};

/// What is needed to return an in-flight message to the shared subscription that it came from: that subscription, and the flags with which
/// the message was published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct GroupSource {
    /// The shared subscription that the message came from.
    pub group: GroupId,
    /// The QoS as published; the consumer's may be lower.
    pub qos: QoS,
    /// RETAIN as published.
    pub retain: bool,
}

/// The waiting messages of one shared subscription. The queue has the same limits as a session's queue. The messages that consumers have
/// returned are bounded by the send windows of those consumers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) filter: TopicFilter,
    /// Whether the shared subscription has ended, so that background work has to drop its remaining messages.
    pub(crate) abandoned: bool,
    /// Background work has to try to send this group's messages, because a consumer may be ready for them.
    pub(crate) unpumped: bool,
    /// The consumer that was chosen last. Ties between consumers are broken round-robin from here.
    pub(crate) cursor: SessionSlot,
    /// The number of messages that were not queued because the queue was at a limit.
    pub(crate) overflowed: u64,
    /// Counts the messages that no consumer will ever get, by reason.
    pub(crate) undelivered: Option<Box<UndeliveredCounts>>,
    pub(crate) queue: Queue,
    /// Messages that came back unacknowledged from a consumer, in publishing order. They are sent before the queue.
    pub(crate) returned: BTreeMap<MessageHandle, Delivery>,
    pub(crate) returned_bytes: u64,
    pub(crate) returned_digest: u64,
    /// The expiry times added or removed as consumers' unacknowledged messages came back or left again.
    /// [`take_expiries`](Self::take_expiries) hands them to the index of expiry times.
    pub(crate) returned_expiries: Vec<ExpiryChange<GroupPosition>>,
    pub(crate) identity: u64,
}

/// Where a message waits in a shared subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GroupPosition {
    /// Among the messages that came back unacknowledged from a consumer.
    Returned(MessageHandle),
    /// At this position of the group's queue.
    Queued(u64),
}

impl Group {
    pub(crate) fn new(filter: TopicFilter) -> Self {
        Self::restored(filter, Queue::default(), Vec::new())
    }

    pub(crate) fn restored(filter: TopicFilter, queue: Queue, returned: Vec<Delivery>) -> Self {
        let mut group = Self {
            abandoned: false,
            unpumped: false,
            cursor: SessionSlot(0),
            overflowed: 0,
            undelivered: None,
            queue,
            returned: BTreeMap::new(),
            returned_bytes: 0,
            returned_digest: 0,
            returned_expiries: Vec::new(),
            identity: identity(&filter),
            filter,
        };
        for delivery in returned {
            group.give_back(delivery);
        }
        group.returned_expiries.clear();
        group
    }

    pub(crate) fn receiver(&self) -> Receiver {
        Receiver { kind: ReceiverKind::SharedGroup, name: self.filter.as_utf8().clone() }
    }

    /// Whether the group's consumers will soon need items from disk.
    pub(crate) fn needs_refill(&self) -> bool {
        !self.abandoned && self.queue.consumers_need_refill()
    }

    /// Records that a consumer wants messages. Only then is the queue refilled from disk, so messages for offline consumers stay on disk.
    pub(crate) fn pull(&mut self) {
        self.queue.change_backlog(|backlog| backlog.is_pulled = true);
    }

    /// Queues a message as published: QoS and RETAIN are the publisher's, and it has no subscription identifiers yet.
    pub(crate) fn push(&mut self, delivery: Delivery) {
        self.queue.push(0, QueueItem::Message(delivery));
    }

    /// Appends an item to the queue while the state is loaded from storage.
    pub(crate) fn restore_queued(&mut self, position: u64, item: QueueItem) {
        self.queue.restore(position, item);
    }

    /// Takes back a message that a consumer has not acknowledged, in its original order. Returns false if the message was already there.
    pub(crate) fn give_back(&mut self, delivery: Delivery) -> bool {
        self.returned_digest ^= digest_part(&delivery);
        self.returned_bytes += u64::from(delivery.size);
        self.record_expiry_change(&delivery, true);
        self.returned.insert(delivery.handle, delivery).is_none()
    }

    /// Updates the digest, byte count and expiry changes after a message was removed from `returned`.
    fn record_removal(&mut self, delivery: &Delivery) {
        self.returned_digest ^= digest_part(delivery);
        self.returned_bytes -= u64::from(delivery.size);
        self.record_expiry_change(delivery, false);
    }

    fn record_expiry_change(&mut self, delivery: &Delivery, is_added: bool) {
        let position = GroupPosition::Returned(delivery.handle);
        self.returned_expiries.extend(delivery.expires_at.map(|at| ExpiryChange { at, position, is_added }));
    }

    /// Takes the message expiry times that were added or removed since the last call, so that the caller can update its index of them.
    pub(crate) fn take_expiries(&mut self) -> Vec<ExpiryChange<GroupPosition>> {
        let mut changes = core::mem::take(&mut self.returned_expiries);
        let queued = self.queue.take_expiries().into_iter();
        changes.extend(queued.map(|ExpiryChange { at, position, is_added }| {
            let position = GroupPosition::Queued(position);
            ExpiryChange { at, position, is_added }
        }));
        changes
    }

    /// The expiry and position of each message that can expire.
    pub(crate) fn expiries(&self) -> impl Iterator<Item = (Timestamp, GroupPosition)> {
        let queued = self.queue.expiries().map(|(at, position)| (at, GroupPosition::Queued(position)));
        let returned = self.returned.values();
        queued.chain(
            returned.filter_map(|delivery| {
                Some((delivery.expires_at?, GroupPosition::Returned(delivery.handle)))
            }),
        )
    }

    /// Drops an expired message.
    pub(crate) fn expire(&mut self, position: GroupPosition) -> Option<MessageHandle> {
        match position {
            GroupPosition::Queued(position) => self.queue.remove(position).map(|item| item.handle()),
            GroupPosition::Returned(handle) => {
                let delivery = self.returned.remove(&handle)?;
                self.record_removal(&delivery);
                Some(handle)
            }
        }
    }

    /// The message that has waited longest.
    pub(crate) fn front(&self) -> Option<&Delivery> {
        let returned = self.returned.first_key_value().map(|(_, delivery)| delivery);
        returned.or_else(|| self.queue.front().and_then(QueueItem::delivery))
    }

    pub(crate) fn pop(&mut self) -> Option<Delivery> {
        self.pull();
        if let Some((_, delivery)) = self.returned.pop_first() {
            self.record_removal(&delivery);
            return Some(delivery);
        }
        match self.queue.pop()? {
            QueueItem::Message(delivery) => Some(delivery),
        }
    }

    /// Whether any message waits in the group.
    pub(crate) fn has_messages(&self) -> bool {
        !self.queue.is_empty() || !self.returned.is_empty()
    }

    /// Number and bytes of the waiting messages.
    pub(crate) fn waiting(&self) -> (u64, u64) {
        let returned = length(self.returned.len());
        (self.queue.len() + returned, self.queue.bytes() + self.returned_bytes)
    }

    pub(crate) fn size(&self) -> Amount {
        let (messages, bytes) = self.waiting();
        Amount { messages, bytes }
    }

    pub(crate) fn queue(&self) -> &Queue {
        &self.queue
    }

    pub(crate) fn queue_mut(&mut self) -> &mut Queue {
        &mut self.queue
    }

    pub(crate) fn returned(&self) -> impl DoubleEndedIterator<Item = &Delivery> {
        self.returned.values()
    }

    pub(crate) fn digest(&self) -> u64 {
        self.combine_digests(self.identity, self.queue.digest(), self.returned_digest)
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let returned = self.returned().fold(0, |digest, delivery| digest ^ digest_part(delivery));
        self.combine_digests(identity(&self.filter), self.queue.recompute_digest(), returned)
    }

    fn combine_digests(&self, identity: u64, queue_digest: u64, returned: u64) -> u64 {
        // The ignored fields come as arguments, are derived, or are not replicated.
        let Self {
            filter: _,
            abandoned,
            unpumped,
            cursor,
            overflowed,
            undelivered,
            queue,
            returned: _,
            returned_bytes: _,
            returned_digest: _,
            returned_expiries: _,
            identity: _,
        } = self;
        let mixer = DigestHasher::new(DigestKind::Group)
            .word(identity)
            .flag(*abandoned)
            .flag(*unpumped)
            .word(u64::from(cursor.0))
            .word(*overflowed)
            .word(queue_digest)
            .word(queue.head_position())
            .word(returned);
        mix_counts(undelivered.as_deref(), mixer).finish()
    }
}

impl Delivery {
    /// Applies the options of a consumer's subscription to a message of its group ([MQTT-4.8.2-3]).
    pub(crate) fn for_consumer(self, subscription: &Subscription) -> Self {
        let options = &subscription.options;
        Self {
            qos: self.qos.min(options.qos),
            retain: self.retain && options.retain_as_published,
            subscription_identifiers: subscription.identifier.iter().map(|id| id.get()).collect(),
            ..self
        }
    }

    /// Undoes `for_consumer`: restores the published QoS and RETAIN, so that the message can go back to its group.
    pub(crate) fn for_group(self, from: GroupSource) -> Self {
        let (qos, retain) = (from.qos, from.retain);
        Self { qos, retain, subscription_identifiers: Vec::new(), ..self }
    }
}

fn identity(filter: &TopicFilter) -> u64 {
    DigestHasher::new(DigestKind::Identity).bytes(filter.as_bytes()).finish()
}

fn digest_part(delivery: &Delivery) -> u64 {
    delivery.add_to_digest(DigestHasher::new(DigestKind::Returned)).finish()
}

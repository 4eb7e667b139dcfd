//! The messages of one publisher that wait for room, in the order in which it has sent them. The publisher is a client, or the other
//! broker of a bridge.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use core::time::Duration;

use bytes::Bytes;
use quartet_broker::{Credit, LineTurn, Message, MessageOutline, Publish, PublishVerdict};
use quartet_packet::{PacketId, PublishProperties, QoS, Topic};

use super::account::{Charge, HeldAccount, HeldBytes};
use super::departed::Departed;
use crate::MonotonicTime;

/// The memory that a waiting message takes beside its bytes: its place in the line, its indexes and its handshake.
pub const MESSAGE_OVERHEAD: u64 = 512;

/// The most bytes of one turn, unless its first message has more. It is what a connection may have in the node's fair queue.
const MAX_TURN_BYTES: u64 = 256 << 10;

/// The most messages of the next turn. It is small after a message has come back, and doubles with each full turn, so that few messages
/// are written in vain.
#[derive(Clone, Copy, Debug)]
pub struct TurnSize(pub(super) u16);

impl TurnSize {
    const LARGEST: u16 = 1024;

    /// Call this with the number of messages in each turn.
    pub fn note_turn(&mut self, count: usize) {
        if count >= self.0.into() {
            self.0 = self.0.saturating_mul(2).min(Self::LARGEST);
        }
    }
}

impl Default for TurnSize {
    fn default() -> Self {
        Self(2)
    }
}

/// One waiting message.
#[derive(Debug)]
pub struct HeldMessage {
    publish: Publish,
    expires_at: Option<MonotonicTime>,
    /// Whether it is still to be tried ahead of the others.
    may_pass: bool,
}

impl HeldMessage {
    /// Its topic in this cluster.
    #[must_use]
    pub fn topic(&self) -> &Topic {
        &self.publish.message.topic
    }

    pub(super) fn size(&self) -> u64 {
        self.publish.message.size().into()
    }

    pub(super) fn packet_id(&self) -> Option<PacketId> {
        self.publish.packet_id
    }

    pub(super) fn expires_at(&self) -> Option<MonotonicTime> {
        self.expires_at
    }

    /// What the state needs to know of it.
    #[must_use]
    pub fn outline(&self) -> MessageOutline {
        let mut outline = MessageOutline::of(&self.publish.message, self.publish.key.is_some());
        outline.retain &= !self.publish.marks.is_outdated;
        outline
    }

    /// Whether it would be stored. One that is refused or has expired only waits for its answer.
    #[must_use]
    pub fn needs_room(&self, now: MonotonicTime) -> bool {
        self.publish.verdict == PublishVerdict::Admit && self.expires_at.is_none_or(|at| now < at)
    }

    /// The command, with what is left of its expiry. Without a `turn` it has no marks that an older cluster would not know.
    #[must_use]
    pub fn into_command(self, now: MonotonicTime, turn: Option<LineTurn>) -> Publish {
        let mut publish = self.publish;
        let seconds_left = self.expires_at.map(|at| at.0.saturating_sub(now.0).div_ceil(1000));
        publish.message.message_expiry = seconds_left.map(|left| u32::try_from(left).unwrap_or(u32::MAX));
        let Some(turn) = turn else { return publish };
        publish.marks.turn = turn;
        if seconds_left == Some(0) {
            publish.marks.has_expired = true;
            publish.marks.has_key_in_properties = false;
            publish.key = None;
            publish.message.payload = Bytes::new();
            publish.message.properties = PublishProperties::default();
        }
        publish
    }

    /// At QoS 2 an open identifier is enough to make an equal message a resend [MQTT-4.3.3-10]. At QoS 1 it needs DUP.
    fn is_resent_as(&self, later: &Publish) -> bool {
        let Message { topic, qos, retain, properties, payload, message_expiry: _, published_by: _, id: _ } =
            &later.message;
        let own = &self.publish.message;
        self.publish.packet_id == later.packet_id
            && (later.dup || *qos == QoS::ExactlyOnce)
            && own.qos == *qos
            && own.retain == *retain
            && own.topic == *topic
            && own.payload == *payload
            && own.properties.sorted() == properties.sorted()
            && self.publish.key == later.key
    }
}

/// The waiting messages, charged to the node's account.
#[derive(Debug)]
pub struct HeldMessages {
    messages: VecDeque<HeldMessage>,
    /// How many of them have each identifier and each topic. Most packets then need no search.
    by_id: BTreeMap<Option<PacketId>, u32>,
    by_topic: BTreeMap<Topic, u32>,
    passing: usize,
    departed: Departed,
    pub(super) charge: Charge,
}

impl HeldMessages {
    /// Creates an empty line for a publisher of this tenant.
    #[must_use]
    pub fn new(account: &Arc<HeldAccount>, tenant: Option<&Arc<HeldBytes>>) -> Self {
        let tenant = tenant.unwrap_or(account.share_without_tenant());
        Self {
            messages: VecDeque::new(),
            by_id: BTreeMap::new(),
            by_topic: BTreeMap::new(),
            passing: 0,
            departed: Departed::default(),
            charge: Charge::new(Arc::clone(account), Arc::clone(tenant)),
        }
    }

    /// How many messages wait.
    #[must_use]
    pub fn len(&self) -> usize {
        self.messages.len()
    }

    /// Whether none waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Whether the account has no room for more of this publisher's messages: those behind the waiting ones, or else those that may come
    /// back.
    #[must_use]
    pub fn is_at_bound(&self) -> bool {
        if self.is_empty() { !self.charge.has_room_for_returns() } else { !self.charge.has_room_for(0) }
    }

    /// Counts a message that begins to wait, for the node's metrics.
    pub fn count_new_message(&self) {
        self.charge.count_new_message();
    }

    /// The oldest message.
    #[must_use]
    pub fn first(&self) -> Option<&HeldMessage> {
        self.messages.front()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &HeldMessage> {
        self.messages.iter()
    }

    pub(super) fn has_id(&self, packet_id: Option<PacketId>) -> bool {
        self.by_id.contains_key(&packet_id)
    }

    fn has_topic(&self, topic: &Topic) -> bool {
        self.by_topic.contains_key(topic)
    }

    /// A deletion may be what makes room for the others. It passes them, unless it would overtake a message for its own topic.
    #[must_use]
    pub fn may_pass(&self, publish: &Publish) -> bool {
        publish.marks.turn == LineTurn::None
            && publish.message.retain
            && publish.message.payload.is_empty()
            && !self.is_empty()
            && !self.has_topic(&publish.message.topic)
    }

    /// How many messages the next turn has.
    #[must_use]
    pub fn count_turn(&self, now: MonotonicTime, credit: Credit, size: TurnSize) -> usize {
        let mut left = Credit { messages: credit.messages.min(size.0.into()), ..credit };
        let mut bytes = 0;
        let mut count = 0;
        for held in self.messages.iter().take(TurnSize::LARGEST.into()) {
            bytes += held.size();
            let needs_room = held.needs_room(now);
            let has_credit = !needs_room || left.messages > 0 && held.size() <= left.bytes;
            if count > 0 && (!has_credit || bytes > MAX_TURN_BYTES) {
                break;
            }
            if needs_room {
                left.messages = left.messages.saturating_sub(1);
                left.bytes = left.bytes.saturating_sub(held.size());
            }
            count += 1;
        }
        count
    }

    /// Whether a PUBLISH that has just been read is a resend of a message that waits, or that waited when it was sent. The answer to that
    /// message is then also its answer: a second PUBACK could be taken for that of a later message with the same identifier.
    #[must_use]
    pub fn is_resend(&self, publish: &Publish) -> bool {
        self.has_original_of(publish, usize::MAX) || self.departed.has_original_of(publish)
    }

    /// Call this while the publisher's socket is not read. Resends may lie there (`departed.rs`).
    pub fn note_unread(&mut self, now: MonotonicTime) {
        self.departed.note_unread(now);
    }

    /// Forgets the messages that have left, if no resend of them can be unread. Call this only while none is on its way.
    pub fn forget_departed(&mut self, now: MonotonicTime) {
        self.departed.forget_if_caught_up(now, &mut self.charge);
    }

    /// When `forget_departed` has something to do.
    pub(super) fn forgets_departed_at(&self) -> Option<MonotonicTime> {
        self.departed.forgotten_at()
    }

    /// Whether `publish` is a resend of one of the first `count` messages.
    pub(super) fn has_original_of(&self, publish: &Publish, count: usize) -> bool {
        (publish.dup || publish.message.qos == QoS::ExactlyOnce)
            && self.has_id(publish.packet_id)
            && self.messages.iter().take(count).any(|held| held.is_resent_as(publish))
    }

    /// The place of the first message that is still to be tried ahead of the others. The first of all has nobody to pass, and goes in its
    /// turn, which ends the wait in the state.
    #[must_use]
    pub fn find_passing(&self) -> Option<usize> {
        if self.passing == 0 {
            return None;
        }
        self.messages.iter().skip(1).position(|held| held.may_pass).map(|place| place + 1)
    }

    /// Adds a message at `place`, or at the end if there are fewer.
    pub fn insert(&mut self, place: usize, now: MonotonicTime, mut publish: Publish, may_pass: bool) {
        publish.marks.turn = LineTurn::None;
        // A deletion may have joined the line while this message was on its way.
        if self.passing > 0 && self.has_topic(&publish.message.topic) {
            for later in self.messages.iter_mut().skip(place) {
                if later.may_pass && later.publish.message.topic == publish.message.topic {
                    later.may_pass = false;
                    self.passing -= 1;
                }
            }
        }
        let expires_at =
            publish.message.message_expiry.map(|seconds| now.plus(Duration::from_secs(seconds.into())));
        let held = HeldMessage { publish, expires_at, may_pass };
        *self.by_id.entry(held.packet_id()).or_default() += 1;
        *self.by_topic.entry(held.publish.message.topic.clone()).or_default() += 1;
        self.passing += usize::from(may_pass);
        self.charge.add(1, held.size() + MESSAGE_OVERHEAD);
        self.messages.insert(place.min(self.messages.len()), held);
    }

    /// Takes a message out, to propose it.
    pub fn remove(&mut self, place: usize) -> Option<HeldMessage> {
        let held = self.messages.remove(place)?;
        count_down(&mut self.by_id, &held.packet_id());
        count_down(&mut self.by_topic, &held.publish.message.topic);
        self.passing -= usize::from(held.may_pass);
        self.charge.subtract(1, held.size() + MESSAGE_OVERHEAD);
        self.departed.add_message(&held.publish, &mut self.charge);
        if self.messages.len() < self.messages.capacity() / 4 {
            self.messages.shrink_to(2 * self.messages.len());
        }
        Some(held)
    }

    /// Keeps the waiting messages for this topic from replacing a newer retained value.
    pub fn outdate_retained(&mut self, topic: &Topic) {
        if !self.has_topic(topic) {
            return;
        }
        for HeldMessage { publish, .. } in self.messages.iter_mut().rev() {
            if publish.message.topic == *topic && publish.message.retain {
                // The earlier ones were marked together with this one.
                if core::mem::replace(&mut publish.marks.is_outdated, true) {
                    return;
                }
            }
        }
    }
}

fn count_down<K: Ord>(counts: &mut BTreeMap<K, u32>, key: &K) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        Some(_) | None => _ = counts.remove(key),
    }
}

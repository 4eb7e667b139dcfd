//! The messages of one connection that wait for room, in the order in which its client has sent them.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use bytes::Bytes;
use quartet_broker::{LineTurn, Message, MessageOutline, Publish, PublishVerdict};
use quartet_packet::{PacketId, PublishProperties, QoS, Topic};

use super::account::Charge;
use crate::MonotonicTime;

/// The memory that a waiting message takes beside its bytes: its place in the line, its indexes and its handshake.
pub(super) const MESSAGE_OVERHEAD: u64 = 512;

/// One waiting message.
#[derive(Debug)]
pub(super) struct HeldMessage {
    publish: Publish,
    expires_at: Option<MonotonicTime>,
    /// Whether it is still to be tried ahead of the others.
    may_pass: bool,
}

impl HeldMessage {
    pub(super) fn size(&self) -> u64 {
        self.publish.message.size().into()
    }

    pub(super) fn packet_id(&self) -> Option<PacketId> {
        self.publish.packet_id
    }

    pub(super) fn expires_at(&self) -> Option<MonotonicTime> {
        self.expires_at
    }

    pub(super) fn outline(&self) -> MessageOutline {
        let mut outline = MessageOutline::of(&self.publish.message, self.publish.key.is_some());
        outline.retain &= !self.publish.marks.is_outdated;
        outline
    }

    /// Whether it would be stored. One that is refused or has expired only waits for its answer.
    pub(super) fn needs_room(&self, now: MonotonicTime) -> bool {
        self.publish.verdict == PublishVerdict::Admit && self.expires_at.is_none_or(|at| now < at)
    }

    /// The command, with what is left of its expiry. Without a `turn` it has no marks that an older cluster would not know.
    pub(super) fn into_command(self, now: MonotonicTime, turn: Option<LineTurn>) -> Publish {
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
pub(super) struct HeldMessages {
    messages: VecDeque<HeldMessage>,
    /// How many of them have each identifier and each topic. Most packets then need no search.
    by_id: BTreeMap<Option<PacketId>, u32>,
    by_topic: BTreeMap<Topic, u32>,
    passing: usize,
    pub(super) charge: Charge,
}

impl HeldMessages {
    pub(super) fn new(charge: Charge) -> Self {
        Self {
            messages: VecDeque::new(),
            by_id: BTreeMap::new(),
            by_topic: BTreeMap::new(),
            passing: 0,
            charge,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.messages.len()
    }

    pub(super) fn first(&self) -> Option<&HeldMessage> {
        self.messages.front()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &HeldMessage> {
        self.messages.iter()
    }

    pub(super) fn has_id(&self, packet_id: Option<PacketId>) -> bool {
        self.by_id.contains_key(&packet_id)
    }

    pub(super) fn has_topic(&self, topic: &Topic) -> bool {
        self.by_topic.contains_key(topic)
    }

    /// Whether `publish` is a resend of one of the first `count` messages.
    pub(super) fn has_original_of(&self, publish: &Publish, count: usize) -> bool {
        (publish.dup || publish.message.qos == QoS::ExactlyOnce)
            && self.has_id(publish.packet_id)
            && self.messages.iter().take(count).any(|held| held.is_resent_as(publish))
    }

    /// The first message that is still to be tried ahead of the others, with its place. The first of all has nobody to pass, and goes
    /// in its turn, which ends the wait in the state.
    pub(super) fn find_passing(&self) -> Option<(usize, &HeldMessage)> {
        if self.passing == 0 {
            return None;
        }
        self.messages.iter().enumerate().skip(1).find(|(_, held)| held.may_pass)
    }

    pub(super) fn insert(&mut self, place: usize, now: MonotonicTime, mut publish: Publish, may_pass: bool) {
        publish.marks.turn = LineTurn::None;
        let expires_at =
            publish.message.message_expiry.map(|seconds| now.plus(Duration::from_secs(seconds.into())));
        let held = HeldMessage { publish, expires_at, may_pass };
        *self.by_id.entry(held.packet_id()).or_default() += 1;
        *self.by_topic.entry(held.publish.message.topic.clone()).or_default() += 1;
        self.passing += usize::from(may_pass);
        self.charge.add(1, held.size() + MESSAGE_OVERHEAD);
        self.messages.insert(place.min(self.messages.len()), held);
    }

    pub(super) fn remove(&mut self, place: usize) -> Option<HeldMessage> {
        let held = self.messages.remove(place)?;
        count_down(&mut self.by_id, &held.packet_id());
        count_down(&mut self.by_topic, &held.publish.message.topic);
        self.passing -= usize::from(held.may_pass);
        self.charge.subtract(1, held.size() + MESSAGE_OVERHEAD);
        if self.messages.len() < self.messages.capacity() / 4 {
            self.messages.shrink_to(2 * self.messages.len());
        }
        Some(held)
    }

    /// Keeps the waiting messages for this topic from replacing a newer retained value.
    pub(super) fn outdate_retained(&mut self, topic: &Topic) {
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

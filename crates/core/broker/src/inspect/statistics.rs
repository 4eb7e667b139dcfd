//! Numbers about the state: its current content, and events since the cluster was formed.

use core::hash::{Hash, Hasher};


use crate::broker::Broker;
use crate::stores::counts::EventCounters;
use crate::stores::publish_keys::{KeyCounts, PROMISED, REMEMBERED};
use crate::values::digest::length;

/// The content of the state in numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Statistics {
    /// Idempotency keys.
    pub keys: KeyUse,
    /// Living sessions.
    pub sessions: u64,
    /// Living sessions with an owner.
    pub connected: u64,
    /// Ended sessions whose content is not released yet.
    pub ending: u64,
    /// Messages in the queues of all sessions and groups.
    pub queued_messages: u64,
    /// Bytes of the queued messages' topics, properties and payloads, counted once for each queue.
    pub queued_bytes: u64,
    /// Copies that are queued, or sent and not confirmed: what is open in the [`Accounts`](crate::stores::counts::Accounts).
    pub waiting: u64,
    /// Packet identifiers in use towards clients.
    pub inflight: u64,
    /// QoS 2 identifiers that clients have not released.
    pub unreleased: u64,
    /// Subscriptions of all sessions.
    pub subscriptions: u64,
    /// Subscriptions that are shared.
    pub shared: u64,
    /// Wills of connected clients, and wills that wait for their delay.
    pub wills: u64,
    /// Shared subscriptions: groups with consumers.
    pub groups: u64,
    /// Messages that wait in groups.
    pub group_messages: u64,
    /// Bytes of the messages' topics, properties and payloads.
    pub group_bytes: u64,
    /// Retained messages, without `$SYS`.
    pub retained_messages: u64,
    /// Bytes of the retained messages' topics, properties and payloads.
    pub retained_bytes: u64,
    /// Replays of retained messages in progress.
    pub replays: u64,
    /// Messages in the store.
    pub messages: u64,
    /// Ended sessions that are remembered.
    pub remembered_ends: u64,
    /// Events since the cluster was formed.
    pub counters: EventCounters,
}

impl Broker {
    /// Numbers about the state.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        let totals = self.receivers.sessions.indexes().totals();
        let (group_messages, group_bytes) = self.receivers.groups.waiting();
        Statistics {
            sessions: length(self.receivers.sessions.len()),
            connected: length(self.receivers.sessions.indexes().attached()),
            ending: length(self.receivers.sessions.indexes().ending()),
            queued_messages: totals.queued + group_messages + self.receivers.collectors.jobs(),
            queued_bytes: totals.queued_bytes + group_bytes,
            waiting: self.receivers.waiting(),
            inflight: totals.inflight,
            unreleased: totals.unreleased,
            subscriptions: totals.subscriptions,
            shared: totals.shared,
            wills: totals.wills,
            groups: length(self.receivers.groups.len()),
            group_messages,
            group_bytes,
            retained_messages: length(self.store.retained.len() - self.store.retained.system()),
            retained_bytes: self.store.retained.bytes(),
            replays: totals.replays,
            messages: length(self.store.messages.len()),
            remembered_ends: length(self.receivers.ends.len()),
            keys: self.key_use(),
            counters: self.counts.counters,
        }
    }

    pub(crate) fn key_use(&self) -> KeyUse {
        let keys = &self.store.publish_keys;
        let recent = keys.table.last_eviction.filter(|(at, _)| self.cluster.time < at.plus_seconds(PROMISED));
        let (bytes, room) = (keys.table.bytes(), self.key_room());
        // Until keys give way, the rate so far says when the room will be full.
        let age = keys
            .table
            .oldest()
            .map_or(0, |oldest| self.cluster.time.0.saturating_sub(oldest.0) / 1000)
            .max(1);
        let seconds = recent.map_or(age.saturating_mul(room / bytes.max(1)), |(_, age)| age / 1000);
        KeyUse {
            keys: keys.table.len() + length(keys.earlier.len()),
            bytes,
            room,
            lifetime: u32::try_from(seconds).unwrap_or(REMEMBERED).clamp(PROMISED, REMEMBERED),
            counts: keys.counts,
        }
    }
}

/// The table of keys for operators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyUse {
    /// The number of keys.
    pub keys: u64,
    /// The memory that they take.
    pub bytes: u64,
    /// The memory that they may take.
    pub room: u64,
    /// Seconds for which the keys of the busiest client last now.
    pub lifetime: u32,
    /// What keys have brought about.
    pub counts: KeyCounts,
}

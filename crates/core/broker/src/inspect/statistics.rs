//! Statistics of the replicated state: its current size, and event counts since the cluster was formed.

use crate::broker::Broker;
use crate::stores::counts::EventCounters;
use crate::stores::publish_keys::{KeyCounts, MAX_KEY_LIFETIME, MIN_KEY_LIFETIME};
use crate::values::digest::length;

/// Cluster-wide gauges and counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Statistics {
    /// The size and counters of the table of idempotency keys.
    pub keys: KeyUse,
    /// Sessions that have not ended, connected or not.
    pub sessions: u64,
    /// Sessions with a connection.
    pub connected: u64,
    /// Ended sessions that background work has not cleaned up yet.
    pub ending: u64,
    /// Messages in the queues of all sessions, shared subscriptions and work queues.
    pub queued_messages: u64,
    /// Bytes of the queued messages' topics, properties and payloads, counted once for each queue.
    pub queued_bytes: u64,
    /// Message copies that are queued, or sent and not acknowledged. This equals the copies that matched a subscription, minus those
    /// delivered or dropped ([`Accounts`](crate::stores::counts::Accounts)).
    pub waiting: u64,
    /// Unfinished QoS 1 and 2 deliveries to clients.
    pub inflight: u64,
    /// QoS 2 messages from clients that still await their PUBREL.
    pub unreleased: u64,
    /// Subscriptions of all sessions.
    pub subscriptions: u64,
    /// The `$share/…` subscriptions of all sessions, counted once for each member.
    pub shared: u64,
    /// Wills of connected clients, and wills that wait for their delay.
    pub wills: u64,
    /// The distinct shared subscriptions that have at least one member.
    pub groups: u64,
    /// Messages in the queues of shared subscriptions.
    pub group_messages: u64,
    /// Bytes of the topics, properties and payloads of `group_messages`.
    pub group_bytes: u64,
    /// Retained messages, without `$SYS`.
    pub retained_messages: u64,
    /// Bytes of the retained messages' topics, properties and payloads.
    pub retained_bytes: u64,
    /// Replays of retained messages in progress.
    pub replays: u64,
    /// Messages in the store.
    pub messages: u64,
    /// Ended sessions whose last CONNECT is remembered, so that a delayed older CONNECT can be rejected.
    pub remembered_ends: u64,
    /// Events since the cluster was formed.
    pub counters: EventCounters,
}

/// Statistics of the table of idempotency keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyUse {
    /// The number of keys.
    pub keys: u64,
    /// The memory that the keys take, in bytes.
    pub bytes: u64,
    /// The maximum memory for keys, in bytes.
    pub capacity: u64,
    /// An estimate of how long the busiest client's keys are kept, in seconds.
    pub lifetime: u32,
    /// The numbers of duplicates, conflicts and rejected keys.
    pub counts: KeyCounts,
}

impl Broker {
    /// Collects the cluster-wide gauges and counters.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        let totals = self.receivers.sessions.indexes().totals();
        let (group_messages, group_bytes) = self.receivers.groups.waiting();
        Statistics {
            sessions: length(self.receivers.sessions.len()),
            connected: length(self.receivers.sessions.indexes().attached()),
            ending: length(self.receivers.sessions.indexes().ending()),
            queued_messages: totals.queued + group_messages + self.receivers.collectors.job_count(),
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
        let recent =
            keys.table.last_eviction.filter(|(at, _)| self.cluster.time < at.plus_seconds(MIN_KEY_LIFETIME));
        let (bytes, capacity) = (keys.table.bytes(), self.key_table_capacity());
        // Without a recent eviction, estimate a key's lifetime as the time that the table takes to fill at the rate so far.
        let age = keys
            .table
            .oldest()
            .map_or(0, |oldest| self.cluster.time.0.saturating_sub(oldest.0) / 1000)
            .max(1);
        let seconds = recent.map_or(age.saturating_mul(capacity) / bytes.max(1), |(_, age)| age / 1000);
        KeyUse {
            keys: keys.table.len() + length(keys.earlier.len()),
            bytes,
            capacity,
            lifetime: u32::try_from(seconds)
                .unwrap_or(MAX_KEY_LIFETIME)
                .clamp(MIN_KEY_LIFETIME, MAX_KEY_LIFETIME),
            counts: keys.counts,
        }
    }
}

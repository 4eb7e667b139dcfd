//! Puts the QoS 0 messages that come directly from peers in order with those that come through the log.
//!
//! A publisher's messages may alternate between the direct path and the log, and either path can be the faster one:
//!
//! - A direct message that is early waits for the entry that it names.
//! - A logged message or a will waits at its own node until this one has the direct messages before it (`peer_queue.rs`).
//! - Before such an entry is performed, the direct messages that waited for earlier entries are delivered.
//! - That node does not wait for ever. A direct message that then comes too late is dropped: QoS 0 may be lost, but must keep its order.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use quartet_broker::{LogIndex, NodeId};

use super::delayed_messages::DelayedMessages;

/// The minimum number of flows that are remembered. At most twice as many are, which takes 2 MiB. Far fewer
/// flows are logged while a direct message is in transit.
const REMEMBERED_FLOWS: usize = 28_000;

/// Something of one connection that goes through the log.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Flow {
    pub(crate) node: NodeId,
    pub(crate) serial: u64,
    pub(crate) what: Logged,
}

/// What a direct message must not come after.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) enum Logged {
    /// A QoS 0 message [MQTT-4.6.0-6].
    Message,
    /// The end of the connection, without a DISCONNECT that discards its will.
    Death,
}

/// Identifies one streaming RPC on which a peer sends QoS 0 messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Call(u64);

/// Orders QoS 0 messages from peers. Holds those that arrived early, and remembers log deliveries to detect those that arrive late.
#[derive(Debug)]
pub(crate) struct Inbox<T> {
    delayed: BTreeMap<Call, DelayedMessages<T>>,
    calls: u64,
    /// For each peer: the incarnation of its process, and the number of its last message that has arrived.
    newest: BTreeMap<NodeId, (u64, u64)>,
    /// Maps the hash of a flow to the last log entry with one of its messages. When the first table is full, it
    /// replaces the second.
    logged: [HashMap<u64, LogIndex>; 2],
    hasher: RandomState,
}

impl<T> Default for Inbox<T> {
    fn default() -> Self {
        Self {
            delayed: BTreeMap::new(),
            calls: 0,
            newest: BTreeMap::new(),
            logged: Default::default(),
            hasher: RandomState::new(),
        }
    }
}

impl<T> Inbox<T> {
    /// Registers a peer's new stream, which may have up to `limit` bytes of delayed messages.
    pub(super) fn register_stream(&mut self, limit: usize) -> Call {
        self.calls += 1;
        self.delayed.insert(Call(self.calls), DelayedMessages::new(limit));
        Call(self.calls)
    }

    /// Ends a call. Returns the number of its delayed messages, which are dropped: they must not come after those of the next call.
    pub(super) fn drop_stream_and_its_messages(&mut self, call: Call) -> usize {
        self.delayed.remove(&call).map_or(0, |delayed| delayed.len())
    }

    /// Notes a batch that ends with the message `last`. Returns false if a later one has come before it: when a cut ends, TCP still delivers
    /// what a broken call has left behind. Its sender has counted that as dropped.
    pub(super) fn try_accept_batch(&mut self, node: NodeId, incarnation: u64, last: u64) -> bool {
        let newest = self.newest.entry(node).or_default();
        let (newest_incarnation, newest_message) = *newest;
        let is_in_order = newest_incarnation != incarnation || newest_message <= last;
        if is_in_order {
            *newest = (incarnation, last);
        }
        is_in_order
    }

    /// Delays a message until the effects of log entry `after` are performed. Returns false, dropping the message, if the buffer is full.
    pub(super) fn try_delay(
        &mut self,
        call: Call,
        after: LogIndex,
        cost: usize,
        now: Instant,
        message: T,
    ) -> bool {
        self.delayed.get_mut(&call).is_some_and(|delayed| delayed.keep(after, cost, now, message))
    }

    /// The lowest log index that a delayed message of `call` is waiting for.
    pub(super) fn next_awaited_entry(&self, call: Call) -> Option<LogIndex> {
        self.delayed.get(&call)?.next()
    }

    /// Takes the delayed messages that were waiting for entries up to `performed`.
    pub(super) fn take_ready(&mut self, performed: LogIndex) -> Vec<T> {
        self.delayed.values_mut().flat_map(|delayed| delayed.release(performed)).collect()
    }

    /// Drops the messages of a call from before `since`, and returns their number.
    pub(super) fn drop_expired(&mut self, call: Call, since: Instant) -> usize {
        self.delayed.get_mut(&call).map_or(0, |delayed| delayed.expire(since))
    }

    /// Records that log entry `entry` contains something of this flow.
    pub(super) fn note_flow_in_log_entry(&mut self, flow: Flow, entry: LogIndex) {
        if self.logged[0].len() >= REMEMBERED_FLOWS {
            self.logged.swap(0, 1);
            self.logged[0].clear();
        }
        self.logged[0].insert(self.hasher.hash_one(flow), entry);
    }

    /// Whether a direct message is too late, because the log has already delivered a later message of the same flow. All of the flow's
    /// earlier logged messages are in entries up to `after`.
    pub(super) fn is_overtaken(&self, flow: Flow, after: LogIndex) -> bool {
        if self.logged[0].is_empty() {
            return false;
        }
        let hash = self.hasher.hash_one(flow);
        self.logged.iter().find_map(|logged| logged.get(&hash)).is_some_and(|entry| *entry > after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOW: Flow = Flow { node: NodeId(1), serial: 7, what: Logged::Message };

    #[test]
    fn message_is_overtaken_only_by_a_later_one_from_the_same_connection() {
        let mut inbox = Inbox::<()>::default();
        inbox.note_flow_in_log_entry(FLOW, LogIndex(5));
        assert!(inbox.is_overtaken(FLOW, LogIndex(4)));
        assert!(!inbox.is_overtaken(FLOW, LogIndex(5)), "it was sent after that entry");
        for other in [
            Flow { node: NodeId(2), ..FLOW },
            Flow { serial: 8, ..FLOW },
            Flow { what: Logged::Death, ..FLOW },
        ] {
            assert!(!inbox.is_overtaken(other, LogIndex(4)), "{other:?}");
        }
    }

    #[test]
    fn inbox_forgets_the_oldest_flows_when_full() {
        let mut inbox = Inbox::<()>::default();
        inbox.note_flow_in_log_entry(FLOW, LogIndex(5));
        for (serials, remembered) in
            [(100..100 + REMEMBERED_FLOWS, true), (100_000..100_000 + REMEMBERED_FLOWS, false)]
        {
            serials.for_each(|serial| {
                inbox.note_flow_in_log_entry(Flow { serial: serial as u64, ..FLOW }, LogIndex(6))
            });
            assert_eq!(inbox.is_overtaken(FLOW, LogIndex(4)), remembered);
        }
    }

    #[test]
    fn closing_a_peer_stream_drops_only_its_own_delayed_messages() {
        let (mut inbox, now) = (Inbox::default(), Instant::now());
        let (one, other) = (inbox.register_stream(10), inbox.register_stream(10));
        for (call, after, message) in [(one, 3, "a1"), (other, 3, "b1"), (one, 4, "a2"), (other, 4, "b2")] {
            assert!(inbox.try_delay(call, LogIndex(after), 1, now, message));
        }
        assert_eq!(inbox.take_ready(LogIndex(3)), ["a1", "b1"]);
        assert_eq!(
            (
                inbox.drop_stream_and_its_messages(one),
                inbox.next_awaited_entry(one),
                inbox.next_awaited_entry(other)
            ),
            (1, None, Some(LogIndex(4)))
        );
        assert_eq!(inbox.take_ready(LogIndex(4)), ["b2"]);
    }
}

//! The mailbox: a queue of outgoing packets for one connection, from which the connection's task takes them.
//!
//! ```text
//!   apply, QoS 0 of this node and of peers ──► push, never waits ──► mailbox ──► take, when the socket has room ──► task
//! ```
//! QoS 1 and 2 packets, responses and close requests always fit, because the in-flight windows of both sides bound their number (invariant
//! 13). Only a QoS 0 message can find the mailbox full, and is then dropped and counted. `qos0_backlog.rs` limits the bytes of QoS 0
//! messages.
//!
//! In-flight windows limit messages, not bytes. So above a byte limit, a mailbox holds only the handles of QoS 1 and 2 messages. The store
//! keeps their content until they are acknowledged, and may move it to disk.
//!
//! Live QoS 0 messages are *held* while the client has still to get its CONNACK, or the retained messages of a new subscription. They join
//! the queue afterwards, in their order, and count against the same limits meanwhile.
//!
//! Two kinds of items are urgent, and do not wait behind the packets for a slow client: a request to close the connection, and the
//! confirmation that one of the client's QoS 0 messages has been routed through the Raft log.

mod item;
mod reservation;
mod traffic;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::Mutex;
use quartet_broker::{LogIndex, ServerPacket};
use quartet_connection::{Config, Connection, StopReason};
use quartet_edge::limits::payloads::LARGE;
use quartet_packet::{TopicFilter, Utf8String};

pub(crate) use self::item::MailboxItem;
pub(crate) use self::reservation::MessageReservation;
use self::reservation::{Parts, cost};
use self::traffic::TrafficCounters;
use crate::finish::FinishHandle;
use crate::published_topics::PublishedTopics;
use crate::qos0_backlog::{Qos0Backlog, SHARE, TenantBacklog};
use crate::revoked::Proofs;
use crate::signal::Signal;

/// Bytes that the connection task takes from its mailbox at once, a few hundred small items. Taken items no longer count against the
/// mailbox's limits.
const TAKEN: usize = 64 << 10;

/// Maximum bytes of QoS 1 and 2 messages that a client's mailbox keeps in memory, enough for an in-flight window of small messages.
const KEPT: usize = 128 << 10;

/// Maximum bytes of messages that the mailbox of a link (a bridge to another system) keeps in memory, enough for several batches.
const KEPT_FOR_LINK: usize = 8 << 20;

/// Bytes of replayed QoS 0 messages that fit even if the held ones have used up the budget: two batches. The held ones wait for them.
const PASSING: usize = 2 << 20;

/// The capacity, in items, to which a mailbox's queue shrinks when it becomes empty.
const ROOM: usize = 256;

/// The capacity that a `Vec` or `VecDeque` allocates for its first item. A list that never grew beyond it belongs to a quiet client, and is
/// freed when empty.
pub(super) const FIRST_CAPACITY: usize = 4;

/// Maximum number of QoS 1 and 2 messages in flight to one connection under any settings: the number of packet identifiers.
const WINDOW: usize = 65_535;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PushOutcome {
    /// A QoS 0 message was dropped at the quota of the client's tenant.
    BeyondQuota,
    /// The item is in the mailbox.
    Kept,
    /// A QoS 0 message was dropped: the mailbox is full.
    Full,
    /// The mailbox got more items than the in-flight windows allow, which is a server bug. The connection is closed, and its session loses
    /// nothing.
    Overflowed,
}

/// The queue of outgoing packets and close requests for one connection, in Raft log order.
#[derive(Debug)]
pub struct Mailbox {
    /// The index of the last log entry that produced an item for this connection.
    entry: AtomicU64,
    items: Mutex<MailboxItems>,
    arrived: Signal,
    /// Lets a newer connection of the same client wait until this connection's input is drained.
    pub(crate) finish: Arc<FinishHandle>,
    pub(super) proofs: Proofs,
    /// Maximum number of queued items, not counting QoS 0 messages.
    capacity: usize,
    /// For operators: the client's id, its address and the time of its CONNACK.
    pub(super) client: OnceLock<(Utf8String, SocketAddr, Instant)>,
    pub(super) traffic: TrafficCounters,
    /// For the plans of changes: where the client has published.
    pub(super) published: Mutex<PublishedTopics>,
    /// Whether the socket's send buffer is full. It is shown to operators.
    pub(super) blocked: AtomicBool,
    /// An operator waits for a report of this connection (`reports.rs`).
    pub(super) wants_report: AtomicBool,
    /// The node stops. This is no item, since it must not wait behind the packets of a slow client.
    pub(super) wants_wind_down: AtomicBool,
}

/// A snapshot of one client connection, as shown to operators.
pub struct ConnectionView<'a> {
    /// The client's id.
    pub client_id: &'a str,
    /// The client's network address.
    pub address: SocketAddr,
    /// When the client was sent its CONNACK.
    pub since: Instant,
    /// Whether the socket's send buffer is full.
    pub blocked: bool,
    /// Number of packets waiting in the connection's mailbox.
    pub unsent_packets: usize,
    /// Number of QoS 0 messages dropped because the connection's mailbox was full.
    pub dropped: u64,
    /// Its messages and bytes so far.
    pub traffic: quartet_admin::sessions::Traffic,
}

#[derive(Debug, Default)]
struct MailboxItems {
    queue: VecDeque<Waiting>,
    qos0: usize,
    /// The messages that runs have after their first.
    joined: usize,
    /// Bytes of memory used by the queued QoS 0 items.
    qos0_bytes: usize,
    tenant: Option<Arc<TenantBacklog>>,
    /// Bytes of QoS 1 and 2 messages that the queued items keep in memory.
    kept_bytes: usize,
    /// Number of QoS 0 messages dropped because the mailbox was full.
    dropped: u64,
    overflowed: bool,
    is_of_client: bool,
    held: Option<Box<Held>>,
    /// Number of pending [`ServerPacket::Routed`] confirmations. Their order does not matter, so they are counted instead of queued.
    routed: usize,
    /// Number of items in `queue` that give a message back to its publisher.
    returned: usize,
    /// Number of items in `queue` that end the connection.
    ends: usize,
}

/// The live QoS 0 items that wait for something else to be queued first. They count in `qos0` and `qos0_bytes`.
#[derive(Debug, Default)]
struct Held {
    items: VecDeque<Waiting>,
    bytes: usize,
}

#[derive(Debug)]
struct Waiting {
    item: MailboxItem,
    /// The size of the item's message in bytes, copied here to avoid a cache miss while the lock is held.
    size: usize,
    /// Memory reserved from the node's QoS 0 budget once the connection exceeds its own allowance: for this item, and for its message,
    /// which other mailboxes may share.
    parts: Option<Parts>,
}

impl Mailbox {
    /// A mailbox for a connection with this configuration.
    pub(crate) fn new(config: &Config) -> Self {
        let capacity = WINDOW + Connection::maximum_answers(config);
        Self {
            entry: AtomicU64::new(0),
            items: Mutex::default(),
            arrived: Signal::default(),
            finish: Arc::default(),
            proofs: Proofs::default(),
            capacity,
            client: OnceLock::new(),
            traffic: TrafficCounters::default(),
            published: Mutex::default(),
            blocked: AtomicBool::new(false),
            wants_report: AtomicBool::new(false),
            wants_wind_down: AtomicBool::new(false),
        }
    }

    /// Returns a snapshot of the connection for operators. `None` until the client has been accepted.
    pub fn view(&self) -> Option<ConnectionView<'_>> {
        let ((client_id, address, since), items) = (self.client.get()?, self.items.lock());
        Some(ConnectionView {
            client_id: client_id.as_str(),
            address: *address,
            since: *since,
            blocked: self.blocked.load(Ordering::Relaxed),
            unsent_packets: items.len() + items.joined,
            dropped: items.dropped,
            traffic: self.traffic.read(),
        })
    }

    /// The client's id, and filters that match all that it has published on this connection. `None` if that is nothing.
    pub fn publisher(&self) -> Option<(Utf8String, Vec<TopicFilter>)> {
        let (client_id, ..) = self.client.get()?;
        let filters = self.published.lock().filters();
        (!filters.is_empty()).then(|| (client_id.clone(), filters))
    }

    /// Keeps QoS 0 messages back until the CONNACK is here. They bypass the log, so another node or thread can route one to this connection
    /// before its CONNECT has had its effects here.
    pub(crate) fn await_connack(&self) {
        let mut items = self.items.lock();
        items.is_of_client = true;
        items.held.get_or_insert_default();
    }

    /// Lets the held messages go, although the retained ones are not all sent.
    pub(crate) fn release_held(&self) {
        self.items.lock().release_held();
        self.wake();
    }

    /// Whether an MQTT client's CONNECT has been read. Links and other internal connections have mailboxes too.
    pub(crate) fn is_of_client(&self) -> bool {
        self.items.lock().is_of_client
    }

    /// Records the index of the log entry whose item is about to be pushed.
    pub(crate) fn follows(&self, entry: LogIndex) {
        // `Relaxed` is enough: the lock on `items` makes this store visible to whoever takes the item.
        self.entry.store(entry.0, Ordering::Relaxed);
    }

    /// Returns the index of the last log entry that produced an item for this connection.
    pub(crate) fn entry(&self) -> LogIndex {
        LogIndex(self.entry.load(Ordering::Relaxed))
    }

    /// Charges later QoS 0 messages to this tenant.
    pub(crate) fn set_tenant(&self, tenant: Arc<TenantBacklog>) {
        self.items.lock().tenant = Some(tenant);
    }

    /// Adds an item without ever waiting. Pass the same `reservation` to every mailbox that gets the same message, so that its memory is
    /// counted once.
    pub(crate) fn push(
        &self,
        item: MailboxItem,
        backlog: &Arc<Qos0Backlog>,
        reservation: &mut MessageReservation,
    ) -> PushOutcome {
        self.push_without_waking(item, backlog, reservation, || self.wake())
    }

    /// Like [`push`](Self::push), but for a batch of items. If this calls `was_empty`, the caller must [`wake`](Self::wake) the task after
    /// the batch.
    pub(crate) fn push_without_waking(
        &self,
        mut item: MailboxItem,
        backlog: &Arc<Qos0Backlog>,
        reservation: &mut MessageReservation,
        was_empty: impl FnOnce(),
    ) -> PushOutcome {
        let mut size = item.content_bytes();
        let mut items = self.items.lock();
        if items.overflowed {
            return PushOutcome::Overflowed;
        }
        if item.is_routed() {
            items.routed += 1;
            let is_first = items.routed == 1;
            drop(items);
            if is_first {
                was_empty();
            }
            return PushOutcome::Kept;
        }
        let holds = item.holds_live();
        if holds == Some(items.held.is_some()) && !item.is_connack() {
            return PushOutcome::Kept;
        }
        let (mut parts, is_end) = (None, item.is_end());
        if item.is_qos0() {
            let cost = cost(size);
            if items.qos0_bytes + cost > SHARE {
                match reservation.parts(&item, backlog, &items) {
                    Ok(reserved) => parts = Some(reserved),
                    Err(_) if !item.is_live() && items.has_room_to_pass() => {}
                    Err(outcome) => {
                        items.dropped += item.packet_count() as u64;
                        return outcome;
                    }
                }
            }
            items.qos0 += 1;
            items.joined += item.packet_count() - 1;
            items.qos0_bytes += cost;
        } else if items.len() - items.qos0 >= self.capacity {
            (items.overflowed, items.ends) = (true, 1);
            items.held = None;
            items.returned = 0;
            items.joined = 0;
            items.queue.clear();
            items.queue.push_back(Waiting {
                item: MailboxItem::Stop(StopReason::SlowPeer),
                size: 0,
                parts: None,
            });
            drop(items);
            self.arrived.raise();
            return PushOutcome::Overflowed;
        } else if size > 0 {
            let most = match item {
                MailboxItem::Packet { packet: ServerPacket::Linked(_), .. } => KEPT_FOR_LINK,
                _ if size >= LARGE => 0,
                _ => backlog.account.read_ahead().min(KEPT),
            };
            if items.kept_bytes + size <= most {
                items.kept_bytes += size;
            } else {
                (item, size) = (item.without_message(), 0);
            }
        }
        if let Some(held) = items.held.as_mut().filter(|_| item.is_live()) {
            held.bytes += cost(size);
            held.items.push_back(Waiting { item, size, parts });
            return PushOutcome::Kept;
        }
        let is_first = items.queue.is_empty() || item.is_returned() && items.returned == 0;
        items.returned += usize::from(item.is_returned());
        items.queue.push_back(Waiting { item, size, parts });
        match holds {
            Some(true) => items.held = Some(Box::default()),
            Some(false) => items.release_held(),
            None => {}
        }
        items.ends += usize::from(is_end);
        drop(items);
        if is_first || is_end {
            was_empty();
        }
        PushOutcome::Kept
    }

    pub(crate) fn wake(&self) {
        self.arrived.raise();
    }

    /// Moves the first items into `into`: all, or about [`TAKEN`] bytes.
    pub(crate) fn take(&self, into: &mut VecDeque<MailboxItem>) {
        let mut items = self.items.lock();
        let routed = || MailboxItem::Packet { packet: ServerPacket::Routed, message: None };
        into.extend(std::iter::repeat_with(routed).take(std::mem::take(&mut items.routed)));
        let mut taken = 0;
        while taken < TAKEN
            && let Some(Waiting { item, size, parts }) = items.queue.pop_front()
        {
            drop(parts);
            let cost = cost(size);
            taken += cost;
            if item.is_qos0() {
                items.qos0 -= 1;
                items.joined -= item.packet_count() - 1;
                items.qos0_bytes -= cost;
            } else {
                items.kept_bytes = items.kept_bytes.saturating_sub(size);
            }
            items.ends -= usize::from(item.is_end());
            items.returned -= usize::from(item.is_returned());
            into.push_back(item);
        }
        if !items.queue.is_empty() {
            return self.arrived.raise();
        }
        // `clear` resets the empty ring buffer to its first slot, which is still in the CPU cache.
        items.queue.clear();
        let kept = if items.queue.capacity() <= FIRST_CAPACITY { 0 } else { ROOM };
        items.queue.shrink_to(kept);
    }

    /// Returns and resets the number of pending [`ServerPacket::Routed`] confirmations. Also returns whether a request to close is queued.
    pub(crate) fn take_urgent(&self) -> (usize, bool) {
        let mut items = self.items.lock();
        (std::mem::take(&mut items.routed), items.ends > 0)
    }

    /// Takes the messages that have come back for lack of room, ahead of the packets that wait. Until the connection has them, no account
    /// covers their bytes, and it goes on proposing more.
    pub(crate) fn take_returned(&self, into: &mut Vec<MailboxItem>) {
        let mut items = self.items.lock();
        if std::mem::take(&mut items.returned) == 0 {
            return;
        }
        for waiting in std::mem::take(&mut items.queue) {
            if waiting.item.is_returned() {
                into.push(waiting.item);
            } else {
                items.queue.push_back(waiting);
            }
        }
    }

    /// Takes the first item that ends the connection, and leaves the others.
    pub(crate) fn take_end(&self) -> Option<MailboxItem> {
        let mut items = self.items.lock();
        let index = items.queue.iter().position(|waiting| waiting.item.is_end())?;
        items.ends -= 1;
        items.queue.remove(index).map(|waiting| waiting.item)
    }

    /// Waits until there may be items.
    pub(crate) fn arrived(&self) -> impl Future<Output = ()> + Send {
        self.arrived.wait()
    }
}

impl MailboxItems {
    fn len(&self) -> usize {
        self.queue.len() + self.held.as_ref().map_or(0, |held| held.items.len())
    }

    fn has_room_to_pass(&self) -> bool {
        self.held.as_ref().is_some_and(|held| self.qos0_bytes - held.bytes < PASSING)
    }

    fn release_held(&mut self) {
        if let Some(mut held) = self.held.take() {
            self.queue.append(&mut held.items);
        }
    }
}

#[cfg(test)]
mod tests;

//! Holds packets for one connection until its task takes them.
//!
//! ```text
//!   apply, QoS 0 of this node and of peers ──► push, never waits ──► mailbox ──► take, when the socket has room ──► task
//! ```
//! Packets of QoS 1 and 2, answers and the end always fit: the windows of both sides bound them (invariant 13). Only QoS 0 can find the
//! mailbox full; the newest message is dropped and counted. `qos0_backlog.rs` limits QoS 0 in bytes.
//!
//! Windows count messages, not bytes. So beyond some bytes a mailbox keeps only the names of messages at QoS 1 and 2. The store has them
//! until they are acknowledged, and may move them to disk.
//!
//! Two kinds of items are urgent, and do not wait for a slow client: the end of its connection, and the notice that one of its QoS 0
//! messages is routed.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use parking_lot::Mutex;
use quartet_broker::{CloseReason, LogIndex, Message, MessageHandle, ServerPacket};
use quartet_connection::{Config, Connection, StopReason};
use quartet_edge::limits::payloads::{Charge, LARGE};
use quartet_packet::Utf8String;

use crate::finish::FinishHandle;
use crate::qos0_backlog::{Qos0Backlog, SHARE};
use crate::revoked::Proofs;
use crate::signal::Signal;

/// Bytes that are taken at once, some hundred small items. The connection task holds them and they are not counted any more.
const TAKEN: usize = 64 << 10;

/// Most bytes of messages at QoS 1 and 2 that a client's mailbox holds itself: a window of small ones.
const KEPT: usize = 128 << 10;

/// The same for a link: some batches.
const KEPT_FOR_LINK: usize = 8 << 20;

/// What the allocator adds to a message: the blocks of the message and of its bytes, and their reference counts.
const BLOCKS: usize = 96;

/// Items that an empty mailbox keeps room for.
const ROOM: usize = 256;

/// The capacity that a list gets with its first item. A quiet client never needs more, and gives even that back.
pub(super) const FIRST_CAPACITY: usize = 4;

/// The most PUBLISH packets of QoS 1 and 2 in flight to one connection: all packet identifiers, whatever the settings and the client allow.
const WINDOW: usize = 65_535;

/// One item for the connection task.
#[derive(Debug)]
pub(crate) enum MailboxItem {
    /// A packet to write.
    Packet { packet: ServerPacket, message: Option<Arc<Message>> },
    /// A PUBLISH to write, whose message has to be fetched first. Without `in_memory` it is on disk.
    Stored { packet: ServerPacket, handle: MessageHandle, in_memory: Option<Weak<Message>> },
    /// The replicated state ends the connection.
    Close(CloseReason),
    /// The node ends the connection.
    Stop(StopReason),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PushOutcome {
    /// The item is in the mailbox.
    Kept,
    /// A QoS 0 message was dropped: the mailbox is full.
    Full,
    /// More items than can be owed: a fault of this server. The connection ends; its session keeps everything.
    Overflowed,
}

/// The part of the backlog that a message has reserved, for the next mailbox that gets the same message.
#[derive(Debug, Default)]
pub(crate) struct MessageReservation(Option<(Arc<Message>, Arc<Charge>)>);

/// The items of one connection, in the order of the log.
#[derive(Debug)]
pub struct Mailbox {
    /// The last entry with an item for this connection.
    entry: AtomicU64,
    items: Mutex<MailboxItems>,
    arrived: Signal,
    /// Used by other connections of the same client.
    pub(crate) finish: Arc<FinishHandle>,
    pub(super) proofs: Proofs,
    /// The most items other than QoS 0.
    capacity: usize,
    /// For operators: the client's id, its address and the time of its CONNACK.
    pub(super) client: OnceLock<(Utf8String, SocketAddr, Instant)>,
    /// The connection was made before cluster version 4, so the log lacks its address.
    pub(super) lacks_login: AtomicBool,
    /// For operators: the socket takes no more bytes.
    pub(super) blocked: AtomicBool,
    /// An operator waits for a report of this connection (`reports.rs`).
    pub(super) wants_report: AtomicBool,
}

/// A connection, for operators.
pub struct ConnectionView<'a> {
    /// The client's id.
    pub client_id: &'a str,
    /// The client's network address.
    pub address: SocketAddr,
    /// The time of its CONNACK.
    pub since: Instant,
    /// Whether the log lacks its address, as before cluster version 4.
    pub lacks_login: bool,
    /// Whether its socket takes no more bytes.
    pub blocked: bool,
    /// The packets that wait in its mailbox.
    pub unsent_packets: usize,
    /// The QoS 0 messages that did not fit there.
    pub dropped: u64,
}

#[derive(Debug, Default)]
struct MailboxItems {
    queue: VecDeque<Waiting>,
    qos0: usize,
    /// The memory of the QoS 0 items.
    qos0_bytes: usize,
    /// The bytes of the other messages that the items hold.
    kept_bytes: usize,
    /// QoS 0 messages that did not fit.
    dropped: u64,
    overflowed: bool,
    /// [`ServerPacket::Routed`] items. Their order does not matter, so they are only counted.
    routed: usize,
    /// The items in `queue` that end the connection.
    ends: usize,
}

#[derive(Debug)]
struct Waiting {
    item: MailboxItem,
    /// The size of its message. Reading that from the message would keep the lock through a cache miss.
    size: usize,
    /// Reserved beyond the connection's own share: for this item, and for its message, which other mailboxes may share.
    parts: Option<(Charge, Option<Arc<Charge>>)>,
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
            lacks_login: AtomicBool::new(false),
            blocked: AtomicBool::new(false),
            wants_report: AtomicBool::new(false),
        }
    }

    /// The mailbox's connection, if that is an accepted client.
    pub fn view(&self) -> Option<ConnectionView<'_>> {
        let ((client_id, address, since), items) = (self.client.get()?, self.items.lock());
        Some(ConnectionView {
            client_id: client_id.as_str(),
            address: *address,
            since: *since,
            lacks_login: self.lacks_login.load(Ordering::Relaxed),
            blocked: self.blocked.load(Ordering::Relaxed),
            unsent_packets: items.queue.len(),
            dropped: items.dropped,
        })
    }

    /// Notes the entry whose item follows.
    pub(crate) fn follows(&self, entry: LogIndex) {
        // The lock of the items publishes this value to readers of the item.
        self.entry.store(entry.0, Ordering::Relaxed);
    }

    /// The last entry with an item for this connection.
    pub(crate) fn entry(&self) -> LogIndex {
        LogIndex(self.entry.load(Ordering::Relaxed))
    }

    /// Adds an item; never waits. `reservation` is passed on to the next mailbox that gets the same message.
    pub(crate) fn push(
        &self,
        item: MailboxItem,
        backlog: &Arc<Qos0Backlog>,
        reservation: &mut MessageReservation,
    ) -> PushOutcome {
        self.push_without_waking(item, backlog, reservation, || self.wake())
    }

    /// Like [`push`](Self::push), where more items follow. If it calls `was_empty`, the caller must [`wake`](Self::wake) the task after them.
    pub(crate) fn push_without_waking(
        &self,
        mut item: MailboxItem,
        backlog: &Arc<Qos0Backlog>,
        reservation: &mut MessageReservation,
        was_empty: impl FnOnce(),
    ) -> PushOutcome {
        let mut size = item.message().map_or(0, |message| message.size() as usize);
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
        let (mut parts, is_end) = (None, item.is_end());
        if item.is_qos0() {
            let cost = cost(size);
            if items.qos0_bytes + cost > SHARE {
                if !backlog.admits(items.qos0_bytes, cost) {
                    items.dropped += 1;
                    return PushOutcome::Full;
                }
                parts = Some((backlog.part(size_of::<Waiting>()), reservation.part(&item, backlog)));
            }
            items.qos0 += 1;
            items.qos0_bytes += cost;
        } else if items.queue.len() - items.qos0 >= self.capacity {
            (items.overflowed, items.ends) = (true, 1);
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
        items.queue.push_back(Waiting { item, size, parts });
        items.ends += usize::from(is_end);
        let first = items.queue.len() == 1;
        drop(items);
        if first || is_end {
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
                items.qos0_bytes -= cost;
            } else {
                items.kept_bytes = items.kept_bytes.saturating_sub(size);
            }
            items.ends -= usize::from(item.is_end());
            into.push_back(item);
        }
        if !items.queue.is_empty() {
            return self.arrived.raise();
        }
        // The ring begins at its first place again, which is still in the processor's cache.
        items.queue.clear();
        let kept = if items.queue.capacity() <= FIRST_CAPACITY { 0 } else { ROOM };
        items.queue.shrink_to(kept);
    }

    /// Takes the number of [`ServerPacket::Routed`] items, and says whether the end of the connection waits here.
    pub(crate) fn take_urgent(&self) -> (usize, bool) {
        let mut items = self.items.lock();
        (std::mem::take(&mut items.routed), items.ends > 0)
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

impl MailboxItem {
    pub(crate) fn is_end(&self) -> bool {
        matches!(self, Self::Close(_) | Self::Stop(_))
    }

    pub(crate) fn is_routed(&self) -> bool {
        matches!(self, Self::Packet { packet: ServerPacket::Routed, .. })
    }

    pub(crate) fn without_message(self) -> Self {
        match self {
            Self::Packet { packet, message: Some(message) } if let Some(handle) = packet.handle() => {
                Self::Stored { packet, handle, in_memory: Some(Arc::downgrade(&message)) }
            }
            other => other,
        }
    }

    /// Whether the item may be dropped.
    fn is_qos0(&self) -> bool {
        match self {
            Self::Packet { packet, .. } | Self::Stored { packet, .. } => {
                matches!(packet, ServerPacket::Publish { packet_id: None, .. })
            }
            Self::Close(_) | Self::Stop(_) => false,
        }
    }

    pub(crate) fn message(&self) -> Option<&Arc<Message>> {
        match self {
            Self::Packet { message, .. } => message.as_ref(),
            Self::Stored { .. } | Self::Close(_) | Self::Stop(_) => None,
        }
    }
}

impl MessageReservation {
    /// The reservation for the item's message, made at the first call.
    fn part(&mut self, item: &MailboxItem, backlog: &Arc<Qos0Backlog>) -> Option<Arc<Charge>> {
        let message = item.message()?;
        match &self.0 {
            Some((paid, part)) if Arc::ptr_eq(paid, message) => Some(Arc::clone(part)),
            _ => {
                let part = Arc::new(backlog.part(message_cost(message.size() as usize)));
                self.0 = Some((Arc::clone(message), Arc::clone(&part)));
                Some(part)
            }
        }
    }
}

/// The memory of an item whose message has this size; 0 if it has none.
fn cost(size: usize) -> usize {
    size_of::<Waiting>() + if size > 0 { message_cost(size) } else { 0 }
}

fn message_cost(size: usize) -> usize {
    size_of::<Message>() + BLOCKS + size
}

#[cfg(test)]
mod tests {
    use quartet_packet::{PacketId, PublishProperties, QoS, ReasonCode, Topic};

    use super::*;

    fn qos0(size: usize) -> MailboxItem {
        let message = Message {
            topic: Topic::try_from("t").expect("a topic"),
            qos: QoS::AtMostOnce,
            retain: false,
            message_expiry: None,
            properties: PublishProperties::default(),
            payload: vec![0; size].into(),
            published_by: None,
            id: None,
        };
        let packet = ServerPacket::Publish {
            size: 0,
            label: quartet_broker::Label::None,
            handle: MessageHandle(0),
            packet_id: None,
            qos: QoS::AtMostOnce,
            dup: false,
            retain: false,
            message_expiry: None,
            subscription_identifiers: Vec::new(),
        };
        MailboxItem::Packet { packet, message: Some(Arc::new(message)) }
    }

    fn answer(id: u16) -> MailboxItem {
        let id = PacketId::new(id).expect("not 0");
        MailboxItem::Packet { packet: ServerPacket::PubAck(id, ReasonCode::Success), message: None }
    }

    fn push(mailbox: &Mailbox, item: MailboxItem) -> PushOutcome {
        mailbox.push(item, &Qos0Backlog::new(64 << 20), &mut MessageReservation::default())
    }

    #[test]
    fn a_burst_of_small_messages_fits_and_slow_readers_are_bounded() {
        let (mailbox, backlog) = (Mailbox::new(&Config::default()), Qos0Backlog::new(1 << 30));
        let mut kept = 0;
        while mailbox.push(qos0(8), &backlog, &mut MessageReservation::default()) == PushOutcome::Kept {
            kept += 1;
        }
        assert!((100_000..200_000).contains(&kept), "{kept} small messages");
        assert_eq!(push(&mailbox, answer(1)), PushOutcome::Kept);
        assert_eq!(push(&mailbox, MailboxItem::Close(CloseReason::SessionTakenOver)), PushOutcome::Kept);
        let (mut items, mut taken) = (VecDeque::new(), 0);
        while taken < kept + 2 {
            mailbox.take(&mut items);
            assert!((1..1000).contains(&items.len()), "{} at once", items.len());
            taken += items.drain(..).count();
        }
        assert!(backlog.admits(1, 1 << 20) && mailbox.items.lock().qos0_bytes == 0, "all is given back");
    }

    #[test]
    fn a_message_for_many_takes_its_part_once() {
        let backlog = Qos0Backlog::new(3 << 20);
        let (mailboxes, mut reservation) =
            ([(); 10].map(|()| Mailbox::new(&Config::default())), MessageReservation::default());
        let MailboxItem::Packet { packet, message } = qos0(1 << 20) else { panic!("a packet") };
        for mailbox in &mailboxes {
            let item = MailboxItem::Packet { packet: packet.clone(), message: message.clone() };
            assert_eq!(mailbox.push(item, &backlog, &mut reservation), PushOutcome::Kept);
        }
        drop(reservation);
        assert!(backlog.admits(1, 1 << 20));
        let mut items = VecDeque::new();
        mailboxes.iter().for_each(|mailbox| mailbox.take(&mut items));
        assert!(backlog.admits(1, (3 << 20) - 1), "the last that takes it gives its part back");
    }

    #[test]
    fn a_window_of_messages_is_not_kept_in_memory() {
        for (size, expected) in [(LARGE, 0), (1023, KEPT / 1024)] {
            let mailbox = Mailbox::new(&Config::default());
            let push_one = |id| {
                let mut item = qos0(size);
                if let MailboxItem::Packet { packet: ServerPacket::Publish { packet_id, .. }, .. } = &mut item
                {
                    *packet_id = PacketId::new(id);
                }
                let message = Arc::downgrade(item.message().expect("a message"));
                assert_eq!(push(&mailbox, item), PushOutcome::Kept);
                message
            };
            assert_eq!(
                (1..1000).map(push_one).filter(|message| message.strong_count() > 0).count(),
                expected
            );
        }
    }

    #[test]
    fn qos_0_is_bounded_in_bytes() {
        let mailbox = Mailbox::new(&Config::default());
        assert_eq!(push(&mailbox, qos0(80 << 20)), PushOutcome::Kept, "one always fits");
        assert_eq!(push(&mailbox, qos0(1)), PushOutcome::Full);
    }

    #[tokio::test]
    async fn what_is_left_is_announced() {
        let mailbox = Mailbox::new(&Config::default());
        for _ in 0..3 {
            push(&mailbox, qos0(TAKEN));
        }
        for _ in 0..3 {
            mailbox.arrived().await;
            let mut items = VecDeque::new();
            mailbox.take(&mut items);
            assert_eq!(items.len(), 1);
        }
    }

    #[test]
    fn urgent_items_do_not_wait_behind_packets() {
        let (mailbox, mut items) = (Mailbox::new(&Config::default()), VecDeque::new());
        let routed = || MailboxItem::Packet { packet: ServerPacket::Routed, message: None };
        push(&mailbox, MailboxItem::Stop(StopReason::NotServing));
        mailbox.take(&mut items);
        for item in [answer(1), routed(), routed()] {
            push(&mailbox, item);
        }
        assert_eq!(mailbox.take_urgent(), (2, false), "an end that was taken counts no more");
        push(&mailbox, MailboxItem::Close(CloseReason::SessionTakenOver));
        assert_eq!(mailbox.take_urgent(), (0, true));
        assert!(matches!(mailbox.take_end(), Some(MailboxItem::Close(_))));
        assert_eq!((mailbox.take_urgent(), mailbox.items.lock().queue.len()), ((0, false), 1));
    }

    #[test]
    fn more_than_can_be_owed_ends_the_connection() {
        let mailbox = Mailbox::new(&Config::default());
        let mut kept = 0;
        while push(&mailbox, answer(1)) == PushOutcome::Kept {
            kept += 1;
        }
        assert_eq!(kept, mailbox.capacity);
        let mut items = VecDeque::new();
        mailbox.take(&mut items);
        assert!(matches!(items.make_contiguous(), [MailboxItem::Stop(StopReason::SlowPeer)]));
        assert_eq!(push(&mailbox, answer(1)), PushOutcome::Overflowed);
    }
}

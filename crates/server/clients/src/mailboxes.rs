//! The mailboxes of all connections on this node, by the connection's serial number. A mailbox is the queue of packets that wait for one
//! connection's task.
//!
//! When a log entry is applied, `deliver_entry` puts its packets into the mailboxes and wakes their tasks. The other functions add what
//! does not come from the log: direct QoS 0 messages, and orders to stop.
//!
//! A CONNACK can arrive for a connection that no longer exists, because installing a snapshot closed it while its CONNECT was pending. Its
//! session must still be disconnected, so it is sent to the channel of [`OrphanedSession`]s.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use quartet_broker::{LogIndex, PagedMap, ServerPacket, SessionSlot};
use quartet_connection::StopReason;
use tokio::sync::mpsc;

use crate::finish::FinishHandle;
use crate::mailbox::{Mailbox, MailboxItem, MessageReservation, PushOutcome};
use crate::qos0_backlog::{self, Qos0Backlog};
use crate::reports::ReportRequests;
use quartet_edge::limits::memory::MemoryMark;
use quartet_metrics::{MessageDropped, Metrics};

/// Maximum number of orphaned sessions waiting to be disconnected. They arise only when installing a snapshot closes connections, at most
/// one per connection. Further ones are counted, and stay attached until their client reconnects or this run of the node ends.
const MAX_ORPHANED: usize = 4096;

/// A session that was given to a connection which no longer exists.
#[derive(Clone, Copy, Debug)]
pub struct OrphanedSession {
    /// The serial number of the connection that no longer exists.
    pub serial: u64,
    /// The session that must be disconnected.
    pub session: SessionSlot,
}

/// Maps each connection's serial number to its mailbox.
#[derive(Debug)]
pub struct Mailboxes {
    by_serial: RwLock<PagedMap<u64, Arc<Mailbox>>>,
    /// The memory budget for QoS 0 messages in all mailboxes. `set_memory_budget` sets it before clients connect.
    backlog: OnceLock<Arc<Qos0Backlog>>,
    /// Locked while one log entry's items are put into mailboxes. `performed` is the index of the last entry for which that is complete.
    performing: Mutex<()>,
    performed: AtomicU64,
    orphaned: mpsc::Sender<OrphanedSession>,
    metrics: Arc<Metrics>,
    pub(crate) report_requests: ReportRequests,
}

impl Mailboxes {
    /// Creates an empty table, and the receiver of orphaned sessions.
    pub fn new(metrics: Arc<Metrics>) -> (Self, mpsc::Receiver<OrphanedSession>) {
        let (orphaned, receiver) = mpsc::channel(MAX_ORPHANED);
        let mailboxes = Self {
            by_serial: RwLock::default(),
            backlog: OnceLock::new(),
            performing: Mutex::default(),
            performed: AtomicU64::new(0),
            orphaned,
            metrics,
            report_requests: ReportRequests::default(),
        };
        (mailboxes, receiver)
    }

    /// Sets the total memory budget for messages in mailboxes, from the node's memory limit.
    pub(crate) fn set_memory_budget(&self, memory: &MemoryMark) {
        self.backlog.get_or_init(|| Qos0Backlog::within(Arc::clone(&memory.payloads), memory.backlog()));
    }

    fn qos0_budget(&self) -> &Arc<Qos0Backlog> {
        self.backlog.get_or_init(|| Qos0Backlog::new(qos0_backlog::MOST))
    }

    /// Returns the index of the last log entry with an item for this mailbox, after blocking until that entry's items are in all mailboxes.
    /// A publisher may get its acknowledgement before thousands of subscribers have the message, and its next message must not overtake it.
    pub(crate) fn wait_for_last_entry_delivery(&self, mailbox: &Mailbox) -> LogIndex {
        let entry = mailbox.entry();
        if self.performed.load(Ordering::Acquire) < entry.0 {
            drop(self.performing.lock());
        }
        entry
    }

    pub(crate) fn insert(&self, serial: u64, mailbox: Arc<Mailbox>) {
        self.by_serial.write().insert(serial, mailbox);
    }

    pub(crate) fn remove(&self, serial: u64) {
        self.by_serial.write().remove(&serial);
    }

    /// Stops all connections that exist now.
    pub fn stop_all(&self, stop: StopReason) {
        for mailbox in self.by_serial.read().values() {
            self.push(mailbox, MailboxItem::Stop(stop), &mut MessageReservation::default());
        }
    }

    /// The mailboxes of all connections.
    pub fn all(&self) -> Vec<Arc<Mailbox>> {
        self.by_serial.read().values().cloned().collect()
    }

    /// The mailbox of one connection.
    pub fn get(&self, serial: u64) -> Option<Arc<Mailbox>> {
        self.by_serial.read().get(&serial).cloned()
    }

    /// The serials of all connections.
    pub fn serials(&self) -> Vec<u64> {
        self.by_serial.read().iter().map(|(serial, _)| *serial).collect()
    }

    /// Stops the connections with these serials.
    pub fn stop(&self, serials: &[u64], stop: StopReason) {
        self.send(serials.iter().map(|serial| (*serial, MailboxItem::Stop(stop))));
    }

    /// Lets these connections finish their open handshakes, and then end. Those without a CONNACK are stopped.
    pub fn wind_down(&self, serials: &[u64]) {
        for mailbox in serials.iter().filter_map(|serial| self.get(*serial)) {
            if mailbox.client.get().is_some() {
                mailbox.wants_wind_down.store(true, Ordering::Relaxed);
                mailbox.wake();
            } else {
                self.push(
                    &mailbox,
                    MailboxItem::Stop(StopReason::ServerStopping),
                    &mut MessageReservation::default(),
                );
            }
        }
    }

    /// Stops the connections for which `test` is true. The table is not locked while `test` runs.
    pub fn stop_where(&self, stop: StopReason, test: impl Fn(&Mailbox) -> bool) {
        for mailbox in self.all().iter().filter(|mailbox| test(mailbox)) {
            self.push(mailbox, MailboxItem::Stop(stop), &mut MessageReservation::default());
        }
    }

    /// Returns the handle for draining a connection's input before a takeover, or `None` if the connection no longer exists.
    pub(crate) fn drain_handle_of(&self, serial: u64) -> Option<Arc<FinishHandle>> {
        self.by_serial.read().get(&serial).map(|mailbox| Arc::clone(&mailbox.finish))
    }

    /// Puts items that do not come from the Raft log into the mailboxes with the given serial numbers.
    pub(crate) fn send(&self, items: impl IntoIterator<Item = (u64, MailboxItem)>) {
        let by_serial = self.by_serial.read();
        let mut reservation = MessageReservation::default();
        for (serial, item) in items {
            if let Some(mailbox) = by_serial.get(&serial) {
                self.push(mailbox, item, &mut reservation);
            }
        }
    }

    /// Puts the items of an applied log entry into their mailboxes. A CONNACK for an unknown connection is reported as an
    /// `OrphanedSession`.
    pub(crate) fn deliver_entry(&self, entry: LogIndex, items: impl IntoIterator<Item = (u64, MailboxItem)>) {
        let performing = self.performing.lock();
        let by_serial = self.by_serial.read();
        let mut reservation = MessageReservation::default();
        // Wake the tasks only at the end, so that each can send all its packets from this entry in one write.
        let mut filled = Vec::new();
        for (serial, item) in items {
            let Some(mailbox) = by_serial.get(&serial) else {
                self.report_orphan_if_connack(serial, item);
                continue;
            };
            mailbox.follows(entry);
            let mut push = |item| {
                let outcome = mailbox
                    .push_without_waking(item, self.qos0_budget(), &mut reservation, || filled.push(mailbox));
                self.count_drop_or_overflow(outcome, 1);
            };
            if let MailboxItem::Packet { packet, .. } = &item {
                if matches!(packet, ServerPacket::ConnAck { .. }) {
                    mailbox.finish.connected(entry);
                }
                if packet.opens_route() && mailbox.is_of_client() {
                    push(MailboxItem::AwaitRoutes(entry));
                }
            }
            push(item);
        }
        self.performed.store(entry.0, Ordering::Release);
        drop(performing);
        for mailbox in filled {
            mailbox.wake();
        }
    }

    fn push(&self, mailbox: &Mailbox, item: MailboxItem, reservation: &mut MessageReservation) {
        let packets = item.packet_count() as u64;
        self.count_drop_or_overflow(mailbox.push(item, self.qos0_budget(), reservation), packets);
    }

    fn count_drop_or_overflow(&self, outcome: PushOutcome, packets: u64) {
        match outcome {
            PushOutcome::Kept => {}
            PushOutcome::BeyondQuota => self.metrics.dropped_many(MessageDropped::TenantQuota, packets),
            PushOutcome::Full => self.metrics.dropped_many(MessageDropped::MailboxFull, packets),
            PushOutcome::Overflowed => {
                self.metrics.mailbox_overflows.inc();
            }
        }
    }

    fn report_orphan_if_connack(&self, serial: u64, item: MailboxItem) {
        if let MailboxItem::Packet { packet: ServerPacket::ConnAck { session, .. }, .. } = item
            && self.orphaned.try_send(OrphanedSession { serial, session }).is_err()
        {
            self.metrics.orphaned_sessions_dropped.inc();
        }
    }
}

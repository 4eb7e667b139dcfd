//! Handles the items of the mailbox: packets for the client, and the end of the connection.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use quartet_broker::{CloseReason, Message, ServerPacket};
use quartet_connection::{Input, MonotonicTime, Reading, StopReason};
use tokio::time::Instant;

use super::downloading::Download;
use super::fetching::Fetching;
use super::{CountedAs, LAST_WRITE_TIMEOUT, Task};
use crate::mailbox::MailboxItem;
use crate::qos0::live_packet;
use crate::trace::packet_text;
use quartet_edge::limits::payloads::Charge;
use quartet_edge::transport::Transport;

/// How long live QoS 0 messages wait for retained ones that make no progress, behind a backlog or a full window. It outlasts an election.
/// A longer wait would hold up commands, such as the one that cancels the job in that window.
const LONGEST_HOLD: Duration = Duration::from_secs(3);

/// The items that the task has taken from its mailbox, and what they wait for.
#[derive(Default)]
pub(super) struct Taken {
    /// Outgoing packets and close requests that are not processed yet.
    pub(super) items: VecDeque<MailboxItem>,
    /// Caches whether `items` contains a request to end the connection. `None` until `handle_urgent_items` has scanned them.
    has_end: Option<bool>,
    /// If a close request is queued behind unsent packets: the deadline at which those packets are skipped and the connection ends.
    pub(super) ends_at: Option<Instant>,
    /// While the mailbox holds live QoS 0 messages behind retained ones: when it stops doing so, unless another of those is sent.
    pub(super) holds_until: Option<Instant>,
    /// The running disk read of the messages for the first `items`. No item is processed until it finishes.
    pub(super) fetching: Option<Fetching>,
    /// The wait until the other nodes know the client's subscriptions. No item is processed until it ends.
    pub(super) routes: Option<BoxFuture<'static, ()>>,
    /// The memory reservation for the small messages that were read from disk for `items`.
    pub(super) read_ahead: Option<Charge>,
    pub(super) download: Option<Box<Download>>,
    /// Whether the mailbox has signalled new items while the task could not take them.
    pub(super) has_missed_signal: bool,
}

impl Task {
    /// Whether packets must wait: for the client to read, for the disk, or for the other nodes.
    pub(super) fn is_delivery_blocked(&self) -> bool {
        self.outgoing.buffer.is_backed_up() || self.taken.fetching.is_some() || self.taken.routes.is_some()
    }

    pub(super) fn handle_items(&mut self, transport: &mut impl Transport) {
        if self.taken.items.is_empty() {
            // `clear` resets the empty ring buffer to its first slot, which is probably still in the CPU cache.
            self.taken.items.clear();
            self.mailbox.take(&mut self.taken.items);
            self.charge_taken();
            self.taken.has_end = None;
        }
        if self.taken.items.is_empty() {
            return self.connection.set_caught_up();
        }
        self.outgoing.buffer.set_limit(self.context.memory.payloads.read_ahead());
        let now = self.context.instant(Instant::now());
        while self.connection.disconnect_reason().is_none() && !self.is_delivery_blocked() {
            let Some(item) = self.next_item() else { break };
            if let MailboxItem::Packet { packet: ServerPacket::ConnAck { .. }, .. } = &item
                && self.connection.reading() == Reading::Ahead
            {
                self.connecting = None;
                if self.note_close_and_check_nothing_left(transport) {
                    self.input(Input::PeerClosed);
                }
            }
            if matches!(item, MailboxItem::Close(CloseReason::Superseded)) {
                // What becomes of the connection depends on whether the client has sent more.
                self.note_close_and_check_nothing_left(transport);
            }
            self.open(now, item);
        }
        self.taken.read_ahead.take_if(|_| self.taken.items.is_empty());
        self.connection.flush(&mut self.outputs);
        self.carry_out(None);
    }

    /// Handles the mailbox items that must not wait behind blocked packets: confirmations of routed QoS 0 messages, messages that have
    /// come back, and requests to end the connection.
    pub(super) fn handle_urgent_items(&mut self) {
        let (mut routed, mut is_ending) = self.mailbox.take_urgent();
        let mut returned = Vec::new();
        is_ending |= *self.taken.has_end.get_or_insert_with(|| {
            let taken = self.taken.items.len();
            self.taken.items.retain(|item| !item.is_routed());
            routed += taken - self.taken.items.len();
            if self.taken.items.iter().any(MailboxItem::is_returned) {
                let (back, others): (VecDeque<_>, _) =
                    self.taken.items.drain(..).partition(MailboxItem::is_returned);
                returned.extend(back);
                self.taken.items = others;
            }
            self.taken.items.iter().any(MailboxItem::is_end)
        });
        self.mailbox.take_returned(&mut returned);
        if !returned.is_empty() {
            let now = self.context.instant(Instant::now());
            for item in returned {
                self.open(now, item);
            }
            self.connection.flush(&mut self.outputs);
            self.carry_out(None);
        }
        for _ in 0..routed {
            self.input(Input::Delivered { packet: ServerPacket::Routed, message: None });
        }
        if is_ending {
            self.taken.ends_at.get_or_insert_with(|| Instant::now() + LAST_WRITE_TIMEOUT);
        }
    }

    /// Lets held QoS 0 messages go if the retained ones are stuck. They are not while the client is still reading earlier packets.
    pub(super) fn end_long_hold(&mut self, now: Instant) {
        if self.taken.holds_until.take_if(|until| now >= *until).is_none() {
            return;
        }
        if self.is_delivery_blocked() {
            self.taken.holds_until = Some(now + LONGEST_HOLD);
        } else {
            self.mailbox.release_held();
        }
    }

    #[cold]
    pub(super) fn wind_down(&mut self) {
        self.mailbox.wants_wind_down.store(false, Ordering::Relaxed);
        let config = self.context.reloadable();
        self.input(Input::WindDown {
            timeout: config.wind_down_timeout(),
            server_reference: config.server_reference.as_ref(),
        });
    }

    /// Handles a queued close request now, skipping the packets ahead of it. The session keeps the skipped QoS 1 and 2 messages.
    pub(super) fn skip_to_end(&mut self) {
        let taken = self
            .taken
            .items
            .iter()
            .position(MailboxItem::is_end)
            .and_then(|index| self.taken.items.remove(index));
        if let Some(end) = taken.or_else(|| self.mailbox.take_end()) {
            self.open(self.context.instant(Instant::now()), end);
        }
    }

    /// Passes a packet to the connection, unless the client may not receive its message.
    fn send(&mut self, now: MonotonicTime, packet: ServerPacket, message: Option<&Message>) {
        if let ServerPacket::ConnAck { session, .. } = &packet {
            self.session = Some(*session);
            // Refresh the cluster version: the node may have read the CONNECT before it had replayed its log.
            self.connection.set_facts(self.context.facts());
        }
        let holds = match packet {
            ServerPacket::AwaitsRetained(awaits) => Some(awaits),
            ServerPacket::Publish { retain: true, .. } => self.taken.holds_until.map(|_| true),
            _ => None,
        };
        if let Some(holds) = holds {
            self.taken.holds_until = holds.then(|| self.context.at(now) + LONGEST_HOLD);
        }
        let bytes = message.map_or(0, Message::size);
        let cleared = match message.map(|message| self.let_out(&packet, message)).transpose() {
            Ok(cleared) => cleared,
            Err(_) => {
                self.timing.count_in_windows(&packet, bytes, now);
                return self.input(Input::Withheld(packet));
            }
        };

        self.timing.note_packet(&packet, bytes, now, &self.context.metrics.handshakes);
        self.count_denied(&packet);
        self.report_answer(&packet);
        self.trace(|| packet_text::of_packet(&packet, message, self.connection.client_version()));
        self.connection.deliver(now, packet, cleared, &mut self.outputs);
        if !self.outputs.is_empty() || self.counted != CountedAs::Client {
            self.carry_out(None);
        }
    }

    pub(super) fn open(&mut self, now: MonotonicTime, item: MailboxItem) {
        match item {
            MailboxItem::Packet { packet, message } => self.send(now, packet, message.as_deref()),
            MailboxItem::Run { run, subscription_identifiers } => {
                for message in run.messages() {
                    self.send(now, live_packet(message, &subscription_identifiers), Some(message));
                }
            }
            // On an open socket, `next_item` has already turned a `Stored` item into a `Packet` with its message.
            MailboxItem::Stored { packet, .. } => self.input(Input::Delivered { packet, message: None }),
            // A client that has gone needs no route.
            MailboxItem::AwaitRoutes(_) if self.connection.has_client_left_before_connack() => {}
            MailboxItem::AwaitRoutes(entry) => {
                let mut wait = self.context.replica.wait_for_routes(entry).boxed();
                self.taken.routes = (&mut wait).now_or_never().is_none().then_some(wait);
            }
            MailboxItem::Close(CloseReason::Superseded) if self.connecting.is_some() => self.superseded(),
            MailboxItem::Close(reason) => {
                self.session = None;
                self.count_closed(reason);
                if let (CloseReason::SessionTakenOver, Some(id)) = (reason, self.connection.client_id()) {
                    self.context.connect_limiter.taken_over(id.as_bytes(), std::time::Instant::now());
                }
                self.input(Input::Closed(reason));
            }
            MailboxItem::Stop(stop) => {
                if stop == StopReason::BootEnded {
                    self.session = None;
                }
                match self.context.reloadable().server_reference.clone() {
                    Some(reference) if stop == StopReason::ServerStopping => {
                        self.input(Input::UseAnother(&reference))
                    }
                    Some(_) | None => self.input(Input::Stop(stop)),
                }
            }
        }
    }
}

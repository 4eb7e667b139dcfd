//! The sending side of QoS 1 and 2: a queue, and the window of messages in flight.
//!
//! ```text
//!               free slot in the window: choose an identifier, first send
//!   queue ──────────────────────┬──────────────────────────────────────┐
//!     │ expired: dropped        ▼ QoS 1                                ▼ QoS 2
//!     ▼                   AwaitingPubAck                         AwaitingPubRec ── PUBREC ≥ 0x80 ──► done
//!    gone                       │ PUBACK                               │ PUBREC: PUBREL leaves
//!                               ▼                                      ▼
//!                              done                              AwaitingPubComp ◄─┐ PUBREC again: PUBREL again
//!                                                                      │        └──┘
//!                                                                      ▼ PUBCOMP
//!                                                                     done
//!   from any of the three: Discard (the front end could not deliver it), Withheld (the ACL denies it) ──► done
//! ```
//!
//! A completed handshake frees its identifier and its window slot, and the next message is sent. An acknowledgement of the wrong type never
//! advances a handshake. Identifiers are chosen inside `apply`. They ascend from 1 to 65,535, wrap around, and skip those in use.
//!
//! After a reconnect, each unacknowledged PUBLISH is resent with DUP and the same identifier, in the original order. Every PUBREL is resent
//! at once, because the window must not delay it ([MQTT-4.9.0-3]). Messages that do not fit into the new window are *owed*: they are resent
//! as slots become free, before any new message.
//!
//! `outbound/window.rs` decides whether the window has a free slot, and `outbound/filling.rs` chooses the message for it.
//!
//! QoS 0 messages are queued only if the client is offline, or if earlier QoS 0 messages are still queued. They need no window slot. At the
//! front of the queue they are sent in batches (`outbound/qos0_batch.rs`) and removed.
//!
//! A free slot goes to the message that has waited longest, in the session's queue or in one of its shared groups (`pulls.rs`). Replays of
//! retained messages have positions between the items of the queue (`replays.rs`), and `outbound/replaying.rs` sends them.

pub(crate) mod acknowledgements;
pub(crate) mod filling;
pub(crate) mod freeing;
mod inherited;
mod past;
mod qos0_batch;
mod replaying;
pub(crate) mod window;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::num::NonZeroU16;

use quartet_packet::{PacketId, QoS, ReasonCode, TopicFilter};

use crate::receivers::groups::group::GroupSource;
use crate::receivers::link::{LINK_WINDOW_BYTES, SEARCH_WINDOW, SEARCH_WINDOW_BYTES};
use crate::receivers::queue::{ExpiryChange, Queue, QueueItem};
use crate::receivers::session::cursors::Cursors;
use crate::receivers::session::inflight::{HeldMessages, Inflight, InflightMessage};
use crate::receivers::session::outbound::freeing::FreeingAnswers;
use crate::receivers::session::outbound::window::{WindowLimits, WindowTerms};
use crate::receivers::session::replays::Replays;
use crate::values::backlog::Backlog;
use crate::values::collections::lazy_box::{Empty, LazyBox};
use crate::values::collections::paged_map::PagedMap;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::{Delivery, LinkDelivery};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::faults::{FaultKind, Faults};
use crate::values::timestamp::Timestamp;

/// The sending half of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outbound {
    /// The size of the send window: the maximum number of unacknowledged messages on the current connection.
    pub(crate) window: u16,
    pub(crate) window_limits: WindowLimits,
    /// The number of QoS 2 handshakes whose PUBCOMP arrived on a later connection than their PUBREC.
    pub(crate) resumed_handshakes: u32,
    /// The identifier to try next.
    pub(crate) next_packet_id: PacketId,
    /// After a restore from a backup or a similar loss of state, the client may hold packet identifiers that we do not know of. This is how
    /// many identifiers must still be cleared with a PUBREL before their next use (`outbound/freeing.rs`).
    pub(crate) unfreed: u16,
    pub(crate) freeing_answers: FreeingAnswers,
    pub(crate) next_sequence: u64,
    pub(crate) queue: Queue,
    pub(crate) replays: LazyBox<Replays>,
    pub(crate) cursors: Cursors,
    pub(crate) sent: LazyBox<SentMessages>,
    /// Whether the session sends to a link (a bridge to another system) instead of an MQTT client.
    pub(crate) is_link: bool,
    /// The internal inconsistencies that were detected since `Sessions::change` last collected them.
    pub(crate) faults: Faults,
}

/// The messages whose handshakes are open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SentMessages {
    inflight: PagedMap<PacketId, InflightMessage>,
    /// Messages that wait to be sent again, in the original order; derived from `inflight`.
    owed: BTreeMap<u64, PacketId>,
    /// Totals over the messages in `inflight`.
    held: HeldMessages,
    /// After a restore, a PUBREL clears each packet identifier at the client before it is reused. These are the identifiers whose PUBLISH
    /// still waits for the answering PUBCOMP (`outbound/freeing.rs`).
    freeing: LazyBox<BTreeSet<PacketId>>,
    digest: u64,
}

impl Empty for SentMessages {
    const EMPTY: &'static Self = &Self {
        inflight: PagedMap::EMPTY,
        owed: BTreeMap::new(),
        held: HeldMessages::NONE,
        freeing: LazyBox::UNUSED,
        digest: 0,
    };
}

impl Outbound {
    pub(crate) fn new(window: u16) -> Self {
        Self {
            window,
            window_limits: WindowLimits::default(),
            resumed_handshakes: 0,
            next_packet_id: PacketId::MIN,
            unfreed: 0,
            freeing_answers: Default::default(),
            next_sequence: 0,
            queue: Queue::default(),
            replays: LazyBox::default(),
            cursors: Cursors::default(),
            sent: LazyBox::default(),
            is_link: false,
            faults: Faults::default(),
        }
    }

    pub(crate) fn from_rows(
        window: u16,
        next_packet_id: PacketId,
        next_sequence: u64,
        queue: Queue,
        replays: Replays,
        inflight: impl IntoIterator<Item = (PacketId, InflightMessage)>,
    ) -> Self {
        let mut outbound =
            Self { next_packet_id, next_sequence, queue, replays: replays.into(), ..Self::new(window) };
        for (packet_id, message) in inflight {
            outbound.insert_inflight(packet_id, message);
        }
        outbound
    }

    pub(super) fn shrink(&mut self) {
        self.queue.shrink();
        self.replays.shrink();
        self.sent.shrink();
    }

    /// Sends the message if the window has a free slot and no other message waits. Otherwise queues it. QoS 0 messages
    /// are always queued here.
    pub(crate) fn send_or_queue(
        &mut self,
        delivery: Delivery,
        to: Option<ConnectionId>,
        now: Timestamp,
        effects: &mut Effects,
    ) {
        match to {
            Some(to) if delivery.qos > QoS::AtMostOnce && self.can_send_at_once() => {
                self.begin_handshake(delivery, None, to, now, effects)
            }
            Some(_) | None => self.queue.push(self.next_position(), QueueItem::Message(delivery)),
        }
    }

    /// The queue position for a new item. It comes after all queued items, and after the retained or stream messages that new subscriptions
    /// are still to get.
    pub(crate) fn next_position(&self) -> u64 {
        self.queue
            .backlog()
            .map_or(self.queue.positions().end, |backlog| backlog.end)
            .max(self.replays.last_position())
    }

    /// Whether the first replay (of retained or stream messages) can be sent now, because no queued item comes before it.
    pub(crate) fn is_replay_due(&self) -> bool {
        self.replays.is_due(self.front_position())
    }

    /// The position of the first queued item, or `u64::MAX` if the queue is empty.
    pub(crate) fn front_position(&self) -> u64 {
        self.queue.first_position().unwrap_or(u64::MAX)
    }

    /// Removes an expired message from the queue.
    pub(crate) fn remove_queued(&mut self, position: u64) -> Option<QueueItem> {
        self.queue.remove(position)
    }

    /// The updates for the expiry index since the last call. See [`Queue::take_expiries`].
    pub(crate) fn take_expiries(&mut self) -> Vec<ExpiryChange<u64>> {
        self.queue.take_expiries()
    }

    /// The number of PUBRELs that a new connection gets at once.
    pub(crate) fn pending_pubrel_count(&self) -> u32 {
        let mut count = 0;
        for message in self.sent.inflight.values() {
            count += u32::from(message.step == Inflight::AwaitingPubComp);
        }
        count
    }

    /// Resends the unacknowledged messages on a new connection, as far as its window allows. The previous connection
    /// must be detached first.
    pub(crate) fn reset_window_and_resend_unacked(
        &mut self,
        terms: WindowTerms,
        to: ConnectionId,
        now: Timestamp,
        effects: &mut Effects,
    ) {
        let mut order: Vec<(u64, PacketId)> = Vec::with_capacity(self.sent.inflight.len());
        let mut released = 0_u64;
        for (packet_id, message) in self.sent.inflight.iter() {
            order.push((message.sequence, *packet_id));
            released += u64::from(message.step == Inflight::AwaitingPubComp);
        }
        order.sort_unstable();
        self.window = terms.window;
        self.window_limits = WindowLimits::new(terms, released);
        // The window may be smaller than before. PUBRELs do not wait for it.
        let mut free_slots =
            (u64::from(terms.window) + u64::from(self.window_limits.for_resumed)).saturating_sub(released);
        let mut at_qos2 = self.window_limits.at_qos2.map_or(u16::MAX, NonZeroU16::get);
        for (_, packet_id) in order {
            let taken = self.remove_inflight(packet_id);
            let Some(mut message) = self.faults.expect(taken, FaultKind::Identifier) else {
                continue;
            };
            match &message.step {
                Inflight::AwaitingPubComp => {
                    message.is_resumed = terms.notes_resumed;
                    effects.push(send(to, ServerPacket::PubRel(packet_id, ReasonCode::Success)));
                }
                Inflight::AwaitingPubAck(delivery) | Inflight::AwaitingPubRec(delivery) => {
                    if free_slots > 0 && at_qos2 > 0 {
                        free_slots -= 1;
                        at_qos2 -= u16::from(delivery.qos == QoS::ExactlyOnce);
                        effects.send(to, || {
                            self.packet_for_delivery(packet_id, message.sequence, delivery, true, now)
                        });
                    } else {
                        message.owed = true;
                    }
                }
            }
            self.insert_inflight(packet_id, message);
        }
    }

    /// Resets the per-connection state after a disconnect. `reset_window_and_resend_unacked` decides again which resends have to wait for
    /// the next connection's window.
    pub(crate) fn reset_after_disconnect(&mut self) {
        while let Some((_, packet_id)) = self.sent.owed.first_key_value() {
            let packet_id = *packet_id;
            let Some(message) = self.remove_inflight(packet_id) else {
                self.faults.count(FaultKind::Identifier);
                self.sent.owed.pop_first();
                continue;
            };
            self.insert_inflight(packet_id, InflightMessage { owed: false, ..message });
        }
        self.replays.set_writing(false);
        self.window_limits = WindowLimits::default();
        self.freeing_answers.probe = None;
    }

    /// Stops sending retained or stored stream messages for a filter that was unsubscribed. Returns false if none were pending.
    pub(crate) fn end_replay(&mut self, filter: &TopicFilter) -> bool {
        self.cursors.leave(filter);
        self.replays.remove(filter, &mut self.faults)
    }

    /// Records that the connection has written the last batch of QoS 0 messages, so that the next batch can be sent.
    pub(crate) fn note_qos0_batch_written(&mut self) {
        self.replays.set_writing(false);
    }

    /// Whether the next message has to wait until the connection has written the previous batch of QoS 0 messages.
    pub(crate) fn is_blocked_by_qos0_batch(&self) -> bool {
        let is_qos0 = self.queue.front().is_some_and(QueueItem::is_qos0);
        self.replays.is_writing() && (is_qos0 || self.is_replay_due())
    }

    /// Whether QoS 0 messages are queued. New QoS 0 messages must then be queued too, to keep their order.
    pub(crate) fn has_queued_qos0(&self) -> bool {
        self.queue.qos0() > 0 || self.queue.backlog().is_some_and(Backlog::may_hold_qos0)
    }

    pub(crate) fn queue(&self) -> &Queue {
        &self.queue
    }

    pub(crate) fn queue_mut(&mut self) -> &mut Queue {
        &mut self.queue
    }

    /// Restores the next item of the queue from its row.
    pub(crate) fn restore_queue_item(&mut self, position: u64, item: QueueItem) {
        self.queue.restore(position, item);
    }

    pub(crate) fn replays(&self) -> &Replays {
        &self.replays
    }

    pub(crate) fn inflight(&self) -> &PagedMap<PacketId, InflightMessage> {
        &self.sent.inflight
    }

    /// The sequence number of the message in flight with this identifier. Messages are numbered in the order in which they were first sent.
    pub(crate) fn sequence_of(&self, packet_id: PacketId) -> Option<u64> {
        self.sent.inflight.get(&packet_id).map(|message| message.sequence)
    }

    pub(crate) fn pending_resends(&self) -> &BTreeMap<u64, PacketId> {
        &self.sent.owed
    }

    pub(crate) fn window(&self) -> u16 {
        self.window
    }

    pub(crate) fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    pub(crate) fn digest(&self) -> u64 {
        self.combine_digests(self.sent.digest, self.queue.digest(), self.replays.digest())
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        // `mix_unfreed` hashes `freeing`. The other ignored fields are derived.
        let SentMessages { inflight, owed: _, held: _, freeing: _, digest: _ } = &*self.sent;
        let mut digest = 0;
        for (packet_id, message) in inflight.iter() {
            digest ^= message.digest_part(*packet_id);
        }
        self.combine_digests(digest, self.queue.recompute_digest(), self.replays.recompute_digest())
    }

    fn combine_digests(&self, inflight: u64, queue: u64, replays: u64) -> u64 {
        // The other replicated fields come as arguments, or are hashed by `mix_unfreed` and by the session.
        let Self {
            window,
            window_limits,
            resumed_handshakes: _,
            next_packet_id,
            unfreed: _,
            freeing_answers: _,
            next_sequence,
            queue: _,
            replays: _,
            cursors,
            sent: _,
            is_link: _,
            faults: _,
        } = self;
        cursors
            .add_to_digest(
                window_limits.add_to_digest(self.mix_unfreed(DigestHasher::new(DigestKind::Inflight))),
            )
            .word(u64::from(*window))
            .word(u64::from(next_packet_id.get()))
            .word(*next_sequence)
            .word(inflight)
            .word(queue)
            .word(replays)
            .finish()
    }

    /// Whether this is a link that has reached its limit of unacknowledged bytes.
    pub(crate) fn is_at_link_byte_limit(&self) -> bool {
        self.is_link
            && self.sent.held.bytes >= LINK_WINDOW_BYTES
            && self.sent.owed.is_empty()
            && (self.window != SEARCH_WINDOW
                || (self.sent.held.bytes >= SEARCH_WINDOW_BYTES && self.sent.inflight.len() > 1))
    }

    pub(crate) fn inflight_totals(&self) -> HeldMessages {
        self.sent.held
    }

    /// The QoS at which a message is delivered. For a link it is at least 1, because a link acknowledges every message.
    pub(crate) fn delivery_qos(&self, published: QoS, granted: QoS) -> QoS {
        published.min(granted).max(if self.is_link { QoS::AtLeastOnce } else { QoS::AtMostOnce })
    }

    /// The arrival time to store with a new message, as [`Delivery::link_time`]. A link (a bridge to another system) gets `now`. An MQTT
    /// client needs no time, and gets 0.
    pub(crate) fn arrival_time_if_link(&self, now: Timestamp) -> Timestamp {
        if self.is_link { now } else { Timestamp(0) }
    }

    /// Sends a message for the first time: chooses an identifier, sends PUBLISH with DUP 0.
    pub(crate) fn begin_handshake(
        &mut self,
        delivery: Delivery,
        from: Option<GroupSource>,
        to: ConnectionId,
        now: Timestamp,
        effects: &mut Effects,
    ) {
        let packet_id = self.next_unused_packet_id();
        self.next_packet_id = packet_id_after(packet_id);
        self.free_first(packet_id, delivery.qos);
        effects.send(to, || self.packet_for_delivery(packet_id, self.next_sequence, &delivery, false, now));
        let message = InflightMessage {
            sequence: self.next_sequence,
            owed: false,
            is_resumed: false,
            from,
            step: match delivery.qos {
                QoS::ExactlyOnce => Inflight::AwaitingPubRec(delivery),
                QoS::AtMostOnce | QoS::AtLeastOnce => Inflight::AwaitingPubAck(delivery),
            },
        };
        self.next_sequence += 1;
        self.insert_inflight(packet_id, message);
    }

    /// The next packet identifier that is not in use. One is always free: the window cannot exceed the number of identifiers, and no new
    /// message is sent while resends are pending.
    pub(crate) fn next_unused_packet_id(&self) -> PacketId {
        let mut chosen = self.next_packet_id;
        while self.sent.inflight.contains_key(&chosen) {
            chosen = packet_id_after(chosen);
        }
        chosen
    }

    /// The packet that sends a message in flight. Its identifier may have to be cleared at the client first (`outbound/freeing.rs`).
    fn packet_for_delivery(
        &self,
        packet_id: PacketId,
        sequence: u64,
        delivery: &Delivery,
        dup: bool,
        now: Timestamp,
    ) -> ServerPacket {
        if self.is_freeing(packet_id) && self.freeing_answers.probe != Some(packet_id) {
            return ServerPacket::FreeId(packet_id);
        }
        let handle = delivery.handle;
        let message_expiry = delivery.remaining(now);
        if self.is_link {
            return ServerPacket::Linked(LinkDelivery {
                handle,
                packet_id,
                position: sequence + 1,
                time: delivery.link_time,
                dup,
                message_expiry,
            });
        }
        ServerPacket::Publish {
            size: delivery.size,
            handle,
            packet_id: Some(packet_id),
            qos: delivery.qos,
            dup,
            retain: delivery.retain,
            message_expiry,
            subscription_identifiers: delivery.subscription_identifiers.clone(),
            label: delivery.label(),
            is_replayed: false,
        }
    }

    fn insert_inflight(&mut self, packet_id: PacketId, message: InflightMessage) {
        self.sent.digest ^= message.digest_part(packet_id);
        if message.owed {
            self.sent.owed.insert(message.sequence, packet_id);
        }
        self.sent.held.add(&message);
        let other = self.sent.inflight.insert(packet_id, message);
        self.faults.require(other.is_none(), FaultKind::Identifier);
    }

    fn remove_inflight(&mut self, packet_id: PacketId) -> Option<InflightMessage> {
        let message = self.sent.inflight.remove(&packet_id)?;
        self.sent.held.remove(&message);
        self.sent.digest ^= message.digest_part(packet_id);
        if message.owed {
            self.faults.expect(self.sent.owed.remove(&message.sequence), FaultKind::Identifier);
        }
        Some(message)
    }
}

/// The identifier after this one; 1 after 65,535.
fn packet_id_after(packet_id: PacketId) -> PacketId {
    let next = packet_id.get().checked_add(1).and_then(PacketId::new);
    next.unwrap_or(PacketId::MIN)
}

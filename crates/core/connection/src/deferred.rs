//! Holds and retries the messages of an MQTT 3.x publisher that a full queue cannot take yet. MQTT 3.x has no way to reject a message, so
//! its acknowledgement is withheld until it is accepted.
//!
//! ```text
//!   the core gives one back ─► wait ─► propose the first again ─┬─ given back ─► wait …
//!   (and all later ones)                                        └─ answered ───► propose all others
//! ```
//!
//! The client's socket is still read, because its acknowledgements may be what frees space in the queue. While a retry is under way, its
//! next PUBLISH stays unread, because that could overtake the waiting messages.
//!
//! Some libraries resend an unanswered PUBLISH every second. Such a copy must not wait on its own: the PUBREL could overtake it, and the
//! message would be published twice. So it is only counted, and gets the PUBREC of its original.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{ConnectionCommand, Publish, ServerPacket};
use quartet_packet::{PacketId, QoS};

use crate::{MonotonicTime, Output};

/// The interval between retries of a deferred message. Each retry is a log command, so a thousand waiting publishers cause five thousand
/// commands per second.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// No further PUBLISH is read from a client while its deferred messages total this many bytes.
const MAX_BYTES: u64 = 1 << 20;

/// A connection's messages that wait for space in a full queue. They count as in flight, which bounds their number.
#[derive(Debug, Default)]
pub(crate) struct DeferredMessages {
    waiting: VecDeque<Publish>,
    bytes: u64,
    /// How often the client has resent each waiting QoS 2 message.
    resends: BTreeMap<PacketId, usize>,
    /// Whether the next packet in the read buffer is a PUBLISH that has to stay unread.
    has_met_publish: bool,
    /// The packet identifier of the deferred message whose retry is under way.
    tried: Option<PacketId>,
    /// When the next try is due.
    pub(crate) due: Option<MonotonicTime>,
}

impl DeferredMessages {
    /// Called when the next buffered packet is a PUBLISH at QoS 1 or 2. Pauses reading and returns true if that must stay unread, because a
    /// retry is under way or too many bytes are deferred.
    pub(crate) fn pause_if_blocked(&mut self) -> bool {
        self.has_met_publish = self.tried.is_some() || self.bytes >= MAX_BYTES;
        self.has_met_publish
    }

    /// Whether reading is still paused at a PUBLISH that `pause_if_blocked` left unread.
    pub(crate) fn is_reading_paused(&self) -> bool {
        self.has_met_publish && (self.tried.is_some() || self.bytes >= MAX_BYTES)
    }

    /// Counts `publish` and returns true if it is a resend of a waiting QoS 2 message.
    pub(crate) fn try_absorb_resend(&mut self, publish: &Publish) -> bool {
        let Publish { packet_id: Some(packet_id), dup: true, message, key, .. } = publish else {
            return false;
        };
        let is_original = |waiting: &Publish| {
            waiting.packet_id == Some(*packet_id) && waiting.message == *message && waiting.key == *key
        };
        let is_resend = message.qos == QoS::ExactlyOnce && self.waiting.iter().any(is_original);
        if is_resend {
            *self.resends.entry(*packet_id).or_default() += 1;
        }
        is_resend
    }

    /// Returns how many resends wait for `packet` as their answer, and forgets them.
    pub(crate) fn take_resend_count(&mut self, packet: &ServerPacket) -> usize {
        let ServerPacket::PubRec(packet_id, _) = packet else { return 0 };
        self.resends.remove(packet_id).unwrap_or(0)
    }

    /// Stores a message that the broker has deferred, and schedules a retry. With `is_first` it goes to the front, because the other
    /// messages wait for it.
    pub(crate) fn add(&mut self, now: MonotonicTime, publish: Publish, is_first: bool) {
        if self.tried == publish.packet_id {
            self.tried = None;
        }
        if self.tried.is_none() {
            self.due.get_or_insert(now.plus(RETRY_INTERVAL));
        }
        if self.try_absorb_resend(&publish) {
            return;
        }
        self.bytes += u64::from(publish.message.size());
        if is_first {
            self.waiting.push_front(publish);
        } else {
            self.waiting.push_back(publish);
        }
    }

    /// Proposes the oldest deferred message again, if its retry is due.
    pub(crate) fn retry_if_due(&mut self, now: MonotonicTime, outputs: &mut Vec<Output>) {
        if self.due.take_if(|due| *due <= now).is_some()
            && let Some(first) = self.waiting.pop_front()
        {
            self.tried = first.packet_id;
            self.has_met_publish = false;
            self.bytes -= u64::from(first.message.size());
            outputs.push(into_proposal(first));
        }
    }

    /// If `packet` acknowledges the first of the deferred messages, proposes all that still wait. That includes the first one itself if a
    /// resend has found room before it, so that it reaches the core before the client's PUBREL.
    pub(crate) fn propose_all_if_first_acked(&mut self, packet: &ServerPacket, outputs: &mut Vec<Output>) {
        if let ServerPacket::PubAck(packet_id, _) | ServerPacket::PubRec(packet_id, _) = packet
            && self.tried.or_else(|| self.waiting.front()?.packet_id) == Some(*packet_id)
        {
            self.tried = None;
            self.due = None;
            self.bytes = 0;
            outputs.extend(core::mem::take(&mut self.waiting).into_iter().map(into_proposal));
        }
    }
}

fn into_proposal(publish: Publish) -> Output {
    Output::Propose(ConnectionCommand::Publish(publish))
}

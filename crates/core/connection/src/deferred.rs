//! Messages of a client before 5.0 that a full queue does not take now. The client gets no answer until they are accepted.
//!
//! ```text
//!   the core gives one back ─► wait ─► propose the first again ─┬─ given back ─► wait …
//!   (and all later ones)                                        └─ answered ───► propose all others
//! ```
//!
//! The client is still read, since its acknowledgements may be what makes room. Only during a try its next PUBLISH stays unread: it could
//! overtake the others.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{ConnectionCommand, Publish, ServerPacket};
use quartet_packet::PacketId;

use crate::{MonotonicTime, Output};

/// Each try is a command in the log, so a thousand waiting publishers make five thousand a second.
const AGAIN: Duration = Duration::from_millis(200);

/// No further PUBLISH is read while this many bytes wait here.
const BYTES: u64 = 1 << 20;

/// The deferred messages of one connection. They count as in flight, which bounds their number.
#[derive(Debug, Default)]
pub(crate) struct DeferredMessages {
    waiting: VecDeque<Publish>,
    bytes: u64,
    /// The next packet is a PUBLISH that has to stay unread.
    has_met_publish: bool,
    /// The deferred message that is being tried.
    tried: Option<PacketId>,
    /// When the next try is due.
    pub(crate) due: Option<MonotonicTime>,
}

impl DeferredMessages {
    /// The next packet is a PUBLISH at QoS 1 or 2. Returns whether it has to stay unread.
    pub(crate) fn stops_publish(&mut self) -> bool {
        self.has_met_publish = self.tried.is_some() || self.bytes >= BYTES;
        self.has_met_publish
    }

    /// Whether reading still waits for that.
    pub(crate) fn pauses_reading(&self) -> bool {
        self.has_met_publish && (self.tried.is_some() || self.bytes >= BYTES)
    }

    /// Takes a message back from the core. The others wait for the one that `is_first`.
    pub(crate) fn add(&mut self, now: MonotonicTime, publish: Publish, is_first: bool) {
        self.tried.take_if(|tried| Some(*tried) == publish.packet_id);
        if self.tried.is_none() {
            self.due.get_or_insert(now.plus(AGAIN));
        }
        self.bytes += u64::from(publish.message.size());
        match is_first {
            true => self.waiting.push_front(publish),
            false => self.waiting.push_back(publish),
        }
    }

    /// Proposes the first one again, if that is due.
    pub(crate) fn wake(&mut self, now: MonotonicTime, outputs: &mut Vec<Output>) {
        if self.due.take_if(|due| *due <= now).is_some()
            && let Some(first) = self.waiting.pop_front()
        {
            (self.tried, self.has_met_publish) = (first.packet_id, false);
            self.bytes -= u64::from(first.message.size());
            outputs.push(propose(first));
        }
    }

    /// Proposes all others, if this packet answers the first.
    pub(crate) fn follow(&mut self, packet: &ServerPacket, outputs: &mut Vec<Output>) {
        if let ServerPacket::PubAck(packet_id, _) | ServerPacket::PubRec(packet_id, _) = packet
            && self.tried.take_if(|tried| tried == packet_id).is_some()
        {
            self.bytes = 0;
            outputs.extend(core::mem::take(&mut self.waiting).into_iter().map(propose));
        }
    }
}

fn propose(publish: Publish) -> Output {
    Output::Propose(ConnectionCommand::Publish(publish))
}

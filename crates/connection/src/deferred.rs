//! Messages of a client before 5.0 that a full queue does not take now. The client gets no answer, and sends no further PUBLISH meanwhile.
//!
//! ```text
//!   the core gives one back ─► wait ─► propose the first again ─┬─ given back ─► wait …
//!   (and all later ones)                                        └─ answered ───► propose all others
//! ```

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{ConnectionCommand, Publish, ServerPacket};
use quartet_packet::PacketId;

use crate::{MonotonicTime, Output};

/// Each try is a command in the log, so a thousand waiting publishers make five thousand a second.
pub(crate) const AGAIN: Duration = Duration::from_millis(200);

/// The deferred messages of one connection. They count as in flight, which bounds their number.
#[derive(Debug, Default)]
pub(crate) struct DeferredMessages {
    waiting: VecDeque<Publish>,
    /// The one that is being tried.
    tried: Option<PacketId>,
    /// When the next try is due.
    pub(crate) due: Option<MonotonicTime>,
}

impl DeferredMessages {
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.tried.is_none()
    }

    /// Takes a message back from the core. The others wait for the one that `is_first`.
    pub(crate) fn add(&mut self, now: MonotonicTime, publish: Publish, is_first: bool) {
        self.tried.take_if(|tried| Some(*tried) == publish.packet_id);
        if self.tried.is_none() {
            self.due.get_or_insert(now.plus(AGAIN));
        }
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
            self.tried = first.packet_id;
            outputs.push(propose(first));
        }
    }

    /// Proposes all others, if this packet answers the first.
    pub(crate) fn follow(&mut self, packet: &ServerPacket, outputs: &mut Vec<Output>) {
        if let ServerPacket::PubAck(packet_id, _) | ServerPacket::PubRec(packet_id, _) = packet
            && self.tried.take_if(|tried| tried == packet_id).is_some()
        {
            outputs.extend(core::mem::take(&mut self.waiting).into_iter().map(propose));
        }
    }
}

fn propose(publish: Publish) -> Output {
    Output::Propose(ConnectionCommand::Publish(publish))
}

//! How cluster versions 1 to 3 tell a new QoS 2 message from a known one: by the held identifier alone, and then by `repetitions.rs`. Old
//! logs and clusters with nodes of 0.3.0 need it as it is.

pub(crate) mod repetitions;

use alloc::boxed::Box;

use quartet_packet::PacketId;

use crate::receivers::session::deduplication::KnownMessage;
use crate::receivers::session::inbound::Inbound;
use crate::receivers::session::inbound::compat::repetitions::{ContentHash, Repetitions};
use crate::values::timestamp::LogIndex;

impl Inbound {
    /// Checks a PUBLISH whose identifier is free. Returns true if it repeats a released message; its identifier is held again then.
    /// `content` is the message's hash. Without it repetitions are not recognised, and the memory for them is cleared.
    pub(crate) fn take_back(
        &mut self,
        packet_id: PacketId,
        content: Option<ContentHash>,
        connected: LogIndex,
    ) -> bool {
        let Some(content) = content else {
            self.repetitions = None;
            return false;
        };
        let new = || Box::new(Repetitions::before(packet_id));
        let repetitions = self.repetitions.get_or_insert_with(new);
        let repeated = repetitions.take_back(packet_id, content, connected);
        if repeated {
            self.hold(packet_id, KnownMessage::default());
        } else {
            repetitions.begin(packet_id, &self.unreleased);
        }
        repeated
    }

    /// Holds the identifier of a new message.
    pub(crate) fn take(&mut self, packet_id: PacketId, content: Option<ContentHash>) {
        if let (Some(repetitions), Some(content)) = (&mut self.repetitions, content) {
            repetitions.hold(packet_id, content);
        }
        self.hold(packet_id, KnownMessage::default());
    }

    /// A PUBLISH with a held identifier gets the same answer again.
    pub(crate) fn answer_again(&mut self, packet_id: PacketId, connected: LogIndex) {
        if let Some(repetitions) = &mut self.repetitions {
            repetitions.answer_again(packet_id, connected);
        }
    }

    pub(crate) fn repetitions(&self) -> Option<&Repetitions> {
        self.repetitions.as_deref()
    }
}

//! How cluster versions 1 to 3 detect a duplicate QoS 2 message: its packet identifier still waits for PUBREL. Version 3 also detects some
//! duplicates after PUBREL (`repetitions.rs`). This behaviour must not change, because old logs and clusters with 0.3.0 nodes depend on it.

pub(crate) mod repetitions;

use alloc::boxed::Box;

use quartet_packet::PacketId;

use crate::receivers::session::deduplication::KnownMessage;
use crate::receivers::session::inbound::Inbound;
use crate::receivers::session::inbound::compat::repetitions::{ContentHash, Repetitions};
use crate::values::timestamp::LogIndex;

impl Inbound {
    /// Detects a QoS 2 PUBLISH that the client resends although it has already sent PUBREL. If so, returns true, and the identifier waits
    /// for PUBREL again. `content` is the message's hash. `None` turns the check off, and clears the remembered messages.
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

    /// Reserves the identifier of a new QoS 2 message until PUBREL, and remembers the message's hash if there is one.
    pub(crate) fn take(&mut self, packet_id: PacketId, content: Option<ContentHash>) {
        if let (Some(repetitions), Some(content)) = (&mut self.repetitions, content) {
            repetitions.hold(packet_id, content);
        }
        self.hold(packet_id, KnownMessage::default());
    }

    /// Records that PUBREC is sent again for a message that still waits for its PUBREL.
    pub(crate) fn answer_again(&mut self, packet_id: PacketId, connected: LogIndex) {
        if let Some(repetitions) = &mut self.repetitions {
            repetitions.answer_again(packet_id, connected);
        }
    }

    pub(crate) fn repetitions(&self) -> Option<&Repetitions> {
        self.repetitions.as_deref()
    }
}

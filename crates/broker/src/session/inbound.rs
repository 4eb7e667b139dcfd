//! The receiving side of QoS 2: identifiers that the client has not released yet.
//!
//! ```text
//!            PUBLISH: route once, PUBREC             PUBLISH again: PUBREC, nothing else [MQTT-4.3.3-10]
//!   free ──────────────────────────────────► held ◄─┐
//!    ▲                                        │  └──┘
//!    └──────── PUBREL: PUBCOMP success ───────┘
//!    PUBREL while free: PUBCOMP 0x92, nothing else
//! ```
//!
//! An identifier becomes free at PUBREL, never by time: a client may reuse it at once, and its new message must not be dropped as a
//! duplicate. DUP does not matter. Some clients repeat a PUBLISH after its PUBREL; `repetitions.rs` tells such a message from a new one.

use alloc::boxed::Box;

use quartet_packet::PacketId;

use crate::digest::{DigestHasher, DigestKind};
use crate::faults::Faults;
use crate::session::repetitions::{Content, Repetitions};
use crate::{Broker, LogIndex, PagedMap, SessionSlot, Weaknesses};

/// The held identifiers: at most 65,535. The front end enforces our Receive Maximum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Inbound {
    unreleased: PagedMap<PacketId, ()>,
    digest: u64,
    /// `None` before the first QoS 2 message, and while repetitions are not recognised.
    repetitions: Option<Box<Repetitions>>,
}

impl Inbound {
    pub(crate) fn holds(&self, packet_id: PacketId) -> bool {
        self.unreleased.contains_key(&packet_id)
    }

    /// Holds the identifier; false if it is held already.
    pub(crate) fn hold(&mut self, packet_id: PacketId) -> bool {
        let fresh = self.unreleased.insert(packet_id, ()).is_none();
        if fresh {
            self.digest ^= element(packet_id);
        }
        fresh
    }

    /// Frees the identifier; false if it was not held. `connected` is the entry that applied the CONNECT of the client's connection.
    pub(crate) fn release(
        &mut self,
        packet_id: PacketId,
        connected: LogIndex,
        weaknesses: Weaknesses,
        faults: &mut Faults,
    ) -> bool {
        if let Some(repetitions) = &mut self.repetitions {
            repetitions.release(packet_id, connected, weaknesses, faults);
        }
        let held = self.unreleased.remove(&packet_id).is_some();
        if held {
            self.digest ^= element(packet_id);
        }
        held
    }

    /// Checks a PUBLISH whose identifier is free. Returns true if it repeats a released message; its identifier is held again then.
    /// `content` is the message's hash. Without it repetitions are not recognised, and the memory for them is cleared.
    pub(crate) fn take_back(
        &mut self,
        packet_id: PacketId,
        content: Option<Content>,
        connected: LogIndex,
        weaknesses: Weaknesses,
    ) -> bool {
        let Some(content) = content else {
            self.repetitions = None;
            return false;
        };
        let new = || Box::new(Repetitions::before(packet_id));
        let repetitions = self.repetitions.get_or_insert_with(new);
        let repeated = repetitions.take_back(packet_id, content, connected, weaknesses);
        if repeated {
            self.hold(packet_id);
        } else {
            repetitions.begin(packet_id, &self.unreleased);
        }
        repeated
    }

    /// Holds the identifier of a new message.
    pub(crate) fn take(&mut self, packet_id: PacketId, content: Option<Content>) {
        if let (Some(repetitions), Some(content)) = (&mut self.repetitions, content) {
            repetitions.hold(packet_id, content);
        }
        self.hold(packet_id);
    }

    /// A PUBLISH with a held identifier gets the same answer again.
    pub(crate) fn answer_again(&mut self, packet_id: PacketId, connected: LogIndex) {
        if let Some(repetitions) = &mut self.repetitions {
            repetitions.answer_again(packet_id, connected);
        }
    }

    fn pass(&mut self, packet_id: PacketId, connected: LogIndex) {
        if let Some(repetitions) = &mut self.repetitions {
            repetitions.pass(packet_id, &self.unreleased, connected);
        }
    }

    pub(crate) fn repetitions(&self) -> Option<&Repetitions> {
        self.repetitions.as_deref()
    }

    /// Restores the memory for repetitions from a row.
    pub(crate) fn restore(&mut self, repetitions: Option<Repetitions>) {
        self.repetitions = repetitions.map(Box::new);
    }

    /// Number of held identifiers.
    pub(crate) fn len(&self) -> u16 {
        u16::try_from(self.unreleased.len()).unwrap_or(u16::MAX)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = PacketId> {
        self.unreleased.iter().map(|(packet_id, ())| *packet_id)
    }

    /// The memory for repetitions is hashed on demand, since it changes with each packet.
    pub(crate) fn digest(&self) -> u64 {
        self.digest ^ self.repetitions().map_or(0, Repetitions::element)
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let repetitions = self.repetitions().map_or(0, Repetitions::element);
        self.iter().fold(repetitions, |digest, id| digest ^ element(id))
    }
}

impl Broker {
    /// Notes that a packet other than a QoS 2 PUBLISH uses this identifier.
    pub(crate) fn pass_identifier(&mut self, slot: SessionSlot, packet_id: PacketId) {
        let session = self.sessions.get(slot);
        if session.is_some_and(|session| session.inbound.repetitions.is_some()) {
            self.sessions.change(slot, |session| session.inbound.pass(packet_id, session.last_connect));
        }
    }
}

fn element(packet_id: PacketId) -> u64 {
    DigestHasher::new(DigestKind::Unreleased).word(u64::from(packet_id.get())).finish()
}

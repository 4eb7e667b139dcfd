//! The receiving side of QoS 2: identifiers that the client has not released yet.
//!
//! ```text
//!            PUBLISH: route once, PUBREC             the same PUBLISH again: PUBREC, nothing else [MQTT-4.3.3-10]
//!   free ──────────────────────────────────► held ◄─┐
//!    ▲                                        │  └──┘ one with other content: a new message
//!    └──────── PUBREL: PUBCOMP success ───────┘
//!    PUBREL while free: only PUBCOMP; success if its last message was accepted (`outcomes.rs`), else 0x92
//! ```
//!
//! An identifier becomes free at PUBREL, never by time: a client may reuse it at once, and its new message must not be dropped as a
//! duplicate. `deduplication.rs` decides where identifier and content are those of an earlier message.

pub(crate) mod compat;
pub(crate) mod outcomes;

use alloc::boxed::Box;
use core::hash::Hasher as _;
use core::num::NonZeroU64;

use quartet_packet::PacketId;
use siphasher::sip::SipHasher13;

use crate::mutant;
use crate::receivers::session::deduplication::{Deduplication, KnownMessage};
use crate::receivers::session::inbound::compat::repetitions::Repetitions;
use crate::receivers::session::inbound::outcomes::Outcomes;
use crate::values::collections::lazy_box::Empty;
use crate::values::collections::paged_map::PagedMap;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::faults::Faults;
use crate::values::message::Message;
use crate::values::mutants::Mutants;
use crate::values::timestamp::LogIndex;

/// The held identifiers: at most 65,535. The front end enforces our Receive Maximum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Inbound {
    unreleased: PagedMap<PacketId, KnownMessage>,
    digest: u64,
    /// The deduplication state of cluster version 3. The first QoS 2 message under a later version deletes it.
    pub(crate) repetitions: Option<Box<Repetitions>>,
    /// `None` before the first QoS 2 message, and for sessions that end with their connection.
    pub(crate) deduplication: Option<Box<Deduplication>>,
    /// Empty unless the setting `confirm_repeated_pubrel` is on, and the client has MQTT 5.0.
    pub(crate) outcomes: Outcomes,
}

impl Empty for Inbound {
    const EMPTY: &'static Self = &Self {
        unreleased: PagedMap::EMPTY,
        digest: 0,
        repetitions: None,
        deduplication: None,
        outcomes: Outcomes::NONE,
    };
}

/// A QoS 2 PUBLISH, as far as it can be told from earlier ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arriving {
    pub(crate) packet_id: PacketId,
    pub(crate) content: NonZeroU64,
    pub(crate) dup: bool,
    /// Whether the PUBLISH may be taken for the repetition of a released message.
    pub(crate) may_repeat: bool,
    /// Whether the session may be resumed by another connection.
    pub(crate) may_return: bool,
}

/// What a QoS 2 PUBLISH is.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Recognised {
    /// The message of an open handshake.
    Open,
    /// A released message. Its identifier is held again.
    Repeated,
    /// A new message. If it is accepted, [`hold`](Inbound::hold) its identifier.
    New(KnownMessage),
    /// A new message, under an identifier that was held for another message.
    Replacing(KnownMessage),
}

impl Inbound {
    pub(crate) fn holds(&self, packet_id: PacketId) -> bool {
        self.unreleased.contains_key(&packet_id)
    }

    /// Holds the identifier for this message; false if it was held already.
    pub(crate) fn hold(&mut self, packet_id: PacketId, message: KnownMessage) -> bool {
        let before = self.unreleased.insert(packet_id, message);
        self.digest ^= element(packet_id, message) ^ before.map_or(0, |before| element(packet_id, before));
        before.is_none()
    }

    fn free(&mut self, packet_id: PacketId) -> Option<KnownMessage> {
        let held = self.unreleased.remove(&packet_id)?;
        self.digest ^= element(packet_id, held);
        Some(held)
    }

    /// From now on every PUBLISH is new. The identifiers stay held, so that their PUBRELs still succeed.
    pub(crate) fn forget_contents(&mut self) {
        // No message has this hash, but by a chance of one in 2^64.
        let unknown = KnownMessage { content: Some(NonZeroU64::MAX), ..KnownMessage::default() };
        for packet_id in core::mem::take(self).iter() {
            self.hold(packet_id, unknown);
        }
    }

    /// Tells a new message from a known one.
    pub(crate) fn recognise(&mut self, arriving: Arriving, mutants: Mutants) -> Recognised {
        let Arriving { packet_id, content, dup, may_repeat, may_return } = arriving;
        self.repetitions = None;
        if may_return {
            self.deduplication.get_or_insert_default();
        }
        let held = self.unreleased.get(&packet_id).copied();
        let deduplication = self.deduplication.as_deref_mut();
        match (held, deduplication) {
            (Some(held), _) if held.content.is_some_and(|other| other != content) => {}
            (Some(_), None) => return Recognised::Open,
            (Some(held), Some(deduplication)) if !deduplication.is_given_up(packet_id, held, dup) => {
                let held = deduplication.answer_again(held);
                self.hold(packet_id, held);
                return Recognised::Open;
            }
            (None, Some(deduplication)) if may_repeat => {
                if let Some(message) =
                    deduplication.take_back(packet_id, content, mutant!(mutants, RepeatsByDoubt))
                {
                    self.hold(packet_id, message);
                    return Recognised::Repeated;
                }
            }
            (Some(_) | None, _) => {}
        }
        let now = self.deduplication.as_mut().map_or(0, |deduplication| deduplication.choose(packet_id, dup));
        let message = KnownMessage { content: Some(content), begun: now, answered: now };
        if self.free(packet_id).is_some() { Recognised::Replacing(message) } else { Recognised::New(message) }
    }

    /// Frees the identifier; false if it was not held. `connected` is the entry that applied the CONNECT of the client's connection.
    pub(crate) fn release(
        &mut self,
        packet_id: PacketId,
        connected: LogIndex,
        mutants: Mutants,
        faults: &mut Faults,
    ) -> bool {
        if let Some(repetitions) = &mut self.repetitions {
            repetitions.release(packet_id, connected, faults);
        }
        let held = self.free(packet_id);
        if let Some(deduplication) = &mut self.deduplication {
            deduplication.release(packet_id, held, mutant!(mutants, FreeWithoutOrder), faults);
        }
        held.is_some()
    }

    pub(crate) fn pass(&mut self, packet_id: PacketId, dup: bool, connected: LogIndex) {
        if let Some(repetitions) = &mut self.repetitions {
            repetitions.pass(packet_id, &self.unreleased, connected);
        }
        if let Some(deduplication) = &mut self.deduplication {
            deduplication.pass(packet_id, dup);
        }
    }

    pub(crate) fn deduplication(&self) -> Option<&Deduplication> {
        self.deduplication.as_deref()
    }

    pub(crate) fn deduplication_mut(&mut self) -> Option<&mut Deduplication> {
        self.deduplication.as_deref_mut()
    }

    /// Restores the deduplication state from a row.
    pub(crate) fn restore(
        &mut self,
        repetitions: Option<Box<Repetitions>>,
        deduplication: Option<Deduplication>,
    ) {
        self.repetitions = repetitions;
        self.deduplication = deduplication.map(Box::new);
    }

    /// Number of held identifiers.
    pub(crate) fn len(&self) -> u16 {
        u16::try_from(self.unreleased.len()).unwrap_or(u16::MAX)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = PacketId> {
        self.messages().map(|(packet_id, _)| packet_id)
    }

    pub(crate) fn messages(&self) -> impl Iterator<Item = (PacketId, KnownMessage)> {
        self.unreleased.iter().map(|(packet_id, message)| (*packet_id, *message))
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest ^ self.memory_digest()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.messages().fold(self.memory_digest(), |digest, (id, message)| digest ^ element(id, message))
    }

    /// The deduplication state is hashed on demand, since it changes with each packet.
    fn memory_digest(&self) -> u64 {
        self.repetitions().map_or(0, Repetitions::element)
            ^ self.deduplication().map_or(0, Deduplication::element)
            ^ self.outcomes.element()
    }
}

/// Hashes all of a message that a client must not change when it sends it again. The remaining expiry may change, and a topic alias is
/// resolved by now. `seed` is the state's, which clients do not know.
pub(crate) fn content(seed: u64, message: &Message) -> NonZeroU64 {
    let Message { topic, qos: _, retain, message_expiry: _, properties, payload, published_by: _, id: _ } =
        message;
    let mut hasher = SipHasher13::new_with_keys(seed, u64::from(*retain));
    for part in [topic.as_bytes(), properties.as_bytes(), payload] {
        hasher.write(&length(part.len()).to_le_bytes());
        hasher.write(part);
    }
    NonZeroU64::new(hasher.finish()).unwrap_or(NonZeroU64::MIN)
}

fn element(packet_id: PacketId, message: KnownMessage) -> u64 {
    let mixer = DigestHasher::new(DigestKind::Unreleased).word(u64::from(packet_id.get()));
    // Left out where it is empty, so that older releases get the same digest.
    if message == KnownMessage::default() { mixer.finish() } else { message.mix(mixer).finish() }
}

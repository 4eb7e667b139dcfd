//! The receiving side of QoS 2. A packet identifier is *held* from the client's PUBLISH until its PUBREL.
//!
//! ```text
//!            PUBLISH: route once, PUBREC             the same PUBLISH again: PUBREC, nothing else [MQTT-4.3.3-10]
//!   free ──────────────────────────────────► held ◄─┐
//!    ▲                                        │  └──┘ one with other content: a new message
//!    └──────── PUBREL: PUBCOMP success ───────┘
//!    PUBREL while free: only PUBCOMP; success if its last message was accepted (`outcomes.rs`), else 0x92
//! ```
//!
//! An identifier becomes free at PUBREL, never by a timeout: a client may reuse it at once, and the new message must not be dropped as a
//! duplicate. `deduplication.rs` handles a PUBLISH whose identifier and content both equal those of an earlier message.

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

/// A placeholder hash, which a real message matches only with a chance of one in 2^64.
const FORGOTTEN: NonZeroU64 = NonZeroU64::MAX;

/// A client's incoming QoS 2 messages that wait for PUBREL, at most 65,535. The connection layer enforces the broker's Receive Maximum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Inbound {
    pub(crate) unreleased: PagedMap<PacketId, KnownMessage>,
    pub(crate) digest: u64,
    /// The deduplication state of cluster version 3. The first QoS 2 message under a later version deletes it.
    pub(crate) repetitions: Option<Box<Repetitions>>,
    /// The state that recognises repeated messages. `None` before the first QoS 2 message, and for sessions that end with their connection.
    pub(crate) deduplication: Option<Box<Deduplication>>,
    /// Whether the last message of each packet identifier was accepted, so that a repeated PUBREL gets the right reason code in its
    /// PUBCOMP. Only recorded for MQTT 5.0 clients.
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

/// The facts about an incoming QoS 2 PUBLISH that decide whether it is new or a duplicate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arriving {
    pub(crate) packet_id: PacketId,
    pub(crate) content: NonZeroU64,
    pub(crate) dup: bool,
    /// Whether the settings and the DUP flag allow treating the PUBLISH as a duplicate even after its PUBREL. Some libraries resend PUBLISH
    /// instead of PUBREL when the PUBCOMP was lost.
    pub(crate) may_repeat: bool,
    /// Whether `may_repeat` holds only for a client that has counted its identifiers densely.
    pub(crate) needs_dense_count: bool,
    /// False only under `OldRule::BeforeStandardFirst`.
    pub(crate) is_standard_first: bool,
    /// Whether the session may be resumed by another connection.
    pub(crate) may_return: bool,
}

/// Whether an incoming QoS 2 PUBLISH is a duplicate or a new message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Recognised {
    /// A duplicate of a message that still waits for its PUBREL.
    Open,
    /// A duplicate of a message for which the client has already sent PUBREL. Its identifier now waits for a PUBREL again.
    Repeated,
    /// A new message. If it is accepted, the caller must reserve its packet identifier until PUBREL with [`hold`](Inbound::hold).
    New(KnownMessage),
    /// A new message that reuses the packet identifier of a message whose PUBREL never came, for example because the client restarted.
    Replacing(KnownMessage),
}

impl Inbound {
    pub(crate) fn holds(&self, packet_id: PacketId) -> bool {
        self.unreleased.contains_key(&packet_id)
    }

    /// Reserves the identifier for this message until PUBREL. Returns false if the identifier was already held.
    pub(crate) fn hold(&mut self, packet_id: PacketId, message: KnownMessage) -> bool {
        let before = self.unreleased.insert(packet_id, message);
        self.digest ^= digest_part(packet_id, message);
        if let Some(before) = before {
            self.digest ^= digest_part(packet_id, before);
        }
        before.is_none()
    }

    fn free_packet_id(&mut self, packet_id: PacketId) -> Option<KnownMessage> {
        let held = self.unreleased.remove(&packet_id)?;
        self.digest ^= digest_part(packet_id, held);
        Some(held)
    }

    /// Forgets the content of all messages, so that no later PUBLISH is treated as their duplicate. The identifiers stay held, so that
    /// their PUBRELs still succeed.
    pub(crate) fn forget_all_but_held_packet_ids(&mut self) {
        let unknown = KnownMessage { content: Some(FORGOTTEN), ..KnownMessage::default() };
        for packet_id in core::mem::take(self).held_packet_ids() {
            self.hold(packet_id, unknown);
        }
    }

    /// The content of the message that holds this identifier, unless it was forgotten.
    pub(crate) fn held_content_hash(&self, packet_id: PacketId) -> Option<NonZeroU64> {
        self.unreleased.get(&packet_id)?.content.filter(|content| *content != FORGOTTEN)
    }

    /// The content of the last message with this identifier, if it is still known.
    pub(crate) fn last_content_hash(&self, packet_id: PacketId) -> Option<NonZeroU64> {
        match self.unreleased.get(&packet_id) {
            Some(held) => held.content,
            None => self.deduplication()?.released.get(&packet_id)?.content,
        }
    }

    /// The message that waits for PUBREL, if this PUBLISH is its duplicate.
    pub(crate) fn find_original_awaiting_pubrel(&self, arriving: Arriving) -> Option<KnownMessage> {
        let Arriving { packet_id, content, dup, is_standard_first, .. } = arriving;
        let held = *self.unreleased.get(&packet_id)?;
        let is_given_up = self.deduplication().is_some_and(|client| {
            let may_guess = !dup || client.has_misused_since(held) || !is_standard_first;
            may_guess && client.seems_given_up(packet_id, held, dup)
        });
        let has_same_content = held.content.is_none_or(|held| held == content);
        if has_same_content && !is_given_up { Some(held) } else { None }
    }

    /// Records a packet that is not a resend with DUP. If its identifier is held, the client breaks [MQTT-2.2.1-3] or [MQTT-3.3.1-1].
    pub(crate) fn note_misuse_if_id_held(&mut self, packet_id: PacketId) {
        if self.holds(packet_id)
            && let Some(deduplication) = &mut self.deduplication
        {
            deduplication.note_misuse();
        }
    }

    /// Decides whether a QoS 2 PUBLISH is a new message or a duplicate, and updates the deduplication state.
    pub(crate) fn classify_and_record_publish(&mut self, arriving: Arriving, mutants: Mutants) -> Recognised {
        let Arriving {
            packet_id,
            content,
            dup,
            may_repeat,
            needs_dense_count,
            is_standard_first,
            may_return,
        } = arriving;
        self.repetitions = None;
        if may_return {
            self.deduplication.get_or_insert_default();
        }
        if is_standard_first && let Some(deduplication) = &mut self.deduplication {
            deduplication.count.note_density();
        }
        let original = self.find_original_awaiting_pubrel(arriving);
        if is_standard_first && !(dup && original.is_some()) {
            self.note_misuse_if_id_held(packet_id);
        }
        if let Some(held) = original {
            let answered =
                self.deduplication_mut().map_or(held, |deduplication| deduplication.answer_again(held));
            self.hold(packet_id, answered);
            return Recognised::Open;
        }
        if may_repeat
            && let Some(deduplication) = &mut self.deduplication
            && let Some(message) = deduplication.take_back(
                packet_id,
                content,
                needs_dense_count,
                mutant!(mutants, RepeatsByDoubt),
            )
        {
            self.hold(packet_id, message);
            return Recognised::Repeated;
        }
        let now = self.deduplication.as_mut().map_or(0, |deduplication| deduplication.choose(packet_id, dup));
        let message = KnownMessage { content: Some(content), begun: now, answered: now };
        if self.free_packet_id(packet_id).is_some() {
            Recognised::Replacing(message)
        } else {
            Recognised::New(message)
        }
    }

    /// Frees an identifier at PUBREL. Returns false if it was not held. `connected` is the log index of the connection's CONNECT.
    pub(crate) fn handle_pubrel(
        &mut self,
        packet_id: PacketId,
        connected: LogIndex,
        mutants: Mutants,
        faults: &mut Faults,
    ) -> bool {
        if let Some(repetitions) = &mut self.repetitions {
            repetitions.release(packet_id, connected, faults);
        }
        let held = self.free_packet_id(packet_id);
        if let Some(deduplication) = &mut self.deduplication {
            deduplication.release(packet_id, held, mutant!(mutants, FreeWithoutOrder), faults);
        }
        held.is_some()
    }

    /// Records the identifier of a QoS 1 PUBLISH, a SUBSCRIBE or an UNSUBSCRIBE. Deduplication needs to see all
    /// identifiers that a client uses.
    pub(crate) fn note_non_qos2_packet_id(&mut self, packet_id: PacketId, dup: bool, connected: LogIndex) {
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
    pub(crate) fn restore_deduplication(
        &mut self,
        repetitions: Option<Box<Repetitions>>,
        deduplication: Option<Deduplication>,
    ) {
        self.repetitions = repetitions;
        self.deduplication = deduplication.map(Box::new);
    }

    /// The number of packet identifiers that wait for PUBREL.
    pub(crate) fn len(&self) -> u16 {
        u16::try_from(self.unreleased.len()).unwrap_or(u16::MAX)
    }

    pub(crate) fn held_packet_ids(&self) -> impl Iterator<Item = PacketId> {
        self.held_messages().map(|(packet_id, _)| packet_id)
    }

    pub(crate) fn held_messages(&self) -> impl Iterator<Item = (PacketId, KnownMessage)> {
        self.unreleased.iter().map(|(packet_id, message)| (*packet_id, *message))
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest ^ self.deduplication_digest()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let mut digest = self.deduplication_digest();
        for (packet_id, message) in self.held_messages() {
            digest ^= digest_part(packet_id, message);
        }
        digest
    }

    /// The deduplication state is hashed on demand, since it changes with each packet.
    fn deduplication_digest(&self) -> u64 {
        let Self { unreleased: _, digest: _, repetitions, deduplication, outcomes } = self;
        repetitions.as_deref().map_or(0, Repetitions::digest_part)
            ^ deduplication.as_deref().map_or(0, Deduplication::digest_part)
            ^ outcomes.digest_part()
    }
}

/// Hashes the parts of a message that a client must not change in a resend. The expiry interval may change, and a topic alias is already
/// resolved. `seed` is the hash seed of the replicated state, which clients do not know.
#[must_use]
pub fn content_hash(seed: u64, message: &Message) -> NonZeroU64 {
    let Message { topic, qos: _, retain, message_expiry: _, properties, payload, published_by: _, id: _ } =
        message;
    let mut hasher = SipHasher13::new_with_keys(seed, u64::from(*retain));
    for part in [topic.as_bytes(), properties.as_bytes(), payload] {
        hasher.write(&length(part.len()).to_le_bytes());
        hasher.write(part);
    }
    NonZeroU64::new(hasher.finish()).unwrap_or(NonZeroU64::MIN)
}

/// The hash of one held identifier. The digest is the XOR of all of them, so that it can be updated one identifier at a time.
fn digest_part(packet_id: PacketId, message: KnownMessage) -> u64 {
    let hasher = DigestHasher::new(DigestKind::Unreleased).word(u64::from(packet_id.get()));
    // A default `message` is not hashed, so that older releases get the same digest.
    if message == KnownMessage::default() { hasher.finish() } else { message.add_to_digest(hasher).finish() }
}

//! How cluster version 3 recognises a QoS 2 PUBLISH that a client repeats after its PUBREL. This rule can lose messages of clients that
//! restart, so `deduplication.rs` replaces it. It must not change, because old logs and clusters with 0.3.0 nodes depend on it.
//!
//! When PUBCOMP did not reach the client, it must repeat PUBREL ([MQTT-4.4.0-1]). Some libraries repeat the PUBLISH instead:
//! `paho.mqtt.golang`, and `paho-mqtt` after a failed attempt to reconnect. The identifier is free by then, so the message would be
//! published twice.
//!
//! ```text
//!            PUBLISH              PUBREL                   PUBREL of a message whose PUBREC followed the PUBCOMP
//!   unknown ─────────► held here ────────► in doubt here ─────────────────────────────────────────────────────► unknown
//!                          ▲                   │
//!                          └─── repetition ────┘
//! ```
//!
//! An identifier is *in doubt* until the client has answered a packet that was sent after its PUBCOMP on the same connection: since the
//! client reads in order, it has read the PUBCOMP then. A PUBLISH is a repetition if
//!
//! - no new QoS 2 message has come before it on its connection,
//! - its identifier is in doubt, and its content is the same,
//! - the client chooses ascending identifiers, and knew a lower identifier to be free when it chose this one ([`PacketIdRun`]).
//!
//! Some repetitions are not recognised, and are published again. This affects the first two messages of a session, and the first two after
//! the identifiers restart at 1 (eight if the client skips identifiers). It also affects all clients whose identifiers do not ascend.

pub(crate) mod packet_id_run;

use core::hash::Hasher as _;

use quartet_packet::PacketId;
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::receivers::session::deduplication::KnownMessage;
use crate::receivers::session::inbound::compat::repetitions::packet_id_run::PacketIdRun;
use crate::values::collections::paged_map::{NumberKey, PagedMap};
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::faults::{FaultKind, Faults};
use crate::values::message::Message;
use crate::values::timestamp::LogIndex;

/// The maximum number of QoS 2 messages that a session remembers (about 64 KiB) to detect a PUBLISH that is resent after PUBREL. It equals
/// the default `receive_maximum`, which is enough because these messages were all in flight at the same time. Further messages are
/// published, but such duplicates of them are not recognised.
pub(crate) const MAX_REMEMBERED: usize = 1024;

/// What a session remembers under cluster version 3 to detect a QoS 2 PUBLISH that its client resends after PUBREL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repetitions {
    /// A logical clock that counts the client's packets from 1. All times in this state are values of this clock.
    pub clock: u64,
    /// The log index of the CONNECT of the client's last connection.
    pub connected: LogIndex,
    /// True until the first new QoS 2 message arrives on the client's last connection. Clients resend before they send anything new, so
    /// only until then can a PUBLISH be a duplicate of a completed message.
    pub opening: bool,
    /// The messages that wait for PUBREL, or whose PUBCOMP the client may not have read.
    pub messages: PagedMap<PacketId, RememberedMessage>,
    /// Tracks whether the client chooses ascending packet identifiers. Only then is an identifier that returns after its PUBREL taken as a
    /// sign of a resend.
    pub counting: PacketIdRun,
    /// The packet identifiers whose PUBCOMP was sent on this connection but may be unread, in sending order. Derived from `messages`.
    unconfirmed: PagedMap<u64, PacketId>,
}

/// The 128-bit hash of a message's content, so that different messages do not get the same one by chance.
pub(crate) type ContentHash = [u64; 2];

/// An incoming QoS 2 message that is remembered in order to recognise its repetition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RememberedMessage {
    /// Hash of the message's topic, payload, properties and RETAIN.
    pub content: ContentHash,
    /// When the message was published, on the session's logical clock.
    pub begun: u64,
    /// Whether the client has sent PUBREL for the message. It may not have read the PUBCOMP yet.
    pub released: bool,
    /// When the message's first PUBREC was sent on this connection or, after PUBREL, its last PUBCOMP. 0 if neither was sent.
    pub answered: u64,
}

impl Repetitions {
    /// Restores the deduplication state from its stored fields.
    #[must_use]
    pub fn new(
        clock: u64,
        connected: LogIndex,
        opening: bool,
        messages: PagedMap<PacketId, RememberedMessage>,
        counting: PacketIdRun,
    ) -> Self {
        let unconfirmed = unconfirmed(&messages);
        Self { clock, connected, opening, messages, counting, unconfirmed }
    }

    /// Creates the empty state for a session whose first QoS 2 message uses `packet_id`.
    pub(crate) fn before(packet_id: PacketId) -> Self {
        Self::new(0, LogIndex(0), true, PagedMap::default(), PacketIdRun::new(packet_id, 0, None))
    }

    /// Advances the clock for a packet of the client, and detects a reconnect. `connected` is the log index of the connection's CONNECT.
    fn record_packet(&mut self, connected: LogIndex) {
        self.clock += 1;
        if self.connected != connected {
            self.connected = connected;
            self.opening = true;
            self.messages.values_mut().for_each(|message| message.answered = 0);
            self.unconfirmed = PagedMap::default();
        }
    }

    /// Records that PUBREC is sent again for a message that still waits for its PUBREL.
    pub(crate) fn answer_again(&mut self, packet_id: PacketId, connected: LogIndex) {
        self.record_packet(connected);
        let clock = self.clock;
        if let Some(message) = self.messages.get_mut(&packet_id)
            && message.answered == 0
        {
            message.answered = clock;
        }
    }

    /// Returns true if this PUBLISH is a duplicate of a message for which the client has already sent PUBREL. The message then waits for a
    /// PUBREL again.
    pub(crate) fn take_back(
        &mut self,
        packet_id: PacketId,
        content: ContentHash,
        connected: LogIndex,
    ) -> bool {
        self.record_packet(connected);
        let (clock, opening, counting) = (self.clock, self.opening, &self.counting);
        let Some(message) = self.messages.get_mut(&packet_id) else { return false };
        let repeated = opening
            && message.released
            && message.content == content
            && counting.has_passed(packet_id, message.begun);
        if repeated {
            self.unconfirmed.remove(&message.answered);
            (message.released, message.answered) = (false, clock);
        }
        repeated
    }

    /// Records the identifier of a new QoS 2 message. If the message is accepted, call [`hold`](Self::hold) next.
    pub(crate) fn begin(&mut self, packet_id: PacketId, unreleased: &PagedMap<PacketId, KnownMessage>) {
        if core::mem::take(&mut self.opening) {
            // A client resends old messages before it sends new ones ([MQTT-4.6.0-1]). So the messages completed on earlier connections
            // will not come again, and can be forgotten.
            self.messages.retain(|_, message| !message.released || message.answered > 0);
        }
        self.choose(packet_id, unreleased);
    }

    /// Remembers the content of the accepted message that was just passed to [`begin`](Self::begin).
    pub(crate) fn hold(&mut self, packet_id: PacketId, content: ContentHash) {
        if self.messages.len() < MAX_REMEMBERED {
            let (begun, released, answered) = (self.clock, false, self.clock);
            self.messages.insert(packet_id, RememberedMessage { content, begun, released, answered });
        }
    }

    /// Records the identifier of a SUBSCRIBE, an UNSUBSCRIBE or a QoS 1 PUBLISH, as evidence of whether the client's identifiers ascend. A
    /// possible resend is not counted as evidence.
    pub(crate) fn pass(
        &mut self,
        packet_id: PacketId,
        unreleased: &PagedMap<PacketId, KnownMessage>,
        connected: LogIndex,
    ) {
        self.record_packet(connected);
        if self.opening && self.counting.may_repeat(packet_id) {
            self.forget(packet_id);
        } else {
            self.choose(packet_id, unreleased);
        }
    }

    /// Records a PUBREL, and forgets the messages whose PUBCOMP the client must have read before it sent this PUBREL.
    pub(crate) fn release(&mut self, packet_id: PacketId, connected: LogIndex, faults: &mut Faults) {
        self.record_packet(connected);
        let clock = self.clock;
        // The message may be unknown, for example because `MAX_REMEMBERED` was reached.
        let Some(message) = self.messages.get_mut(&packet_id) else { return };
        let before =
            core::mem::replace(message, RememberedMessage { released: true, answered: clock, ..*message });
        if before.released {
            self.unconfirmed.remove(&before.answered);
        } else {
            self.confirm_pubcomps(before.answered, faults);
        }
        self.unconfirmed.insert(clock, packet_id);
    }

    /// Forgets the released messages whose PUBCOMP was sent on this connection before `read_until`, because the client
    /// has read those packets.
    fn confirm_pubcomps(&mut self, read_until: u64, faults: &mut Faults) {
        while let Some((&answered, &packet_id)) = self.unconfirmed.first_key_value()
            && answered < read_until
        {
            self.unconfirmed.remove(&answered);
            if let Some(message) = faults.expect(self.messages.remove(&packet_id), FaultKind::Index) {
                self.counting.know_free(packet_id, message.begun, self.clock);
            }
        }
    }

    /// Records the identifier of a new packet. Starts a new series if the identifier does not continue the ascending series.
    fn choose(&mut self, packet_id: PacketId, unreleased: &PagedMap<PacketId, KnownMessage>) {
        self.forget(packet_id);
        if !self.counting.choose(packet_id) {
            let above = packet_id.key() + 1;
            let held = unreleased.iter_from(above).next().map(|(above, _)| above);
            let open =
                held.into_iter().chain(self.messages.iter_from(above).next().map(|(above, _)| above)).min();
            self.counting = PacketIdRun::new(packet_id, self.clock, open.copied());
        }
    }

    fn forget(&mut self, packet_id: PacketId) {
        if let Some(message) = self.messages.remove(&packet_id)
            && message.released
        {
            self.unconfirmed.remove(&message.answered);
        }
    }

    /// Whether the index `unconfirmed` is consistent with `messages`.
    pub(crate) fn is_indexed(&self) -> bool {
        self.unconfirmed == unconfirmed(&self.messages)
    }

    /// The hash of this deduplication state in the digest.
    pub(crate) fn digest_part(&self) -> u64 {
        let Self { clock, connected, opening, messages, counting, unconfirmed: _ } = self;
        let mixer = DigestHasher::new(DigestKind::Repetitions)
            .word(*clock)
            .word(connected.0)
            .flag(*opening)
            .word(length(messages.len()));
        let mixer = messages.iter().fold(mixer, |mixer, (packet_id, message)| {
            let RememberedMessage { content, begun, released, answered } = *message;
            let mixer = content.into_iter().fold(mixer.word(u64::from(packet_id.get())), DigestHasher::word);
            mixer.word(begun).flag(released).word(answered)
        });
        counting.add_to_digest(mixer).finish()
    }
}

fn unconfirmed(messages: &PagedMap<PacketId, RememberedMessage>) -> PagedMap<u64, PacketId> {
    let unconfirmed = messages.iter().filter(|(_, message)| message.released && message.answered > 0);
    unconfirmed.map(|(packet_id, message)| (message.answered, *packet_id)).collect()
}

/// Hashes the content of a message. `seed` is the hash seed of the replicated state.
pub(crate) fn content(seed: u64, message: &Message) -> ContentHash {
    let Message { topic, qos: _, retain, message_expiry, properties, payload, published_by: _, id: _ } =
        message;
    let mut hasher = SipHasher13::new_with_keys(seed, u64::from(*retain));
    let expiry = message_expiry.map_or(u64::MAX, u64::from);
    hasher.write(&expiry.to_le_bytes());
    for part in [topic.as_bytes(), properties.as_bytes(), payload] {
        hasher.write(&length(part.len()).to_le_bytes());
        hasher.write(part);
    }
    let hash = hasher.finish128();
    [hash.h1, hash.h2]
}

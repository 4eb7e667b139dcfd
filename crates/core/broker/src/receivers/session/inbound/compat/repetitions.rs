//! The rule of cluster version 3 for a QoS 2 PUBLISH that its client repeats although it has released the message already. It loses
//! messages of programs that start again. `deduplication.rs` replaces it, and it stays as it is for old logs and for clusters with nodes of
//! 0.3.0.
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
//! - its client counts its identifiers up, and knew a lower one to be free when it chose this one ([`PacketIdRun`]).
//!
//! Not recognised, and published again: the first two messages of a session and after identifiers begin again at 1, the first eight if the
//! client leaves out identifiers, and all repetitions of clients that do not count.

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

/// Most messages remembered for one session, about 64 KiB: as many as a client may have unreleased with the default `receive_maximum`.
/// Messages in doubt were all unreleased at the same time, so there are never more. Further messages are published, but their repetitions
/// are not recognised.
pub(crate) const MAXIMUM_REMEMBERED: usize = 1024;

/// The memory of a client's QoS 2 messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repetitions {
    /// Counts the client's packets from 1. Times below are values of this clock.
    pub clock: u64,
    /// The entry that applied the CONNECT of the client's last connection.
    pub connected: LogIndex,
    /// Whether no new message has come on that connection.
    pub opening: bool,
    /// Messages that are held or in doubt.
    pub messages: PagedMap<PacketId, RememberedMessage>,
    /// How the client chooses identifiers.
    pub counting: PacketIdRun,
    /// Messages in doubt whose PUBCOMP was sent on this connection, in sending order. Derived from `messages`.
    unheard: PagedMap<u64, PacketId>,
}

/// The 128-bit hash of a message's content, so that different messages do not get the same one by chance.
pub(crate) type ContentHash = [u64; 2];

/// A remembered message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RememberedMessage {
    /// Hash of the message's topic, payload, properties and RETAIN.
    pub content: ContentHash,
    /// When the message was published, on the session's logical clock.
    pub begun: u64,
    /// Whether the client has released it, so that it is in doubt.
    pub released: bool,
    /// When the first PUBREC or, after its release, the last PUBCOMP was sent on this connection; 0 if none was.
    pub answered: u64,
}

impl Repetitions {
    /// Restores the memory.
    #[must_use]
    pub fn new(
        clock: u64,
        connected: LogIndex,
        opening: bool,
        messages: PagedMap<PacketId, RememberedMessage>,
        counting: PacketIdRun,
    ) -> Self {
        let unheard = unheard(&messages);
        Self { clock, connected, opening, messages, counting, unheard }
    }

    /// An empty memory, before the first message, which uses `packet_id`.
    pub(crate) fn before(packet_id: PacketId) -> Self {
        Self::new(0, LogIndex(0), true, PagedMap::default(), PacketIdRun::new(packet_id, 0, None))
    }

    /// Notes a packet of the client; `connected` is the entry that applied its connection's CONNECT.
    fn hear(&mut self, connected: LogIndex) {
        self.clock += 1;
        if self.connected != connected {
            self.connected = connected;
            self.opening = true;
            self.messages.values_mut().for_each(|message| message.answered = 0);
            self.unheard = PagedMap::default();
        }
    }

    /// A PUBLISH with a held identifier gets its PUBREC again.
    pub(crate) fn answer_again(&mut self, packet_id: PacketId, connected: LogIndex) {
        self.hear(connected);
        let clock = self.clock;
        if let Some(message) = self.messages.get_mut(&packet_id)
            && message.answered == 0
        {
            message.answered = clock;
        }
    }

    /// Whether this PUBLISH repeats a released message, which is held again then.
    pub(crate) fn take_back(
        &mut self,
        packet_id: PacketId,
        content: ContentHash,
        connected: LogIndex,
    ) -> bool {
        self.hear(connected);
        let (clock, opening, counting) = (self.clock, self.opening, &self.counting);
        let Some(message) = self.messages.get_mut(&packet_id) else { return false };
        let repeated = opening
            && message.released
            && message.content == content
            && counting.has_passed(packet_id, message.begun);
        if repeated {
            self.unheard.remove(&message.answered);
            (message.released, message.answered) = (false, clock);
        }
        repeated
    }

    /// A new QoS 2 message comes. If it is accepted, call [`hold`](Self::hold).
    pub(crate) fn begin(&mut self, packet_id: PacketId, unreleased: &PagedMap<PacketId, KnownMessage>) {
        if core::mem::take(&mut self.opening) {
            // The client repeats its messages before it sends new ones ([MQTT-4.6.0-1]).
            self.messages.retain(|_, message| !message.released || message.answered > 0);
        }
        self.choose(packet_id, unreleased);
    }

    /// Remembers the message that has just [begun](Self::begin).
    pub(crate) fn hold(&mut self, packet_id: PacketId, content: ContentHash) {
        if self.messages.len() < MAXIMUM_REMEMBERED {
            let (begun, released, answered) = (self.clock, false, self.clock);
            self.messages.insert(packet_id, RememberedMessage { content, begun, released, answered });
        }
    }

    /// Another packet uses an identifier: a QoS 1 PUBLISH, which may be a repetition, SUBSCRIBE or UNSUBSCRIBE.
    pub(crate) fn pass(
        &mut self,
        packet_id: PacketId,
        unreleased: &PagedMap<PacketId, KnownMessage>,
        connected: LogIndex,
    ) {
        self.hear(connected);
        if self.opening && self.counting.may_repeat(packet_id) {
            self.forget(packet_id);
        } else {
            self.choose(packet_id, unreleased);
        }
    }

    /// PUBREL comes. It ends the doubt about messages whose PUBCOMP the client must have read before.
    pub(crate) fn release(&mut self, packet_id: PacketId, connected: LogIndex, faults: &mut Faults) {
        self.hear(connected);
        let clock = self.clock;
        // Not all messages are remembered.
        let Some(message) = self.messages.get_mut(&packet_id) else { return };
        let before =
            core::mem::replace(message, RememberedMessage { released: true, answered: clock, ..*message });
        if before.released {
            self.unheard.remove(&before.answered);
        } else {
            self.know(before.answered, faults);
        }
        self.unheard.insert(clock, packet_id);
    }

    /// The client has read all packets that were sent on this connection before `heard`.
    fn know(&mut self, heard: u64, faults: &mut Faults) {
        while let Some((&answered, &packet_id)) = self.unheard.first_key_value()
            && answered < heard
        {
            self.unheard.remove(&answered);
            if let Some(message) = faults.expect(self.messages.remove(&packet_id), FaultKind::Index) {
                self.counting.know_free(packet_id, message.begun, self.clock);
            }
        }
    }

    /// The client has chosen an identifier for a new packet.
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
            self.unheard.remove(&message.answered);
        }
    }

    /// Whether `unheard` agrees with the messages.
    pub(crate) fn is_indexed(&self) -> bool {
        self.unheard == unheard(&self.messages)
    }

    /// The hash of this deduplication state in the digest.
    pub(crate) fn element(&self) -> u64 {
        let mixer = DigestHasher::new(DigestKind::Repetitions)
            .word(self.clock)
            .word(self.connected.0)
            .flag(self.opening)
            .word(length(self.messages.len()));
        let mixer = self.messages.iter().fold(mixer, |mixer, (packet_id, message)| {
            let RememberedMessage { content, begun, released, answered } = *message;
            let mixer = content.into_iter().fold(mixer.word(u64::from(packet_id.get())), DigestHasher::word);
            mixer.word(begun).flag(released).word(answered)
        });
        self.counting.mix(mixer).finish()
    }
}

fn unheard(messages: &PagedMap<PacketId, RememberedMessage>) -> PagedMap<u64, PacketId> {
    let unheard = messages.iter().filter(|(_, message)| message.released && message.answered > 0);
    unheard.map(|(packet_id, message)| (message.answered, *packet_id)).collect()
}

/// Hashes the content of a message. `seed` is the state's.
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

//! QoS 2 deduplication: distinguishes a new message from an old message with the same packet identifier and content. **The standard comes
//! before any guess:** a message of a client that keeps to it is never published twice.
//!
//! An identifier is *held* from PUBLISH to PUBREL. It is then *in doubt* until the client is known to have read the PUBCOMP. A *count* is a
//! series of ascending identifiers that the client has chosen.
//!
//! **After PUBREL.** When PUBCOMP did not reach the client, it must repeat PUBREL ([MQTT-4.4.0-1]). `paho.mqtt.golang` repeats the PUBLISH
//! instead, in any order and with new ones in between. The identifier is free by then, so the message would be published twice.
//!
//! ```text
//!            PUBLISH         PUBREL              PUBREL of a message whose PUBREC followed the PUBCOMP,
//!   unknown ─────────► held ────────► in doubt ── DISCONNECT, or the end of the next connection ──────► unknown
//!                        ▲                │
//!                        └── repetition ──┘
//! ```
//! A PUBLISH that arrives after PUBREL is treated as a duplicate if
//!
//! - it has DUP,
//! - its identifier is in doubt from the previous connection, and the client sent a new packet on that connection,
//! - its content is the same, and
//! - the client was known to count when it chose this identifier, has counted densely, and has not restarted its count ([`IdCount`]).
//!
//! **Before PUBREL** a PUBLISH with the same content is a duplicate ([MQTT-4.3.3-10]). But a program that restarts without its state leaves
//! held identifiers behind, and reuses them for new messages. It gives itself away by a *misuse*: a packet under a held identifier that is
//! not that message with DUP. No correct client sends one. A misuse alone decides nothing, because MQTT.js never sets DUP. But after a
//! misuse, an identifier of an earlier connection is *given up* if the client has started a new count without it, or if its count has
//! wrapped around. The same content is then a new message. Other content is always new (`inbound.rs`).
//!
//! `crates/testing/sim/MODEL.md` describes the model check that searches for lost messages, and the cases that remain.

pub(crate) mod id_count;

use core::num::NonZeroU64;

use quartet_packet::PacketId;

use crate::receivers::session::deduplication::id_count::IdCount;
use crate::values::collections::paged_map::PagedMap;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::faults::{FaultKind, Faults};

/// The maximum number of QoS 2 messages that a session remembers after their PUBREL (80 KiB), in case the client wrongly resends the
/// PUBLISH. It is twice the default `receive_maximum`, for this connection and the previous one. Further messages are published, but such
/// duplicates of them are not recognised.
pub(crate) const MAX_IN_DOUBT: usize = 2048;

/// What a session remembers of an incoming QoS 2 message, in order to recognise a repetition. A message that arrived before cluster version
/// 4 has the default value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KnownMessage {
    /// The hash of the message's content.
    pub content: Option<NonZeroU64>,
    /// When the message was published, on the session's logical clock.
    pub begun: u64,
    /// When the broker answered, on the session's logical clock. Before PUBREL, this is the first PUBREC on the latest connection that sent
    /// the message. After PUBREL, it is the latest PUBCOMP.
    pub answered: u64,
}

impl KnownMessage {
    pub(super) fn add_to_digest(self, mixer: DigestHasher) -> DigestHasher {
        let Self { content, begun, answered } = self;
        mixer.word(content.map_or(0, NonZeroU64::get)).word(begun).word(answered)
    }
}

/// Times on a session's logical clock. The clock ticks for each of the client's connections and packets, starting at 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeduplicationTimes {
    /// The current value of the session's logical clock.
    pub now: u64,
    /// When the client's current connection began.
    pub connected: u64,
    /// When the client last sent a clearly new packet: one without DUP that changed its highest packet identifier. Only such a packet shows
    /// whether the client has restarted.
    pub fresh: u64,
    /// The start of the connection on which the client's packet identifiers last started over, which suggests that the client had
    /// restarted.
    pub count_connected: u64,
    /// A restarted client is assumed to have forgotten the QoS 2 messages that got their PUBREC before this time and still lack a PUBREL. A
    /// PUBLISH that reuses such an identifier is a new message.
    pub given_up: u64,
    /// The time before which the client is assumed to have forgotten its open QoS 2 handshakes, judged by earlier connections only. It
    /// replaces `given_up` for a PUBLISH with DUP, which may be a late resend.
    pub given_up_earlier: u64,
    /// The start of the last connection on which the client has misused a held identifier. 0 for a client that keeps to the standard.
    pub misused: u64,
}

/// What a session remembers of its client's QoS 2 messages, to distinguish repetitions from new messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deduplication {
    /// The session's logical clock and its saved readings, which put the client's packets and connections in order.
    pub times: DeduplicationTimes,
    /// Tracks whether the client chooses ascending packet identifiers. Such a client does not reuse an identifier soon, so seeing one again
    /// suggests a resend.
    pub count: IdCount,
    /// The messages for which the client has sent PUBREL, but may not have read the PUBCOMP. Some libraries resend such a PUBLISH after a
    /// reconnect.
    pub released: PagedMap<PacketId, KnownMessage>,
    /// The packet identifiers whose PUBCOMP was sent on this connection but may be unread, in sending order. Derived from `released`.
    unconfirmed: PagedMap<u64, PacketId>,
}

impl Deduplication {
    /// Restores the deduplication state from its stored fields.
    #[must_use]
    pub fn new(
        times: DeduplicationTimes,
        count: IdCount,
        released: PagedMap<PacketId, KnownMessage>,
    ) -> Self {
        let unconfirmed = released.iter().filter(|(_, message)| message.answered > times.connected);
        let unconfirmed = unconfirmed.map(|(packet_id, message)| (message.answered, *packet_id)).collect();
        Self { times, count, released, unconfirmed }
    }

    /// The fields that are stored, as [`new`](Self::new) takes them.
    #[must_use]
    pub fn stored(&self) -> (&DeduplicationTimes, &IdCount, &PagedMap<PacketId, KnownMessage>) {
        let Self { times, count, released, unconfirmed: _ } = self;
        (times, count, released)
    }

    fn tick(&mut self) -> u64 {
        self.times.now += 1;
        self.times.now
    }

    /// Records a new connection, and forgets the completed QoS 2 messages whose PUBLISH is no longer expected again. If `skips_silent` is
    /// true, a previous connection on which the client sent nothing is ignored.
    pub(crate) fn connect(&mut self, skips_silent: bool) {
        let last = self.times.connected;
        if !(skips_silent && self.times.now == last) {
            // Keep the completed messages only if the previous connection carried a new packet. Only that shows whether the client's packet
            // identifiers continue or have restarted, because a client with a persistent store resends old messages even after a restart.
            let shows_count = self.times.fresh > last;
            self.released.retain(|_, message| message.answered > last && shows_count);
        }
        self.unconfirmed = PagedMap::default();
        self.times.connected = self.tick();
        self.times.given_up_earlier = self.times.given_up;
        self.count.connect();
    }

    /// Forgets the completed QoS 2 messages after a DISCONNECT. The next connection probably comes from a restarted client, whose new
    /// messages must not be mistaken for duplicates.
    pub(crate) fn disconnect(&mut self) {
        (self.released, self.unconfirmed) = Default::default();
    }

    /// Records that the client has sent a packet under a held identifier, other than that message with DUP.
    pub(super) fn note_misuse(&mut self) {
        self.times.misused = self.times.connected;
    }

    /// Whether the client has misused an identifier on a later connection than the one that last carried this message.
    pub(super) fn has_misused_since(&self, held: KnownMessage) -> bool {
        held.answered < self.times.misused
    }

    /// Guesses from the order of its identifiers whether the client has forgotten this unreleased message.
    pub(super) fn seems_given_up(&self, packet_id: PacketId, held: KnownMessage, dup: bool) -> bool {
        // A PUBLISH with DUP may be a late resend after the reconnect. So for it, only a client restart that was detected on an earlier
        // connection counts.
        let given_up = if dup { self.times.given_up_earlier } else { self.times.given_up };
        held.answered < given_up
            || held.answered < self.times.connected && self.count.has_wrapped_to(packet_id, held.begun)
    }

    /// Records that PUBREC is sent again for an unreleased message. Returns the updated record of the message.
    pub(super) fn answer_again(&mut self, held: KnownMessage) -> KnownMessage {
        let now = self.tick();
        KnownMessage {
            answered: if held.answered < self.times.connected { now } else { held.answered },
            ..held
        }
    }

    /// Detects a PUBLISH that the client resends although it has already sent PUBREL. Removes and returns the record of that message, so
    /// that the caller can wait for PUBREL again without publishing twice. `skips_count_check` plants a bug for mutation tests.
    pub(super) fn take_back(
        &mut self,
        packet_id: PacketId,
        content: NonZeroU64,
        needs_dense_count: bool,
        skips_count_check: bool,
    ) -> Option<KnownMessage> {
        let message = *self.released.get(&packet_id)?;
        let counts = self.count.was_known_at(message.begun) && (self.count.was_dense() || !needs_dense_count);
        let repeats = message.answered < self.times.connected
            && message.content == Some(content)
            && (counts || skips_count_check);
        repeats.then(|| {
            self.released.remove(&packet_id);
            KnownMessage { answered: self.tick(), ..message }
        })
    }

    /// Records that the client chose this identifier for a new packet. Returns the time on the session's logical clock.
    pub(super) fn choose(&mut self, packet_id: PacketId, dup: bool) -> u64 {
        let now = self.tick();
        self.forget(packet_id);
        let top = self.count.now.top;
        if !self.count.choose(packet_id, now) {
            self.times.count_connected = self.times.connected;
        }
        if !dup && self.count.now.top != top {
            self.times.fresh = now;
        }
        if self.count.known_since.is_some() {
            self.times.given_up = self.times.count_connected;
        }
        now
    }

    /// Records the identifier of a QoS 1 PUBLISH, a SUBSCRIBE or an UNSUBSCRIBE, as evidence of whether the client's identifiers ascend. A
    /// packet that may be a resend is ignored.
    pub(super) fn pass(&mut self, packet_id: PacketId, dup: bool) {
        if !(dup && self.count.may_be_open(packet_id)) || self.released.contains_key(&packet_id) {
            self.choose(packet_id, dup);
        }
    }

    /// Records a PUBREL, which proves that the client has read all packets before that message's PUBREC. `held` is the message, or `None`
    /// if no message with this identifier waited for PUBREL. `ignores_order` plants a bug for mutation tests.
    pub(super) fn release(
        &mut self,
        packet_id: PacketId,
        held: Option<KnownMessage>,
        ignores_order: bool,
        faults: &mut Faults,
    ) {
        let now = self.tick();
        let earlier = self.forget(packet_id);
        match held {
            Some(held) if ignores_order => self.count.know_free(packet_id, held.begun),
            Some(held) => self.confirm_pubcomps(held.answered, faults),
            None => {}
        }
        if let Some(message) = held.or(earlier)
            && self.released.len() < MAX_IN_DOUBT
        {
            self.released.insert(packet_id, KnownMessage { answered: now, ..message });
            self.unconfirmed.insert(now, packet_id);
        }
    }

    /// Forgets the released messages whose PUBCOMP was sent on this connection before `read_until`, because the client
    /// has read those packets.
    fn confirm_pubcomps(&mut self, read_until: u64, faults: &mut Faults) {
        while let Some((&answered, &packet_id)) = self.unconfirmed.first_key_value()
            && answered < read_until
        {
            self.unconfirmed.remove(&answered);
            if let Some(message) = faults.expect(self.released.remove(&packet_id), FaultKind::Index) {
                self.count.know_free(packet_id, message.begun);
            }
        }
    }

    fn forget(&mut self, packet_id: PacketId) -> Option<KnownMessage> {
        let message = self.released.remove(&packet_id)?;
        self.unconfirmed.remove(&message.answered);
        Some(message)
    }

    /// The hash of this deduplication state in the digest.
    pub(super) fn digest_part(&self) -> u64 {
        let Self { times, count, released, unconfirmed: _ } = self;
        let DeduplicationTimes {
            now,
            connected,
            fresh,
            count_connected,
            given_up,
            given_up_earlier,
            misused,
        } = *times;
        let words =
            [now, connected, fresh, count_connected, given_up, given_up_earlier, length(released.len())];
        let mixer = words.into_iter().fold(DigestHasher::new(DigestKind::Deduplication), DigestHasher::word);
        let released = released.iter();
        let mixer =
            released.fold(mixer, |mixer, (id, message)| message.add_to_digest(mixer.word(id.get().into())));
        // Hashed only when it is set, so that older releases get the same digest.
        count.add_to_digest(if misused > 0 { mixer.word(misused) } else { mixer }).finish()
    }
}

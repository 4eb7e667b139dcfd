//! QoS 2 deduplication: tells a new QoS 2 message from an old one with the same identifier and content. **In doubt, deliver.**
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
//! A PUBLISH is a repetition if
//!
//! - it has DUP,
//! - its identifier is in doubt from the connection right before this one, on which the client has sent something new,
//! - its content is the same,
//! - its client was known to count its identifiers up when it chose this one, and has not begun again since ([`IdCount`]).
//!
//! **Before PUBREL.** A program that starts again without its state leaves held identifiers behind, and will use them for new messages.
//! Other content shows that (`inbound.rs`). The same content counts as new only if the client has *given up* the identifier: it has begun a
//! new count on a connection on which it never named that one, or its count has gone round. DUP cannot decide, since MQTT.js never sets it.
//!
//! `crates/testing/sim/MODEL.md` has the search for a loss, and what remains.

pub(crate) mod id_count;

use core::num::NonZeroU64;

use quartet_packet::PacketId;

use crate::receivers::session::deduplication::id_count::IdCount;
use crate::values::collections::paged_map::PagedMap;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::faults::{FaultKind, Faults};

/// Most identifiers in doubt for one session, 80 KiB: the default `receive_maximum` for this connection and for the one before. Further
/// messages are published, but their repetitions are not recognised.
pub(crate) const MAXIMUM_IN_DOUBT: usize = 2048;

/// What is known of a message whose identifier is held or in doubt. The default is that of a message from before
/// `Capability::Deduplication`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KnownMessage {
    /// The hash of the message's content.
    pub content: Option<NonZeroU64>,
    /// When the message was published, on the session's logical clock.
    pub begun: u64,
    /// When the message's first PUBREC on the last connection that named it was sent or, after its release, its last PUBCOMP.
    pub answered: u64,
}

impl KnownMessage {
    pub(super) fn mix(self, mixer: DigestHasher) -> DigestHasher {
        mixer.word(self.content.map_or(0, NonZeroU64::get)).word(self.begun).word(self.answered)
    }
}

/// Values of a session's clock, which counts the client's packets and connections from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeduplicationTimes {
    /// The last value of the clock.
    pub now: u64,
    /// When this connection began.
    pub connected: u64,
    /// When the last packet without DUP came that moved the top of the count.
    pub fresh: u64,
    /// When the connection began on which the present count began.
    pub count_connected: u64,
    /// Held identifiers that were last answered before this are given up.
    pub given_up: u64,
    /// The value that `given_up` had when this connection began.
    pub given_up_earlier: u64,
}

/// A session's memory of its client's QoS 2 messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deduplication {
    /// The session's clock, and the moments that are noted on it.
    pub times: DeduplicationTimes,
    /// How the client chooses identifiers.
    pub count: IdCount,
    /// The messages in doubt: the client has released them, but may not have read their PUBCOMP.
    pub released: PagedMap<PacketId, KnownMessage>,
    /// The released messages whose PUBCOMP was sent on this connection, in sending order. Derived from `released`.
    unheard: PagedMap<u64, PacketId>,
}

impl Deduplication {
    /// Restores the memory.
    #[must_use]
    pub fn new(
        times: DeduplicationTimes,
        count: IdCount,
        released: PagedMap<PacketId, KnownMessage>,
    ) -> Self {
        let unheard = released.iter().filter(|(_, message)| message.answered > times.connected);
        let unheard = unheard.map(|(packet_id, message)| (message.answered, *packet_id)).collect();
        Self { times, count, released, unheard }
    }

    fn tick(&mut self) -> u64 {
        self.times.now += 1;
        self.times.now
    }

    /// A connection begins. With `skips_silent`, the one before does not count if the client sent nothing on it.
    pub(crate) fn connect(&mut self, skips_silent: bool) {
        let last = self.times.connected;
        if !(skips_silent && self.times.now == last) {
            // A program that keeps its messages in a store finishes them after a new start too. Only a fresh packet shows its count.
            let shows_count = self.times.fresh > last;
            self.released.retain(|_, message| message.answered > last && shows_count);
        }
        self.unheard = PagedMap::default();
        self.times.connected = self.tick();
        self.times.given_up_earlier = self.times.given_up;
        self.count.connect();
    }

    /// The client has sent DISCONNECT. Its next connection is probably a new start of its program.
    pub(crate) fn disconnect(&mut self) {
        (self.released, self.unheard) = Default::default();
    }

    /// Whether the client has given up a held identifier, so that a PUBLISH with it is new.
    pub(super) fn is_given_up(&self, packet_id: PacketId, held: KnownMessage, dup: bool) -> bool {
        // With DUP it may be a late part of what the client sends again at the start of this connection.
        let given_up = if dup { self.times.given_up_earlier } else { self.times.given_up };
        held.answered < given_up
            || held.answered < self.times.connected && self.count.has_come_round(packet_id, held.begun)
    }

    /// A PUBLISH with a held identifier gets its PUBREC again.
    pub(super) fn answer_again(&mut self, held: KnownMessage) -> KnownMessage {
        let now = self.tick();
        KnownMessage {
            answered: if held.answered < self.times.connected { now } else { held.answered },
            ..held
        }
    }

    /// The released message that this PUBLISH repeats. It is held again then. `trusts_doubt` removes a guard, for tests.
    pub(super) fn take_back(
        &mut self,
        packet_id: PacketId,
        content: NonZeroU64,
        trusts_doubt: bool,
    ) -> Option<KnownMessage> {
        let message = *self.released.get(&packet_id)?;
        let repeats = message.answered < self.times.connected
            && message.content == Some(content)
            && (self.count.was_known_at(message.begun) || trusts_doubt);
        repeats.then(|| {
            self.released.remove(&packet_id);
            KnownMessage { answered: self.tick(), ..message }
        })
    }

    /// The client has chosen an identifier for a new packet. Returns the time.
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

    /// A QoS 1 PUBLISH, SUBSCRIBE or UNSUBSCRIBE uses an identifier.
    pub(super) fn pass(&mut self, packet_id: PacketId, dup: bool) {
        if !(dup && self.count.may_be_open(packet_id)) || self.released.contains_key(&packet_id) {
            self.choose(packet_id, dup);
        }
    }

    /// PUBREL comes for `held`, or for an identifier that is not held. The client has read all that was sent before its PUBREC.
    /// `ignores_order` removes a guard, for tests.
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
            Some(held) => self.know(held.answered, faults),
            None => {}
        }
        if let Some(message) = held.or(earlier)
            && self.released.len() < MAXIMUM_IN_DOUBT
        {
            self.released.insert(packet_id, KnownMessage { answered: now, ..message });
            self.unheard.insert(now, packet_id);
        }
    }

    /// The client has read all packets that were sent on this connection before `heard`.
    fn know(&mut self, heard: u64, faults: &mut Faults) {
        while let Some((&answered, &packet_id)) = self.unheard.first_key_value()
            && answered < heard
        {
            self.unheard.remove(&answered);
            if let Some(message) = faults.expect(self.released.remove(&packet_id), FaultKind::Index) {
                self.count.know_free(packet_id, message.begun);
            }
        }
    }

    fn forget(&mut self, packet_id: PacketId) -> Option<KnownMessage> {
        let message = self.released.remove(&packet_id)?;
        self.unheard.remove(&message.answered);
        Some(message)
    }

    /// The hash of this deduplication state in the digest.
    pub(super) fn element(&self) -> u64 {
        let DeduplicationTimes { now, connected, fresh, count_connected, given_up, given_up_earlier } =
            self.times;
        let words =
            [now, connected, fresh, count_connected, given_up, given_up_earlier, length(self.released.len())];
        let mixer = words.into_iter().fold(DigestHasher::new(DigestKind::Deduplication), DigestHasher::word);
        let released = self.released.iter();
        let mixer = released.fold(mixer, |mixer, (id, message)| message.mix(mixer.word(id.get().into())));
        self.count.mix(mixer).finish()
    }
}

//! Whether a client counts its packet identifiers up, as far as its packets show.
//!
//! ```text
//!   … 4 5 6   [ 7  8  9  10  11  _  13 ]   17  15  16 …
//!                  └ `idle`          └ the top when this connection began
//! ```
//! Identifiers are kept as *places*, which go on rising where identifiers wrap from 65,535 to 1. A new packet continues the count if its
//! place was not chosen yet and lies above the first one that the client knows to be free. Gaps and order do not matter: QoS 0 uses up
//! identifiers in some libraries, and others send in any order. Every other packet shows that the count has begun again.
//!
//! A client that knew a lower identifier to be free when it chose this one counts. It uses the free one before it uses this one again.

use quartet_packet::PacketId;

use crate::values::digest::DigestHasher;

/// The number of identifiers.
const LAP: u64 = 65_535;

/// The largest step upwards. A library may have thousands of messages from an outage to send, in any order.
const FAR: u64 = LAP / 4;

/// This many rising identifiers are not chance, even with gaps: one series of eight in 40,320 rises.
const MANY: u64 = 8;

/// A client that has used an identifier twice on one connection takes them from a few. It counts only after so many without that.
const MANY_AFTER_REUSE: u64 = 1024;

/// The highest place, and which of the 64 up to it were chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecentIds {
    /// The highest place; 0 if there is none.
    pub top: u64,
    /// The lowest bit stands for the highest place.
    pub chosen: u64,
}

impl RecentIds {
    /// `None` if the place is too far below to know.
    fn has(self, place: u64) -> Option<bool> {
        match self.top.checked_sub(place) {
            None => Some(false),
            Some(below @ ..64) => Some(self.chosen >> below & 1 == 1),
            Some(_) => None,
        }
    }

    fn add(&mut self, place: u64) {
        let shifted = |bits: u64, by: u64| if by < 64 { bits << by } else { 0 };
        let top = self.top.max(place);
        self.chosen = shifted(self.chosen, top - self.top) | shifted(1, top - place);
        self.top = top;
    }
}

/// The present count. Times are values of the clock of [`Deduplication`](crate::receivers::session::deduplication::Deduplication).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IdCount {
    /// The most recent identifiers of the count.
    pub now: RecentIds,
    /// The value of `now` when this connection began; empty if the count began later.
    pub before: RecentIds,
    /// The number of the count's places.
    pub length: u64,
    /// When the count began.
    pub since: u64,
    /// The first place that the client knows to be free.
    pub idle: Option<u64>,
    /// Since when the client is known to count.
    pub known_since: Option<u64>,
    /// Whether the client has used an identifier twice on one connection, and has not counted for long since.
    pub has_reused: bool,
}

impl IdCount {
    fn place(&self, packet_id: PacketId) -> u64 {
        let up = (u64::from(packet_id.get()) + LAP - self.now.top % LAP) % LAP;
        (self.now.top + up).saturating_sub(if up <= FAR { 0 } else { LAP })
    }

    fn is_above_idle(&self, place: u64) -> bool {
        self.idle.is_none_or(|idle| place > idle)
    }

    fn continues_with(&self, place: u64) -> bool {
        let is_unused = self.before.has(place) == Some(false) && self.now.has(place) != Some(true);
        self.length > 0 && is_unused && self.is_above_idle(place)
    }

    /// A connection begins.
    pub(super) fn connect(&mut self) {
        self.before = self.now;
    }

    /// The client chooses an identifier for a new packet. Returns false if the count begins again with it.
    pub(super) fn choose(&mut self, packet_id: PacketId, now: u64) -> bool {
        let place = self.place(packet_id);
        if !self.continues_with(place) {
            let reuses = self.now != self.before && self.now.has(place) != Some(false);
            *self = Self { length: 1, since: now, has_reused: self.has_reused || reuses, ..Self::default() };
            self.now.add(LAP + u64::from(packet_id.get()));
            return false;
        }
        self.now.add(place);
        self.length += 1;
        self.has_reused &= self.length < MANY_AFTER_REUSE;
        let is_no_chance = self.length >= MANY || self.now.chosen == (1 << self.length) - 1;
        if self.idle.is_some() && is_no_chance && !self.has_reused {
            self.known_since.get_or_insert(now);
        }
        true
    }

    /// Whether a packet of an earlier connection may have had this identifier and may still be unanswered.
    pub(super) fn may_be_open(&self, packet_id: PacketId) -> bool {
        let place = self.place(packet_id);
        self.before.has(place) != Some(false) && self.is_above_idle(place)
    }

    /// The client knows that this identifier, which it chose at `begun`, is free.
    pub(super) fn know_free(&mut self, packet_id: PacketId, begun: u64) {
        if begun >= self.since && self.idle.is_none() {
            self.idle = Some(self.place(packet_id));
        }
    }

    /// Whether the client was known to count at `begun`, and has not begun again since.
    pub(super) fn was_known_at(&self, begun: u64) -> bool {
        self.known_since.is_some_and(|since| since <= begun)
    }

    /// Whether the count has gone round to an identifier that it chose at `begun`, on an earlier connection.
    pub(super) fn has_come_round(&self, packet_id: PacketId, begun: u64) -> bool {
        self.known_since.is_some() && begun >= self.since && self.place(packet_id) > self.before.top
    }

    pub(super) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { now, before, length, since, idle, known_since, has_reused } = *self;
        let words = [now.top, now.chosen, before.top, before.chosen, length, since];
        words
            .into_iter()
            .fold(mixer, DigestHasher::word)
            .optional(idle)
            .optional(known_since)
            .flag(has_reused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(packet_id: u16) -> PacketId {
        PacketId::new(packet_id).expect("not 0")
    }

    /// The count after these identifiers, whose first is known to be free before the third. 0 begins a connection.
    fn after(ids: impl IntoIterator<Item = u16>) -> IdCount {
        let (mut count, mut first) = (IdCount::default(), None);
        for (packet_id, now) in ids.into_iter().zip(1..) {
            match PacketId::new(packet_id) {
                None => count.connect(),
                Some(packet_id) if !count.choose(packet_id, now) => first = Some((packet_id, now)),
                Some(_) => first.into_iter().for_each(|(first, begun)| count.know_free(first, begun)),
            }
        }
        count
    }

    #[test]
    fn gaps_order_and_the_wrap_continue_a_count() {
        let goes_on: [&[u16]; 5] = [
            &[7, 8, 9],
            &[7, 8, 9, 12, 10, 11],
            &[7, 8, 9, 11, 0, 5000, 12, 10, 3000],
            &[65_533, 65_534, 65_535, 1, 2],
            &[65_532, 65_533, 65_534, 0, 900, 65_535, 1],
        ];
        for ids in goes_on {
            assert_eq!(after(ids.iter().copied()).known_since, Some(3), "{ids:?}");
        }
        assert_eq!(after((1..=u16::MAX).chain(1..=u16::MAX)).known_since, Some(3));
    }

    #[test]
    fn a_used_or_a_lower_identifier_begins_it_again() {
        let ends: [&[u16]; 5] =
            [&[7, 8, 9, 8], &[7, 8, 9, 6], &[7, 8, 9, 0, 9], &[7, 8, 9, 500, 0, 100], &[7, 8, 9, 0, 30_000]];
        for ids in ends {
            assert_eq!(after(ids.iter().copied()).length, 1, "{ids:?}");
        }
    }

    #[test]
    fn a_few_with_gaps_may_be_chance() {
        assert_eq!(after([5, 9, 17, 20, 21, 22, 23]).known_since, None);
        assert_eq!(after([5, 9, 17, 20, 21, 22, 23, 30]).known_since, Some(8));
    }

    #[test]
    fn a_client_that_goes_round_a_few_does_not_count() {
        assert_eq!(after((1..=100).chain(1..=100)).known_since, None);
        assert!(after((1..=100).chain(1..=1024)).known_since.is_some());
        assert!(after((1..=100).chain(0..=3)).known_since.is_some(), "a program that starts again does");
    }

    #[test]
    fn it_comes_round_to_an_identifier_after_a_lap() {
        assert!(!after((1..=9).chain([0]).chain(10..=40_000)).has_come_round(id(9), 9));
        assert!(after((1..=9).chain([0]).chain(10..=u16::MAX).chain(1..=8)).has_come_round(id(9), 9));
    }
}

//! Detects from a client's packets whether it chooses ascending packet identifiers. A series of such identifiers is called a *count*.
//!
//! ```text
//!   … 4 5 6   [ 7  8  9  10  11  _  13 ]   17  15  16 …
//!                  └ `idle`          └ the top when this connection began
//! ```
//! Identifiers are stored as *positions*, which keep rising when the identifiers wrap from 65,535 to 1. A new packet continues the
//! ascending series if its position is unused, and is above the first position whose PUBCOMP the client has read. Gaps and order do not
//! matter: some libraries use up identifiers for QoS 0, and others send in any order. Any other packet shows that the client has started
//! its identifiers over.
//!
//! A client that chooses a higher identifier although it knows a lower one to be free is counting upwards. It will reuse the lower
//! identifier before it reuses the higher one.

use quartet_packet::PacketId;

use crate::values::digest::DigestHasher;

/// The number of valid packet identifiers, after which a client's counter wraps around.
const LAP: u64 = 65_535;

/// The largest jump between packet identifiers that is still treated as ascending. After an outage, a library may send thousands of
/// messages in any order.
const MAX_JUMP: u64 = LAP / 4;

/// A client that skips packet identifiers is trusted to choose them in ascending order only after this many. That is unlikely to be chance:
/// only one in 40,320 random series of eight ascends.
const MIN_LENGTH_WITH_GAPS: u64 = 8;

/// A client that reuses an identifier on one connection probably draws from a small pool. It is trusted to count upwards only after this
/// many identifiers without a reuse.
const MIN_LENGTH_AFTER_REUSE: u64 = 1024;

/// A sliding window over the 64 packet identifiers up to the highest that the client has used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecentIds {
    /// The highest identifier, as a position that keeps rising when identifiers wrap around. 0 if no identifier was used.
    pub top: u64,
    /// A bitmap of the used identifiers: bit `n` is set if the client has used position `top - n`.
    pub chosen: u64,
}

impl RecentIds {
    /// Whether the client has used the packet identifier at `position` (an identifier extended so that it never wraps). `None` if it is too
    /// old to be in the bitmap.
    fn has(self, position: u64) -> Option<bool> {
        match self.top.checked_sub(position) {
            None => Some(false),
            Some(below @ ..64) => Some(self.chosen >> below & 1 == 1),
            Some(_) => None,
        }
    }

    fn add(&mut self, position: u64) {
        let shifted = |bits: u64, by: u64| if by < 64 { bits << by } else { 0 };
        let top = self.top.max(position);
        self.chosen = shifted(self.chosen, top - self.top) | shifted(1, top - position);
        self.top = top;
    }
}

/// Tracks whether a client chooses ascending packet identifiers, which helps to tell a resent QoS 2 PUBLISH from a new one. It describes
/// the current ascending series. All times are on the logical clock of
/// [`Deduplication`](crate::receivers::session::deduplication::Deduplication).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IdCount {
    /// Which packet identifiers the client has used recently, up to its highest.
    pub now: RecentIds,
    /// Which packet identifiers the client had used when its current connection began. Empty if its identifiers have started over since.
    pub before: RecentIds,
    /// The number of packet identifiers that the client has used since its identifiers last started over.
    pub length: u64,
    /// When the client's packet identifiers last started over, on the session's logical clock.
    pub since: u64,
    /// The first identifier of the ascending series that the client could reuse, because it has read the PUBCOMP. Choosing a higher one
    /// instead shows that it counts upwards. Stored as a position that never wraps.
    pub idle: Option<u64>,
    /// Since when the client is known to choose ascending identifiers. `None` while there is too little evidence.
    pub known_since: Option<u64>,
    /// Whether the client has reused a packet identifier within one connection, and so probably draws from a small pool. A long series
    /// without a reuse clears the flag.
    pub has_reused: bool,
    /// Whether this series has been dense. Later gaps do not undo that, since a library may be halfway through a shuffled backlog.
    pub has_been_dense: bool,
}

impl IdCount {
    fn position(&self, packet_id: PacketId) -> u64 {
        let up = (u64::from(packet_id.get()) + LAP - self.now.top % LAP) % LAP;
        (self.now.top + up).saturating_sub(if up <= MAX_JUMP { 0 } else { LAP })
    }

    fn is_above_idle(&self, position: u64) -> bool {
        self.idle.is_none_or(|idle| position > idle)
    }

    fn continues_with(&self, position: u64) -> bool {
        let is_unused = self.before.has(position) == Some(false) && self.now.has(position) != Some(true);
        self.length > 0 && is_unused && self.is_above_idle(position)
    }

    /// Records which identifiers were used before the connection that begins now.
    pub(super) fn connect(&mut self) {
        self.before = self.now;
    }

    /// Records the identifier of a new packet. Returns false if it does not continue the ascending series, and so starts a new series.
    pub(super) fn choose(&mut self, packet_id: PacketId, now: u64) -> bool {
        let position = self.position(packet_id);
        if !self.continues_with(position) {
            let reuses = self.now != self.before && self.now.has(position) != Some(false);
            *self = Self { length: 1, since: now, has_reused: self.has_reused || reuses, ..Self::default() };
            self.now.add(LAP + u64::from(packet_id.get()));
            return false;
        }
        self.now.add(position);
        self.length += 1;
        self.has_reused &= self.length < MIN_LENGTH_AFTER_REUSE;
        let is_significant = self.length >= MIN_LENGTH_WITH_GAPS || self.now.chosen == (1 << self.length) - 1;
        if self.idle.is_some() && is_significant && !self.has_reused {
            self.known_since.get_or_insert(now);
        }
        true
    }

    /// Whether a packet of an earlier connection may have had this identifier and may still be unanswered.
    pub(super) fn may_be_open(&self, packet_id: PacketId) -> bool {
        let position = self.position(packet_id);
        self.before.has(position) != Some(false) && self.is_above_idle(position)
    }

    /// Records that the client has read the PUBCOMP for this identifier, which it chose at time `begun`.
    pub(super) fn know_free(&mut self, packet_id: PacketId, begun: u64) {
        if begun >= self.since && self.idle.is_none() {
            self.idle = Some(self.position(packet_id));
        }
    }

    /// Whether the client was known to choose ascending identifiers at time `begun`, and has not restarted its series since.
    pub(super) fn was_known_at(&self, begun: u64) -> bool {
        self.known_since.is_some_and(|since| since <= begun)
    }

    /// Whether the client has used most of these 64 identifiers. A shorter count is judged from `idle` on.
    fn is_dense(&self, ids: RecentIds) -> bool {
        let passed = self.idle.map_or(u64::MAX, |idle| ids.top.saturating_sub(idle) + 1);
        u64::from(ids.chosen.count_ones()) > passed.min(64).div_ceil(2)
    }

    /// Remembers a dense stretch that is too long to be chance.
    pub(crate) fn note_density(&mut self) {
        self.has_been_dense |=
            self.is_dense(self.now) && u64::from(self.now.chosen.count_ones()) >= MIN_LENGTH_WITH_GAPS;
    }

    /// Whether the client has counted densely. Random identifiers can pass for a count, since gaps and order do not matter, but not for a
    /// dense one.
    pub(super) fn was_dense(&self) -> bool {
        self.has_been_dense || self.is_dense(self.before)
    }

    /// Whether the client's counter has wrapped around to an identifier that it chose at time `begun`, on an earlier connection.
    pub(super) fn has_wrapped_to(&self, packet_id: PacketId, begun: u64) -> bool {
        self.known_since.is_some() && begun >= self.since && self.position(packet_id) > self.before.top
    }

    pub(super) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { now, before, length, since, idle, known_since, has_reused, has_been_dense } = *self;
        // Hashed only when it is set, so that older releases get the same digest.
        let mixer = if has_been_dense { mixer.flag(true) } else { mixer };
        [now, before]
            .into_iter()
            .flat_map(|RecentIds { top, chosen }| [top, chosen])
            .chain([length, since])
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

    /// The state after a client has used these identifiers. The first is known to be free before the third is used. A 0 means a reconnect.
    fn after(ids: impl IntoIterator<Item = u16>) -> IdCount {
        let (mut count, mut first) = (IdCount::default(), None);
        for (packet_id, now) in ids.into_iter().zip(1..) {
            count.note_density();
            match PacketId::new(packet_id) {
                None => count.connect(),
                Some(packet_id) if !count.choose(packet_id, now) => first = Some((packet_id, now)),
                Some(_) => first.into_iter().for_each(|(first, begun)| count.know_free(first, begun)),
            }
        }
        count
    }

    #[test]
    fn packet_ids_count_as_ascending_despite_gaps_reordering_and_wraparound() {
        let continuing: [&[u16]; 5] = [
            &[7, 8, 9],
            &[7, 8, 9, 12, 10, 11],
            &[7, 8, 9, 11, 0, 5000, 12, 10, 3000],
            &[65_533, 65_534, 65_535, 1, 2],
            &[65_532, 65_533, 65_534, 0, 900, 65_535, 1],
        ];
        for ids in continuing {
            assert_eq!(after(ids.iter().copied()).known_since, Some(3), "{ids:?}");
        }
        assert_eq!(after((1..=u16::MAX).chain(1..=u16::MAX)).known_since, Some(3));
    }

    #[test]
    fn reused_or_lower_packet_id_starts_a_new_ascending_series() {
        let ends: [&[u16]; 5] =
            [&[7, 8, 9, 8], &[7, 8, 9, 6], &[7, 8, 9, 0, 9], &[7, 8, 9, 500, 0, 100], &[7, 8, 9, 0, 30_000]];
        for ids in ends {
            assert_eq!(after(ids.iter().copied()).length, 1, "{ids:?}");
        }
    }

    #[test]
    fn packet_ids_with_gaps_count_as_ascending_only_after_eight_ids() {
        assert_eq!(after([5, 9, 17, 20, 21, 22, 23]).known_since, None);
        assert_eq!(after([5, 9, 17, 20, 21, 22, 23, 30]).known_since, Some(8));
    }

    #[test]
    fn count_is_dense_once_most_ids_of_a_stretch_were_used() {
        let was_dense = |ids: &mut dyn Iterator<Item = u16>| after(ids.chain([0])).was_dense();
        assert!(was_dense(&mut (1..=3)) && was_dense(&mut (1..=500).filter(|id| id % 5 > 0)));
        assert!(!was_dense(&mut (1..=17).step_by(2)) && !was_dense(&mut (1..=500).step_by(2)));
        assert!(!was_dense(&mut (1..=500).chain([40_000])), "it has begun another count");
        assert!(was_dense(&mut (1..=500).chain([0, 9000, 700])), "a backlog may come in any order");
    }

    #[test]
    fn client_cycling_through_a_small_id_pool_is_not_treated_as_ascending() {
        assert_eq!(after((1..=100).chain(1..=100)).known_since, None);
        assert!(after((1..=100).chain(1..=1024)).known_since.is_some());
        assert!(after((1..=100).chain(0..=3)).known_since.is_some(), "a program that starts again does");
    }

    #[test]
    fn wraparound_is_detected_after_a_full_cycle_of_packet_ids() {
        assert!(!after((1..=9).chain([0]).chain(10..=40_000)).has_wrapped_to(id(9), 9));
        assert!(after((1..=9).chain([0]).chain(10..=u16::MAX).chain(1..=8)).has_wrapped_to(id(9), 9));
    }
}

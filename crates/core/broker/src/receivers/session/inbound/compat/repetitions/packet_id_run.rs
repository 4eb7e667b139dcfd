//! How cluster version 3 detects from a client's packets whether it chooses ascending packet identifiers.
//!
//! ```text
//!                 first                      top
//!   … 4 5 6      [ 7  8  9  10  11  12  13  14 ]      20 …
//!                     └ free, known to be: `idle`     └ in use when 7 was chosen: `open`
//! ```
//! A *run* is a series of ascending identifiers, each chosen once. Neighbours may arrive in the wrong order. It ends with the first
//! identifier that does not fit: one that was chosen before, a lower one, or one that was in use when the run began.
//!
//! Within a run, an identifier that is known to be free stays free. A client that chooses a higher identifier instead is counting upwards.
//! It will reuse the free identifier before it reuses the higher one.

use quartet_packet::PacketId;

use crate::values::digest::DigestHasher;

/// A client's successive packet identifiers count as ascending only if they are closer than this, the number of bits in
/// [`PacketIdRun::seen`]. Gaps arise when packets are lost with their connection, and reordering when a client sends from several threads.
/// Two random identifiers are this close once in 500 times, and a series needs three identifiers.
const DISTANCE_LIMIT: u16 = 64;

/// A client that skips packet identifiers is trusted to choose them in ascending order only after this many: only one in 40,320 random
/// series of eight ascends. A shorter series is trusted only if it has no gaps.
const MIN_LENGTH_WITH_GAPS: u32 = 8;

/// The client's current series of ascending packet identifiers, each used once. It helps to tell a resent QoS 2 PUBLISH from a new message
/// that reuses the identifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PacketIdRun {
    /// The packet identifier with which the client's ascending series began.
    pub first: PacketId,
    /// The highest packet identifier that the client has used in this series.
    pub top: PacketId,
    /// The packet identifier of the client's latest new packet. It is below `top` if packets arrived out of order.
    pub last: PacketId,
    /// A bitmap of the used identifiers: bit `n` is set if the client has used `top - n`.
    pub seen: u64,
    /// When this series of ascending identifiers began, on the session's logical clock.
    pub since: u64,
    /// The lowest identifier above `first` that an older message still used when this ascending series began. The series ends when it
    /// reaches this identifier.
    pub open: Option<PacketId>,
    /// An identifier that the client could reuse because it has read the PUBCOMP, and since when that is known. Choosing a higher one
    /// instead shows that the client counts upwards.
    pub idle: Option<(PacketId, u64)>,
}

impl PacketIdRun {
    pub(crate) fn new(packet_id: PacketId, since: u64, open: Option<PacketId>) -> Self {
        let (first, top, last) = (packet_id, packet_id, packet_id);
        Self { first, top, last, seen: 1, since, open, idle: None }
    }

    /// Records the identifier of a new packet. Returns false if it does not continue the client's series of ascending identifiers.
    pub(super) fn choose(&mut self, packet_id: PacketId) -> bool {
        // `rise` is 0 for an identifier at or below `top`.
        let rise = packet_id.get().saturating_sub(self.top.get());
        let fits = match rise {
            0 => packet_id > self.first && self.was_chosen(packet_id) == Some(false),
            _ => rise < DISTANCE_LIMIT && self.open.is_none_or(|open| packet_id < open),
        };
        if fits {
            self.top = self.top.max(packet_id);
            self.seen = (self.seen << rise) | self.bit(packet_id);
            self.last = packet_id;
        }
        fits
    }

    /// Whether a packet with this identifier may be a resend: the client has used the identifier recently, and is not known to have
    /// completed its handshake.
    pub(super) fn may_repeat(&self, packet_id: PacketId) -> bool {
        self.was_chosen(packet_id) == Some(true) && self.idle.is_none_or(|(idle, _)| idle != packet_id)
    }

    /// Records that the client has read the PUBCOMP for this identifier, which it chose at time `begun`.
    pub(super) fn know_free(&mut self, packet_id: PacketId, begun: u64, now: u64) {
        if begun >= self.since && self.idle.is_none() {
            self.idle = Some((packet_id, now));
        }
    }

    /// Whether the client chose `packet_id`, at time `begun`, although it knew a lower identifier to be free. Such a client counts upwards
    /// and would reuse the lower identifier first, so seeing `packet_id` again suggests a resend.
    pub(super) fn has_passed(&self, packet_id: PacketId, begun: u64) -> bool {
        let passed = |(idle, since)| idle < packet_id && since < begun;
        packet_id <= self.last && self.idle.is_some_and(passed) && self.is_significant()
    }

    fn is_significant(&self) -> bool {
        let has_gaps = self.seen & self.seen.wrapping_add(1) != 0;
        !has_gaps || self.seen.count_ones() >= MIN_LENGTH_WITH_GAPS
    }

    /// Whether the client has used this identifier in its current ascending series. `None` if the identifier is outside the bitmap `seen`.
    fn was_chosen(&self, packet_id: PacketId) -> Option<bool> {
        let bit = self.bit(packet_id);
        (bit != 0).then_some(self.seen & bit != 0)
    }

    /// The identifier's bit in `seen`. 0 if the identifier is above `top`, or too far below it.
    fn bit(&self, packet_id: PacketId) -> u64 {
        let below = self.top.get().checked_sub(packet_id.get());
        below.and_then(|below| 1_u64.checked_shl(u32::from(below))).unwrap_or(0)
    }

    pub(super) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { first, top, last, seen, since, open, idle } = self;
        let word = |packet_id: PacketId| u64::from(packet_id.get());
        let mixer = mixer.word(word(*first)).word(word(*top)).word(word(*last));
        let mixer = mixer.word(*seen).word(*since).optional(open.map(word));
        let mixer = mixer.optional(idle.map(|(packet_id, _)| word(packet_id)));
        mixer.word(idle.map_or(0, |(_, since)| since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(packet_id: u16) -> PacketId {
        PacketId::new(packet_id).expect("not 0")
    }

    /// The state after a client has used the packet identifiers in `choices`. `None` if they do not form one ascending series.
    fn run(open: Option<u16>, choices: &[u16]) -> Option<PacketIdRun> {
        let mut counting = PacketIdRun::new(id(choices[0]), 1, open.map(id));
        choices[1..].iter().all(|choice| counting.choose(id(*choice))).then_some(counting)
    }

    #[test]
    fn ascending_series_accepts_only_nearby_unused_packet_ids_above_its_first() {
        for continuing in [&[7, 8, 9][..], &[7, 9, 8], &[7, 8, 12, 10, 11, 13], &[7, 70, 100, 160, 101]] {
            assert!(run(None, continuing).is_some(), "{continuing:?}");
        }
        for ends in [&[7, 7][..], &[7, 6], &[7, 8, 9, 8], &[7, 9, 8, 8], &[7, 71], &[7, 70, 100, 160, 90]] {
            assert!(run(None, ends).is_none(), "{ends:?}");
        }
        assert!(run(Some(9), &[7, 8]).is_some());
        assert!(run(Some(9), &[7, 8, 9]).is_none(), "in use when it began");
        assert!(run(Some(9), &[7, 8, 10]).is_none());
    }

    #[test]
    fn packet_ids_count_as_ascending_only_once_the_client_passes_over_a_free_lower_id() {
        let mut counting = run(None, &[7, 8, 9]).expect("it rises");
        assert!(!counting.has_passed(id(9), 5), "none is known to be free");
        counting.know_free(id(8), 4, 10);
        counting.know_free(id(7), 3, 11);
        assert_eq!(counting.idle, Some((id(8), 10)), "the first stays");
        assert!(!counting.has_passed(id(9), 5), "it was chosen before");
        assert!(counting.choose(id(10)) && counting.has_passed(id(10), 12));
        assert!(counting.choose(id(12)) && !counting.has_passed(id(12), 12), "few, and one was left out");
        assert!(counting.choose(id(13)) && counting.choose(id(11)) && counting.has_passed(id(11), 13));
        assert!(!counting.has_passed(id(13), 13), "it may be the next again");
        assert!(counting.may_repeat(id(9)) && counting.may_repeat(id(12)));
        assert!(!counting.may_repeat(id(8)) && !counting.may_repeat(id(14)), "free, and never chosen");
        let mut later = PacketIdRun::new(id(7), 20, None);
        later.know_free(id(3), 19, 21);
        assert_eq!(later.idle, None, "chosen before the run");
    }
}

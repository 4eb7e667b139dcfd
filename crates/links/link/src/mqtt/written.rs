//! Which messages the other broker may have already. The session marks its whole window as resent, most of which was never written, and
//! EMQX 6.2.0 to 6.2.3 discard a QoS 2 message that has DUP and is new to them. A QoS 0 message must not be sent twice at all.
//!
//! A runner knows what it has written itself. For the next one, it stores in advance up to which position it may write.

use std::collections::BTreeSet;
use std::time::Duration;

use quartet_packet::QoS;

use crate::Record;

/// The fewest and the most positions that one reservation adds. Each costs a commit, and what it leaves unused counts as written.
const FEWEST: u64 = 16;
const MOST: u64 = 1 << 20;

/// A reservation is meant to last this long. What is left of it is given back after `UNUSED`.
const LASTS: Duration = Duration::from_secs(1);
const UNUSED: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
pub(super) struct Written {
    /// The highest position that this runner has written.
    highest: u64,
    /// The same in the broker's present session.
    highest_in_session: u64,
    /// Lower positions that the broker has refused, and so does not have.
    refused: BTreeSet<u64>,
    /// The last position that an earlier runner can have written.
    inherited_until: Option<u64>,
    /// How many more of those can have been written at QoS 2. Such a message keeps its place in the broker's window until the log has its
    /// PUBREC, so they are one window at most.
    inherited_at_qos_2: Option<u16>,
    is_session_new: bool,
    /// `None` while a node of the last release may run the link, which reserves nothing.
    reservation: Option<Reservation>,
}

#[derive(Clone, Copy, Debug)]
struct Reservation {
    until: u64,
    /// How many positions it has added, and when.
    size: u64,
    at: Duration,
}

impl Written {
    pub(super) fn inherit(&mut self, last_position: u64, reserved: Option<u64>) {
        self.inherited_until.get_or_insert(last_position.min(reserved.unwrap_or(u64::MAX)));
        self.reservation = reserved.map(|until| Reservation { until, size: 0, at: Duration::ZERO });
    }

    pub(super) fn may_write(&self, position: u64) -> bool {
        self.reservation.is_none_or(|reservation| position <= reservation.until)
    }

    /// The reservation to store, if it should change. `next` is the position to write next. With `is_stopped`, none will follow.
    pub(super) fn wanted_reservation(
        &self,
        next: Option<u64>,
        is_stopped: bool,
        now: Duration,
    ) -> Option<u64> {
        let Reservation { until, size, at } = self.reservation?;
        let used = self.used();
        match next {
            _ if is_stopped => (until > used).then_some(used),
            Some(next) if next > until => {
                Some(next - 1 + if now < at + LASTS { size * 2 } else { size / 2 }.clamp(FEWEST, MOST))
            }
            _ => Some(used.max(next.unwrap_or(0)) + FEWEST)
                .filter(|enough| until > *enough && now > at + UNUSED),
        }
    }

    pub(super) fn note_reservation(&mut self, until: u64, now: Duration) {
        let from = self.reservation.map_or(0, |before| before.until);
        self.reservation = Some(Reservation { until, size: until.saturating_sub(from), at: now });
    }

    pub(super) fn used(&self) -> u64 {
        self.highest.max(self.inherited_until.unwrap_or(0))
    }

    pub(super) fn begin_connection(&mut self, is_session_present: bool, window: u16) {
        self.inherited_at_qos_2.get_or_insert(window);
        if !is_session_present {
            (self.highest_in_session, self.is_session_new) = (0, true);
        }
    }

    /// Whether the broker may have this record, which goes at this QoS.
    pub(super) fn has(&self, record: &Record, qos: QoS) -> bool {
        let position = record.position();
        let is_inherited = record.delivery.dup && self.inherited_until.is_none_or(|last| position <= last);
        if qos == QoS::AtMostOnce {
            return is_inherited || position <= self.highest;
        }
        if position <= self.highest_in_session {
            return !self.refused.contains(&position);
        }
        is_inherited
            && !self.is_session_new
            && (qos == QoS::AtLeastOnce || self.inherited_at_qos_2 != Some(0))
    }

    pub(super) fn note_write(&mut self, position: u64, qos: QoS) {
        if qos == QoS::ExactlyOnce && position > self.highest {
            self.inherited_at_qos_2 = self.inherited_at_qos_2.map(|left| left.saturating_sub(1));
        }
        self.highest = self.highest.max(position);
        self.highest_in_session = self.highest_in_session.max(position);
        self.refused.remove(&position);
    }

    pub(super) fn note_refusal(&mut self, position: u64) {
        self.refused.insert(position);
        // No window is that wide. The first has become a dead letter, and will not be written again.
        if self.refused.len() > u16::MAX.into() {
            self.refused.pop_first();
        }
    }
}

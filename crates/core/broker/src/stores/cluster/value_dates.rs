//! [`ValueDates`]: which retained values and timers are newer than a saved message.
//!
//! A value has a number and no date. The number shows whether it was set after the fork. So dates are kept only for the values that have
//! ended since, and for those that saved messages have set.

use alloc::collections::BTreeMap;

use quartet_packet::Topic;

use crate::stores::cluster::ClusterState;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::Timestamp;

/// Most dates. Each checkpoint writes them all, about 230 kB. Beyond that, a saved message may bring back a value that has ended.
const MOST: usize = 16_384;

/// The dates are kept for a month after the fork, in milliseconds. A lost site is back by then, or never.
const KEPT_FOR: u64 = 30 * 86_400_000;

/// What is known of the age of values since the last fork.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValueDates {
    /// The date of the last entry before the fork.
    pub cut: Timestamp,
    /// The number of the first retained message after the fork.
    pub first_retained: u64,
    /// The number of the first message after the fork.
    pub first_message: u64,
    /// By the hash of the value's name.
    pub dates: BTreeMap<u64, Timestamp>,
}

/// Something of which only the newest one counts.
#[derive(Clone, Copy)]
pub(crate) enum ValueName<'a> {
    Retained(&'a Topic),
    /// The hash of a delayed message's key.
    Timer([u64; 2]),
}

impl ValueName<'_> {
    fn hash(self, seed: u64) -> u64 {
        match self {
            Self::Retained(topic) => {
                DigestHasher::new(DigestKind::Sites).word(seed).bytes(topic.as_bytes()).finish()
            }
            Self::Timer([half, _]) => half,
        }
    }
}

impl ValueDates {
    pub(super) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let mixer = mixer.word(self.cut.0).word(self.first_retained).word(self.first_message);
        self.dates.iter().fold(mixer, |mixer, (hash, date)| mixer.word(*hash).word(date.0))
    }
}

impl ClusterState {
    /// Notes the date of a value or of its end. With `None` it is set now, which its number shows.
    pub(crate) fn date_value(&mut self, name: ValueName<'_>, date: Option<Timestamp>) {
        let is_over = self.date().0 > self.sites.standing.rank.saturating_add(KEPT_FOR);
        let Some(ValueDates { dates, .. }) = &mut self.sites.values else { return };
        if is_over {
            return dates.clear();
        }
        let hash = name.hash(self.seed);
        dates.remove(&hash);
        dates.extend(date.filter(|_| dates.len() < MOST).map(|date| (hash, date)));
    }

    /// Notes that a value has ended now.
    pub(crate) fn end_value(&mut self, name: ValueName<'_>) {
        self.date_value(name, Some(self.date()));
    }

    /// A timer with this number is due, and soon gone with its number. If it was set after the fork, a date has to say so.
    pub(crate) fn fire_timer(&mut self, key: [u64; 2], number: u64) {
        let name = ValueName::Timer(key);
        if self.sites.values.as_ref().is_some_and(|values| {
            number >= values.first_message && !values.dates.contains_key(&name.hash(self.seed))
        }) {
            self.end_value(name);
        }
    }

    /// Whether the value, or its end, may be newer than `date`. `number` is that of the present value.
    pub(crate) fn has_newer_value(&self, name: ValueName<'_>, number: Option<u64>, date: Timestamp) -> bool {
        let Some(values) = &self.sites.values else { return number.is_some() };
        let first = match name {
            ValueName::Retained(_) => values.first_retained,
            ValueName::Timer(_) => values.first_message,
        };
        match values.dates.get(&name.hash(self.seed)) {
            Some(known) => *known > date,
            None => number.is_some_and(|number| number >= first || date < values.cut),
        }
    }
}

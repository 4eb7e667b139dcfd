//! [`ValueDates`]: keeps a rescued message from overwriting a newer retained or delayed message.
//!
//! After a *fork* (a restore, recovery or promotion), an operator can publish *saved messages*: those that only the old cluster had. A
//! *value* is the retained message of a topic, or a *timer* (the delayed message with a given key).
//!
//! A value has a sequence number but no date. The number shows whether it was set after the fork. So dates are kept only for values that
//! were removed since the fork, and for values that saved messages have set.

use alloc::collections::BTreeMap;

use quartet_packet::Topic;

use crate::stores::cluster::ClusterState;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::Timestamp;

/// The maximum number of dates. Each checkpoint writes them all, about 230 kB. Beyond this limit, a message rescued from the old cluster
/// may bring back a value that was deleted.
const MAX_DATES: usize = 16_384;

/// How long dates are kept after the fork, in milliseconds. A lost site that is not back within a month is not expected to return.
const KEPT_FOR: u64 = 30 * 86_400_000;

/// Records when retained and delayed messages were set or removed, relative to the last fork (restore, recovery or promotion).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValueDates {
    /// The date of the last entry before the fork.
    pub forked_at: Timestamp,
    /// The number of the first retained message after the fork.
    pub first_retained: u64,
    /// The number of the first message after the fork.
    pub first_message: u64,
    /// When each value was removed, or the date of the rescued message that set it. The key is the hash of its `ValueName`.
    pub dates: BTreeMap<u64, Timestamp>,
}

/// Identifies a value that a newer message overwrites: the retained message of a topic, or the delayed message with a key.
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
        let mixer = mixer.word(self.forked_at.0).word(self.first_retained).word(self.first_message);
        self.dates.iter().fold(mixer, |mixer, (hash, date)| mixer.word(*hash).word(date.0))
    }
}

impl ClusterState {
    /// Records the date on which a retained or delayed message was set or removed. Pass `None` for a message that is set now: its
    /// sequence number already shows that it is newer than the fork.
    pub(crate) fn record_value_date(&mut self, name: ValueName<'_>, date: Option<Timestamp>) {
        let has_expired = self.date().0 > self.sites.standing.rank.saturating_add(KEPT_FOR);
        let Some(ValueDates { dates, .. }) = &mut self.sites.values else { return };
        if has_expired {
            return dates.clear();
        }
        let hash = name.hash(self.seed);
        dates.remove(&hash);
        dates.extend(date.filter(|_| dates.len() < MAX_DATES).map(|date| (hash, date)));
    }

    /// Records that a retained or delayed message was removed now.
    pub(crate) fn record_value_removal(&mut self, name: ValueName<'_>) {
        self.record_value_date(name, Some(self.date()));
    }

    /// Called when a delayed message with a key becomes due. Its sequence number is about to be deleted with it. So if the message was
    /// set after the fork, a date is recorded to preserve that fact.
    pub(crate) fn fire_timer(&mut self, key: [u64; 2], number: u64) {
        let name = ValueName::Timer(key);
        if self.sites.values.as_ref().is_some_and(|values| {
            number >= values.first_message && !values.dates.contains_key(&name.hash(self.seed))
        }) {
            self.record_value_removal(name);
        }
    }

    /// Whether the retained or delayed message may have been set or removed after `date`. `number` is the sequence number of the current
    /// message, if there is one.
    pub(crate) fn has_newer_value(&self, name: ValueName<'_>, number: Option<u64>, date: Timestamp) -> bool {
        let Some(values) = &self.sites.values else { return number.is_some() };
        let first = match name {
            ValueName::Retained(_) => values.first_retained,
            ValueName::Timer(_) => values.first_message,
        };
        match values.dates.get(&name.hash(self.seed)) {
            Some(known) => *known > date,
            None => number.is_some_and(|number| number >= first || date < values.forked_at),
        }
    }
}

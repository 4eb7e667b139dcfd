//! [`ValueDates`]: keeps a rescued message from overwriting a newer retained or delayed message.
//!
//! After a restore, a recovery or a failover to a standby site (a *fork*), an operator can republish the messages that only the old cluster
//! had. Such a message may overwrite a *value*: the retained message of a topic, or the delayed message with a given key (a *timer*).
//!
//! The sequence number of a retained or delayed message already shows whether the new cluster has set it. So dates are kept only for those
//! that were removed since the takeover, or that were set by a message rescued from the old cluster.

use alloc::collections::BTreeMap;

use quartet_packet::Topic;

use crate::stores::cluster::ClusterState;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::Timestamp;

/// How many change dates of retained and delayed messages are remembered after a restore or a site failover. Each checkpoint writes them
/// all, about 230 kB. Beyond this limit, a message rescued from the old cluster may bring back one that was deleted.
const MAX_DATES: usize = 16_384;

/// How long after a restore or a site failover the change dates of retained and delayed messages are kept, in milliseconds. They matter
/// only if the lost site returns with older messages, which is not expected after a month.
const KEPT_FOR: u64 = 30 * 86_400_000;

/// Tracks which retained and delayed messages have changed since a restore, a recovery or a failover to a standby site. Older messages that
/// are rescued from the replaced cluster must not undo those changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValueDates {
    /// The date of the last log entry that this cluster has in common with the cluster that it replaced.
    pub forked_at: Timestamp,
    /// Retained messages with this sequence number or a higher one were set after this cluster replaced the old one.
    pub first_retained: u64,
    /// Delayed messages with this sequence number or a higher one were published after this cluster replaced the old one.
    pub first_message: u64,
    /// When each retained or delayed message was removed, keyed by the hash of its topic or key. If a message rescued from the old cluster
    /// has set it, this is that message's original date.
    pub dates: BTreeMap<u64, Timestamp>,
}

/// Identifies a value that a newer message overwrites: the retained message of a topic, or the delayed message with a key.
#[derive(Clone, Copy)]
pub(crate) enum ValueName<'a> {
    Retained(&'a Topic),
    /// A delayed message, identified by the hash of the key with which its publisher can replace or cancel it.
    Timer([u64; 2]),
}

impl ValueName<'_> {
    pub(crate) fn hash(self, seed: u64) -> u64 {
        match self {
            Self::Retained(topic) => {
                DigestHasher::new(DigestKind::Sites).word(seed).bytes(topic.as_bytes()).finish()
            }
            Self::Timer([half, _]) => half,
        }
    }
}

impl ValueDates {
    pub(super) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { forked_at, first_retained, first_message, dates } = self;
        let mixer = mixer.word(forked_at.0).word(*first_retained).word(*first_message);
        dates.iter().fold(mixer, |mixer, (hash, date)| mixer.word(*hash).word(date.0))
    }
}

impl ClusterState {
    /// Records when a retained or delayed message was set or removed, so that an older message rescued from a replaced cluster cannot undo
    /// the change. Pass `None` for a message that is set now: its sequence number already shows that it is newer.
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

    /// Records that a retained or delayed message was removed now, so that a message rescued from a replaced cluster cannot bring it back.
    pub(crate) fn record_value_removal(&mut self, name: ValueName<'_>) {
        self.record_value_date(name, Some(self.date()));
    }

    /// Called when a delayed message with a key becomes due and is deleted. If it was scheduled after a restore or a site failover, this
    /// records the date, so that an older message with that key from the replaced cluster is still recognised as outdated.
    pub(crate) fn fire_timer(&mut self, key: [u64; 2], number: u64) {
        let name = ValueName::Timer(key);
        if self.sites.values.as_ref().is_some_and(|values| {
            number >= values.first_message && !values.dates.contains_key(&name.hash(self.seed))
        }) {
            self.record_value_removal(name);
        }
    }

    /// Whether a message from `date`, rescued from a replaced cluster, may be older than the last change to the retained or delayed message
    /// that it would overwrite. `number` is the sequence number of the current message, if there is one.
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

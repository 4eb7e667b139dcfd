//! The alarms of the last days, as far as this node has seen them or has copied them from others.
//!
//! The history is in memory only: an older release refuses a data directory with a file that it does not know. Adding a record twice, or in
//! another order, gives the same times, so nodes can copy from each other freely. All times are milliseconds since 1970.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartet_admin::alarms::{AlarmRecord, KeptAlarms, Severity};
use quartet_units::words::shortened;

/// A record is kept this long after its end, which covers a long weekend and the days to look into it.
const KEPT: u64 = 7 * 86_400_000;

/// The most records of one severity, so that a flood of notices cannot push out an outage. A record typically takes 400 bytes.
const MOST: usize = 200;

/// Texts are cut to this many characters. Some quote names that clients choose.
const LONGEST_TEXT: usize = 600;

/// Sightings less than this far apart are one record. It exceeds the time between two surveys of the cluster.
const GAP: u64 = 60_000;

type Key = (Severity, String, Option<String>, String);

fn key(record: &AlarmRecord) -> Key {
    (record.severity, record.kind.clone(), record.node.clone(), record.subject.clone())
}

pub(crate) struct History {
    /// The records of each alarm, more than `GAP` apart.
    records: BTreeMap<Key, Vec<AlarmRecord>>,
    /// Nothing is known of the time before.
    since: u64,
}

impl History {
    pub(crate) fn new(now: u64) -> Self {
        Self { records: BTreeMap::new(), since: now }
    }

    /// Adds records, and joins each with those that it continues.
    pub(crate) fn add(&mut self, records: impl IntoIterator<Item = AlarmRecord>, now: u64) {
        // A record from a node whose clock is far ahead would never end.
        for mut new in records.into_iter().filter(|new| new.until_milliseconds <= now + GAP) {
            for text in [&mut new.cause, &mut new.remedy] {
                *text = shortened(text, LONGEST_TEXT).into();
            }
            let known = self.records.entry(key(&new)).or_default();
            while let Some(place) = known.iter().position(|old| is_near(old, &new)) {
                let old = known.swap_remove(place);
                let since_milliseconds = old.since_milliseconds.min(new.since_milliseconds);
                let later = if old.until_milliseconds > new.until_milliseconds { old } else { new };
                new = AlarmRecord { since_milliseconds, ..later };
            }
            known.push(new);
        }
        self.trim(now);
    }

    /// Adds the history of another node.
    pub(crate) fn copy(&mut self, other: KeptAlarms, now: u64) {
        self.since = self.since.min(other.since_milliseconds);
        self.add(other.records, now);
    }

    fn trim(&mut self, now: u64) {
        self.since = self.since.max(now.saturating_sub(KEPT));
        // Among records that end together, the oldest stay, so that they keep their start.
        let rank = |record: &AlarmRecord| (Reverse(record.until_milliseconds), record.since_milliseconds);
        let mut ranks = BTreeMap::<Severity, Vec<_>>::new();
        for record in self.records.values().flatten() {
            ranks.entry(record.severity).or_default().push(rank(record));
        }
        for kept in ranks.values_mut() {
            kept.sort_unstable();
            kept.truncate(MOST);
        }
        self.records.retain(|(severity, ..), records| {
            let Some(kept) = ranks.get_mut(severity) else { return false };
            records.retain(|record| {
                let place = kept.binary_search(&rank(record));
                place.map(|place| kept.remove(place)).is_ok()
                    && now.saturating_sub(record.until_milliseconds) < KEPT
            });
            !records.is_empty()
        });
    }

    pub(crate) fn since(&self) -> u64 {
        self.since
    }

    pub(crate) fn kept(&self) -> KeptAlarms {
        KeptAlarms {
            records: self.records.values().flatten().cloned().collect(),
            since_milliseconds: self.since,
        }
    }

    /// Gives each of the `active` records the time at which it began, and returns all other records.
    pub(crate) fn ended_beside(&self, active: &mut [AlarmRecord]) -> Vec<AlarmRecord> {
        let mut others = self.records.clone();
        for record in active {
            let Some(known) = others.get_mut(&key(record)) else { continue };
            if let Some(place) = known.iter().position(|old| is_near(old, record)) {
                record.since_milliseconds =
                    known.swap_remove(place).since_milliseconds.min(record.since_milliseconds);
            }
        }
        others.into_values().flatten().collect()
    }
}

fn is_near(one: &AlarmRecord, other: &AlarmRecord) -> bool {
    one.since_milliseconds <= other.until_milliseconds.saturating_add(GAP)
        && other.since_milliseconds <= one.until_milliseconds.saturating_add(GAP)
}

#[cfg(test)]
mod tests {
    use quartet_admin::alarms::NODE_DOWN;
    use quartet_admin::members::records::of_node;

    use super::*;

    fn seen(node: &str, at: u64) -> AlarmRecord {
        of_node(NODE_DOWN, node, String::new(), at)
    }

    #[test]
    fn sightings_of_two_nodes_join_unless_they_are_far_apart() {
        let (mut one, mut restarted) = (History::new(0), History::new(2 * GAP));
        one.add([seen("a", 0), seen("a", GAP)], GAP);
        restarted.add([seen("a", 2 * GAP), seen("a", 4 * GAP), seen("a", 99 * GAP)], 4 * GAP);
        restarted.copy(one.kept(), 4 * GAP);
        let mut active = [seen("a", 4 * GAP + 5)];
        let ended = restarted.ended_beside(&mut active);
        assert_eq!(ended, [AlarmRecord { since_milliseconds: 0, ..seen("a", 2 * GAP) }]);
        assert_eq!((active[0].since_milliseconds, restarted.kept().since_milliseconds), (4 * GAP, 0));
    }

    #[test]
    fn a_flood_of_notices_is_bounded_and_leaves_an_outage_until_that_is_old() {
        let mut history = History::new(0);
        history.add([seen("a", 1)], 1);
        let notice = |number: u32| AlarmRecord { severity: Severity::Notice, ..seen(&number.to_string(), 2) };
        history.add((0..1000).map(notice), 2);
        let records = history.kept().records;
        assert_eq!((records.len(), &records[0]), (MOST + 1, &seen("a", 1)));
        history.add([], KEPT + 2);
        assert_eq!(history.kept().records, []);
    }
}

//! Updates of ordered sets that serve as indexes, such as an index of deadlines.

use alloc::collections::BTreeSet;

use crate::values::timestamp::Timestamp;

/// Removes the key `before` from `index` and inserts the key `after`. `None` skips the respective step.
pub(crate) fn replace<K: Ord>(index: &mut BTreeSet<K>, [before, after]: [Option<K>; 2]) {
    if before != after {
        before.inspect(|key| _ = index.remove(key));
        index.extend(after);
    }
}

/// The earliest time in an index of deadlines.
pub(crate) fn first<P: Ord>(index: &BTreeSet<(Timestamp, P)>) -> Option<Timestamp> {
    index.first().map(|(at, _)| *at)
}

/// Moves the deadline of `key` from `before` to `after`, where `None` means no deadline. Returns false if the index was inconsistent: the
/// old entry was missing, or the new entry already existed.
#[must_use]
pub(crate) fn reschedule<K: Ord + Copy>(
    index: &mut BTreeSet<(Timestamp, K)>,
    key: K,
    before: Option<Timestamp>,
    after: Option<Timestamp>,
) -> bool {
    if before == after {
        return true;
    }
    let removed = before.is_none_or(|at| index.remove(&(at, key)));
    let inserted = after.is_none_or(|at| index.insert((at, key)));
    removed && inserted
}

/// Adds `key` to the index or removes it, so that the index contains it exactly if `is_member`.
pub(crate) fn set_membership<K: Ord>(index: &mut BTreeSet<K>, key: K, is_member: bool) {
    if is_member {
        index.insert(key);
    } else if !index.is_empty() {
        index.remove(&key);
    }
}

//! Updates of ordered sets that serve as indexes, such as an index of deadlines.

use alloc::collections::BTreeSet;

use crate::values::timestamp::Timestamp;

/// Replaces a key of an index.
pub(crate) fn replace<K: Ord>(index: &mut BTreeSet<K>, [before, after]: [Option<K>; 2]) {
    if before != after {
        before.inspect(|key| _ = index.remove(key));
        index.extend(after);
    }
}

/// The first time in an index.
pub(crate) fn first<P: Ord>(index: &BTreeSet<(Timestamp, P)>) -> Option<Timestamp> {
    index.first().map(|(at, _)| *at)
}

/// Moves an entry in an index of times; false if it was not where expected.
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
    let left = before.is_none_or(|at| index.remove(&(at, key)));
    let came = after.is_none_or(|at| index.insert((at, key)));
    left && came
}

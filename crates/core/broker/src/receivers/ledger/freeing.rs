//! Searches for evictions that free space when several large receivers hold the same messages.
//!
//! A shared message is stored once, so dropping it from one queue frees nothing. The search therefore splits queues into *slices* (ranges
//! of messages, see `slices.rs`), and selects a shared slice only if all its holders can drop it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Range;

use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::largest::{MAX_CANDIDATES, clearly_above};
use crate::receivers::ledger::slices::{SharedBytes, Slice};
use crate::values::digest::length;
use crate::values::receiver::QueueName;
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;

/// A search with fewer steps than this takes only microseconds, so it is cheap to repeat.
const SHORT_SEARCH_STEPS: u64 = 256;

/// Describes which receivers may lose messages to make space for a *claimant*, the receiver or user that needs the space.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    /// Messages may be evicted from receivers that are larger than this many bytes.
    pub(crate) above: u64,
    /// Replaces `above` for receivers with the policy `drop-oldest`. It can be lower, so that such queues of similar size drop their shared
    /// messages together.
    pub(crate) oldest_above: u64,
    /// Whether the queue that needs space has the policy `keep`, so that its publishers are rejected if nothing can be evicted.
    pub(crate) keeps: bool,
    /// The tenant to whose receivers `above` and `oldest_above` apply, and the threshold in bytes for receivers outside that tenant. With
    /// `None`, they apply to the receivers that have no tenant.
    pub(crate) tenant: Option<(TenantId, u64)>,
}

/// Ranges of positions in one or more queues. Space is freed only when all the ranges are dropped.
pub(crate) type JointDrop = Vec<(QueueName, Range<u64>)>;

/// A receiver from which messages may be evicted.
#[derive(Clone, Copy)]
struct Candidate {
    name: QueueName,
    weight: u64,
    drops_oldest: bool,
}

/// A summary of the eviction candidates that hold the same shared messages.
#[derive(Default)]
struct Holders {
    count: u32,
    /// Whether any holder drops its newest messages, and the greatest distance (in slices) of the shared messages from the end at which a
    /// holder drops. Holders that drop their newest messages take precedence for the distance.
    depth: (bool, usize),
    largest: u64,
    /// The size in bytes of the smallest holder that drops its newest messages. `None` if all holders drop their oldest.
    smallest: Option<u64>,
}

impl Holders {
    /// Whether `slice` may be evicted from all its holders. A claim by a `keep` queue always succeeds. Otherwise, holders that drop their
    /// newest messages must be of similar size, or the largest size divided by the number of holders must exceed the claim's threshold.
    /// Without this rule, each new queue would take a message from many queues to gain a single message.
    fn allow_eviction(&self, claim: Claim, slice: &Slice) -> bool {
        claim.keeps
            || self.smallest.is_none_or(|smallest| smallest >= self.largest / 2)
            || self.largest / u64::from(self.count) > claim.above + slice.weight
    }
}

impl Ledger<'_> {
    /// Searches up to `depth` slices (ranges of messages) of each candidate for evictions that free space. Each candidate contributes at
    /// most one eviction, the nearest to the end at which it drops. Returns the evictions, best first, and the number of steps taken.
    pub(crate) fn joint_drops(&self, claim: Claim, depth: usize) -> (Vec<JointDrop>, u64) {
        let (candidates, mut steps) = self.candidates(claim);
        let slices = |candidate: Candidate| {
            // The policy `drop-newest` guarantees the older half of a queue, unless a `keep` queue needs the space.
            let mut left =
                if candidate.drops_oldest || claim.keeps { u64::MAX } else { candidate.weight.div_ceil(2) };
            let is_offered = move |slice: &Slice| {
                let before = left;
                left = left.saturating_sub(slice.weight);
                before > 0
            };
            self.slices(candidate.name).take(depth).take_while(is_offered).enumerate()
        };
        let mut holders_by_bytes = BTreeMap::<SharedBytes, Holders>::new();
        for candidate in &candidates {
            for (at, slice) in slices(*candidate) {
                steps += 1;
                let Some((bytes, _)) = slice.shared else { continue };
                let holders = holders_by_bytes.entry(bytes).or_default();
                holders.count += 1;
                (holders.depth, holders.largest) =
                    (holders.depth.max((!candidate.drops_oldest, at)), holders.largest.max(candidate.weight));
                holders.smallest = (!candidate.drops_oldest).then_some(candidate.weight).or(holders.smallest);
            }
        }
        let (mut drops, mut joint) = (Vec::new(), BTreeMap::new());
        for candidate in &candidates {
            for (at, slice) in slices(*candidate) {
                if let Some(own) = slice.exclusive {
                    drops.push((at, vec![(candidate.name, own)]));
                    break;
                }
                if let Some((bytes, all)) = slice.shared
                    && let Some(holders) = holders_by_bytes
                        .get(&bytes)
                        .filter(|holders| holders.count == all && holders.allow_eviction(claim, &slice))
                {
                    joint.entry(bytes).or_insert_with(|| {
                        drops.push((holders.depth.1, Vec::new()));
                        drops.len() - 1
                    });
                    break;
                }
            }
        }
        for candidate in candidates.iter().filter(|_| !joint.is_empty()) {
            for (_, slice) in slices(*candidate) {
                if let Some(at) = slice.shared.and_then(|(bytes, _)| joint.get(&bytes)) {
                    drops[*at].1.push((candidate.name, slice.positions));
                }
            }
        }
        // A short search is cheap to repeat, so evict only from the largest receivers now and spare the clearly smaller receivers.
        if steps < SHORT_SEARCH_STEPS {
            let weight =
                |drop: &JointDrop| drop.first().map_or(0, |(largest, _)| self.size(*largest).weight());
            let max_weight = drops.iter().map(|(_, drop)| weight(drop)).max().unwrap_or(0);
            drops.retain(|(_, drop)| clearly_above(weight(drop)) >= max_weight);
        }
        drops.sort_by_key(|(depth, _)| *depth);
        (drops.into_iter().map(|(_, drop)| drop).collect(), steps)
    }

    /// Returns the receivers from which `claim` allows eviction, largest first, and the number of receivers examined.
    fn candidates(&self, claim: Claim) -> (Vec<Candidate>, u64) {
        // The size index is sorted only to within an eighth, so scan down to 7/8 of the threshold.
        let is_about =
            |threshold: u64| move |name: &QueueName| self.size(*name).weight() >= threshold / 8 * 7;
        let (threshold, (tenant, outside_above)) =
            (claim.oldest_above.min(claim.above), claim.tenant.unzip());
        let queues = self.longest().take_while(is_about(outside_above.unwrap_or(threshold)));
        let of_tenant =
            tenant.into_iter().flat_map(|tenant| self.longest_of(tenant).take_while(is_about(threshold)));
        let names = BTreeSet::from_iter(queues.chain(of_tenant).chain(self.beyond_queues(MAX_CANDIDATES)));
        let candidates =
            names.iter().copied().filter(|name| self.is_evictable(*name)).map(|name| Candidate {
                name,
                weight: self.size(name).weight(),
                drops_oldest: self.limits(name).when_full == WhenQueueFull::DropOldest,
            });
        let mut candidates =
            Vec::from_iter(candidates.filter(|candidate| match self.tenant_of(candidate.name) {
                own if own == tenant => {
                    candidate.weight > if candidate.drops_oldest { claim.oldest_above } else { claim.above }
                }
                Some(_) => false,
                None => outside_above.is_some_and(|above| candidate.weight > above),
            }));
        candidates.sort_by_key(|candidate| Reverse(candidate.weight));
        (candidates, length(names.len()))
    }
}

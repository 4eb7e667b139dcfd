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

/// A search for messages to evict that takes fewer steps than this lasts only microseconds, so it is cheap to repeat.
const SHORT_SEARCH_STEPS: u64 = 256;

/// Describes which receivers may lose messages to make space for a *claimant*, the receiver or user that needs the space.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    /// Messages may be evicted from receivers that are larger than this many bytes.
    pub(crate) above: u64,
    /// The size in bytes above which receivers with the policy `drop-oldest` may lose messages. It can be lower than `above`, so that such
    /// queues of similar size drop their shared messages together.
    pub(crate) oldest_above: u64,
    /// Whether the queue that needs space has the policy `keep`, so that its publishers are rejected if nothing can be evicted.
    pub(crate) keeps: bool,
    /// The tenant in which messages may be evicted at the two thresholds above, and a separate threshold in bytes for receivers outside it.
    /// With `None`, the two thresholds apply to the receivers that have no tenant.
    pub(crate) tenant: Option<(TenantId, u64)>,
}

/// One eviction: the positions to drop in each of one or more queues. The queues hold the same messages, which are stored once, so space is
/// freed only when all of them drop their range.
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
    /// Ranks the eviction: messages near the end at which a queue drops go first. The bool says whether any of the queues drops its newest
    /// messages. The number is the greatest distance from that end, in ranges of messages, among those queues or else among all.
    depth: (bool, usize),
    largest: u64,
    /// The size in bytes of the smallest queue that holds these messages and drops its newest when full. `None` if all these queues drop
    /// their oldest.
    smallest: Option<u64>,
}

impl Holders {
    /// Whether it is fair to evict the messages in `slice` from all queues that hold them. It always is if a `keep` queue needs the space.
    /// Otherwise the `drop-newest` queues must be of similar size, or the largest size divided by the number of queues must exceed the
    /// eviction threshold. Without this rule, each new queue would take a message from many queues to gain a single message.
    fn is_eviction_fair(&self, claim: Claim, slice: &Slice) -> bool {
        claim.keeps
            || self.smallest.is_none_or(|smallest| smallest >= self.largest / 2)
            || self.largest / u64::from(self.count) > claim.above + slice.weight
    }
}

impl Ledger<'_> {
    /// Finds evictions that really free space, given that a message stays stored until all its queues drop it. Examines up to `depth`
    /// ranges of messages per eligible receiver, from the end at which it drops, and takes at most one. Returns the evictions, best first,
    /// and the number of steps taken.
    pub(crate) fn find_evictions(&self, claim: Claim, depth: usize) -> (Vec<JointDrop>, u64) {
        let (candidates, mut steps) = self.eviction_candidates(claim);
        let slices = |candidate: Candidate| {
            // A `drop-newest` queue never loses its older half to eviction, unless a `keep` queue needs the space.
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
                holders.depth = holders.depth.max((!candidate.drops_oldest, at));
                holders.largest = holders.largest.max(candidate.weight);
                if !candidate.drops_oldest {
                    holders.smallest = Some(candidate.weight);
                }
            }
        }
        let mut drops = Vec::new();
        let mut joint = BTreeMap::new();
        for candidate in &candidates {
            for (at, slice) in slices(*candidate) {
                if let Some(own) = slice.exclusive {
                    drops.push((at, vec![(candidate.name, own)]));
                    break;
                }
                if let Some((bytes, all)) = slice.shared
                    && let Some(holders) = holders_by_bytes
                        .get(&bytes)
                        .filter(|holders| holders.count == all && holders.is_eviction_fair(claim, &slice))
                {
                    joint.entry(bytes).or_insert_with(|| {
                        drops.push((holders.depth.1, Vec::new()));
                        drops.len() - 1
                    });
                    break;
                }
            }
        }
        if !joint.is_empty() {
            for candidate in &candidates {
                for (_, slice) in slices(*candidate) {
                    if let Some(at) = slice.shared.and_then(|(bytes, _)| joint.get(&bytes)) {
                        drops[*at].1.push((candidate.name, slice.positions));
                    }
                }
            }
        }
        // A short search is cheap to repeat, so evict only from the largest receivers now and spare the clearly smaller receivers.
        if steps < SHORT_SEARCH_STEPS {
            let weight = |drop: &JointDrop| {
                drop.first().map_or(0, |(largest, _)| self.size_charged_to(*largest).weight())
            };
            let max_weight = drops.iter().map(|(_, drop)| weight(drop)).max().unwrap_or(0);
            drops.retain(|(_, drop)| clearly_above(weight(drop)) >= max_weight);
        }
        drops.sort_by_key(|(depth, _)| *depth);
        (drops.into_iter().map(|(_, drop)| drop).collect(), steps)
    }

    /// Returns the receivers that are large enough to lose messages under the thresholds in `claim`, largest first, and the number of
    /// receivers examined.
    fn eviction_candidates(&self, claim: Claim) -> (Vec<Candidate>, u64) {
        // The size index is sorted only to within an eighth, so scan down to 7/8 of the threshold.
        let is_about = |threshold: u64| {
            move |name: &QueueName| self.size_charged_to(*name).weight() >= threshold / 8 * 7
        };
        let threshold = claim.oldest_above.min(claim.above);
        let (tenant, outside_above) = claim.tenant.unzip();
        let queues = self.longest().take_while(is_about(outside_above.unwrap_or(threshold)));
        let of_tenant =
            tenant.into_iter().flat_map(|tenant| self.longest_of(tenant).take_while(is_about(threshold)));
        let names = BTreeSet::from_iter(queues.chain(of_tenant).chain(self.beyond_queues(MAX_CANDIDATES)));
        let mut candidates = Vec::new();
        for name in names.iter().copied().filter(|name| self.is_evictable(*name)) {
            let weight = self.size_charged_to(name).weight();
            let drops_oldest = self.limits(name).when_full == WhenQueueFull::DropOldest;
            let is_large_enough = match self.tenant_of(name) {
                own if own == tenant && drops_oldest => weight > claim.oldest_above,
                own if own == tenant => weight > claim.above,
                Some(_) => false,
                None => outside_above.is_some_and(|above| weight > above),
            };
            if is_large_enough {
                candidates.push(Candidate { name, weight, drops_oldest });
            }
        }
        candidates.sort_by_key(|candidate| Reverse(candidate.weight));
        (candidates, length(names.len()))
    }
}

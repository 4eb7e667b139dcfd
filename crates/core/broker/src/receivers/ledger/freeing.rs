//! Finds drops that free room where large receivers hold the same messages. A slice goes from all its holders, or from none.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Range;

use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::largest::{ASKED, clearly_above};
use crate::receivers::ledger::slices::{SharedBytes, Slice};
use crate::values::receiver::QueueName;
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;

/// The steps of a search that takes some microseconds.
const SHORT_SEARCH: u64 = 256;

/// From whom an owner may take room.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    /// Receivers above this weight give way.
    pub(crate) above: u64,
    /// The same for those that drop their oldest messages. An owner with that rule drops together with its equals.
    pub(crate) oldest_above: u64,
    /// The owner keeps its messages, so its publishers are refused if no room is found.
    pub(crate) keeps: bool,
    /// The tenant whose receivers the two weights are for, and the weight that holds outside it.
    pub(crate) tenant: Option<(TenantId, u64)>,
}

/// Places in the queues of receivers, which free room when all of them are dropped.
pub(crate) type JointDrop = Vec<(QueueName, Range<u64>)>;

/// A receiver that may give way.
#[derive(Clone, Copy)]
struct Loser {
    name: QueueName,
    weight: u64,
    is_oldest: bool,
}

/// The holders of some shared bytes that a search has met.
#[derive(Default)]
struct Holders {
    count: u32,
    /// The most slices that one of them would drop earlier by its rule. Those that drop their newest messages decide, if any.
    depth: (bool, usize),
    largest: u64,
    /// The smallest one that drops its newest messages.
    smallest: Option<u64>,
}

impl Holders {
    /// Queues that keep their oldest messages lose them together only if they are alike, or if even the largest one's share of what they
    /// hold is more than the claim. Otherwise each newcomer would take one message from many to get one itself.
    fn yield_to(&self, claim: Claim, slice: &Slice) -> bool {
        claim.keeps
            || self.smallest.is_none_or(|smallest| smallest >= self.largest / 2)
            || self.largest / u64::from(self.count) > claim.above + slice.weight
    }
}

impl Ledger<'_> {
    /// The drops for a claim among so many slices of each receiver, the best first, and the steps that the search took. It returns only
    /// those that are nearest to the ends of their queues: at most one for each receiver.
    pub(crate) fn joint_drops(&self, claim: Claim, depth: usize) -> (Vec<JointDrop>, u64) {
        let (losers, mut steps) = self.losers(claim);
        let slices = |loser: Loser| {
            // The rule `drop-newest` promises the older half.
            let mut left = if loser.is_oldest || claim.keeps { u64::MAX } else { loser.weight.div_ceil(2) };
            let is_offered = move |slice: &Slice| {
                let before = left;
                left = left.saturating_sub(slice.weight);
                before > 0
            };
            self.slices(loser.name).take(depth).take_while(is_offered).enumerate()
        };
        let mut met = BTreeMap::<SharedBytes, Holders>::new();
        for loser in &losers {
            for (at, slice) in slices(*loser) {
                steps += 1;
                let Some((bytes, _)) = slice.shared else { continue };
                let holders = met.entry(bytes).or_default();
                holders.count += 1;
                (holders.depth, holders.largest) =
                    (holders.depth.max((!loser.is_oldest, at)), holders.largest.max(loser.weight));
                holders.smallest = (!loser.is_oldest).then_some(loser.weight).or(holders.smallest);
            }
        }
        let (mut drops, mut joint) = (Vec::new(), BTreeMap::new());
        for loser in &losers {
            for (at, slice) in slices(*loser) {
                if let Some(own) = slice.own {
                    drops.push((at, vec![(loser.name, own)]));
                    break;
                }
                if let Some((bytes, all)) = slice.shared
                    && let Some(holders) = met
                        .get(&bytes)
                        .filter(|holders| holders.count == all && holders.yield_to(claim, &slice))
                {
                    joint.entry(bytes).or_insert_with(|| {
                        drops.push((holders.depth.1, Vec::new()));
                        drops.len() - 1
                    });
                    break;
                }
            }
        }
        for loser in losers.iter().filter(|_| !joint.is_empty()) {
            for (_, slice) in slices(*loser) {
                if let Some(at) = slice.shared.and_then(|(bytes, _)| joint.get(&bytes)) {
                    drops[*at].1.push((loser.name, slice.places));
                }
            }
        }
        // After a short search it costs little to search again, so the clearly smaller receivers need not lose yet.
        if steps < SHORT_SEARCH {
            let weight =
                |drop: &JointDrop| drop.first().map_or(0, |(largest, _)| self.size(*largest).weight());
            let most = drops.iter().map(|(_, drop)| weight(drop)).max().unwrap_or(0);
            drops.retain(|(_, drop)| clearly_above(weight(drop)) >= most);
        }
        drops.sort_by_key(|(depth, _)| *depth);
        (drops.into_iter().map(|(_, drop)| drop).collect(), steps)
    }

    /// The receivers that may give way, the largest first, and the number of those that were looked at.
    fn losers(&self, claim: Claim) -> (Vec<Loser>, u64) {
        // The index of sizes is in order only to an eighth.
        let is_about = |least: u64| move |name: &QueueName| self.size(*name).weight() >= least / 8 * 7;
        let (least, (tenant, outside_above)) = (claim.oldest_above.min(claim.above), claim.tenant.unzip());
        let queues = self.longest().take_while(is_about(outside_above.unwrap_or(least)));
        let of_tenant =
            tenant.into_iter().flat_map(|tenant| self.longest_of(tenant).take_while(is_about(least)));
        let names = BTreeSet::from_iter(queues.chain(of_tenant).chain(self.beyond_queues(ASKED)));
        let losers = names.iter().copied().filter(|name| self.may_lose(*name)).map(|name| Loser {
            name,
            weight: self.size(name).weight(),
            is_oldest: self.limits(name).when_full == WhenQueueFull::DropOldest,
        });
        let mut losers = Vec::from_iter(losers.filter(|loser| match self.tenant_of(loser.name) {
            own if own == tenant => {
                loser.weight > if loser.is_oldest { claim.oldest_above } else { claim.above }
            }
            Some(_) => false,
            None => outside_above.is_some_and(|above| loser.weight > above),
        }));
        losers.sort_by_key(|loser| Reverse(loser.weight));
        (losers, crate::values::digest::length(names.len()))
    }
}

//! The model's limits, from docs/backlog.md. It does not know what was really dropped, so it counts all that an owner may still have.

use std::collections::{BTreeMap, BTreeSet};

use crate::reference::features::Feature;
use crate::reference::model::{Debt, Model, Owner, RUNNER};

/// More than the topic, the properties and the item of a message.
const OVERHEAD: usize = 128;

/// A shorter queue that is being read does not give way.
const SHORT: usize = 256 << 10;

/// The most messages and bytes that each owner can have.
type Sizes = BTreeMap<Owner, (usize, usize)>;

impl Model {
    fn rule(&self, owner: Owner) -> (usize, bool) {
        self.limits.get(&owner).copied().unwrap_or((
            usize::MAX,
            matches!(owner, Owner::Queue(_) | Owner::Timers(_) | Owner::Session(RUNNER)),
        ))
    }

    fn sizes(&self, new: &[Debt]) -> Sizes {
        let mut sizes = Sizes::new();
        for debt in self.debts.iter().chain(new) {
            for owner in debt.passed_to.iter().chain([&debt.owner]) {
                let (messages, bytes) = sizes.entry(*owner).or_default();
                *messages += 1;
                *bytes += debt.note.size + OVERHEAD;
            }
        }
        sizes
    }

    /// The bytes of each owner that a keeping owner holds too.
    fn bytes_kept_by_others(&self) -> BTreeMap<Owner, usize> {
        let kept = BTreeSet::from_iter(
            self.debts.iter().filter(|debt| self.rule(debt.owner).1).map(|debt| debt.note.number),
        );
        let mut bytes = BTreeMap::new();
        for debt in self.debts.iter().filter(|debt| kept.contains(&debt.note.number)) {
            *bytes.entry(debt.owner).or_default() += debt.note.size + OVERHEAD;
        }
        bytes
    }

    fn is_near_budget(&self, sizes: &Sizes) -> bool {
        sizes.values().map(|(_, bytes)| bytes).sum::<usize>() / 8 * 9 >= self.budget
    }

    pub(crate) fn may_pass_budget(&self, new: &[Debt]) -> bool {
        self.is_near_budget(&self.sizes(new))
    }

    /// The limit that an owner may have passed.
    fn passed(&self, owner: Owner, sizes: &Sizes) -> Option<Feature> {
        let (messages, own) = sizes.get(&owner).copied().unwrap_or_default();
        // Each subscription may take a place while it gets retained messages or the past.
        let replays = if let Owner::Session(client) = owner { self.sessions[client].ways.len() } else { 0 };
        if messages + replays > self.rule(owner).0 || owner == Owner::Stream && own > self.stream_maximum {
            return Some(Feature::Limit);
        }
        if !self.is_near_budget(sizes) {
            return None;
        }
        // Owners that are clearly larger give way first, unless they keep. A work queue always keeps the first job of each key.
        // What others keep may stay too, since its drop frees nothing.
        let pinned = self.bytes_kept_by_others();
        let stays = |(other, (_, bytes)): (&Owner, &(usize, usize))| {
            if self.rule(*other).1 || matches!(other, Owner::Queue(_)) {
                *bytes
            } else {
                (SHORT.max(own * 3 / 2) + pinned.get(other).unwrap_or(&0)).min(*bytes)
            }
        };
        let largest = sizes.iter().map(stays).max().unwrap_or(0);
        (sizes.iter().map(stays).sum::<usize>() + largest / 8 > self.budget).then_some(Feature::Budget)
    }

    pub(crate) fn may_be_full(&self, owner: Owner) -> bool {
        self.rule(owner).1 && self.passed(owner, &self.sizes(&[])).is_some()
    }

    /// Excuses what may be dropped to make room for new debts. Returns the owners that keep and may be full, among those of `new` if any.
    pub(crate) fn press(&mut self, new: &[Debt]) -> Vec<Owner> {
        let (sizes, mut full) = (self.sizes(new), Vec::new());
        for owner in sizes.keys().copied() {
            let (Some(limit), (_, keeps)) = (self.passed(owner, &sizes), self.rule(owner)) else { continue };
            self.excuse(|debt| debt.passed_to.contains(&owner));
            full.extend(
                (keeps && (new.is_empty() || new.iter().any(|debt| debt.owner == owner))).then_some(owner),
            );
            for debt in self.debts.iter_mut().filter(|debt| debt.must && debt.owner == owner) {
                self.met.entry(debt.note.number).or_default().add(limit);
                // A reader goes back to its stream.
                debt.must = keeps
                    || debt.holder.is_some() && debt.by != Feature::Shared
                    || debt.job.is_kept
                    || debt.by == Feature::Retained
                    || debt.by == Feature::Stream && owner != Owner::Stream;
            }
        }
        full
    }

    /// A work queue counts all its jobs, and a user all its delayed messages.
    pub(crate) fn must_refuse(&self, new: &[Debt]) -> bool {
        new.iter().filter(|debt| matches!(debt.owner, Owner::Queue(_) | Owner::Timers(_))).any(|new| {
            let (most, keeps) = self.rule(new.owner);
            keeps && self.debts.iter().filter(|debt| debt.must && debt.owner == new.owner).count() >= most
        })
    }
}

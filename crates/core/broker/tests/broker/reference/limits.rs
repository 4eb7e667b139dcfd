//! The reference model's queue limits and storage budget, written from docs/backlog.md.
//!
//! The model does not know which messages the broker has really dropped, so it counts every message that a queue may still hold. A
//! *lossless* queue (policy `keep`) rejects publishers when it is full, instead of dropping messages.

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::Capability;

use crate::reference::features::Feature;
use crate::reference::model::{Debt, Model, Outcome, Owner, RUNNER, require};

/// An upper bound on the bytes that a queued message needs beyond its payload: topic, properties and queue item.
const OVERHEAD: usize = 128;

/// When storage is full, the broker evicts nothing from a queue that is being read and holds fewer than this many bytes.
const MIN_EVICTABLE_BYTES: usize = 256 << 10;

/// For each queue, upper bounds on the number of messages and bytes that it currently holds.
type Sizes = BTreeMap<Owner, (usize, usize)>;

impl Model {
    /// Returns a queue's maximum number of messages, and whether it rejects publishers when full (true) or drops messages (false).
    fn rule(&self, owner: Owner) -> (usize, bool) {
        self.limits.get(&owner).copied().unwrap_or((
            usize::MAX,
            matches!(owner, Owner::Queue(_) | Owner::Timers(_) | Owner::Session(RUNNER))
                || owner == Owner::Stream && self.do_stores_wait(),
        ))
    }

    /// Whether streams and the retained store make publishers wait when they have no room.
    pub(crate) fn do_stores_wait(&self) -> bool {
        Capability::KeepsByDefault.is_in(self.cluster_version)
    }

    fn sizes(&self, new: &[Debt]) -> Sizes {
        let mut sizes = Sizes::new();
        for debt in self.debts.iter().chain(new) {
            for owner in debt.passed_to.iter().chain([&debt.owner]) {
                let (messages, bytes) = sizes.entry(*owner).or_default();
                *messages += 1;
                *bytes += debt.spec.size + OVERHEAD;
            }
        }
        sizes
    }

    /// For each queue, the bytes that eviction cannot free, because a queue that never drops or an open handshake shares them.
    fn pinned_bytes(&self) -> BTreeMap<Owner, usize> {
        let pinned = BTreeSet::from_iter(
            self.debts
                .iter()
                .filter(|debt| self.rule(debt.owner).1 || debt.holder.is_some())
                .map(|debt| debt.spec.number),
        );
        let mut bytes = BTreeMap::new();
        for debt in self.debts.iter().filter(|debt| pinned.contains(&debt.spec.number)) {
            *bytes.entry(debt.owner).or_default() += debt.spec.size + OVERHEAD;
        }
        bytes
    }

    fn is_near_budget(&self, sizes: &Sizes) -> bool {
        sizes.values().map(|(_, bytes)| bytes).sum::<usize>() / 8 * 9 + self.kept_for_stream() >= self.budget
    }

    /// Whether stored messages pass the limits, and room is kept for streams and for other users.
    pub(crate) fn has_waiting_line(&self) -> bool {
        Capability::WaitingLine.is_in(self.cluster_version)
    }

    /// An upper bound on the part of the budget that only the stream may use.
    fn kept_for_stream(&self) -> usize {
        if self.has_waiting_line() && self.stream_maximum < usize::MAX {
            self.stream_maximum.min(self.budget / 2)
        } else {
            0
        }
    }

    pub(crate) fn may_exceed_budget(&self, new: &[Debt]) -> bool {
        self.is_near_budget(&self.sizes(new))
    }

    /// Checks that a stream was allowed to leave out the last message, as one that cannot fit the quota (docs/tenants-reference.md). Its
    /// readers may still get that message, without a position.
    pub(crate) fn stream_skips_last(&mut self) -> Outcome {
        let position = self.last_position;
        let is_last = |debt: &Debt| debt.owner == Owner::Stream && debt.position == position;
        let last = self.debts.iter().find(|debt| is_last(debt));
        let is_large = last.is_some_and(|debt| debt.spec.size + OVERHEAD > self.budget / 16);
        // A stream that makes publishers wait also leaves out what cannot wait, which `publish` has made optional.
        let cannot_wait = self.do_stores_wait() && last.is_some_and(|debt| !debt.is_required);
        require(
            (is_large || cannot_wait) && self.may_exceed_budget(&[]),
            "a stream skips only what cannot fit",
            last,
        )?;
        self.debts.retain(|debt| !is_last(debt));
        for debt in self.debts.iter_mut().filter(|debt| debt.position == position) {
            (debt.position, debt.is_required) = (0, false);
        }
        self.last_position -= 1;
        Ok(())
    }

    /// Returns which limit a queue may have exceeded: its own limit or the storage budget. `None` if it is surely within both.
    fn exceeded_limit(&self, owner: Owner, sizes: &Sizes) -> Option<Feature> {
        let (messages, owner_bytes) = sizes.get(&owner).copied().unwrap_or_default();
        // In an older cluster, each subscription may occupy one queue slot while it replays retained messages or stream history.
        let replays = match owner {
            Owner::Session(client) if !self.has_waiting_line() => self.sessions[client].subs.len(),
            _ => 0,
        };
        if messages + replays > self.rule(owner).0
            || owner == Owner::Stream && owner_bytes > self.stream_maximum
        {
            return Some(Feature::Limit);
        }
        if !self.is_near_budget(sizes) {
            return None;
        }
        // When storage is full, the broker evicts from the largest queues first. So this queue is at risk only if trimming the clearly
        // larger ones is not enough. Estimate what remains after that. Queues that never drop lose nothing, and messages shared with them
        // may stay too. A work queue always keeps the first job of each ordering key.
        let pinned = self.pinned_bytes();
        let remaining = |(other, (_, bytes)): (&Owner, &(usize, usize))| {
            if self.rule(*other).1 || matches!(other, Owner::Queue(_)) {
                *bytes
            } else {
                (MIN_EVICTABLE_BYTES.max(owner_bytes * 3 / 2) + pinned.get(other).unwrap_or(&0)).min(*bytes)
            }
        };
        let largest = sizes.iter().map(remaining).max().unwrap_or(0);
        let all: usize = sizes.iter().map(remaining).sum();
        let for_other_users = if self.has_waiting_line() { all / 16 } else { 0 };
        (all + (largest / 8).max(for_other_users) + self.kept_for_stream() > self.budget)
            .then_some(Feature::Budget)
    }

    pub(crate) fn may_be_full(&self, owner: Owner) -> bool {
        self.rule(owner).1 && self.exceeded_limit(owner, &self.sizes(&[])).is_some()
    }

    /// Models the queue and storage limits when the `new` deliveries arrive: messages that the broker may drop to fit them are no longer
    /// required. Returns the queues that may be full and reject publishers instead of dropping. If `new` is not empty, only its queues are
    /// returned.
    pub(crate) fn apply_limits(&mut self, new: &[Debt]) -> Vec<Owner> {
        let (sizes, mut full) = (self.sizes(new), Vec::new());
        for owner in sizes.keys().copied() {
            let (Some(limit), (_, is_lossless)) = (self.exceeded_limit(owner, &sizes), self.rule(owner))
            else {
                continue;
            };
            self.make_optional(|debt| debt.passed_to.contains(&owner));
            // A stream deletes its oldest messages at its own maximum. Only the budget makes its publishers wait.
            let is_trimmed = owner == Owner::Stream && limit == Feature::Limit;
            let may_wait = is_lossless && (!is_trimmed || self.is_near_budget(&sizes));
            full.extend(
                (may_wait && (new.is_empty() || new.iter().any(|debt| debt.owner == owner))).then_some(owner),
            );
            for debt in self.debts.iter_mut().filter(|debt| debt.is_required && debt.owner == owner) {
                self.coverage.entry(debt.spec.number).or_default().add(limit);
                // A stream reader's deliveries stay required, because dropped messages are read from the stream again.
                debt.is_required = is_lossless && !is_trimmed
                    || debt.holder.is_some() && debt.by != Feature::Shared
                    || debt.job.is_listed
                    || debt.by == Feature::Retained
                    || debt.by == Feature::Stream && owner != Owner::Stream;
            }
        }
        full
    }

    /// Whether the broker must reject the `new` messages, because a queue that never drops is full. The model is sure of this only for work
    /// queues and a user's delayed messages, whose limits count every message.
    pub(crate) fn must_refuse(&self, new: &[Debt]) -> bool {
        new.iter().filter(|debt| matches!(debt.owner, Owner::Queue(_) | Owner::Timers(_))).any(|new| {
            let (max, is_lossless) = self.rule(new.owner);
            is_lossless
                && self.debts.iter().filter(|debt| debt.is_required && debt.owner == new.owner).count() >= max
        })
    }
}

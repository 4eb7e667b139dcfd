//! Decides when a failing tenant's records move to its side queue, so that they hold up no other tenant.
//!
//! That happens where the link would otherwise wait, or end a round of its search in vain. The link does not try to find out whether the
//! tenant or the target is at fault: a needless move costs one more write, and the side queue has the same rules for retries.
//! `slow.rs` has the rules for a tenant that is only slow.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use super::pace::Owner;
use super::returns::Flows;
use super::{Answer, BatchStep, Batches, Disposition, State};
use crate::Record;

/// How long a tenant's records may hold up the others. It doubles with each tenant that moves before any record is written, since the
/// target is then probably down for all.
const HOLD: Duration = Duration::from_secs(1);
const DOUBLINGS: u32 = 3;

/// The side queues of the link.
#[derive(Debug, Default)]
pub(super) struct Tenants {
    /// The most side queues that may have messages at once.
    pub(super) most: usize,
    with_side_queue: BTreeSet<String>,
    /// The tenants whose side queue has messages. Their later records must follow those.
    pub(super) waiting: BTreeSet<String>,
    /// The wait that the target has asked of the records that move now.
    asked: Duration,
    pub(super) flows: Flows,
}

/// The failures since a record was last written or moved.
#[derive(Clone, Debug, Default)]
pub(super) struct Trouble {
    since: Option<Duration>,
    /// The number of tenants that have moved since a record was last written.
    moves: u32,
    /// Whose records the target has last rejected as a whole, and the last position among them.
    suspect: Option<(Owner, u64)>,
    /// The wait that the target has asked for, and whether it has asked that at a URL that depends on the message.
    asked: Duration,
    has_own_place: bool,
    /// Up to this position, a batch has the records of only one tenant.
    divided: u64,
    /// Whether the last failure is no reason to move: nobody waits behind it, or a smaller batch may pass.
    pub(super) is_harmless: bool,
    /// Whether the target may have stored records that it would not know again in another batch.
    may_have_arrived: bool,
}

impl Tenants {
    pub(super) fn has_side_queue(&self, record: &Record) -> bool {
        record.tenant().is_some_and(|name| self.with_side_queue.contains(name))
    }

    pub(super) fn is_tenant_diverted(&self, record: &Record) -> bool {
        !self.waiting.is_empty() && record.tenant().is_some_and(|name| self.waiting.contains(name))
    }
}

impl Trouble {
    /// Divides the batch that has last failed, if it has the records of several tenants.
    pub(super) fn split_failed_batch_by_tenant(&mut self) {
        if let Some((Owner::Several, last)) = self.suspect {
            self.divided = self.divided.max(last);
        }
    }

    pub(super) fn has_no_failure(&self) -> bool {
        self.since.is_none()
    }
}

impl Batches {
    /// Says which tenants have a side queue, with how many messages, and how many side queues may have messages at once.
    pub fn set_side_queues(&mut self, sides: Vec<(String, u64)>, most: usize) {
        let used = sides.iter().filter(|(_, messages)| *messages > 0).map(|(name, _)| name.as_str());
        // A later record must not overtake those that are about to move.
        let moving = self.pending.iter().filter(|pending| pending.state == State::Moving);
        let names = BTreeSet::from_iter(used.chain(moving.filter_map(|pending| pending.record.tenant())));
        self.tenants.waiting = names.into_iter().map(str::to_owned).collect();
        self.tenants.with_side_queue = sides.into_iter().map(|(name, _)| name).collect();
        self.tenants.most = most;
    }

    /// Whether a further tenant can move to its side queue.
    #[must_use]
    pub fn has_free_side_queue(&self) -> bool {
        self.tenants.waiting.len() < self.tenants.most
    }

    /// How many of these records may form a batch.
    pub(super) fn allowed_batch_length<'a>(
        &self,
        mut records: impl ExactSizeIterator<Item = &'a Record>,
    ) -> usize {
        let count = records.len();
        let is_dividing = self.history.pace.is_dividing(self.history.patience.now);
        match records.next() {
            Some(first) if is_dividing || first.position() <= self.history.trouble.divided => {
                1 + records.take_while(|record| record.tenant() == first.tenant()).count()
            }
            _ => count,
        }
    }

    /// How long the records of the `MoveAside` step have to rest in their side queue.
    #[must_use]
    pub fn delay_after_move(&self) -> Duration {
        self.tenants.asked
    }

    /// Reports that the records of the `MoveAside` step are committed to the log.
    pub fn note_move_committed(&mut self) {
        self.tenants.asked = Duration::ZERO;
        for pending in self.pending.iter_mut().filter(|pending| pending.state == State::Moving) {
            pending.state = State::Moved;
            if let Some(tenant) = pending.record.tenant() {
                self.tenants.flows.count(tenant);
            }
        }
    }

    pub(super) fn next_move_step(&self) -> Option<BatchStep> {
        if self.tenants.waiting.is_empty() {
            return None;
        }
        let moving = self.pending.iter().filter(|pending| pending.state == State::Moving);
        let records = Vec::from_iter(moving.map(|pending| pending.record.clone()));
        if records.is_empty() { None } else { Some(BatchStep::MoveAside(records)) }
    }

    pub(super) fn update_failure_history(&mut self, answer: &Answer, took: Duration) {
        if self.tenants.most == 0 {
            return;
        }
        let suspect = match answer {
            Answer::Whole(count, _) => {
                let last = self.sent.iter().take(*count).next_back();
                last.map(|place| (self.tenant_of_request(*count), self.list()[*place].record.position()))
            }
            Answer::Each(all)
                if !all.contains(&Disposition::Written)
                    && all.iter().any(|one| matches!(one, Disposition::Rejected(_))) =>
            {
                None
            }
            Answer::Each(all) if !all.contains(&Disposition::Written) => return,
            Answer::Each(_) | Answer::Partly => {
                self.history.trouble =
                    Trouble { divided: self.history.trouble.divided, ..Trouble::default() };
                return;
            }
        };
        let now = self.history.patience.now;
        let trouble = &mut self.history.trouble;
        trouble.since.get_or_insert(now.saturating_sub(took));
        trouble.suspect = suspect;
        trouble.is_harmless = false;
        if let Answer::Whole(_, rejection) = answer {
            trouble.asked = rejection.hint.wait();
            trouble.has_own_place = rejection.place.is_some();
            trouble.may_have_arrived |= self.history.has_only_batch_keys && rejection.leaves_outcome_open();
        }
    }

    /// If `step` would hold up the other tenants for too long, returns a shorter wait in its place. After that wait the failing tenant's
    /// records move, or the batch is divided by tenant.
    pub(super) fn isolate_failure_and_shorten_wait(&mut self, step: &BatchStep) -> Option<BatchStep> {
        let (pause, why): (_, &dyn Display) = match step {
            BatchStep::Postpone(pause, why) => (*pause, why),
            BatchStep::Fail(stall) => (self.wait(), stall),
            _ => return None,
        };
        let Trouble {
            since, moves, ref suspect, is_harmless, may_have_arrived, asked, has_own_place, ..
        } = self.history.trouble;
        // If one URL asks a second tenant in a row to wait, it means all.
        if moves > 0 && !asked.is_zero() && !has_own_place {
            return None;
        }
        let left = (since? + HOLD * (1 << moves.min(DOUBLINGS))).saturating_sub(self.history.patience.now);
        if is_harmless || may_have_arrived || pause < left || !self.has_free_side_queue() {
            return None;
        }
        let first = || {
            self.pending
                .iter()
                .find(|pending| pending.state == State::Fresh)
                .map(|pending| Owner::of(&pending.record))
        };
        // A search fails for its first record. The last one may have been a probe.
        let is_search = matches!(step, BatchStep::Fail(_)) && self.history.search.is_round_over();
        let owner = if is_search { None } else { suspect.as_ref().map(|(owner, _)| owner.clone()) };
        match owner.or_else(first)? {
            Owner::Nobody => return None,
            Owner::Several => self.history.trouble.split_failed_batch_by_tenant(),
            Owner::Tenant(name) => {
                self.tenants.asked = asked.saturating_sub(left);
                self.move_failing_tenant(name);
            }
        }
        self.history.search.end_round();
        self.history.next_batch();
        Some(BatchStep::Postpone(left, why.to_string()))
    }

    pub(super) fn mark_records_for_move(&mut self, name: String) {
        for pending in &mut self.pending {
            if pending.state == State::Fresh && pending.record.tenant() == Some(&name) {
                pending.state = State::Moving;
            }
        }
        self.ahead.clear();
        // Its side queue is still empty, which must not count as having caught up.
        self.tenants.flows.moved.remove(&name);
        self.tenants.waiting.insert(name);
    }

    fn move_failing_tenant(&mut self, name: String) {
        self.mark_records_for_move(name);
        self.history.patience.end_run();
        let Trouble { moves, divided, .. } = self.history.trouble;
        self.history.trouble = Trouble { moves: moves + 1, divided, ..Trouble::default() };
    }
}

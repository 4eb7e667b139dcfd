//! Decides when a tenant moves to its side queue because the target is slow for it.
//!
//! ```text
//!   its requests have taken seconds ──► another waits, who may be much quicker ──► it moves, before or during its next request
//!   batches of several tenants have ──► for a while each batch has one tenant ───┘
//! ```
//!
//! A tenant that holds up nobody stays, since a side queue takes another connection. It returns when its side queue is empty.

use std::collections::BTreeMap;
use std::time::Duration;

use super::pace::{HOLD, Owner};
use super::{Answer, Batches, Disposition, State};
use crate::Record;

/// The most tenants that are aside for being slow. They also leave half of the side queues to those that fail.
const MOST_SLOW: usize = 16;

/// How far the link looks behind its window for somebody who waits. That takes seconds. Beyond it, the link assumes that somebody does.
const FARTHEST: u64 = 100_000;

/// Who waits behind the link's window, as far as the link has looked.
#[derive(Clone, Debug, Default)]
pub(super) struct Behind {
    /// The last position of each owner. The link stops looking at one that it has not measured, which bounds this.
    owners: BTreeMap<Owner, u64>,
    seen: u64,
    /// Up to this position there are messages that the link cannot see.
    hidden: u64,
}

/// What the link does while a request is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// Wait for the answer.
    Wait,
    /// Find out whether somebody waits: add the session's records, and show those after this position to
    /// [`Batches::note_records_behind_window`].
    Look(u64),
    /// Others wait for a slow request. If the target allows it, call [`Batches::abandon_request_and_isolate_tenant`].
    Leave,
}

impl Batches {
    /// Says what to do about the open request, which has the first `count` records of the `Stage` step and has taken `took` so far.
    #[must_use]
    pub fn advice_for_open_request(&self, count: usize, took: Duration) -> Watch {
        let pace = &self.history.pace;
        let now = self.history.patience.now;
        let owner = self.tenant_of_request(count);
        if pace.held_with(&owner, count, took) < pace.hold(now) || !self.may_move_for_slowness(&owner, took) {
            return Watch::Wait;
        }
        let may_leave = match owner {
            Owner::Nobody => false,
            // Only a request that is rolled back can be sent again in parts.
            Owner::Several => self.is_ordered && took >= HOLD && pace.may_divide(took, now),
            Owner::Tenant(_) if !self.holds_up_others(&owner, self.expected_request_time(&owner, took)) => {
                return Watch::Look(self.history.behind.seen.max(self.newest));
            }
            // Lines get another key in the side queue, so they must have their answer here.
            Owner::Tenant(_) => !self.history.has_only_batch_keys,
        };
        if may_leave { Watch::Leave } else { Watch::Wait }
    }

    /// Answers `Watch::Leave`, in place of [`staged`](Self::staged). A target with transactions must roll the request back. Any other must
    /// pass it on to the side queue, which awaits its answer and does not send it again.
    pub fn abandon_request_and_isolate_tenant(&mut self, count: usize, took: Duration) {
        let owner = self.tenant_of_request(count);
        self.history.pace.busy_until(self.history.patience.now);
        self.pause = Duration::ZERO;
        self.is_partly_sent = false;
        self.move_tenant_or_split_by_tenant(&owner, self.expected_request_time(&owner, took));
    }

    /// Answers `Watch::Look` with the next records in the link's queue, under the positions that they will get. Without any, the messages
    /// up to the position `last` count as those of other tenants.
    pub fn note_records_behind_window(&mut self, records: &[Record], last: u64) {
        let behind = &mut self.history.behind;
        behind.owners.retain(|_, position| *position > self.newest);
        for record in records {
            behind.owners.insert(Owner::of(record), record.position());
            behind.seen = record.position();
        }
        if records.is_empty() || behind.seen > self.newest + FARTHEST {
            behind.hidden = last;
        }
    }

    /// Whether the tenant of a record moves for being slow, and not for a failure.
    #[must_use]
    pub fn is_moved_for_slowness(&self, record: &Record) -> bool {
        record.tenant().is_some_and(|tenant| self.history.pace.is_aside(tenant))
    }

    /// Whether tenants can move, so that a request is worth watching.
    #[must_use]
    pub fn allows_side_queues(&self) -> bool {
        self.tenants.most > 0
    }

    pub(super) fn note_request_duration(&mut self, answer: &Answer, took: Duration) {
        if !self.allows_side_queues() {
            return;
        }
        let now = self.history.patience.now;
        self.is_partly_sent = matches!(answer, Answer::Partly);
        let count = match answer {
            Answer::Each(all) if all.contains(&Disposition::Written) => all.len(),
            Answer::Partly => 1,
            Answer::Each(_) | Answer::Whole(..) => return self.history.pace.busy_until(now),
        };
        let owner = self.tenant_of_request(count);
        // A link whose batches take all that waits keeps up, however busy it is.
        let keeps_up = owner == Owner::Several && count < self.limit() && took < HOLD / 2;
        self.history.pace.answered(owner, count, took, now);
        if keeps_up {
            self.history.pace.forgive(&Owner::Several);
        }
    }

    /// Moves the slowest of those who hold up others. Call this only when all that is written is committed, or the side queue could
    /// overtake it.
    pub(super) fn isolate_slowest_tenant_if_blocking(&mut self) {
        if !self.allows_side_queues() {
            return;
        }
        let now = self.history.patience.now;
        self.history.pace.end_idleness(now);
        self.history.pace.review(&self.tenants.waiting, now);
        // The side queue would begin such a record anew. So it moves during a request, which says how far it has come.
        if self.is_partly_sent {
            return;
        }
        let pace = &self.history.pace;
        let holders = pace.holders(now).filter(|owner| self.may_move_for_slowness(owner, Duration::ZERO));
        let mut holders =
            Vec::from_iter(holders.map(|owner| (self.expected_request_time(owner, Duration::ZERO), owner)));
        holders.sort_unstable();
        let slowest = holders.into_iter().rev().find(|(took, owner)| match owner {
            Owner::Nobody => false,
            Owner::Several => pace.may_divide(*took, now),
            Owner::Tenant(name) => self.unwritten_records().any(|record| record.tenant() == Some(name)),
        });
        if let Some((took, owner)) = slowest
            && (*owner == Owner::Several || self.holds_up_others(owner, took))
        {
            self.move_tenant_or_split_by_tenant(&owner.clone(), took);
        }
    }

    fn move_tenant_or_split_by_tenant(&mut self, owner: &Owner, took: Duration) {
        let now = self.history.patience.now;
        self.history.next_batch();
        if let Owner::Tenant(name) = owner {
            self.history.pace.moved(name, took, now);
            self.mark_records_for_move(name.clone());
        } else {
            self.history.pace.divide(took, now);
        }
    }

    /// While something fails, the rules of `tenants.rs` decide.
    fn may_move_for_slowness(&self, owner: &Owner, took: Duration) -> bool {
        let pace = &self.history.pace;
        let has_room = self.has_free_side_queue() && pace.aside() < MOST_SLOW.min(self.tenants.most / 2);
        has_room
            && self.is_calm()
            && self.history.trouble.has_no_failure()
            && pace.may_guess(owner, self.expected_request_time(owner, took))
    }

    /// Whether somebody waits whose requests may take much less than `took`.
    fn holds_up_others(&self, holder: &Owner, took: Duration) -> bool {
        let behind = &self.history.behind;
        let now = self.history.patience.now;
        let counts = |owner: &Owner| {
            let is_aside = matches!(owner, Owner::Tenant(name) if self.tenants.waiting.contains(name));
            owner != holder && !is_aside && self.history.pace.may_be_quicker(owner, took, now)
        };
        behind.hidden > self.newest
            || behind.owners.iter().any(|(owner, position)| *position > self.newest && counts(owner))
            || self.unwritten_records().any(|record| counts(&Owner::of(record)))
    }

    /// How long a request of `owner` takes, if the open one has taken `took`.
    fn expected_request_time(&self, owner: &Owner, took: Duration) -> Duration {
        self.history.pace.usual(owner, self.history.patience.now).unwrap_or_default().max(took)
    }

    fn unwritten_records(&self) -> impl Iterator<Item = &Record> {
        self.pending.iter().filter(|pending| pending.state == State::Fresh).map(|pending| &pending.record)
    }

    /// Whose records the first `count` of the `Stage` step are.
    pub(super) fn tenant_of_request(&self, count: usize) -> Owner {
        let mut records = self.sent.iter().take(count).map(|place| &self.list()[*place].record);
        match records.next() {
            Some(first) if records.all(|record| record.tenant() == first.tenant()) => Owner::of(first),
            Some(_) => Owner::Several,
            None => Owner::Nobody,
        }
    }
}

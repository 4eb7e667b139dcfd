//! [`BatchHistory`]: what outlasts a failed attempt.

use std::collections::VecDeque;
use std::time::Duration;

use quartet_broker::MessageId;

use super::pace::Pace;
use super::size::BatchSize;
use super::slow::Behind;
use super::tenants::Trouble;
use crate::Hint;
use crate::patience::Patience;
use crate::search::{Search, SearchMark};

/// The retry state of a link's batches that is kept from one connection attempt to the next.
#[derive(Clone, Debug, Default)]
pub struct BatchHistory {
    /// The position up to which all records are done.
    pub(super) after: u64,
    /// The last position of the batch that follows `after`. That batch is repeated unchanged, so that it keeps its idempotency key.
    pub(super) until: u64,
    /// How often in a row the current batch has failed, and how many of these failures were time-outs.
    pub(super) failures: u32,
    pub(super) timeouts: u32,
    /// Whether the target would store the parts of a divided batch again. A batch that may have arrived then stays whole for the patience.
    pub has_only_batch_keys: bool,
    /// Whether such a batch stays whole beyond the patience too, until the target takes it or an operator skips it.
    pub never_regroups: bool,
    /// For a side queue: whether the link has carried a message of another tenant since the last attempt has failed.
    pub has_seen_success: bool,
    /// The last position of the batch that is being divided. Its parts are not repeated.
    pub(super) divided: u64,
    /// The likely cause of the last failure. `None` if nothing has failed since the last commit.
    pub(super) hint: Option<Hint>,
    /// A progress counter: the number of commits, plus the number of times that the target has accepted part of a record.
    pub(super) advances: u64,
    /// The number of attempts that have ended in order to repeat a batch.
    pub(super) repetitions: u64,
    /// The messages from behind the window that a target without transactions has taken.
    pub(super) taken_ahead: VecDeque<MessageId>,
    /// The last position at which a search has seen a message behind the window that waits to move to its side queue.
    pub(super) last_to_move: u64,
    pub(super) size: BatchSize,
    pub(super) search: Search,
    pub(super) patience: Patience,
    pub(super) trouble: Trouble,
    pub(super) pace: Pace,
    pub(super) behind: Behind,
}

impl BatchHistory {
    /// The history of a new runner. `patience` is how long messages wait for a target that reports temporary errors or fails
    /// intermittently. `mark` is from the runner before.
    #[must_use]
    pub fn new(patience: Duration, mut mark: SearchMark) -> Self {
        let taken_ahead = mark.taken_ahead.drain(..).filter_map(|id| MessageId::parse(&id)).collect();
        let mut history = Self { taken_ahead, ..Self::default() };
        (history.patience.limit, history.search.mark) = (patience, mark);
        history
    }

    /// Makes the first batch end at the position at which the last one of an earlier runner has ended, so that it keeps its key.
    pub fn repeat_until(&mut self, position: u64) {
        self.until = position;
    }

    /// How far the search for a good message has come.
    #[must_use]
    pub fn mark(&self) -> SearchMark {
        let mut mark = self.search.mark.clone();
        mark.taken_ahead = self.taken_ahead.iter().map(MessageId::to_string).collect();
        mark
    }

    /// A counter of the waits and repetitions. While it grows, the link stays on this node, because another node would begin them anew.
    #[must_use]
    pub fn waits(&self) -> u64 {
        self.patience.postponements + self.repetitions
    }

    /// A counter that grows whenever the target commits a batch or accepts part of a record.
    #[must_use]
    pub fn advances(&self) -> u64 {
        self.advances
    }

    /// Whether all records in the window have failed, so that only a wider window can show whether the target works.
    #[must_use]
    pub fn wants_later_messages(&self) -> bool {
        self.search.has_run_out
    }

    pub(super) fn advance(&mut self) {
        self.next_batch();
        self.hint = None;
        self.advances += 1;
    }

    /// Ends the repetitions of the current batch.
    pub(super) fn next_batch(&mut self) {
        (self.failures, self.timeouts, self.until) = (0, 0, 0);
    }
}

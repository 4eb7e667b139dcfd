//! [`BatchHistory`]: what outlasts a failed attempt.

use std::time::Duration;

use crate::Hint;
use crate::fault::Suspects;
use crate::patience::Patience;

/// The retry state of a link's batches that is kept from one connection attempt to the next.
#[derive(Clone, Debug, Default)]
pub struct BatchHistory {
    /// The position up to which all records are done.
    pub(super) after: u64,
    /// The last position of the batch that follows `after`. That batch is repeated unchanged, so that it keeps its idempotency key.
    pub(super) until: u64,

    /// How often in a row the batch has failed with an error that suggests a fault of the target.
    pub(super) failures: u32,
    /// The likely cause of the last failure. `None` if nothing has failed since the last commit.
    pub(super) hint: Option<Hint>,
    /// A progress counter: the number of commits, plus the number of times that the target has accepted part of a record.
    pub(super) advances: u64,
    pub(super) suspects: Suspects,
    pub(super) patience: Patience,
}

impl BatchHistory {
    /// Creates an empty history. `limit` is how long messages wait for a target that reports temporary errors or fails intermittently.
    #[must_use]
    pub fn with_patience(limit: Duration) -> Self {
        let mut history = Self::default();
        history.patience.limit = limit;
        history
    }

    /// How often the target has reported a temporary error. While this grows, the link stays on this node: another node would get the same
    /// errors and restart the wait.
    #[must_use]
    pub fn postponements(&self) -> u64 {
        self.patience.postponements
    }

    /// A counter that grows whenever the target commits a batch or accepts part of a record.
    #[must_use]
    pub fn advances(&self) -> u64 {
        self.advances
    }

    /// The number of failed tries of the current batch, capped at twice `Hint::repetitions`. While this grows, the link stays on this node,
    /// because another node would restart the count.
    #[must_use]
    pub fn tries(&self) -> u32 {
        self.failures.min(self.hint.map_or(0, |hint| 2 * hint.repetitions()))
    }

    /// Whether a rejected record still waits for a later record to show whether the target works.
    #[must_use]
    pub fn has_suspects(&self) -> bool {
        self.suspects.len() > 0
    }

    /// Whether the batch has failed unchanged often enough that the link now searches it for a bad record.
    pub(super) fn searches(&self) -> bool {
        self.failures > 0 && self.hint.is_some_and(|hint| self.failures >= hint.repetitions())
    }

    pub(super) fn advance(&mut self) {
        (self.failures, self.hint) = (0, None);
        self.advances += 1;
    }
}

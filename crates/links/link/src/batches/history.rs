//! [`BatchHistory`]: what outlasts a failed attempt.

use std::time::Duration;

use crate::Hint;
use crate::fault::Suspects;
use crate::patience::Patience;

/// What one attempt of a runner leaves for the next.
#[derive(Clone, Debug, Default)]
pub struct BatchHistory {
    /// All records up to here are done.
    pub(super) after: u64,
    /// The last position of the batch behind that. It is repeated unchanged, so that it keeps its idempotency key.
    pub(super) until: u64,

    /// How often in a row it has failed with an answer that points to the target.
    pub(super) failures: u32,
    /// The hint of the last failure since a commit.
    pub(super) hint: Option<Hint>,
    /// Commits, and parts of records that the target has taken.
    pub(super) advances: u64,
    pub(super) suspects: Suspects,
    pub(super) patience: Patience,
}

impl BatchHistory {
    /// For a runner that waits so long for a target that says "later", or is flaky.
    #[must_use]
    pub fn with_patience(limit: Duration) -> Self {
        let mut history = Self::default();
        history.patience.limit = limit;
        history
    }

    /// How often the target has said "later". Another node would hear the same, and spend the patience again.
    #[must_use]
    pub fn postponements(&self) -> u64 {
        self.patience.postponements
    }

    /// A number that grows while the target takes anything.
    #[must_use]
    pub fn advances(&self) -> u64 {
        self.advances
    }

    /// The tries of the batch, until a few attempts have searched it. Another node would have to begin them again.
    #[must_use]
    pub fn tries(&self) -> u32 {
        self.failures.min(self.hint.map_or(0, |hint| 2 * hint.repetitions()))
    }

    /// Whether the attempt has ended while a record waited for a later one.
    #[must_use]
    pub fn has_suspects(&self) -> bool {
        self.suspects.len() > 0
    }

    /// Whether the batch has had its repetitions.
    pub(super) fn searches(&self) -> bool {
        self.failures > 0 && self.hint.is_some_and(|hint| self.failures >= hint.repetitions())
    }

    pub(super) fn advance(&mut self) {
        (self.failures, self.hint) = (0, None);
        self.advances += 1;
    }
}

//! Counts the inconsistencies that the broker has found in its own bookkeeping on this node since the process started, for the log and the
//! metrics.

use parking_lot::Mutex;
use quartet_broker::Faults;

/// The number of faults of each kind. There are as many kinds as checks in the source.
#[derive(Debug, Default)]
pub(crate) struct FoundFaults(Mutex<Faults>);

impl FoundFaults {
    /// Counts faults and logs each kind once. `what` says after which operation they were found.
    pub(crate) fn add(&self, faults: &Faults, what: impl FnOnce() -> String) {
        if faults.is_empty() {
            return;
        }
        let new = self.0.lock().add(faults);
        if new.is_empty() {
            return;
        }
        let what = what();
        for fault in new {
            tracing::error!(
                kind = fault.kind.name(),
                "an account of this node was wrong {what}: {fault}. This is an error of Quartet, and the node goes on: report it, with the \
                 lines around this one (docs/incidents.md)"
            );
        }
    }

    pub(crate) fn read(&self) -> Faults {
        self.0.lock().clone()
    }
}

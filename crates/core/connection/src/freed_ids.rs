//! Reports to the broker when a client does not answer clean-up PUBRELs. The broker sends these after a fork (the cluster continued from an
//! older copy of its state), to free packet identifiers that the client may still hold.

use alloc::boxed::Box;
use core::time::Duration;

use crate::MonotonicTime;
use crate::handshakes::Change;

/// The initial wait for a PUBCOMP before it is reported as overdue: many round trips of a slow network. The wait doubles after each report,
/// because each report costs a log entry.
const PATIENCE: Duration = Duration::from_secs(5);

/// Counts the unanswered PUBRELs that were sent only to free packet identifiers at the client. Nearly all connections have none.
#[derive(Debug, Default)]
pub(crate) struct FreedIds(Option<Box<Awaited>>);

#[derive(Debug)]
struct Awaited {
    count: u32,
    since: MonotonicTime,
    patience: Duration,
}

impl FreedIds {
    pub(crate) fn follow(&mut self, now: MonotonicTime, change: Change) {
        let was_awaited = change.before.is_some_and(|before| before.frees_id);
        let is_awaited = change.after.is_some_and(|after| after.frees_id);
        if is_awaited && !was_awaited {
            self.0
                .get_or_insert_with(|| Box::new(Awaited { count: 0, since: now, patience: PATIENCE }))
                .count += 1;
        } else if was_awaited
            && !is_awaited
            && let Some(awaited) = &mut self.0
        {
            awaited.count -= 1;
            awaited.since = now;
            self.0.take_if(|awaited| awaited.count == 0);
        }
    }

    pub(crate) fn deadline(&self) -> Option<MonotonicTime> {
        self.0.as_ref().map(|awaited| awaited.since.plus(awaited.patience))
    }

    /// Returns whether a PUBCOMP is overdue and should be reported now. If so, restarts the wait with twice its length.
    pub(crate) fn take_overdue(&mut self, now: MonotonicTime) -> bool {
        let late = self.0.as_mut().filter(|awaited| awaited.since.plus(awaited.patience) <= now);
        late.map(|awaited| (awaited.since, awaited.patience) = (now, awaited.patience.saturating_mul(2)))
            .is_some()
    }
}

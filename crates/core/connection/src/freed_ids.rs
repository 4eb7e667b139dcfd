//! Reports to the broker when a client does not answer clean-up PUBRELs. The broker sends these after a fork (the cluster continued from an
//! older copy of its state), to free packet identifiers that the client may still hold.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use core::time::Duration;

use quartet_packet::PacketId;

use crate::MonotonicTime;

/// The initial wait for a PUBCOMP before it is reported as overdue: many round trips of a slow network. The wait doubles after each report,
/// because each report costs a log entry.
const PATIENCE: Duration = Duration::from_secs(5);

/// The unanswered PUBRELs that were sent only to free packet identifiers at the client. The send window bounds their number, and nearly all
/// connections have none.
#[derive(Debug, Default)]
pub(crate) struct FreedIds(Option<Box<Awaited>>);

#[derive(Debug)]
struct Awaited {
    ids: BTreeSet<PacketId>,
    since: MonotonicTime,
    patience: Duration,
}

impl FreedIds {
    pub(crate) fn wrote(&mut self, now: MonotonicTime, packet_id: PacketId) {
        let new = || Box::new(Awaited { ids: BTreeSet::new(), since: now, patience: PATIENCE });
        self.0.get_or_insert_with(new).ids.insert(packet_id);
    }

    pub(crate) fn completed(&mut self, now: MonotonicTime, packet_id: PacketId) {
        if let Some(awaited) = &mut self.0
            && awaited.ids.remove(&packet_id)
        {
            awaited.since = now;
            self.0.take_if(|awaited| awaited.ids.is_empty());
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

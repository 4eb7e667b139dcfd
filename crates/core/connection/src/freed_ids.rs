//! Tells the core when a client leaves the PUBRELs unanswered that free its identifiers after a fork.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use core::time::Duration;

use quartet_packet::PacketId;

use crate::MonotonicTime;

/// The first wait for an answer: many round trips of a slow network. It doubles each time, since each report is a log entry.
const PATIENCE: Duration = Duration::from_secs(5);

/// The open PUBRELs of this kind. The window bounds them, and nearly all connections have none.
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

    /// Whether a report is due.
    pub(crate) fn take_overdue(&mut self, now: MonotonicTime) -> bool {
        let late = self.0.as_mut().filter(|awaited| awaited.since.plus(awaited.patience) <= now);
        late.map(|awaited| (awaited.since, awaited.patience) = (now, awaited.patience.saturating_mul(2)))
            .is_some()
    }
}

//! The leader puts a newer cluster version of the replicated state in force, after every member has known it for some time.
//!
//! ```text
//!   every member is live and knows a newer one ── for `upgrade_after` ──► all are asked once more ──► Upgrade proposed
//!        │ a member restarts, is silent, or has an old release                  │ a member does not answer
//!        └──► the time starts again                                             └──► again some seconds later
//! ```
//!
//! Until then any node can go back to the previous release. Most faults of a new release appear soon after the last node runs it, hence
//! the wait. It is not left to the operator, so that no cluster stays behind for ever.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::Origin;

use crate::state_facts::StateFacts;
use crate::{MemberReport, Moment, Output};

/// Members that did not all answer are asked again after this time: one may have been busy.
const RETRY: Duration = Duration::from_secs(10);

/// The next cluster version after the one in force, among the newest that each member knows.
pub fn next_cluster_version(in_force: u16, known: impl Iterator<Item = u16>) -> Option<u16> {
    known.filter(|known| *known > in_force).min()
}

/// The wait of one leader.
#[derive(Debug, Default)]
pub(crate) struct UpgradeWait {
    /// The boots of all members since they all know a newer cluster version, and when they are asked.
    ready: Option<(Vec<Origin>, Moment)>,
    is_trying: bool,
}

impl UpgradeWait {
    pub(crate) fn due(&self) -> Option<Moment> {
        self.ready.as_ref().map(|(_, due)| *due)
    }

    pub(super) fn check(
        &mut self,
        now: Moment,
        members: &[MemberReport],
        facts: &StateFacts,
        after: Duration,
    ) -> Option<Output> {
        if self.is_trying {
            return None;
        }
        let boot_if_ready = |member: &MemberReport| {
            let knows_more = member.cluster_version.is_some_and(|known| known > facts.cluster_version);
            facts.live_boots().find(|origin| origin.node == member.node && knows_more)
        };
        let boots: Option<Vec<Origin>> = members.iter().map(boot_if_ready).collect();
        self.ready = match (boots.filter(|boots| !boots.is_empty()), self.ready.take()) {
            (Some(boots), Some((before, due))) if boots == before => Some((before, due)),
            (boots, _) => boots.map(|boots| (boots, now + after)),
        };
        self.is_trying = self.due().is_some_and(|due| due <= now);
        self.is_trying.then_some(Output::Upgrade)
    }

    pub(crate) fn tried(&mut self, now: Moment, is_done: bool) {
        if core::mem::take(&mut self.is_trying) {
            self.ready = self.ready.take().filter(|_| !is_done).map(|(boots, _)| (boots, now + RETRY));
        }
    }
}

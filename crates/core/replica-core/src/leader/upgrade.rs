//! The leader activates a newer cluster version after every member has supported it for some time.
//!
//! ```text
//!   every member is up and supports it ────────── for `upgrade_after` ──► all are asked once more ──► Upgrade proposed
//!        │ a member restarts, is silent, or has an old release                  │ a member does not answer
//!        └──► the wait starts again                                             └──► retry some seconds later
//! ```
//!
//! Until then any node can be downgraded to the previous release. The leader waits because most faults of a new release appear soon after
//! the last node runs it. Activation is automatic, so that no cluster stays on an old version for ever.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::Origin;

use crate::state_facts::StateFacts;
use crate::{MemberReport, Moment, Output};

/// A failed attempt to activate a cluster version is repeated after this time, because a member may only have been busy.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the lowest version in `supported` that is above the `active` cluster version. `supported` has each member's newest version.
pub fn next_cluster_version(active: u16, supported: impl Iterator<Item = u16>) -> Option<u16> {
    supported.filter(|supported| *supported > active).min()
}

/// The leader's waiting period before it activates a newer cluster version.
#[derive(Debug, Default)]
pub(crate) struct UpgradeWait {
    /// Set while all members support a newer cluster version. Holds each member's incarnation, because a restart begins the wait again, and
    /// the time at which to attempt the upgrade.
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
            let supports_newer =
                member.cluster_version.is_some_and(|supported| supported > facts.cluster_version);
            facts.live_boots().find(|origin| origin.node == member.node && supports_newer)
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
            self.ready =
                self.ready.take().filter(|_| !is_done).map(|(boots, _)| (boots, now + RETRY_INTERVAL));
        }
    }
}

//! The members of a cluster: how a cluster is formed, and how its members, their addresses and its leader are changed.
//!
//! A change of the members:
//!
//! ```text
//!             add                        format                 first boot            caught up
//!   (nothing) ───► learner, id allocated ──────► identity on disk ──────► it follows ─────────► voter
//!                     │                                                         │   (unless it is to stay a learner)
//!                     └──────────────────── remove ─────────────────────────────┴───► removed: its id is closed for ever
//! ```
//!
//! The membership in the log is the only record of a change. Adding a member allocates its Raft id, and the entry without a member closes
//! its id (`Broker::remove_node`). A second record, such as a list of pending members, could contradict the first one after a crash. So
//! any new leader can complete an unfinished change from the membership ([`complete_changes`]).
//!
//! An id is written to one disk only ([`empty_disks`]). A new id is higher than all ids in the membership and all ids with a boot in the
//! log. Only a leader that has applied all earlier entries chooses it, and the change counts only if the membership has not changed since.

pub(crate) mod announce;
pub(crate) mod change;
pub(crate) mod closed_port;
pub(crate) mod committed;
pub(crate) mod complete_changes;
mod empty_disks;
pub(crate) mod fence;
pub(crate) mod first_rules;
mod follow;
pub(crate) mod formation;
pub(crate) mod held_upgrade;
pub(crate) mod leader_check;
pub(crate) mod leader_gone;
pub(crate) mod membership_view;
pub(crate) mod old_peers;
pub(crate) mod others_led;
pub(crate) mod reach;
pub(crate) mod restored;
pub(crate) mod same_key;
pub(crate) mod seeds;
pub(crate) mod switch_over;
pub(crate) mod twin;
pub(crate) mod upgrade;

use quartet_broker::NodeId;

/// The result of a change of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipChange {
    /// The Raft id of the added or removed member.
    pub node: NodeId,
    /// Warnings for the operator, one line each.
    pub warnings: Vec<String>,
}

/// Gets the Raft ids of a voter that is to be removed, and of those that remain. Says why those could not commit.
type Objection = dyn Fn(u64, &[u64]) -> Option<String> + Send + Sync;

/// The check that a majority is left after a voter is removed. The caller brings it, because it needs the status of each node.
pub struct MajorityRule {
    /// It is asked with the membership on which the change builds.
    pub objection: Box<Objection>,
    /// The member is removed even if no majority stays.
    pub force: bool,
}

impl MajorityRule {
    /// For a member that is known to have lost its disk. It helps no majority, so its removal harms none.
    fn for_empty_disk() -> Self {
        Self { objection: Box::new(|_, _| None), force: false }
    }
}

//! Invariants of the broker's state, one in each file. The tests, the simulation and the model check verify them.
//!
//! The invariants in [`ALL`] are checked on a single state. Two others need more input: [`boots_and_cursors_never_go_back`] compares a
//! state with a later one, and [`publishing_order_is_kept`] needs to know which messages were stored before they were published.

mod accounts_are_right;
mod backlogs_follow_their_heads;
mod deadlines_are_indexed;
mod digest_is_true;
mod expiries_are_indexed;
mod groups_do_not_stall;
mod groups_follow_consumers;
mod inflight_is_indexed;
mod jobs_are_where_they_seem;
mod messages_are_accounted_for;
mod nothing_stalls;
mod owners_are_unique_and_alive;
mod qos_0_waits_in_queues_alone;
mod queue_counters_are_true;
mod references_are_counted;
mod remembered_ends_are_over;
mod repetitions_are_bounded;
mod replays_are_of_subscriptions;
mod retained_are_indexed;
mod revoked_are_closed;
mod sessions_are_found;
mod shared_messages_have_one_place;
mod subscriptions_mirror_sessions;
mod tenants_are_apart;
mod tenants_are_indexed;
mod totals_are_true;
mod waiters_are_indexed;
mod wills_are_due_in_time;
mod window_is_kept;

pub mod boots_and_cursors_never_go_back;
pub mod publishing_order_is_kept;

use alloc::string::String;

use crate::broker::Broker;

/// An invariant that can be checked on a single state.
#[derive(Clone, Copy, Debug)]
pub struct Invariant {
    /// The invariant's name in reports.
    pub id: &'static str,
    /// Checks the invariant. This scans the whole state, so it is too slow for a node that serves clients.
    pub check: fn(&Broker) -> Result<(), Violation>,
}

/// The report of a violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invariant {id} is violated: {detail}")]
pub struct Violation {
    /// The name of the violated invariant.
    pub id: &'static str,
    /// Where and how the invariant is violated.
    pub detail: String,
}

/// All invariants that can be checked on a single state.
pub const ALL: &[Invariant] = &[
    accounts_are_right::INVARIANT,
    backlogs_follow_their_heads::INVARIANT,
    deadlines_are_indexed::INVARIANT,
    digest_is_true::INVARIANT,
    expiries_are_indexed::INVARIANT,
    groups_do_not_stall::INVARIANT,
    groups_follow_consumers::INVARIANT,
    inflight_is_indexed::INVARIANT,
    jobs_are_where_they_seem::INVARIANT,
    messages_are_accounted_for::INVARIANT,
    nothing_stalls::INVARIANT,
    owners_are_unique_and_alive::INVARIANT,
    qos_0_waits_in_queues_alone::INVARIANT,
    queue_counters_are_true::INVARIANT,
    references_are_counted::INVARIANT,
    remembered_ends_are_over::INVARIANT,
    repetitions_are_bounded::INVARIANT,
    replays_are_of_subscriptions::INVARIANT,
    retained_are_indexed::INVARIANT,
    sessions_are_found::INVARIANT,
    shared_messages_have_one_place::INVARIANT,
    subscriptions_mirror_sessions::INVARIANT,
    tenants_are_apart::INVARIANT,
    tenants_are_indexed::INVARIANT,
    totals_are_true::INVARIANT,
    waiters_are_indexed::INVARIANT,
    wills_are_due_in_time::INVARIANT,
    window_is_kept::INVARIANT,
    revoked_are_closed::INVARIANT,
];

/// Checks every invariant in [`ALL`].
///
/// # Errors
/// Returns the first violation found.
pub fn check_all(broker: &Broker) -> Result<(), Violation> {
    ALL.iter().try_for_each(|invariant| (invariant.check)(broker))
}

/// Returns a violation of the invariant `id` if `holds` is false.
fn require(holds: bool, id: &'static str, detail: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds {
        return Ok(());
    }
    let detail = detail();
    Err(Violation { id, detail })
}

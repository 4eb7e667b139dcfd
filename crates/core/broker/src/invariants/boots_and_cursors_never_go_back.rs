//! Invariant: a node's boot (the number of its current run) and cursor (the number of its last applied command) only move forward.
//!
//! Between a state and any later one, no node is forgotten, and the number of a node's latest run never decreases. An ended run never
//! becomes alive again. Within a run, the number of the last applied command never decreases.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Violation, require};

/// The invariant's name in reports.
pub const ID: &str = "boots-and-cursors-never-go-back";

/// Checks the invariant between the state `before` and the later state `after`.
///
/// # Errors
/// Reports the first node that violates the invariant.
pub fn check(before: &Broker, after: &Broker) -> Result<(), Violation> {
    for (node, earlier) in before.cluster.proposal_cursors.iter() {
        let later = after.cluster.proposal_cursors.get(node);
        let holds = later.is_some_and(|later| {
            let revived = later.alive && !earlier.alive;
            later.boot > earlier.boot
                || (later.boot == earlier.boot && later.cursor >= earlier.cursor && !revived)
        });
        require(holds, ID, || format!("{node:?}: {earlier:?}, then {later:?}"))?;
    }
    Ok(())
}

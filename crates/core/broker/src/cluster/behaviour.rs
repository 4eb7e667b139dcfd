//! Behaviour versions of `apply`. Nodes of two releases apply the same log, so new behaviour starts only when all of them know it:
//! [`Upgrade`](crate::Upgrade) puts it in force on every node at the same entry.
//!
//! | behaviour | first release | what it adds |
//! | --- | --- | --- |
//! | 1 | 0.1.0 | |
//! | 2 | 0.2.0 | commands that remove a session and a retained message |
//! | 3 | 0.3.0 | six settings for policies, and what they turn on; links; publishing with an idempotency key |
//! | 4 | 0.4.0 | numbered settings; `doubts.rs`, `accounts.rs`, `passing_on.rs`, `backlog`, `registry`; names anywhere in Mosquitto's patterns |
//! | 5 | 0.5.0 | `gate`, `ledger`, `calendar.rs`; no disk lowers the budget; failed jobs are kept; a reader goes back to its stream |
//!
//! New commands, new effects of `apply`, and new fields of commands and rows are used only while
//! [`Broker::behaviour`](crate::Broker::behaviour) says that their version is in force.

use crate::{Weakness, Weaknesses};

/// The behaviour of a new state.
pub(crate) const FIRST_BEHAVIOUR: u16 = 1;

/// The newest behaviour that this release knows. A node that meets a newer one, in an [`Upgrade`](crate::Upgrade) or in a stored state,
/// stops: it would diverge from its peers.
pub const NEWEST_BEHAVIOUR: u16 = 5;

/// The first release that knows each of them.
const RELEASES: &[&str] = &["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0"];

/// The first release that knows `behaviour`; `None` if this one does not know it either.
#[must_use]
pub fn release_with(behaviour: u16) -> Option<&'static str> {
    let place = behaviour.checked_sub(FIRST_BEHAVIOUR)?;
    RELEASES.get(usize::from(place)).copied()
}

/// The first behaviour in which every kind of receiver has the same gates and the same ledger, and work queues keep failed jobs.
pub const RECEIVERS_SINCE: u16 = 5;

/// Whether a fault of 0.4.0 is mended. Older behaviours must repeat it, and a test can plant it again.
pub(crate) fn mends(behaviour: u16, weaknesses: Weaknesses, fault: Weakness) -> bool {
    behaviour >= RECEIVERS_SINCE && !weaknesses.has(fault)
}

/// The first behaviour in which left-over work takes turns, and one step of a search passes many retained topics.
pub(crate) const TURNS_SINCE: u16 = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_behaviour_names_the_release_to_install() {
        assert_eq!(
            [0, 1, 2, 3, 4, 5, 6].map(release_with),
            [None, Some("0.1.0"), Some("0.2.0"), Some("0.3.0"), Some("0.4.0"), Some("0.5.0"), None]
        );
        assert!((FIRST_BEHAVIOUR..=NEWEST_BEHAVIOUR).all(|behaviour| release_with(behaviour).is_some()));
    }
}

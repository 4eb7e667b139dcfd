//! The checks of a probe and their results.

use std::fmt;

use quartet_replica::Serving;

use crate::life::Phase;
use quartet_clients::rejections::NoRoom;

/// The name of the check that the node has capacity for new clients.
const ROOM: &str = "room";

/// One check of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Check {
    pub(crate) name: &'static str,
    pub(crate) result: CheckResult,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckResult {
    /// The check passed.
    Good,
    /// The check failed, for this reason.
    Fault(&'static str),
    /// The result is unknown, because an earlier check failed.
    Unknown,
}

impl Check {
    pub(super) const fn good(name: &'static str) -> Self {
        Self { name, result: CheckResult::Good }
    }

    pub(super) const fn fault(name: &'static str, why: &'static str) -> Self {
        Self { name, result: CheckResult::Fault(why) }
    }

    pub(crate) fn is_good(&self) -> bool {
        self.result == CheckResult::Good
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, result } = self;
        match result {
            CheckResult::Good => write!(f, "{name}: ok"),
            CheckResult::Fault(why) => write!(f, "{name}: {why}"),
            CheckResult::Unknown => write!(f, "{name}: not known yet"),
        }
    }
}

/// Builds the results of checks that each depend on the previous one. Those before the index in `fault` pass, and those after it are
/// unknown.
pub(super) fn chain<const N: usize>(
    names: [&'static str; N],
    fault: Option<(usize, &'static str)>,
) -> Vec<Check> {
    let result = |index| match fault {
        Some((at, why)) if index == at => CheckResult::Fault(why),
        Some((at, _)) if index > at => CheckResult::Unknown,
        Some(_) | None => CheckResult::Good,
    };
    names.into_iter().enumerate().map(|(index, name)| Check { name, result: result(index) }).collect()
}

/// The checks of `readyz`: the replica's conditions in order, the phase of the process, and the capacity for new clients.
pub(super) fn readiness(phase: Phase, serving: Serving, no_room: Option<NoRoom>) -> Vec<Check> {
    let at = match serving {
        Serving::Yes | Serving::Stopping => None,
        Serving::Forming => Some(0),
        Serving::NoLeader | Serving::Behind | Serving::Stalled | Serving::Sick(_) => {
            Some(if serving.is_leaderless() { 1 } else { 2 })
        }
        Serving::BootNotApplied
        | Serving::AskingMembers
        | Serving::Replaced
        | Serving::Standby
        | Serving::BelowFloor
        | Serving::InitialSettings
        | Serving::AccessList => Some(3),
    };
    let mut checks = chain(["joined", "leader", "applied", "boot"], at.map(|at| (at, serving.reason())));
    checks.push(match phase {
        Phase::Starting => Check::fault("listeners", "not open yet"),
        Phase::Open | Phase::Draining => Check::good("listeners"),
    });
    checks.push(match phase == Phase::Draining || serving == Serving::Stopping {
        true => Check::fault("staying", "the node is about to stop"),
        false => Check::good("staying"),
    });
    checks.push(match no_room {
        Some(NoRoom::Memory) => Check::fault(ROOM, "memory is above its mark"),
        Some(NoRoom::Connections) => Check::fault(ROOM, "the limit of connections is reached"),
        None => Check::good(ROOM),
    });
    checks
}

/// Whether only the capacity check failed. Such a node still serves its existing clients.
pub(super) fn is_only_full(checks: &[Check]) -> bool {
    checks.iter().all(|check| check.is_good() != (check.name == ROOM))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(phase: Phase, serving: Serving) -> Vec<String> {
        readiness(phase, serving, None)
            .iter()
            .filter(|check| !check.is_good())
            .map(Check::to_string)
            .collect()
    }

    #[test]
    fn node_is_not_ready_while_starting_draining_or_without_a_leader() {
        assert!(faults(Phase::Open, Serving::Yes).is_empty());
        assert_eq!(faults(Phase::Draining, Serving::Yes), ["staying: the node is about to stop"]);
        assert_eq!(faults(Phase::Starting, Serving::Yes), ["listeners: not open yet"]);
        assert_eq!(
            faults(Phase::Open, Serving::NoLeader),
            ["leader: no leader is heard", "applied: not known yet", "boot: not known yet"]
        );
        assert_eq!(faults(Phase::Open, Serving::BootNotApplied).len(), 1);
    }

    #[test]
    fn node_counts_as_only_full_if_no_other_check_fails() {
        let is_full = |serving, no_room| is_only_full(&readiness(Phase::Open, serving, no_room));
        assert!(
            is_full(Serving::Yes, Some(NoRoom::Memory)) && is_full(Serving::Yes, Some(NoRoom::Connections))
        );
        assert!(!is_full(Serving::Yes, None) && !is_full(Serving::NoLeader, Some(NoRoom::Memory)));
    }
}

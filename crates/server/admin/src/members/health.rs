//! The health of the cluster, as one sentence and one exit code.

use std::process::ExitCode;

use super::alarms::{alarms, summaries};
use super::{Member, Tally};
use crate::Error;
use crate::nodes::Role;

/// The health of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// Every member serves clients, and there is no alarm.
    Healthy {
        /// Number of voters that can fail without losing the quorum.
        tolerates: usize,
    },
    /// The cluster has a leader and a majority, but something is wrong.
    Degraded {
        /// A short description of each member that does not serve, and of each kind of active alarm.
        faults: Vec<String>,
        /// Number of further voters that can fail without losing the quorum.
        tolerates: usize,
    },
    /// No majority of the voters is reachable, so the cluster acknowledges nothing.
    NoQuorum {
        /// Number of voters that must return to restore the quorum.
        missing: usize,
    },
    /// A majority of the voters answers, but too few of them confirm entries. So the cluster acknowledges nothing, although it is not lost.
    Stalled {
        /// What is wrong with each voter that confirms nothing.
        causes: Vec<String>,
    },
    /// There are enough voters, but no leader yet.
    NoLeader,
    /// The nodes wait for each other to form the cluster.
    Forming,
    /// No node answers.
    Unreachable,
    /// Only nodes of a release answer whose status this program cannot read.
    TooOld,
}

impl Health {
    /// Computes the cluster's health from the status of its members.
    pub fn of(members: &[Member]) -> Self {
        if members.iter().all(|member| member.status.is_err()) {
            let is_old = members.iter().any(|member| matches!(member.status, Err(Error::TooOld(_))));
            return if is_old { Self::TooOld } else { Self::Unreachable };
        }
        if members.iter().all(|member| member.role().is_none_or(|role| role == Role::Forming)) {
            return Self::Forming;
        }
        let tally = Tally::from_members(members);
        if tally.voters_missing_for_majority() > 0 {
            return Self::NoQuorum { missing: tally.voters_missing_for_majority() };
        }
        if let Some(causes) = tally.reasons_for_stall() {
            return Self::Stalled { causes };
        }
        if !members.iter().any(|member| member.role() == Some(Role::Leader)) {
            return Self::NoLeader;
        }
        let tolerates = tally.tolerated_losses();
        let mut faults: Vec<String> = members.iter().filter_map(Member::fault).collect();
        faults.extend(tally.describe_lagging_voters(members));
        faults.extend(summaries(&alarms(members)));
        if faults.is_empty() { Self::Healthy { tolerates } } else { Self::Degraded { faults, tolerates } }
    }

    /// Returns the exit code: 0 if healthy, 1 if degraded, 2 if the cluster cannot commit or no node answers.
    pub fn code(&self) -> u8 {
        match self {
            Self::Healthy { .. } => 0,
            Self::Degraded { .. } => 1,
            Self::NoQuorum { .. }
            | Self::Stalled { .. }
            | Self::NoLeader
            | Self::Forming
            | Self::Unreachable
            | Self::TooOld => 2,
        }
    }

    /// The value of `code` as the exit code of the process.
    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(self.code())
    }

    /// The name of this health state in JSON output.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Healthy { .. } => "healthy",
            Self::Degraded { .. } => "degraded",
            Self::NoQuorum { .. } | Self::Stalled { .. } => "no-quorum",
            Self::NoLeader => "no-leader",
            Self::Forming => "forming",
            Self::Unreachable | Self::TooOld => "unreachable",
        }
    }

    /// Describes the health in one human-readable sentence.
    pub fn sentence(&self) -> String {
        match self {
            Self::Healthy { tolerates } => format!("healthy: tolerates the loss of {}", nodes(*tolerates)),
            Self::Degraded { faults, tolerates } => {
                format!("degraded: {}; tolerates the loss of {}", faults.join("; "), more(*tolerates))
            }
            Self::NoQuorum { missing } => {
                let verb = if *missing == 1 { "returns" } else { "return" };
                format!("no quorum: nothing is acknowledged until {} {verb}", more(*missing))
            }
            Self::Stalled { causes } => {
                format!("no quorum: nothing is acknowledged while {}", causes.join(", and "))
            }
            Self::NoLeader => {
                "no leader: nothing is acknowledged until one is elected, which takes about a second"
                    .to_owned()
            }
            Self::Forming => {
                "forming: the nodes load their data, or wait until all seeds answer for the first time"
                    .to_owned()
            }
            Self::Unreachable => "unreachable: no node answers".to_owned(),
            Self::TooOld => {
                "unreachable: the nodes are too old for this program; ask them with their own".to_owned()
            }
        }
    }
}

fn nodes(count: usize) -> String {
    if count == 1 { "1 node".to_owned() } else { format!("{count} nodes") }
}

fn more(count: usize) -> String {
    if count == 1 { "1 more node".to_owned() } else { format!("{count} more nodes") }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{cluster_of, down, member, three};
    use super::*;

    fn said(members: &[Member]) -> (u8, String) {
        let health = Health::of(members);
        (health.code(), health.sentence())
    }

    /// So many voters, of which those from the number `first_down` on do not answer.
    fn with_down(voters: u64, first_down: u64) -> Vec<Member> {
        let mut members = cluster_of(voters, |_| {});
        for number in first_down..=voters {
            members[number as usize - 1] = down(number);
        }
        members
    }

    #[test]
    fn healthy() {
        for (voters, tolerated) in [(1, "0 nodes"), (3, "1 node"), (5, "2 nodes")] {
            assert_eq!(
                said(&cluster_of(voters, |_| {})),
                (0, format!("healthy: tolerates the loss of {tolerated}"))
            );
        }
    }

    #[test]
    fn degraded_health_names_the_fault_and_the_remaining_fault_tolerance() {
        assert_eq!(
            said(&with_down(3, 3)),
            (1, "degraded: node-3 does not answer; tolerates the loss of 0 more nodes".into())
        );
        let third_is_behind = three(|node| {
            node.serving = node.node_id != 3;
            node.not_serving_reason = "behind in applying the log".into();
        });
        assert_eq!(
            said(&third_is_behind),
            (
                1,
                "degraded: node-3 does not serve (behind in applying the log); tolerates the loss of 0 more nodes"
                    .into()
            )
        );
    }

    #[test]
    fn voter_that_lags_degrades_the_cluster_before_it_leaves_service() {
        assert_eq!(
            said(&three(|node| node.members[2].is_behind = true)),
            (1, "degraded: node-3 lags behind the leader; tolerates the loss of 0 more nodes".into())
        );
    }

    #[test]
    fn dead_learner_degrades_health_without_reducing_fault_tolerance() {
        let mut members = cluster_of(4, |node| node.members[3].voter = false);
        members[3] = down(4);
        assert_eq!(
            said(&members),
            (1, "degraded: node-4 does not answer; tolerates the loss of 1 more node".into())
        );
    }

    #[test]
    fn cluster_that_cannot_commit_is_not_called_degraded() {
        let mut members = three(|node| node.members[0].is_behind = true);
        members[2] = down(3);
        assert_eq!(
            said(&members),
            (
                2,
                "no quorum: nothing is acknowledged while node-1 lags behind the leader, and node-3 is down"
                    .into()
            )
        );
    }

    #[test]
    fn health_distinguishes_no_quorum_no_leader_forming_and_unreachable() {
        assert_eq!(
            said(&with_down(3, 2)),
            (2, "no quorum: nothing is acknowledged until 1 more node returns".into())
        );
        assert_eq!(
            said(&with_down(5, 2)),
            (2, "no quorum: nothing is acknowledged until 2 more nodes return".into())
        );
        assert_eq!(Health::of(&three(|node| node.set_role(Role::Candidate))), Health::NoLeader);
        assert_eq!(Health::of(&[member(1, Role::Forming), down(2), down(3)]), Health::Forming);
        let old = Member { status: Err(Error::TooOld("0.7.0".into())), ..down(2) };
        assert!(said(&[down(1), old]).1.contains("too old"));
        assert_eq!(said(&[down(1), down(2)]), (2, "unreachable: no node answers".into()));
    }
}

//! The health of the cluster, as one sentence and one exit code.

use std::process::ExitCode;

use super::Member;
use super::alarms::{alarms, summaries};
use crate::nodes::{Node, Role};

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
    /// There are enough voters, but no leader yet.
    NoLeader,
    /// The nodes wait for each other to form the cluster.
    Forming,
    /// No node answers.
    Unreachable,
}

impl Health {
    /// Computes the cluster's health from the status of its members.
    pub fn of(members: &[Member]) -> Self {
        let answering = members.iter().filter(|member| member.status.is_ok()).count();
        if answering == 0 {
            return Self::Unreachable;
        }
        let voters: Vec<&Member> = members.iter().filter(|member| member.voter).collect();
        let majority = voters.len() / 2 + 1;
        let forming = |member: &Member| member.role().is_none_or(|role| role == Role::Forming);
        // A node that has come back with an empty disk has no vote.
        let alive = voters.iter().filter(|member| !forming(member)).count();
        if members.iter().all(forming) {
            return Self::Forming;
        }
        if let missing @ 1.. = majority.saturating_sub(alive).max(missing_in_a_change(members)) {
            return Self::NoQuorum { missing };
        }
        if !members.iter().any(|member| member.role() == Some(Role::Leader)) {
            return Self::NoLeader;
        }
        let dependable = Vec::from_iter(
            voters.iter().flat_map(|member| &member.status).filter(|node| node.is_dependable()),
        );
        let tolerates = tolerated_losses(&dependable, majority);
        let mut faults: Vec<String> = members.iter().filter_map(Member::fault).collect();
        faults.extend(summaries(&alarms(members)));
        if faults.is_empty() { Self::Healthy { tolerates } } else { Self::Degraded { faults, tolerates } }
    }

    /// Returns the exit code: 0 if healthy, 1 if degraded, 2 if the cluster cannot commit or no node answers.
    pub fn code(&self) -> u8 {
        match self {
            Self::Healthy { .. } => 0,
            Self::Degraded { .. } => 1,
            Self::NoQuorum { .. } | Self::NoLeader | Self::Forming | Self::Unreachable => 2,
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
            Self::NoQuorum { .. } => "no-quorum",
            Self::NoLeader => "no-leader",
            Self::Forming => "forming",
            Self::Unreachable => "unreachable",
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
            Self::NoLeader => {
                "no leader: nothing is acknowledged until one is elected, which takes about a second"
                    .to_owned()
            }
            Self::Forming => {
                "forming: the nodes load their data, or wait until all seeds answer for the first time"
                    .to_owned()
            }
            Self::Unreachable => "unreachable: no node answers".to_owned(),
        }
    }
}

/// How many of these voters can be lost, whichever they are, so that one of the rest still reaches a majority.
fn tolerated_losses(voters: &[&Node], majority: usize) -> usize {
    let mut reach = Vec::from_iter(voters.iter().map(|leader| leader.reaches(voters)));
    reach.sort_by(|a, b| b.cmp(a));
    // At worst, those that reach the most are lost, and the next one has counted on all of them.
    (0..).zip(reach).take_while(|(lost, reached)| *reached >= majority + lost).count().saturating_sub(1)
}

/// Returns how many voters are missing for a quorum. During joint consensus, both the old and the new voter set need a majority.
fn missing_in_a_change(members: &[Member]) -> usize {
    let nodes =
        || members.iter().flat_map(|member| &member.status).filter(|node| node.role() != Role::Forming);
    let sets = nodes()
        .max_by_key(|node| (node.last_log_term, node.last_log))
        .into_iter()
        .flat_map(|newest| &newest.voter_sets);
    let missing = |set: &[u64]| {
        (set.len() / 2 + 1).saturating_sub(nodes().filter(|node| set.contains(&node.node_id)).count())
    };
    sets.map(|set| missing(&set.nodes)).max().unwrap_or(0)
}

fn nodes(count: usize) -> String {
    if count == 1 { "1 node".to_owned() } else { format!("{count} nodes") }
}

fn more(count: usize) -> String {
    if count == 1 { "1 more node".to_owned() } else { format!("{count} more nodes") }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{down, member};
    use super::*;
    use crate::alarms::AlarmKind;

    fn said(members: &[Member]) -> (u8, String) {
        let health = Health::of(members);
        (health.code(), health.sentence())
    }

    #[test]
    fn healthy() {
        let three = [member(1, Role::Follower), member(2, Role::Leader), member(3, Role::Follower)];
        assert_eq!(said(&three), (0, "healthy: tolerates the loss of 1 node".into()));
        assert_eq!(said(&[member(1, Role::Leader)]), (0, "healthy: tolerates the loss of 0 nodes".into()));
        let mut five = vec![member(1, Role::Leader)];
        five.extend((2..=5).map(|number| member(number, Role::Follower)));
        assert_eq!(said(&five), (0, "healthy: tolerates the loss of 2 nodes".into()));
    }

    #[test]
    fn degraded_health_names_the_fault_and_the_remaining_fault_tolerance() {
        let one_down = [member(1, Role::Follower), member(2, Role::Leader), down(3)];
        let said_of = said(&one_down);
        assert_eq!(
            said_of,
            (1, "degraded: node-3 does not answer; tolerates the loss of 0 more nodes".into())
        );
        let mut behind = member(3, Role::Follower);
        if let Ok(status) = &mut behind.status {
            status.serving = false;
            status.not_serving_reason = "behind in applying the log".into();
        }
        assert_eq!(
            said(&[member(1, Role::Follower), member(2, Role::Leader), behind]),
            (
                1,
                "degraded: node-3 does not serve (behind in applying the log); tolerates the loss of 0 more nodes"
                    .into()
            )
        );
    }

    #[test]
    fn cut_lines_between_followers_reduce_the_fault_tolerance() {
        let tolerated = |voters: u64, cuts: &[(usize, u64)]| {
            let mut nodes =
                Vec::from_iter((1..=voters).flat_map(|number| member(number, Role::Follower).status));
            for (from, to) in cuts {
                nodes[from - 1].alarms.push(crate::alarms::Alarm::new(
                    AlarmKind::PeerUnreachable,
                    &format!("node-{to}"),
                    "",
                    "",
                ));
            }
            tolerated_losses(&Vec::from_iter(&nodes), nodes.len() / 2 + 1)
        };
        assert_eq!([tolerated(3, &[]), tolerated(3, &[(2, 3)])], [1, 0]);
        assert_eq!(
            [
                tolerated(5, &[(2, 3)]),
                tolerated(5, &[(2, 3), (2, 4)]),
                tolerated(5, &[(2, 4), (2, 5), (3, 4), (3, 5)])
            ],
            [2, 1, 0]
        );
    }

    #[test]
    fn dead_learner_degrades_health_without_reducing_fault_tolerance() {
        let mut learner = down(4);
        learner.voter = false;
        let members =
            [member(1, Role::Leader), member(2, Role::Follower), member(3, Role::Follower), learner];
        assert_eq!(
            said(&members),
            (1, "degraded: node-4 does not answer; tolerates the loss of 1 more node".into())
        );
    }

    #[test]
    fn health_distinguishes_no_quorum_no_leader_forming_and_unreachable() {
        assert_eq!(
            said(&[member(1, Role::Candidate), down(2), down(3)]),
            (2, "no quorum: nothing is acknowledged until 1 more node returns".into())
        );
        let two_of_five = [member(1, Role::Follower), down(2), down(3), down(4), down(5)];
        assert_eq!(
            said(&two_of_five),
            (2, "no quorum: nothing is acknowledged until 2 more nodes return".into())
        );
        let electing = [member(1, Role::Follower), member(2, Role::Candidate), down(3)];
        assert_eq!(Health::of(&electing), Health::NoLeader);
        assert_eq!(Health::of(&[member(1, Role::Forming), down(2), down(3)]), Health::Forming);
        assert_eq!(said(&[down(1), down(2)]), (2, "unreachable: no node answers".into()));
    }
}

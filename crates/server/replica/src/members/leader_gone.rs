//! Replaces a leader whose process is gone before its lease ends.
//!
//! ```text
//!   a stream from or to the leader broke, or a peer asks
//!        │
//!        ▼
//!   the leader's address ── accepts connections, or does not answer ──► try again a few times ──► wait for the election time-out
//!        │ refuses the connection
//!        ▼
//!   the other voters ── with this node no quorum of refusals ──► try again …
//!        │ a quorum, and their logs do not grow any more
//!        ▼
//!   the most complete log among them, then the lowest id ── another node ──► that node was asked too, and starts an election
//!        │ this node
//!        ▼
//!   an election that ignores the lease, as in a transfer of leadership (Raft thesis §4.2.3)
//! ```
//!
//! Within the lease nobody votes against a leader that may only be slow or cut off from one voter. A refused connection shows that
//! neither is the case: the operating system of its host answers, and no process listens. Without this check a killed leader costs the
//! lease and an election time-out.
//!
//! It is safe, because a wrong result only causes an unnecessary election. Terms, votes and log positions alone decide who can win it
//! (Raft §5.4), and no read depends on the lease. If the old leader is alive, the higher term replaces it, and its uncommitted commands
//! are sent again. Only a *refused* connection counts: a time-out or an unreachable host may be a fault of the network. If the whole host
//! fails, the election time-out applies.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use quartet_broker::NodeId;
use quartet_host::net::{TcpStream, look_up};
use quartet_raft_log::{LogId, StoredMembership, Vote};
use tokio::time::{sleep, timeout};
use tonic::Status;

use crate::formed::Formed;
use crate::peers::{proto, wire};

/// The time-out for probing the leader's address. A refused connection shows within a round trip, and a time-out does not count as a
/// refusal.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);

/// The time-out for asking another voter, which must probe the leader's address itself before it answers.
const ASK_TIMEOUT: Duration = Duration::from_millis(250);

/// Interval between two attempts: a process that dies closes its connections one after another.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The maximum number of checks after a stream to the leader breaks: about a quarter of a second in total if the addresses answer at once.
/// If they are slow, the election time-out may come first, and a new vote ends the checks.
const MAX_CHECKS: u32 = 12;

/// Interval at which a stopping node looks for a majority. The steps of an ordinary stop end sooner, so it calls nobody.
const MAJORITY_INTERVAL: Duration = Duration::from_millis(50);

/// The leader that may be gone.
struct SuspectedLeader {
    vote: Vote,
    leader: NodeId,
    address: String,
    membership: Arc<StoredMembership>,
}

/// Checks whether the leader's process is gone each time a stream to or from it breaks, until the replica stops.
pub(crate) async fn campaign_when_leader_dies(formed: Arc<Formed>) {
    loop {
        tokio::select! {
            () = formed.contact.suspected.notified() => {}
            () = formed.shutdown.stopping.cancelled() => return,
        }
        let Some(suspect) = leader_to_probe(&formed) else { continue };
        let mut before = None;
        for _ in 0..MAX_CHECKS {
            if suspect.is_outdated(&formed) {
                break;
            }
            let ends = suspect.poll_quorum_for_last_log_ids(&formed).await;
            // The last messages of the leader may still be in transit. The most complete log is known once the logs do not grow any more.
            if let Some(ends) = &ends
                && before.as_ref() == Some(ends)
            {
                if should_campaign(formed.node().0, ends) {
                    suspect.start_election(&formed).await;
                }
                break;
            }
            before = ends;
            sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Whether this node knows `leader` as the leader in `term`, and its address refuses connections.
pub(crate) async fn probe_whether_leader_gone(formed: &Formed, term: u64, leader: NodeId) -> bool {
    match leader_to_probe(formed) {
        Some(suspect) if suspect.vote.leader_id.term == term && suspect.leader == leader => {
            refuses_connections(&suspect.address).await
        }
        Some(_) | None => false,
    }
}

pub(crate) fn last_log_id(formed: &Formed) -> Option<LogId> {
    formed.raft.data_metrics().borrow_watched().last_log
}

/// Returns the current leader to be probed. `None` if there is no leader, or if this node leads or is not a voter.
fn leader_to_probe(formed: &Formed) -> Option<SuspectedLeader> {
    let metrics = formed.raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let leader = metrics.current_leader.filter(|leader| *leader != formed.node().0)?;
    let membership = &metrics.membership_config;
    if !membership.voter_ids().any(|voter| voter == formed.node().0) {
        return None;
    }
    let member = membership.membership().get_node(&leader)?;
    let address = formed.peers.address_of(NodeId(leader), member);
    let membership = Arc::clone(membership);
    Some(SuspectedLeader { vote: metrics.vote, leader: NodeId(leader), address, membership })
}

/// Waits until the addresses of so many voters refuse connections that nothing can be committed any more.
pub(crate) async fn wait_until_majority_is_gone(formed: &Formed) {
    loop {
        sleep(MAJORITY_INTERVAL).await;
        let stored = Arc::clone(&formed.raft.server_metrics().borrow_watched().membership_config);
        let probes = stored.membership().nodes().map(|(id, member)| async move {
            let address = formed.peers.address_of(NodeId(*id), member);
            let is_gone = *id != formed.node().0 && refuses_connections(&address).await;
            (!is_gone).then_some((*id, None))
        });
        let present = BTreeMap::from_iter(join_all(probes).await.into_iter().flatten());
        if !is_quorum(&stored, &present) {
            return;
        }
    }
}

/// Whether all addresses of a host name refuse connections. Other errors may be a fault of the network.
async fn refuses_connections(address: &str) -> bool {
    let Ok(Ok(addresses)) = timeout(PROBE_TIMEOUT, look_up(address)).await else { return false };
    let probes = addresses.into_iter().map(|address| async move {
        let connected = timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await;
        matches!(connected, Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused)
    });
    let refused = join_all(probes).await;
    !refused.is_empty() && refused.into_iter().all(|refused| refused)
}

impl SuspectedLeader {
    /// Whether there is another leader or term in the meantime, or no leader.
    fn is_outdated(&self, formed: &Formed) -> bool {
        leader_to_probe(formed).is_none_or(|now| now.vote != self.vote)
    }

    /// The log positions of the voters that find the leader gone, including this node, if they are a quorum.
    async fn poll_quorum_for_last_log_ids(&self, formed: &Formed) -> Option<BTreeMap<u64, Option<LogId>>> {
        if !refuses_connections(&self.address).await {
            return None;
        }
        let node = formed.node().0;
        let others = self.membership.voter_ids().filter(|voter| ![node, self.leader.0].contains(voter));
        let answers = join_all(others.map(|voter| self.ask_voter_if_leader_gone(formed, voter))).await;
        let mut ends: BTreeMap<_, _> = answers.into_iter().flatten().collect();
        ends.insert(node, last_log_id(formed));
        if is_quorum(&self.membership, &ends) { Some(ends) } else { None }
    }

    /// Asks `voter`. Returns its id and log position if the leader is gone for it too.
    async fn ask_voter_if_leader_gone(&self, formed: &Formed, voter: u64) -> Option<(u64, Option<LogId>)> {
        let member = self.membership.membership().get_node(&voter)?;
        let ask = async {
            let mut client = formed.peers.channels(NodeId(voter), member)?.control.clone();
            let request = formed.peers.request(
                NodeId(voter),
                proto::LeaderGoneRequest { term: self.vote.leader_id.term, leader: self.leader.0 },
            );
            let answer = formed.peers.answer(NodeId(voter), client.leader_gone(request).await)?;
            Ok::<_, Status>((answer.gone, wire::log_id(&answer.last)?))
        };
        match timeout(ASK_TIMEOUT, ask).await {
            Ok(Ok((true, last))) => Some((voter, last)),
            Ok(Ok((false, _)) | Err(_)) | Err(_) => None,
        }
    }

    async fn start_election(&self, formed: &Formed) {
        tracing::warn!(
            "the leader {} is gone: its address {} refuses the connections of most nodes; this node starts an election",
            formed.view.name_of(self.leader),
            self.address
        );
        formed.counters.leaders_found_gone.one();
        let request = TransferLeaderRequest::new(self.vote, formed.node().0, None);
        match formed.raft.handle_transfer_leader(request).await {
            Ok(Ok(())) => {}
            Ok(Err(refusal)) => tracing::debug!("another vote came first: {refusal}"),
            Err(fatal) => tracing::debug!("no election, Raft has stopped: {fatal}"),
        }
    }
}

/// Whether the nodes in `found` are a majority of each set of voters. There are two sets during a joint change.
fn is_quorum(membership: &StoredMembership, found: &BTreeMap<u64, Option<LogId>>) -> bool {
    membership.membership().get_joint_config().iter().all(|voters| {
        let agreeing = voters.iter().filter(|voter| found.contains_key(voter)).count();
        agreeing * 2 > voters.len()
    })
}

/// Whether `node` should start the election: it has the most complete log, and the lowest id among equals. Nobody votes for a log behind
/// their own, and two candidates in one term would split the votes.
fn should_campaign(node: u64, ends: &BTreeMap<u64, Option<LogId>>) -> bool {
    let best = ends.iter().max_by_key(|(other, end)| (**end, Reverse(**other)));
    best.is_some_and(|(best, _)| *best == node)
}

#[cfg(test)]
mod tests {
    use quartet_raft_log::CommittedLeaderId;

    use super::*;

    fn end(term: u64, index: u64) -> Option<LogId> {
        Some(LogId::new(CommittedLeaderId { term }, index))
    }

    #[test]
    fn only_the_voter_with_the_best_log_and_lowest_id_starts_the_election() {
        let ends = [end(3, 9), end(3, 10), end(2, 20), None, end(3, 10)];
        let ends: BTreeMap<_, _> = (1_u64..).zip(ends).collect();
        let standing: Vec<u64> = ends.keys().copied().filter(|node| should_campaign(*node, &ends)).collect();
        assert_eq!(standing, [2], "the best log, and of two the lower id");
    }

    #[tokio::test]
    async fn leader_counts_as_gone_only_if_its_address_refuses_connections() {
        let address = quartet_test_ports::free_address().to_string();
        let listener = tokio::net::TcpListener::bind(&address).await.expect("a free port");
        assert!(!refuses_connections(&address).await, "somebody listens");
        drop(listener);
        assert!(refuses_connections(&address).await, "nobody does");
        assert!(!refuses_connections("no such name:1").await, "a name that does not resolve shows nothing");
    }
}

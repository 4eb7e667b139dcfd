//! Finds voters that this voter cannot call, although the leader hears them. Raft itself needs those lines only when the leader is gone,
//! so nothing else would show that the cluster does not survive that. It also measures them when the line to the leader is slow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quartet_broker::NodeId;
use quartet_raft_log::MemberRecord;

use crate::formed::{Formed, LIVENESS};
use crate::members::others_led::{hears_leader, request_leader_and_commit_status};
use crate::peers::proto;
use crate::tick::tick;

/// The interval of the calls while all are answered. Otherwise it is [`LIVENESS`].
const INTERVAL: Duration = Duration::from_secs(3);

/// How long an answer may take. That is enough for a TLS handshake across the world.
const PATIENCE: Duration = Duration::from_secs(2);

/// More than an Ethernet packet holds, so that a wrong MTU shows.
const PADDING: &[u8] = &[0; 1600];

/// Calls the other followers until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>) {
    formed.shutdown.stopping.run_until_cancelled(keep_calling(&formed)).await;
}

async fn keep_calling(formed: &Formed) {
    // Since when each voter has failed to answer under each leader's term.
    let mut silent = BTreeMap::<(NodeId, u64), Instant>::new();
    let request = proto::IsLedRequest { commits: None, padding: PADDING.into() };
    loop {
        tick(if silent.is_empty() { INTERVAL } else { LIVENESS }).await;
        let (asked, term, peers) = (Instant::now(), formed.leadership.borrow().term, other_followers(formed));
        // A large packet can block its connection, so it does not take that of the votes.
        let answers = join_all(peers.iter().map(|(node, member)| {
            request_leader_and_commit_status(formed, *node, member, |to| &to.log, request.clone(), PATIENCE)
        }))
        .await;
        let failed = peers
            .iter()
            .zip(answers)
            .filter(|((node, _), answer)| answer.is_none() && formed.view.roster.read().is_up(*node));
        silent = failed
            .map(|((node, _), _)| ((*node, term), silent.get(&(*node, term)).copied().unwrap_or(asked)))
            .collect();
        // The leader declares a dead node down within `silence`.
        let lasting =
            silent.iter().filter(|(_, since)| since.elapsed() >= formed.config.timing.silence + LIVENESS);
        let names = Vec::from_iter(lasting.map(|((node, _), _)| formed.view.name_of(*node)));
        if std::mem::replace(&mut *formed.contact.unreachable.lock(), names.clone()) != names
            && !names.is_empty()
        {
            tracing::warn!(
                "this node cannot call {}, although the leader can; check the firewall, the network and its MTU",
                names.join(", ")
            );
        }
    }
}

/// Whether this node gets so many `bytes` to a majority of the voters in time, without the leader.
pub(crate) async fn reaches_majority_within(formed: &Formed, bytes: u64, within: Duration) -> bool {
    let request = proto::IsLedRequest { commits: None, padding: vec![0; bytes as usize].into() };
    let peers = other_followers(formed);
    let mut answers = FuturesUnordered::from_iter(peers.iter().map(|(node, member)| {
        request_leader_and_commit_status(formed, *node, member, |to| &to.log, request.clone(), within)
            .map(|answer| answer.and(Some(*node)))
    }));
    let mut reached = BTreeSet::from([formed.node()]);
    while let Some(answer) = answers.next().await {
        reached.extend(answer);
        if formed.view.roster.read().is_majority(&reached) {
            return true;
        }
    }
    false
}

/// None unless this node is a voter that follows a leader.
fn other_followers(formed: &Formed) -> Vec<(NodeId, MemberRecord)> {
    let leader = formed.leadership.borrow().leader.as_ref().map(|(leader, _)| *leader);
    let followers =
        formed.members().into_iter().filter(|(node, member)| Some(*node) != leader && !member.stays_learner);
    let (own, others): (Vec<_>, Vec<_>) = followers.partition(|(node, _)| *node == formed.node());
    if own.is_empty() || !hears_leader(formed) { Vec::new() } else { others }
}

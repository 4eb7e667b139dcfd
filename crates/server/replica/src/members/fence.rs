//! Detects related clusters (those that split from a common ancestor), and carries out the decision of `replica-core/sites/fence.rs` on
//! which one continues (invariant 34).
//!
//! ```text
//!   the node starts, or meets another cluster ─► Hello to each member and seed ─► a verdict for each answer
//!        ─► if it is replaced, the other members are told ─► it follows (follow.rs), or fails and notes that (disk/fenced.rs)
//! ```
//!
//! Only answers from the address of a member or a seed are considered. So a disk copy that is recovered elsewhere cannot stop any node.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use quartet_broker::{ClusterCommand, ForkDecision, Mutants, NodeId, NoteSite};
use quartet_host::net::wait_for_any_name;
use quartet_raft_log::codec::encode_lineage;
use quartet_replica_core::sites::fence::{ELECTION_WAIT, Greeting, Meeting, Verdict, meet};
use quartet_replica_core::sites::{Lineage, MemberRecord, rejoin};
use quartet_replica_core::{Input, Serving};
use tokio::time::{sleep, timeout};

use super::{follow, others_led, restored};
use crate::error::{Error, Fence};
use crate::formed::Formed;
use crate::peers::hello::ask_at_once;
use crate::peers::{proto, wire};
use crate::proposing::gates::Gates;

/// The minimum pause between two rounds of Hello calls. Calls from another cluster trigger a round, and may come ten times a second.
const PAUSE: Duration = Duration::from_millis(500);

/// How often a recovered cluster sends Hello to seeds that are not its members. Nothing else contacts them, and one may have been recovered
/// into a rival cluster.
const SEEDS_AGAIN: Duration = Duration::from_secs(10);

/// The time-out for notifying the other members that their cluster is replaced. A member that misses the notice finds the new cluster by
/// itself.
const TELLING: Duration = Duration::from_millis(500);

/// Polls members and seeds for a rival cluster, at startup and whenever there is a sign of one, until the replica stops.
pub(crate) async fn watch_for_rival_clusters(formed: Arc<Formed>, gates: Arc<Gates>) {
    let watch = async {
        let mut first_met = None;
        while !formed.shutdown.has_failed() {
            let members = Vec::from_iter(formed.other_members().await.into_iter().map(|(_, member)| member));
            let seeds = non_member_seeds_if_forked(&formed, &members);
            let has_waited = first_met.is_some_and(|at: Instant| at.elapsed() >= ELECTION_WAIT);
            let has_seeds = !seeds.is_empty();
            let has_met =
                poll_and_resolve_rival_clusters(&formed, &gates, [members, seeds].concat(), has_waited).await;
            first_met = if has_met { Some(first_met.unwrap_or_else(Instant::now)) } else { None };
            sleep(PAUSE).await;
            if !has_met && !formed.is_replaced() {
                let may_be_replaced = own_lineage(&formed).standing.decision != ForkDecision::Stays;
                let replaced = formed.view.wait_for(|| if formed.is_replaced() { Some(()) } else { None });
                tokio::select! {
                    () = formed.peers.strangers.met.notified() => {}
                    () = sleep(SEEDS_AGAIN), if has_seeds => {}
                    () = replaced, if may_be_replaced => {}
                }
            }
        }
    };
    formed.shutdown.stopping.run_until_cancelled(watch).await;
}

/// Builds the description of this node and its cluster that is compared with a related cluster's.
pub(crate) fn own_greeting(formed: &Formed, gates: &Gates) -> Greeting {
    let is_led = others_led::hears_leader(formed);
    Greeting {
        lineage: own_lineage(formed),
        has_leader: is_led,
        leads: is_led && formed.leadership.borrow().own,
        is_open: gates.has_asked_members.load(Ordering::Acquire),
        date_at_start: formed.date_at_start,
    }
}

/// Handles another member's notice that this cluster has been replaced.
pub(crate) fn handle_fence_notice(formed: &Formed, fence: Fence) {
    let own = Greeting { lineage: own_lineage(formed), ..Greeting::default() };
    let other = Greeting { lineage: fence.by.clone(), ..Greeting::default() };
    match meet(&own, &other, context_for_fork_verdict(formed, false)) {
        Verdict::Fence => formed.shutdown.fail(Error::Fenced(fence.into())),
        Verdict::Follow => {
            formed.has_met_successor.store(true, Ordering::Release);
            formed.peers.strangers.met.notify_one();
        }
        Verdict::Continue | Verdict::Wait | Verdict::Decide(_) | Verdict::Stop => {}
    }
}

/// Sends Hello to all `nodes`, and acts on each answer from a related cluster or a rival restore. Returns whether to ask again.
async fn poll_and_resolve_rival_clusters(
    formed: &Formed,
    gates: &Gates,
    nodes: Vec<MemberRecord>,
    has_waited: bool,
) -> bool {
    wait_for_any_name(&Vec::from_iter(nodes.iter().map(|node| node.peer_address.clone()))).await;
    let mut answers = FuturesUnordered::from_iter(nodes.into_iter().map(|node| async move {
        let hello = ask_at_once(&formed.config, &node.name, &node.peer_address)
            .await
            .ok()
            .filter(|hello| hello.name == node.name)?;
        Some((node, wire::greeting(&hello)?, hello))
    }));
    let mut has_met = false;
    let mut may_serve = true;
    let mut unrelated = Vec::new();
    while let Some(answer) = answers.next().await {
        let Some((node, other, hello)) = answer else { continue };
        let own = own_greeting(formed, gates);
        if !other.lineage.is_relative_of(&own.lineage) {
            unrelated.push((node, hello));
            continue;
        }
        let verdict = meet(&own, &other, context_for_fork_verdict(formed, has_waited));
        has_met = true;
        may_serve &= verdict == Verdict::Continue;
        gates.has_met_relative.store(true, Ordering::Release);
        let cut = rejoin::lost_parts(&own.lineage, &other.lineage, Mutants::default())
            .pop()
            .map(|part| part.after)
            .unwrap_or_default();
        let fence =
            Fence { by: other.lineage.clone(), cut, is_lasting: other.lineage.replaces(&own.lineage) };
        match verdict {
            Verdict::Continue | Verdict::Wait => {}
            Verdict::Decide(resolve) => {
                let does = if resolve == ForkDecision::Yielded {
                    "gives up, and joins"
                } else {
                    "stays, and fences"
                };
                tracing::warn!("nobody has used this promoted cluster; it {does} the cluster of {node}");
                formed.member.tell(Input::Cluster(&ClusterCommand::NoteSite(NoteSite::Decide(resolve))));
            }
            Verdict::Follow => {
                tell_members_of_replacement(formed, &fence).await;
                follow::follow(formed, &node, NodeId(hello.node_id), &other, hello.free_id).await;
            }
            Verdict::Stop | Verdict::Fence => {
                formed.view.set_serving(Serving::Stopping);
                tell_members_of_replacement(formed, &fence).await;
                formed.shutdown.fail(Error::Fenced(fence.into()));
            }
        }
        if formed.shutdown.has_failed() {
            break;
        }
    }
    if !restored::settle(formed, gates, &unrelated).await {
        return true;
    }
    gates.has_asked_members.fetch_or(may_serve, Ordering::AcqRel);
    has_met
}

fn own_lineage(formed: &Formed) -> Lineage {
    formed.view.roster.read().lineage(formed.identity.cluster_id)
}

fn context_for_fork_verdict(formed: &Formed, has_waited: bool) -> Meeting<'_> {
    Meeting { site: &formed.config.placement.site, has_waited, mutants: Mutants::default() }
}

fn non_member_seeds_if_forked(formed: &Formed, members: &[MemberRecord]) -> Vec<MemberRecord> {
    let is_fork = !own_lineage(formed).predecessors.is_empty();
    let seeds = formed.config.seeds.iter().filter(|seed| {
        is_fork && seed.name != formed.config.name && members.iter().all(|member| member.name != seed.name)
    });
    seeds
        .map(|seed| MemberRecord {
            name: seed.name.clone(),
            peer_address: seed.peer_address.clone(),
            ..MemberRecord::default()
        })
        .collect()
}

/// Notifies the other members, at most once, if their cluster is permanently replaced.
async fn tell_members_of_replacement(formed: &Formed, fence: &Fence) {
    if !fence.is_lasting || formed.has_met_successor.swap(true, Ordering::AcqRel) {
        return;
    }
    let request = &proto::FenceRequest {
        predecessor: wire::put_predecessor(&fence.cut),
        successor: encode_lineage(&fence.by).into(),
    };
    let calls = formed.other_members().await.into_iter().map(|(node, member)| async move {
        formed
            .peers
            .channels(node, &member)?
            .control
            .clone()
            .fence(formed.peers.request(node, request.clone()))
            .await
    });
    timeout(TELLING, join_all(calls)).await.ok();
}

//! Lets a node that starts, or that hears no leader, ask its peers whether they hear one. If they do, this node's clients should reconnect
//! to them instead of waiting.
//!
//! Both sides of such a call also say which entry they know to be committed. So an election is held only among nodes that know what the
//! others know, even if a disk has forgotten it (`replica-core/own_disk.rs`).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use openraft::storage::RaftLogStorage;
use quartet_broker::NodeId;
use quartet_host::net::wait_for_any_name;
use quartet_raft_log::MemberRecord;
use quartet_replica_core::own_disk::{EntryId, Evidence};
use tokio::time::timeout;
use tonic::transport::Channel;

use crate::Error;
use crate::disk::judge::entry_id;
use crate::disk::stale;
use crate::formed::{Formed, LIVENESS};
use crate::members::committed;
use crate::peers::channels::PeerChannels;
use crate::peers::proto;
use crate::peers::proto::peer_client::PeerClient;
use crate::tick::tick;

/// How long a starting node waits for each member before it votes or follows. That is enough for a TLS handshake across the world, and
/// its clients wait as long for Hello (`fence.rs`).
const FIRST_ANSWER: Duration = Duration::from_secs(2);

/// So many rounds of calls may pass in an ordinary election. A node that is behind meanwhile is no cause for alarm.
const ELECTION_ROUNDS: u32 = 2;

/// Why a node holds up an election, and what to do.
pub const ENTRIES_MISSING: [&str; 2] = [
    "it lacks committed entries, so it votes only for a node that has them",
    "start such a node; if only a standby has them, stop the voters and promote it; if no node has them, see: quartet cluster recover --help",
];

/// Asks the peers at the start, and then periodically while this node has no leader, until the replica stops.
pub(crate) async fn poll_peer_status_until_stopped(formed: Arc<Formed>) {
    if let Some(Err(error)) =
        formed.shutdown.stopping.run_until_cancelled(poll_peers_for_leader_and_commits(&formed)).await
    {
        formed.shutdown.fail(error);
    }
}

async fn poll_peers_for_leader_and_commits(formed: &Formed) -> Result<(), Error> {
    let judge = &formed.peers.disk_judge;
    // The highest missing entry that is noted on the disk, and the highest that was logged.
    let mut noted = EntryId::default();
    let mut logged = EntryId::default();
    let mut are_others_led = poll_leader_and_commits_within(formed, FIRST_ANSWER).await;
    // A member that has refused this node has made it fail. Such a node must not get in at the others.
    if formed.shutdown.has_failed() {
        return Ok(());
    }
    if let Some(address) = own_address(formed) {
        formed.peers.peer_check.set_address(&address);
    }
    judge.learn(Evidence::MembersAsked);
    let mut rounds = 0_u32;
    loop {
        let committed = judge.committed();
        let log = formed.log.clone().get_log_state().await;
        let is_lacking = log.is_ok_and(|log| entry_id(log.last_log_id) < committed);
        if is_lacking && noted < committed {
            noted = committed;
            stale::persist_missing_commit(&formed.log, committed).await?;
        }
        let is_standby = formed.view.roster.read().stands_by(formed.node()) == Some(true);
        rounds = if is_lacking && !is_standby && !are_others_led && !hears_leader(formed) {
            rounds.saturating_add(1)
        } else {
            0
        };
        let waits = rounds > ELECTION_ROUNDS;
        formed.contact.waits_for_entries.store(waits, Ordering::Relaxed);
        if waits && logged < committed {
            logged = committed;
            tracing::warn!(entry = committed.index, "{}: {}", formed.config.name, ENTRIES_MISSING.join("; "));
        }
        tick(LIVENESS).await;
        are_others_led = !hears_leader(formed) && poll_leader_and_commits_briefly(formed).await;
        formed.contact.are_others_led.store(are_others_led, Ordering::Relaxed);
    }
}

/// Where this node can be called: as configured, or else as its membership says.
fn own_address(formed: &Formed) -> Option<String> {
    if formed.config.peer_address.is_empty() {
        return formed.peers.member(formed.node()).map(|own| own.peer_address);
    }
    Some(formed.config.peer_address.clone())
}

pub(crate) fn hears_leader(formed: &Formed) -> bool {
    formed.led().is_some_and(|ago| ago < LIVENESS) && !formed.is_replaced()
}

pub(crate) async fn poll_leader_and_commits_briefly(formed: &Formed) -> bool {
    poll_leader_and_commits_within(formed, LIVENESS / 2).await
}

/// Asks all other members whether they hear a leader, and learns what they know to be committed. Returns true if one hears a leader.
async fn poll_leader_and_commits_within(formed: &Formed, patience: Duration) -> bool {
    let request = &proto::IsLedRequest { commits: committed::known(formed), ..Default::default() };
    let members = formed.other_members().await;
    let addresses = members.iter().map(|(node, member)| formed.peers.address_of(*node, member));
    wait_for_any_name(&Vec::from_iter(addresses)).await;
    let answers = members.into_iter().map(|(node, member)| async move {
        let answer = request_leader_and_commit_status(
            formed,
            node,
            &member,
            |to| &to.control,
            request.clone(),
            patience,
        )
        .await?;
        committed::hear(formed, answer.commits).await;
        Some(answer.is_led)
    });
    join_all(answers).await.contains(&Some(true))
}

/// One call. `None` if the member does not answer in time.
pub(super) async fn request_leader_and_commit_status(
    formed: &Formed,
    node: NodeId,
    member: &MemberRecord,
    channel: fn(&PeerChannels) -> &PeerClient<Channel>,
    request: proto::IsLedRequest,
    patience: Duration,
) -> Option<proto::IsLedResponse> {
    let channels = formed.peers.channels(node, member).ok()?;
    let mut client = channel(&channels).clone();
    let answer = timeout(patience, client.is_led(formed.peers.request(node, request))).await;
    formed.peers.answer(node, answer.ok()?).ok()
}

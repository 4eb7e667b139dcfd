//! Lets a node that starts, or that hears no leader, ask its peers whether they hear one. If they do, this node's clients should reconnect
//! to them instead of waiting.
//!
//! Both sides of such a call also say which entry they know to be committed. So an election is held only among nodes that know what the
//! others know, even if a disk has forgotten it (`replica-core/own_disk.rs`).

use std::mem::replace;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use openraft::storage::RaftLogStorage;
use quartet_broker::NodeId;
use quartet_raft_log::{LogId, Vote};
use quartet_replica_core::own_disk::{EntryId, Evidence};
use tokio::time::timeout;
use tonic::Status;

use crate::Error;
use crate::disk::judge::entry_id;
use crate::disk::stale;
use crate::formed::{Formed, LIVENESS};
use crate::members::committed;
use crate::peers::proto;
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
pub(crate) async fn run(formed: Arc<Formed>) {
    if let Some(Err(error)) = formed.shutdown.stopping.run_until_cancelled(keep_asking(&formed)).await {
        formed.shutdown.fail(error);
    }
}

async fn keep_asking(formed: &Formed) -> Result<(), Error> {
    let (judge, mut noted, mut said) = (&formed.peers.disk_judge, EntryId::default(), EntryId::default());
    let mut are_others_led = ask_all(formed, FIRST_ANSWER).await;
    judge.learn(Evidence::MembersAsked);
    let mut rounds = 0_u32;
    loop {
        let (committed, log) = (judge.committed(), formed.log.clone().get_log_state().await);
        let is_lacking = log.is_ok_and(|log| entry_id(log.last_log_id) < committed);
        if is_lacking && replace(&mut noted, committed) < committed {
            stale::note_committed(&formed.log, committed).await?;
        }
        let is_standby = formed.view.roster.read().stands_by(formed.node()) == Some(true);
        rounds = if is_lacking && !is_standby && !are_others_led && !is_led(formed) {
            rounds.saturating_add(1)
        } else {
            0
        };
        let waits = rounds > ELECTION_ROUNDS;
        formed.contact.waits_for_entries.store(waits, Ordering::Relaxed);
        if waits && replace(&mut said, committed) < committed {
            tracing::warn!(entry = committed.index, "{}: {}", formed.config.name, ENTRIES_MISSING.join("; "));
        }
        tick(LIVENESS).await;
        are_others_led = !is_led(formed) && is_any_led(formed).await;
        formed.contact.are_others_led.store(are_others_led, Ordering::Relaxed);
    }
}

/// Whether one of these entries of a leader would replace an entry that this node has committed.
pub(crate) fn contradicts_log(formed: &Formed, entries: impl IntoIterator<Item = LogId>) -> bool {
    let committed = entry_id(formed.log.committed());
    committed.index > 0 && entries.into_iter().any(|entry| entry_id(Some(entry)).contradicts(committed))
}

/// Fails unless Raft may see a request of the leader with this `vote` and this `commit`.
pub(crate) async fn check_leader(
    formed: &Formed,
    vote: Vote,
    commit: Option<LogId>,
    contradicts_log: bool,
) -> Result<(), Status> {
    // Either that leader or this node may run on an old copy. The exchange stops the one that is its own only voter.
    if contradicts_log || formed.is_only_voter() {
        match formed.peers.member(NodeId(vote.leader_id.voted_for)) {
            Some(_) => _ = Box::pin(is_any_led(formed)).await,
            None => Box::pin(committed::hear_unknown_leader(formed, entry_id(commit))).await,
        }
    }
    let term = vote.leader_id.term;
    if contradicts_log {
        if formed.contact.refused_term.swap(term, Ordering::Relaxed) != term {
            tracing::warn!(
                "the leader lacks entries that this node has committed, so it runs on an old copy of a disk and is not followed; \
                 save this node's data directory, and see docs/members.md"
            );
        }
        return Err(Status::unavailable("the leader lacks entries that this node has committed"));
    }
    // If this node has the later term, Raft refuses the leader itself, and tells it why.
    let term = term.max(formed.leadership.borrow().term);
    formed.peers.disk_judge.check_leader(term).await
}

pub(crate) fn is_led(formed: &Formed) -> bool {
    formed.led().is_some_and(|ago| ago < LIVENESS) && !formed.is_replaced()
}

pub(crate) async fn is_any_led(formed: &Formed) -> bool {
    ask_all(formed, LIVENESS / 2).await
}

async fn ask_all(formed: &Formed, patience: Duration) -> bool {
    let request = proto::IsLedRequest { commits: committed::known(formed) };
    let answers = formed.other_members().await.into_iter().map(|(node, member)| async move {
        let mut client = formed.peers.channels(node, &member).ok()?.control.clone();
        let answer = timeout(patience, client.is_led(formed.peers.request(request))).await;
        let answer = formed.peers.answer(node, answer.ok()?).ok()?;
        committed::hear(formed, answer.commits).await;
        Some(answer.is_led)
    });
    join_all(answers).await.contains(&Some(true))
}

//! Finds out when the other nodes know a new subscription, so that its SUBACK can wait for that.
//!
//! Each node routes QoS 0 by its own copy of the subscriptions. A node that has not applied a SUBSCRIBE yet would lose a message that is
//! published right after the SUBACK. So this node asks each peer that serves clients to answer once it has applied the entry.
//!
//! ```text
//!   entry with a SUBACK ─► wanted ─► one call to each peer ─► answers ─► known ─► the connection writes the SUBACK
//! ```
//!
//! One question covers all subscriptions of an entry, and the next one does not wait for its answer. `peer_progress.rs` decides how long a
//! peer is waited for.

mod peer_progress;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use quartet_broker::{LogIndex, NodeId, Origin};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Status, Streaming};

use super::channels::Peers;
use super::proto::AppliedEntry;
use crate::view::View;
use crate::view::known_routes::KnownRoutes;
use peer_progress::PeerProgress;

/// How long to wait before reopening a broken call.
const BACKOFF: Duration = Duration::from_millis(200);

/// The answers that may wait to be noted. A full channel only makes a call wait.
const ANSWERS: usize = 64;

/// What the questions need.
pub(crate) struct RouteSync {
    pub(crate) node: NodeId,
    pub(crate) peers: Arc<Peers>,
    pub(crate) view: Arc<View>,
}

/// One run of a peer. After a restart it is another one, which has a clean record.
struct Peer {
    progress: PeerProgress,
    questions: watch::Sender<LogIndex>,
    _calls: AbortOnDropHandle<()>,
}

/// The entry that a peer has applied, or `None` if its call has broken.
type Answer = (Origin, Option<LogIndex>);

/// Asks the peers until the replica stops. Nobody waits after that.
pub(crate) async fn sync_routes_until_stopped(sync: RouteSync, stopping: CancellationToken) {
    let sync = Arc::new(sync);
    stopping.run_until_cancelled(track_routes_known_to_peers(&sync)).await;
    sync.view.known_routes.known.send_replace(LogIndex(u64::MAX));
}

async fn track_routes_known_to_peers(sync: &Arc<RouteSync>) {
    let KnownRoutes { wanted, known } = &sync.view.known_routes;
    let mut wanted = wanted.subscribe();
    let mut asked = LogIndex(0);
    let (answer, mut answers) = mpsc::channel::<Answer>(ANSWERS);
    let mut peers = BTreeMap::<Origin, Peer>::new();
    if *wanted.borrow() > asked {
        wanted.mark_changed();
    }
    loop {
        let now = Instant::now();
        let awaited = peers.values().filter_map(|peer| peer.progress.awaited(now));
        let first_unknown = awaited.clone().map(|question| question.entry).min();
        let deadline = awaited.map(|question| question.until).min();
        let reached = first_unknown.map_or(asked, |entry| LogIndex(entry.0.saturating_sub(1)));
        // This task is the only writer.
        if *known.borrow() < reached {
            known.send_replace(reached);
        }
        tokio::select! {
            Ok(()) = wanted.changed() => {
                asked = *wanted.borrow_and_update();
                let serving = sync.view.roster.read().serving_peers(sync.node);
                peers.retain(|origin, _| serving.contains(origin));
                for origin in serving {
                    let peer = peers.entry(origin).or_insert_with(|| Peer::start(sync, origin, asked, &answer));
                    peer.progress.ask(asked, Instant::now());
                    peer.questions.send_replace(asked);
                }
            }
            Some((origin, entry)) = answers.recv() => {
                if let Some(peer) = peers.get_mut(&origin) {
                    peer.progress.note_answer(entry, Instant::now());
                }
            }
            () = sleep_until(deadline.unwrap_or(now)), if deadline.is_some() => {}
        }
    }
}

impl Peer {
    fn start(sync: &Arc<RouteSync>, origin: Origin, first: LogIndex, answer: &mpsc::Sender<Answer>) -> Self {
        let (questions, asked) = watch::channel(first);
        let calls =
            tokio::spawn(keep_applied_index_stream_open(Arc::clone(sync), origin, asked, answer.clone()));
        Self { progress: PeerProgress::default(), questions, _calls: AbortOnDropHandle::new(calls) }
    }
}

/// Makes one call after another, until this run of the peer is over.
async fn keep_applied_index_stream_open(
    sync: Arc<RouteSync>,
    origin: Origin,
    asked: watch::Receiver<LogIndex>,
    answer: mpsc::Sender<Answer>,
) {
    loop {
        run_applied_index_stream(&sync, origin, asked.clone(), &answer).await.ok();
        answer.send((origin, None)).await.ok();
        if sync.view.roster.read().highest_boot(origin.node) != Some((origin.boot, true)) {
            return;
        }
        sleep(BACKOFF).await;
    }
}

async fn run_applied_index_stream(
    sync: &RouteSync,
    origin: Origin,
    asked: watch::Receiver<LogIndex>,
    answer: &mpsc::Sender<Answer>,
) -> Result<(), Status> {
    let peers = &sync.peers;
    let member = peers.member(origin.node).ok_or_else(|| Status::not_found("it is no member"))?;
    let mut client = peers.channels(origin.node, &member)?.control.clone();
    let questions = WatchStream::new(asked).map(|entry| AppliedEntry { index: entry.0 });
    let mut answers =
        peers.answer(origin.node, client.applied(peers.request(origin.node, questions)).await)?;
    while let Some(AppliedEntry { index }) = answers.message().await? {
        answer.send((origin, Some(LogIndex(index)))).await.ok();
    }
    Ok(())
}

/// Answers each question of a peer once this node has applied its entry.
pub(crate) fn answer_when_applied(
    view: Arc<View>,
    questions: Streaming<AppliedEntry>,
) -> impl Stream<Item = Result<AppliedEntry, Status>> {
    questions.then(move |question| {
        let view = Arc::clone(&view);
        async move {
            let question = question?;
            view.wait_until_performed(LogIndex(question.index)).await;
            Ok(question)
        }
    })
}

//! Joins the requests to append that wait at a follower.
//!
//! openraft takes 64 requests of a stream ahead of their sync, however few entries they have. A follower with slow syncs would fall
//! behind without end. One answer is enough for the leader, since it names the last entry.

use futures::{FutureExt, Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use quartet_raft_log::TypeConfig;

type Request = AppendEntriesRequest<TypeConfig>;

/// Each request with all that follow it without a wait. The window of the stream bounds their bytes.
pub(crate) fn joined(requests: impl Stream<Item = Request> + Unpin) -> impl Stream<Item = Request> {
    futures::stream::unfold((requests.fuse(), None), |(mut requests, first): (_, Option<Request>)| async {
        let mut request = match first {
            Some(first) => first,
            None => requests.next().await?,
        };
        while let Some(Some(next)) = requests.next().now_or_never() {
            let end = request.entries.last().map(|last| last.log_id).or(request.prev_log_id);
            if next.vote != request.vote || next.prev_log_id != end {
                return Some((request, (requests, Some(next))));
            }
            request.entries.extend(next.entries);
            request.leader_commit = request.leader_commit.max(next.leader_commit);
        }
        Some((request, (requests, None)))
    })
}

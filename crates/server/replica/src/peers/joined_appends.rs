//! Merges AppendEntries requests that are waiting at a follower.
//!
//! openraft accepts only 64 unsynced requests from a stream, however few entries they have. Without merging, a follower with slow syncs
//! would fall ever further behind. One answer to a merged request is enough for the leader, since it names the last entry.

use futures::{FutureExt, Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use quartet_raft_log::TypeConfig;

type Request = AppendEntriesRequest<TypeConfig>;

/// Merges each request with the consecutive requests that have already arrived after it. The stream's flow-control window bounds the merged
/// size.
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

//! Determines which stored messages of a stream the leader must read next for each client that replays the stream.

use core::ops::Range;

use quartet_packet::TopicFilter;

use crate::receivers::disk_reads::DiskReads;
use crate::receivers::reading::MAX_READ_AHEAD;
use crate::values::backlog::BacklogId;
use crate::values::receiver::SessionSlot;
use crate::values::stream_request::StreamRequest;
use crate::values::timestamp::Timestamp;
use crate::values::topic_signature::SignatureFilter;

/// For a client that replays a stream, one disk read fetches this many send windows of messages. The window size is the setting
/// `maximum_inflight`, because the client's own window does not limit QoS 0.
const WINDOWS_PER_READ: u64 = 4;

/// Asks the leader to read stored messages of a stream for one client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HistoryRequest {
    /// The session of the client that reads the stream.
    pub session: SessionSlot,
    /// Identifies the stream to read, by the id under which its messages are stored on disk.
    pub backlog: BacklogId,
    /// The positions that the client has not read yet and that the stream still stores.
    pub unread: Range<u64>,
    /// Messages that arrived before this time are skipped.
    pub since: Timestamp,
    /// The client wants only this many of each topic's newest messages. 0 means all messages.
    pub last: u32,
    /// The topics that the reader wants.
    pub filter: TopicFilter,
    /// The maximum number of messages to return.
    pub count: u64,
}

impl HistoryRequest {
    /// Whether this is the same query as `earlier`, starting at the same or a later position. If so, what the leader has read for `earlier`
    /// can still be used.
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        let query = |request: &Self| (request.backlog, request.since, request.last, request.unread.end);
        query(self) == query(earlier)
            && self.filter == earlier.filter
            && self.unread.start >= earlier.unread.start
    }
}

impl<'a> DiskReads<'a> {
    /// The requests of all clients that need stored stream messages now, in round-robin order from the session that follows `after`.
    pub fn history_requests(self, after: Option<SessionSlot>) -> impl Iterator<Item = HistoryRequest> {
        let ration = self.ration();
        let all = self.receivers.sessions.indexes().reading().iter().copied();
        let later = all.clone().skip_while(move |slot| Some(*slot) <= after);
        later
            .chain(all.take_while(move |slot| Some(*slot) <= after))
            .filter(move |slot| ration.of_history(*slot).is_some())
            .filter_map(move |slot| self.history_request(slot))
    }

    /// The ranges of positions that a stream's numbering has skipped, for example after a restore from a backup. `items` identifies the
    /// stream by the id of its messages on disk.
    #[must_use]
    pub fn stream_gaps(self, items: BacklogId) -> &'a [Range<u64>] {
        self.receivers.collectors.stream_by_backlog_id(items).map_or(&[], |stream| &stream.gaps)
    }

    /// Builds a quick test of `filter` against the short topic hash that a stream stores with each item. The leader uses it to skip items
    /// that cannot match, without reading their messages from disk.
    #[must_use]
    pub fn signature_filter(self, filter: &TopicFilter) -> SignatureFilter {
        SignatureFilter::new(self.cluster.seed, filter)
    }

    /// The stored stream messages that a session needs next. `None` if it needs none now.
    #[must_use]
    pub fn history_request(self, slot: SessionSlot) -> Option<HistoryRequest> {
        let session = self.receivers.sessions.get(slot)?;
        let (filter, reading) = session.reading_to_refill()?;
        let stream = self.receivers.collectors.stream_by_backlog_id(reading.backlog);
        let Range { start, end } = reading.unread;
        Some(HistoryRequest {
            session: slot,
            backlog: reading.backlog,
            unread: stream.map_or(end, |stream| stream.positions().start.clamp(start, end))..end,
            since: reading.since,
            last: reading.last,
            filter: StreamRequest::parse(filter.as_str())?.filter.try_into().ok()?,
            count: (WINDOWS_PER_READ * u64::from(self.cluster.settings.maximum_inflight))
                .clamp(1, MAX_READ_AHEAD),
        })
    }
}

//! The parts of streams that their readers need next.

use core::ops::Range;

use quartet_packet::TopicFilter;

use crate::receivers::disk_reads::DiskReads;
use crate::receivers::reading::MAX_READ_AHEAD;
use crate::values::backlog::BacklogId;
use crate::values::receiver::SessionSlot;
use crate::values::stream_request::StreamRequest;
use crate::values::timestamp::Timestamp;
use crate::values::topic_signature::SignatureFilter;

/// A reader gets this many of the widest windows at once: its own says nothing at QoS 0.
const WINDOWS: u64 = 4;

/// What the leader has to look for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HistoryRequest {
    /// The reader.
    pub session: SessionSlot,
    /// The stream's backlog. This field and the following ones are as in the reader's [`Reading`](crate::receivers::reading::Reading).
    pub backlog: BacklogId,
    /// The positions that the stream still has.
    pub unread: Range<u64>,
    /// See [`Reading::since`](crate::receivers::reading::Reading::since).
    pub since: Timestamp,
    /// See [`Reading::last`](crate::receivers::reading::Reading::last).
    pub last: u32,
    /// The topics that the reader wants.
    pub filter: TopicFilter,
    /// Most messages.
    pub count: u64,
}

impl HistoryRequest {
    /// Whether this request asks for the same as an earlier one, from the same position or a later one.
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        let wish = |request: &Self| (request.backlog, request.since, request.last, request.unread.end);
        wish(self) == wish(earlier)
            && self.filter == earlier.filter
            && self.unread.start >= earlier.unread.start
    }
}

impl<'a> DiskReads<'a> {
    /// The readers that need messages of the past, in a circle that begins behind `after`.
    pub fn history_requests(self, after: Option<SessionSlot>) -> impl Iterator<Item = HistoryRequest> {
        let ration = self.ration();
        let all = self.receivers.sessions.indexes().reading().iter().copied();
        let later = all.clone().skip_while(move |slot| Some(*slot) <= after);
        later
            .chain(all.take_while(move |slot| Some(*slot) <= after))
            .filter(move |slot| ration.of_history(*slot).is_some())
            .filter_map(move |slot| self.history_request(slot))
    }

    /// The [`MessageStream::gaps`](crate::receivers::stream::MessageStream::gaps) of the stream that has these items.
    #[must_use]
    pub fn stream_gaps(self, items: BacklogId) -> &'a [Range<u64>] {
        self.receivers.collectors.stream_with(items).map_or(&[], |stream| &stream.gaps)
    }

    /// What tells the items of the messages that a filter may match.
    #[must_use]
    pub fn signature_filter(self, filter: &TopicFilter) -> SignatureFilter {
        SignatureFilter::new(self.cluster.seed, filter)
    }

    /// What this session needs of the past, if anything.
    #[must_use]
    pub fn history_request(self, slot: SessionSlot) -> Option<HistoryRequest> {
        let session = self.receivers.sessions.get(slot)?;
        let (filter, reading) = session.reading_to_refill()?;
        let stream = self.receivers.collectors.stream_with(reading.backlog);
        let Range { start, end } = reading.unread;
        Some(HistoryRequest {
            session: slot,
            backlog: reading.backlog,
            unread: stream.map_or(end, |stream| stream.positions().start.clamp(start, end))..end,
            since: reading.since,
            last: reading.last,
            filter: StreamRequest::parse(filter.as_str())?.filter.try_into().ok()?,
            count: (WINDOWS * u64::from(self.cluster.settings.maximum_inflight)).clamp(1, MAX_READ_AHEAD),
        })
    }
}

//! [`Reading`]: the progress of one subscriber through the stored messages of a stream.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::format;
use core::ops::Range;

use quartet_packet::{Topic, TopicFilter};

use crate::receivers::stream::MessageStream;
use crate::stores::cluster::ClusterState;
use crate::values::backlog::BacklogId;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, length};
use crate::values::json::JsonObject;
use crate::values::mark::Mark;
use crate::values::message::Message;
use crate::values::stream_request::{STREAM_PREFIX, Start, StreamRequest};
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::Timestamp;

/// For a subscriber that catches up with a stream, more messages are read from disk when fewer than two send windows are buffered, or fewer
/// than this number.
const MIN_READ_AHEAD: u64 = 1024;

/// The maximum number of stream messages that are read ahead in one step. Applying them takes about a millisecond.
pub(crate) const MAX_READ_AHEAD: u64 = 4096;

/// A subscription's progress through the stored messages of a stream, which it gets before any live message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reading {
    /// Identifies the stream's messages on disk. A stream that is removed and added again under the same name has a different id.
    pub backlog: BacklogId,
    /// The stream positions that have not been read from disk yet. Later messages arrive live, through the subscription.
    pub unread: Range<u64>,
    /// Messages that arrived before this time are skipped.
    pub since: Timestamp,
    /// The reader wants only this many of each topic's newest messages. 0 means all messages.
    pub last: u32,
    /// The reader asked to start at the oldest stored message, so messages that are deleted before it starts are not reported as missed.
    pub takes_oldest: bool,
    /// Whether the reader gets a [`HistoryItem::CaughtUp`] notice after the last stored message.
    pub notifies: bool,
    /// The read-ahead buffer: messages and notices that have not been sent yet. These messages are not reference-counted.
    pub ahead: VecDeque<HistoryItem>,
}

impl Reading {
    /// Starts reading a stream where the request asks. `None` if there is no stored message to read and no notice to send.
    pub(crate) fn new(
        stream: &MessageStream,
        request: &StreamRequest<'_>,
        cluster: &ClusterState,
    ) -> Option<Box<Self>> {
        let (kept, start) = (stream.positions(), request.start.unwrap_or_default());
        let since = match start {
            Start::Time(date) => cluster.calendar.first_time_of(date),
            Start::Ago(seconds) => cluster
                .calendar
                .first_time_of(Timestamp(cluster.date().0.saturating_sub(seconds.saturating_mul(1000)))),
            Start::Latest | Start::Earliest | Start::Position(_) | Start::Last(_) => Timestamp(0),
        };
        let (from, has_missed) = match start {
            Start::Latest => (kept.end, false),
            Start::Earliest | Start::Last(_) => (kept.start, false),
            Start::Position(position)
                if let Some(gap) = stream.gaps.iter().find(|gap| gap.contains(&position)) =>
            {
                (gap.end.max(kept.start), true)
            }
            Start::Position(position) => (position.max(kept.start), position < kept.start),
            Start::Time(_) | Start::Ago(_) => (stream.position_before(since), stream.has_lost_since(since)),
        };
        let mut reading = Self {
            backlog: stream.items.id,
            unread: from..kept.end,
            since,
            last: if let Start::Last(count) = start { count } else { 0 },
            takes_oldest: matches!(start, Start::Earliest | Start::Last(_)),
            notifies: request.notifies,
            ahead: has_missed
                .then_some(HistoryItem::Missed(if let Start::Position(_) = start {
                    from
                } else {
                    kept.start
                }))
                .into_iter()
                .collect(),
        };
        reading.notify_at_end();
        (!reading.is_over()).then(|| Box::new(reading))
    }

    /// The messages that have been read from disk but not sent yet.
    pub fn buffered(&self) -> impl Iterator<Item = &Delivery> {
        self.ahead
            .iter()
            .filter_map(|past| if let HistoryItem::Message(delivery) = past { Some(delivery) } else { None })
    }

    /// The first stream position that has been neither sent to the reader nor skipped.
    pub(crate) fn position(&self) -> u64 {
        let first = self
            .buffered()
            .next()
            .and_then(|first| if let Mark::Position(position) = first.mark { Some(position) } else { None });
        first.unwrap_or(self.unread.start)
    }

    pub(crate) fn is_over(&self) -> bool {
        self.unread.is_empty() && self.ahead.is_empty()
    }

    /// Whether more messages should be read from disk for a reader whose send window has this size.
    pub(crate) fn needs_refill(&self, window: u16) -> bool {
        window > 0
            && !self.unread.is_empty()
            && length(self.ahead.len()) < (2 * u64::from(window)).clamp(MIN_READ_AHEAD, MAX_READ_AHEAD)
    }

    /// Appends the `CaughtUp` notice if the reader asked for it and all positions have been read.
    pub(crate) fn notify_at_end(&mut self) {
        self.ahead.extend(
            (self.notifies && self.unread.is_empty()).then_some(HistoryItem::CaughtUp(self.unread.end)),
        );
    }

    /// Adds the reader's progress to a hash. Only the first and last buffered item are hashed, so that the cost does not depend on the
    /// buffer's length.
    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        let Self { backlog, unread, since, last, takes_oldest, notifies, ahead } = self;
        let words = [backlog.0, unread.start, unread.end, since.0, (*last).into(), length(ahead.len())];
        let mixer = words.into_iter().fold(mixer.flag(*takes_oldest).flag(*notifies), DigestHasher::word);
        ahead.front().into_iter().chain(ahead.back()).fold(mixer, |mixer, past| match past {
            HistoryItem::Message(delivery) => delivery.add_to_digest(mixer),
            HistoryItem::Missed(position) => mixer.word(1).word(*position),
            HistoryItem::CaughtUp(position) => mixer.word(2).word(*position),
        })
    }
}

/// An item that a reader gets while it catches up with a stream: a stored message or a notice.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum HistoryItem {
    /// A stored message. Its [`Mark::Position`] holds its position in the stream.
    Message(Delivery),
    /// A notice that the stream deleted messages before this position before the reader got them.
    Missed(u64),
    /// A notice that the reader has all stored messages. Live messages follow, from this position on.
    CaughtUp(u64),
}

impl HistoryItem {
    /// Builds the JSON message that reports `Missed` or `CaughtUp` to the reader of `filter`. `None` for an ordinary message.
    pub(crate) fn notice(&self, filter: &TopicFilter, reader: Option<Namespace<'_>>) -> Option<Message> {
        let (event, next) = match self {
            Self::Message(_) => return None,
            Self::Missed(next) => ("missed", next),
            Self::CaughtUp(next) => ("caught-up", next),
        };
        let (request, mut json) = (StreamRequest::parse(filter.as_str())?, JsonObject::default());
        let seen = reader.and_then(|namespace| namespace.seen_filter(filter));
        let seen = StreamRequest::parse(seen.as_ref().unwrap_or(filter).as_str())?;
        json.text("event", event);
        json.text("stream", seen.name);
        json.text("filter", seen.filter);
        json.value("next_position", next);
        json.message(&format!("{STREAM_PREFIX}{}/{event}", request.name))
    }
}

/// Whether this is the topic of a stream's notice, such as `caught-up`. Clients cannot publish there, so receiving it needs no ACL right.
#[must_use]
pub fn is_notice(topic: &Topic) -> bool {
    topic.as_bytes().starts_with(STREAM_PREFIX.as_bytes())
}

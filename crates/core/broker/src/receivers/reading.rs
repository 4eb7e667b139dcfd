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

/// The next messages are read when two of the reader's windows are left, or so many.
const FEWEST: u64 = 1024;

/// The part of the past that a subscription has not got yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reading {
    /// The items of its stream. A stream that is added again under the same name has others.
    pub backlog: BacklogId,
    /// The positions that are not looked at yet. Later ones come through the subscription.
    pub unread: Range<u64>,
    /// Earlier messages are left out.
    pub since: Timestamp,
    /// The reader wants only this many of each topic's newest messages; 0: all.
    pub last: u32,
    /// The reader has asked for whatever is kept, so it cannot have missed anything yet.
    pub takes_oldest: bool,
    /// The reader gets [`Past::CaughtUp`] in the end.
    pub notifies: bool,
    /// What was found and is not sent yet. Nothing counts these references.
    pub ahead: VecDeque<Past>,
}

impl Reading {
    /// `None` if there is nothing to read or to say.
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
                .then_some(Past::Missed(if let Start::Position(_) = start { from } else { kept.start }))
                .into_iter()
                .collect(),
        };
        reading.notify_at_end();
        (!reading.is_over()).then(|| Box::new(reading))
    }

    /// The messages that were found and are not sent yet.
    pub fn found(&self) -> impl Iterator<Item = &Delivery> {
        self.ahead
            .iter()
            .filter_map(|past| if let Past::Message(delivery) = past { Some(delivery) } else { None })
    }

    /// The first position that its reader has not passed.
    pub(crate) fn position(&self) -> u64 {
        let first = self
            .found()
            .next()
            .and_then(|first| if let Mark::Position(position) = first.mark { Some(position) } else { None });
        first.unwrap_or(self.unread.start)
    }

    pub(crate) fn is_over(&self) -> bool {
        self.unread.is_empty() && self.ahead.is_empty()
    }

    /// Whether a reader with this window will soon need more.
    pub(crate) fn needs_refill(&self, window: u16) -> bool {
        window > 0
            && !self.unread.is_empty()
            && length(self.ahead.len()) < (2 * u64::from(window)).clamp(FEWEST, MAX_READ_AHEAD)
    }

    pub(crate) fn notify_at_end(&mut self) {
        self.ahead
            .extend((self.notifies && self.unread.is_empty()).then_some(Past::CaughtUp(self.unread.end)));
    }

    /// Only both ends of `ahead` count, so that this costs the same for every length.
    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let words = [
            self.backlog.0,
            self.unread.start,
            self.unread.end,
            self.since.0,
            self.last.into(),
            length(self.ahead.len()),
        ];
        let mixer =
            words.into_iter().fold(mixer.flag(self.takes_oldest).flag(self.notifies), DigestHasher::word);
        self.ahead.front().into_iter().chain(self.ahead.back()).fold(mixer, |mixer, past| match past {
            Past::Message(delivery) => delivery.mix(mixer),
            Past::Missed(position) => mixer.word(1).word(*position),
            Past::CaughtUp(position) => mixer.word(2).word(*position),
        })
    }
}

/// One thing that a reading has found.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Past {
    /// A message with [`Mark::Position`].
    Message(Delivery),
    /// Messages before this position were deleted before they were read.
    Missed(u64),
    /// Live messages follow, from this position on.
    CaughtUp(u64),
}

impl Past {
    /// The message that tells a reader of this filter what is no message.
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

/// Whether a stream says something to its reader on this topic. Nobody can publish there, so it needs no right.
#[must_use]
pub fn is_notice(topic: &Topic) -> bool {
    topic.as_bytes().starts_with(STREAM_PREFIX.as_bytes())
}

/// The most messages of one step. They take about a millisecond of `apply`.
pub(crate) const MAX_READ_AHEAD: u64 = 4096;

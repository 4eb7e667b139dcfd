//! [`History`]: delivers past messages of a stream to a reader.
//!
//! A [`Reading`](crate::receivers::reading::Reading) tracks the reader's progress through the stream. `apply` never reads a disk, so the
//! leader reads the next messages and proposes them in this command.

use alloc::vec::Vec;
use core::ops::Range;

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::disk_reads::history::HistoryRequest;
use crate::receivers::reading::HistoryItem;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::mark::Mark;
use crate::values::old_rule::OldRule;
use crate::values::receiver::QueueName;
use crate::values::undelivered::Undelivered;

/// Past messages of a stream, which the leader has read from disk for one subscriber. The command includes the request that it answers, so
/// a late or repeated command changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct History {
    /// The request that this command answers. Its range `unread` ends at the position where the leader stopped reading.
    pub request: HistoryRequest,
    /// The stream position at which the subscriber's whole replay ends; this command may cover only a part. If the subscriber wants only
    /// the last messages of each topic, this position decides which are the last.
    pub until: u64,
    /// The messages that were found, each with its position in the stream as a [`Mark::Position`].
    pub items: Vec<Delivery>,
}

impl History {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let Self { request: found, until, mut items } = self;
        let asked = HistoryRequest { unread: found.unread.start..until, ..found.clone() };
        let Some(wanted) =
            broker.disk_reads().history_request(found.session).filter(|wanted| wanted.continues(&asked))
        else {
            return;
        };
        // The first messages may have been deleted from the stream, or delivered, since the leader read them.
        let first = mutant!(broker.cluster.mutants, HistoryRepeated, right = wanted.unread.start, wrong = 0);
        let purged = broker.receivers.purged_positions(found.backlog, found.unread.clone());
        let is_new = |item: &Delivery| {
            item.handle.is_in_backlog()
                && matches!(item.mark, Mark::Position(position) if position >= first && !purged.contains(position))
        };
        let stream = broker.receivers.collectors.stream_by_backlog_id(found.backlog);
        if stream
            .zip(broker.receivers.sessions.get(found.session))
            .is_some_and(|(stream, session)| !broker.rights().may_read_stream(session.client(), &stream.name))
        {
            let denied = length(items.drain(..).filter(is_new).count());
            broker.queues().count_matched(denied);
            broker.queues().count_undelivered(
                QueueName::Session(found.session),
                Undelivered::ReceiverDenied,
                denied,
                effects,
            );
        }
        let reports_missed = !mutant!(broker.cluster.mutants, MissedUnreported);
        let stream = broker.receivers.collectors.stream_by_backlog_id(found.backlog);
        let count = |positions: Range<u64>| {
            stream.map_or(positions.end - positions.start, |stream| stream.count(positions))
        };
        let missed = broker.receivers.sessions.change(found.session, |session| {
            // A link may wait for its target for days before it reads, and is owed what the stream had when it was added.
            let is_link = session.kind().has_runner() && !broker.cluster.replays(OldRule::BeforeProgress);
            session.outbound.change_reading(|reading| {
                let missed = if core::mem::take(&mut reading.takes_oldest) && !(is_link && reading.last == 0)
                {
                    0
                } else {
                    count(reading.unread.start..wanted.unread.start)
                };
                reading.ahead.extend(
                    (missed > 0 && reports_missed).then_some(HistoryItem::Missed(wanted.unread.start)),
                );
                reading.ahead.extend(items.into_iter().filter(is_new).map(HistoryItem::Message));
                reading.unread.start = found.unread.end.clamp(wanted.unread.start, until);
                reading.notify_at_end();
                missed
            })
        });
        let missed = missed.flatten().unwrap_or(0);
        broker.queues().count_matched(missed);
        broker.queues().count_undelivered(
            QueueName::Session(found.session),
            Undelivered::Deleted,
            missed,
            effects,
        );
        broker.pump(found.session, effects);
    }
}

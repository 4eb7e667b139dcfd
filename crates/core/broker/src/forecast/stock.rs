//! [`Stock`]: the messages that wait for one session or shared subscription, read one by one.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use quartet_packet::{TopicFilter, matches};

use crate::broker::Broker;
use crate::forecast::loss::{Cause, MessageLoss};
use crate::forecast::source::{ForecastSource, STEP};
use crate::mutant;
use crate::receivers::disk_reads::refills::RefillRequest;
use crate::receivers::groups::group::Group;
use crate::receivers::queue::QueueItem;
use crate::receivers::session::Session;
use crate::receivers::session::inflight::InflightMessage;
use crate::values::backlog::{Backlog, BacklogId};
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::message::Message;
use crate::values::receiver::{GroupId, QueueName, Receiver, ReceiverKind, SessionSlot};
use crate::values::stream_request::StreamRequest;

/// Where the messages of a session are. It is copied from the state, so that the disk is read without holding up the log.
pub(super) struct Stock {
    queue: QueueName,
    receiver: Receiver,
    parts: Vec<(Place, Items)>,
    /// The positions of the messages that are sent, and that of the first queued one. Only links have positions.
    positions: (Vec<u64>, u64),
}

#[derive(Clone)]
pub(super) enum Place {
    Queue,
    /// Sent to a client that is still connected.
    Sent,
    /// The part of a stream that the session has yet to read.
    Stream {
        name: Arc<str>,
        filter: TopicFilter,
    },
}

enum Items {
    InMemory(Vec<Delivery>),
    OnDisk(BacklogId, Range<u64>),
}

impl Stock {
    pub(super) fn of(broker: &Broker, slot: SessionSlot, session: &Session) -> Self {
        let (outbound, is_connected) =
            (&session.outbound, session.connection.is_some() && session.kind() == ReceiverKind::Client);
        let open =
            outbound.inflight().values().filter(|sent| !sent.is_job() && !has_moved(broker, session, sent));
        let sent =
            BTreeMap::from_iter(open.filter_map(|sent| Some((sent.sequence + 1, sent.step.delivery()?))));
        let positions = (sent.keys().copied().collect(), outbound.next_sequence() + 1);
        let queued = outbound.queue().iter().filter_map(QueueItem::delivery);
        let parts = [
            (
                if is_connected { Place::Sent } else { Place::Queue },
                Items::InMemory(sent.into_values().cloned().collect()),
            ),
            (Place::Queue, Items::InMemory(queued.cloned().collect())),
        ];
        let mut stock = Self {
            queue: QueueName::Session(slot),
            receiver: session.receiver(),
            parts: parts.into(),
            positions,
        };
        if let Some(backlog) = outbound.queue().backlog() {
            stock.add(&Place::Queue, backlog, &(0..u64::MAX));
        }
        for (filter, replay) in outbound.replays().iter() {
            let Some((reading, request)) = replay.reading.as_ref().zip(StreamRequest::parse(filter.as_str()))
            else {
                continue;
            };
            let Ok(filter) = request.filter.try_into() else { continue };
            let place = Place::Stream { name: request.name.into(), filter };
            if let Some(stream) = broker.receivers.collectors.stream_by_backlog_id(reading.backlog) {
                stock.add(&place, &stream.items, &reading.unread);
            }
            stock.parts.push((place, Items::InMemory(reading.buffered().cloned().collect())));
        }
        stock
    }

    pub(super) fn of_group(id: GroupId, group: &Group) -> Self {
        let queued = group.queue.iter().filter_map(QueueItem::delivery);
        let parts =
            [(Place::Queue, Items::InMemory(group.returned.values().chain(queued).cloned().collect()))];
        let mut stock = Self {
            queue: QueueName::Group(id),
            receiver: group.receiver(),
            parts: parts.into(),
            positions: (Vec::new(), 0),
        };
        if let Some(backlog) = group.queue.backlog() {
            stock.add(&Place::Queue, backlog, &(0..u64::MAX));
        }
        stock
    }

    /// The positions of a link's messages, in the order in which they are read.
    pub(super) fn positions(&self) -> impl Iterator<Item = u64> + use<> {
        let (sent, next) = self.positions.clone();
        sent.into_iter().chain(next..)
    }

    /// Leaves out all but the oldest `count` messages.
    pub(super) fn first(mut self, mut count: u64) -> Self {
        for (_, items) in &mut self.parts {
            count -= match items {
                Items::InMemory(items) => {
                    items.truncate(usize::try_from(count).unwrap_or(usize::MAX));
                    length(items.len())
                }
                Items::OnDisk(_, range) => {
                    range.end = range.end.min(range.start.saturating_add(count));
                    range.end - range.start
                }
            };
        }
        self
    }

    fn add(&mut self, place: &Place, backlog: &Backlog, within: &Range<u64>) {
        let ranges =
            backlog.runs().iter().map(|run| run.first.max(within.start)..run.positions().end.min(within.end));
        self.parts.extend(
            ranges
                .filter(|range| !range.is_empty())
                .map(|range| (place.clone(), Items::OnDisk(backlog.id, range))),
        );
    }

    /// Counts the messages for which `judge` gives a cause. Those that stay unchecked get the cause `if_unread`.
    pub(super) fn count(
        self,
        source: &impl ForecastSource,
        if_unread: Cause,
        mut judge: impl FnMut(&Place, &Delivery, &Arc<Message>) -> Option<Cause>,
    ) -> impl Iterator<Item = MessageLoss> {
        let mut counts = BTreeMap::<Cause, (u64, bool)>::new();
        for (place, mut items) in self.parts {
            let mut note = |cause: Cause, messages: u64, was_read: bool| {
                let count = counts.entry(place.softened(cause)).or_insert((0, true));
                *count = (count.0 + messages, count.1 && (messages == 0 || was_read));
            };
            while let Some(page) = items.next_page(source, self.queue) {
                let mut page = page.iter();
                while source.has_time()
                    && let Some(item) = page.next()
                {
                    let message = source.message(item.handle).filter(|message| place.selects(message));
                    match message.and_then(|message| judge(&place, item, &message)) {
                        Some(Cause::Unchecked) => note(if_unread, 1, false),
                        Some(cause) => note(cause, 1, true),
                        None => {}
                    }
                }
                note(if_unread, length(page.len()), false);
            }
            if let Items::OnDisk(_, rest) = items {
                note(if_unread, rest.end.saturating_sub(rest.start), false);
            }
        }
        counts.into_iter().map(move |(cause, (messages, is_exact))| MessageLoss {
            is_exact,
            ..MessageLoss::new(self.receiver.clone(), cause, messages)
        })
    }
}

/// Whether a link has put this message into another of its queues, and has only yet to acknowledge it.
pub(super) fn has_moved(broker: &Broker, session: &Session, sent: &InflightMessage) -> bool {
    session.link.as_ref().is_some_and(|link| link.marks.dead_letters.contains(&(sent.sequence + 1)))
        && !mutant!(broker.cluster.mutants, MovedCountedTwice)
}

impl Place {
    fn selects(&self, message: &Message) -> bool {
        match self {
            Self::Queue | Self::Sent => true,
            Self::Stream { filter, .. } => matches(filter, &message.topic),
        }
    }

    /// The cause of a loss in this place, where `cause` is that of a queued message.
    fn softened(&self, cause: Cause) -> Cause {
        match self {
            Self::Sent => Cause::NotResent,
            Self::Stream { .. }
                if !matches!(
                    cause,
                    Cause::SetAside | Cause::Unchecked | Cause::MayBeFiltered | Cause::LeftInLink
                ) =>
            {
                Cause::Skipped
            }
            Self::Queue | Self::Stream { .. } => cause,
        }
    }
}

impl Items {
    fn next_page(&mut self, source: &impl ForecastSource, queue: QueueName) -> Option<Vec<Delivery>> {
        let page = match self {
            Self::InMemory(items) => core::mem::take(items),
            Self::OnDisk(_, rest) if rest.is_empty() || !source.has_time() => return None,
            Self::OnDisk(backlog, rest) => {
                let count = (rest.end - rest.start).min(STEP.into());
                let page = source.items(RefillRequest { queue, backlog: *backlog, from: rest.start, count });
                rest.start += length(page.len());
                page
            }
        };
        (!page.is_empty()).then_some(page)
    }
}

//! Sends the stored messages of a stream to a subscriber that is catching up. A `Reading` holds the subscriber's progress.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::{QoS, TopicFilter};

use crate::receivers::reading::{HistoryItem, Reading};
use crate::receivers::session::outbound::Outbound;
use crate::receivers::session::outbound::filling::Progress;
use crate::receivers::session::outbound::qos0_batch::Qos0Batch;
use crate::receivers::session::pump_context::PumpContext;
use crate::receivers::session::replays::Replay;
use crate::values::backlog::BacklogId;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::effect::Effect;
use crate::values::mark::Mark;
use crate::values::subscription::Subscription;
use crate::values::tenant::namespace::Namespace;

/// The subscription that gets the stored messages of a stream.
#[derive(Clone, Copy)]
pub(super) struct StreamReader<'a> {
    pub(super) filter: &'a TopicFilter,
    pub(super) subscription: &'a Subscription,
    /// The namespace of the client's tenant, so that `missed` and `caught-up` notices name the stream and filter as that tenant sees them.
    pub(super) namespace: Option<Namespace<'a>>,
}

impl Outbound {
    /// Schedules the stored messages of a stream for a subscription. They are sent after the items that are queued now.
    pub(crate) fn read(&mut self, filter: TopicFilter, reading: Box<Reading>) {
        let replay =
            Replay { position: self.next_position(), below: 0, from: Vec::new(), reading: Some(reading) };
        self.replays.put(filter, replay, &mut self.faults);
    }

    /// The stream subscription whose stored messages are next to be sent, as its filter and its progress. `None` if
    /// anything else comes first.
    pub(crate) fn due_reading(&self) -> Option<(&TopicFilter, &Reading)> {
        let (filter, replay) = self.replays.iter().next()?;
        Some((filter, replay.reading.as_deref().filter(|_| self.is_replay_due())?))
    }

    /// The number of stream messages that have been read from disk and wait for the send window. Only the subscription that is next to be
    /// served buffers any.
    pub(crate) fn read_ahead(&self) -> u64 {
        if self.replays.is_empty() {
            return 0;
        }
        self.due_reading().map_or(0, |(_, reading)| length(reading.ahead.len()))
    }

    /// Changes the progress of the stream subscription whose stored messages are next to be sent. `None` if anything else comes first.
    pub(crate) fn change_reading<R>(&mut self, change: impl FnOnce(&mut Reading) -> R) -> Option<R> {
        let reached = self.front_position();
        let (filter, mut replay) = self.replays.take_due(reached, &mut self.faults)?;
        let result = replay.reading.as_deref_mut().map(change);
        self.replays.put(filter, replay, &mut self.faults);
        result
    }

    /// Deletes the messages at these ascending positions of a stream from the buffers of its readings.
    pub(crate) fn skip_read_ahead(&mut self, stream: BacklogId, positions: &[u64]) {
        let is_skipped = |item: &HistoryItem| matches!(item, HistoryItem::Message(Delivery { mark: Mark::Position(at), .. }) if positions.binary_search(at).is_ok());
        let mut changed = Vec::new();
        for (filter, replay) in self.replays.iter() {
            if let Some(mut reading) = replay.reading.clone().filter(|reading| reading.backlog == stream) {
                reading.ahead.retain(|item| !is_skipped(item));
                changed.push((
                    filter.clone(),
                    Replay { reading: Some(reading), from: replay.from.clone(), ..*replay },
                ));
            }
        }
        for (filter, replay) in changed {
            self.replays.put(filter, replay, &mut self.faults);
        }
    }

    /// Sends the buffered messages and notices to a subscriber that is catching up with a stream, until the send window or the QoS 0 batch
    /// is full.
    pub(super) fn send_history(
        &mut self,
        to: ConnectionId,
        reader: StreamReader<'_>,
        reading: &mut Reading,
        context: &mut PumpContext<'_>,
        batch: &mut Qos0Batch,
    ) -> Progress {
        let StreamReader { filter, subscription, namespace } = reader;
        let qos = self.delivery_qos(QoS::ExactlyOnce, subscription.options.qos);
        while let Some(next) = reading.ahead.front() {
            let size = if let HistoryItem::Message(delivery) = next { delivery.size } else { 0 };
            if !(if qos == QoS::AtMostOnce { batch.fits(size) } else { self.has_free_slot() }) {
                return Progress::Wait;
            }
            let is_end = matches!(next, HistoryItem::CaughtUp(_));
            let found = match reading.ahead.pop_front() {
                Some(HistoryItem::Message(delivery)) => {
                    Some(delivery).filter(|delivery| !delivery.expired(context.now))
                }
                // A link (a bridge to another system) gets no `missed` or `caught-up` notices, because its target would mistake them for
                // data. The operator sees a gap in the counters and the log.
                other => other.filter(|_| !self.is_link).and_then(|past| past.notice(filter, namespace)).map(
                    |message| {
                        let (handle, size) = (context.messages.allocate_handle(), message.size());
                        context.effects.push(Effect::Store { handle, message });
                        Delivery::new(handle, qos, size)
                    },
                ),
            };
            let Some(found) = found else {
                context.work.gaps.extend((self.is_link && !is_end).then_some(self.next_sequence + 1));
                continue;
            };
            let (handle, delivery) = (found.handle, Delivery { qos, ..found.for_consumer(subscription) });
            context.work.replayed += 1;
            context.messages.add_references(handle, delivery.size, 1);
            if qos == QoS::AtMostOnce {
                batch.send(to, delivery, context);
                context.messages.release(handle, context.effects);
            } else {
                self.begin_handshake(delivery, None, to, context.now, context.effects);
            }
        }
        if reading.is_over() { Progress::GoOn } else { Progress::Wait }
    }
}

//! Sends what a reading has found in the past of its stream.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::{QoS, TopicFilter};

use crate::receivers::reading::{Past, Reading};
use crate::receivers::session::outbound::Outbound;
use crate::receivers::session::outbound::qos0_batch::Qos0Batch;
use crate::receivers::session::outbound::replaying::ReplayPause;
use crate::receivers::session::pump_context::PumpContext;
use crate::receivers::session::replays::Replay;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::effect::Effect;
use crate::values::subscription::Subscription;
use crate::values::tenant::namespace::Namespace;

impl Outbound {
    /// Adds a reading for a filter after the queued items.
    pub(crate) fn read(&mut self, filter: TopicFilter, reading: Box<Reading>) {
        let replay = Replay { place: self.next_place(), below: 0, from: Vec::new(), reading: Some(reading) };
        self.replays.put(filter, replay, &mut self.faults);
    }

    /// The reading whose turn it is, with its filter.
    pub(crate) fn due_reading(&self) -> Option<(&TopicFilter, &Reading)> {
        let (filter, replay) = self.replays.iter().next()?;
        Some((filter, replay.reading.as_deref().filter(|_| self.replay_is_due())?))
    }

    /// The number of a stream's messages that wait in memory for the window. Only the first reading has any.
    pub(crate) fn found(&self) -> u64 {
        if self.replays.is_empty() {
            return 0;
        }
        self.due_reading().map_or(0, |(_, reading)| crate::values::digest::length(reading.ahead.len()))
    }

    /// Changes that reading.
    pub(crate) fn change_reading<R>(&mut self, change: impl FnOnce(&mut Reading) -> R) -> Option<R> {
        let reached = self.reached();
        let (filter, mut replay) = self.replays.take_due(reached, &mut self.faults)?;
        let result = replay.reading.as_deref_mut().map(change);
        self.replays.put(filter, replay, &mut self.faults);
        result
    }

    pub(super) fn walk_past(
        &mut self,
        to: ConnectionId,
        (filter, subscription): (&TopicFilter, &Subscription),
        (reading, reader): (&mut Reading, Option<Namespace<'_>>),
        context: &mut PumpContext<'_>,
        step: &mut Qos0Batch,
    ) -> ReplayPause {
        let qos = self.qos(QoS::ExactlyOnce, subscription.options.qos);
        while let Some(next) = reading.ahead.front() {
            let size = if let Past::Message(delivery) = next { delivery.size } else { 0 };
            if !(if qos == QoS::AtMostOnce { step.takes(size) } else { self.has_place() }) {
                return ReplayPause::Waits;
            }
            let is_end = matches!(next, Past::CaughtUp(_));
            let found = match reading.ahead.pop_front() {
                Some(Past::Message(delivery)) => {
                    Some(delivery).filter(|delivery| !delivery.expired(context.now))
                }
                // The target of a link would take a notice for a message. The accounts and the log tell its operator.
                other => other.filter(|_| !self.is_link).and_then(|past| past.notice(filter, reader)).map(
                    |message| {
                        let (handle, size) = (context.messages.name(), message.size());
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
            context.messages.refer(handle, delivery.size, 1);
            if qos == QoS::AtMostOnce {
                step.send(to, delivery, context);
                context.messages.release(handle, context.effects);
            } else {
                self.begin(delivery, None, to, context.now, context.effects);
            }
        }
        if reading.is_over() { ReplayPause::Over } else { ReplayPause::Waits }
    }
}

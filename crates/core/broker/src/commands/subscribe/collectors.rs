//! Subscribes a session to a stream or a work queue.

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::all::collector_filters::CollectorSubscription;
use crate::values::effect::effects::Effects;
use crate::values::receiver::SessionSlot;
use crate::values::stream_request::StreamRequest;
use crate::values::subscription::Subscription;

impl Broker {
    /// Subscribes a session to a stream or a work queue. An existing subscription keeps its position in the stream, because clients
    /// subscribe again after each reconnect.
    pub(crate) fn add_collecting(
        &mut self,
        slot: SessionSlot,
        collecting: CollectorSubscription,
        subscription: Subscription,
        effects: &mut Effects,
    ) {
        let CollectorSubscription { filter, reading, .. } = collecting;
        let is_new =
            self.receivers.sessions.get(slot).is_some_and(|session| !session.filters.contains(&filter));
        if let Some(reading) = reading.filter(|_| is_new || mutant!(self.cluster.mutants, ReadingRestarted)) {
            self.receivers.sessions.change(slot, |session| session.outbound.read(filter.clone(), reading));
        }
        let stream = StreamRequest::parse(filter.as_str())
            .filter(|_| is_new)
            .and_then(|request| self.receivers.stream(request.name));
        if let Some((stream, position)) = stream.map(|stream| (stream.items.id, stream.positions().end)) {
            self.receivers
                .sessions
                .change(slot, |session| session.outbound.cursors.join(stream, &filter, position));
        }
        self.add_subscription(slot, filter, subscription, effects);
    }
}

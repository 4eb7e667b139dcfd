//! Messages in flight, in the order of their first sends, and then the queue of a session have ascending handles ([MQTT-4.6.0-6]), since
//! handles count up in publishing order. Copies of one message for several subscription identifiers are neighbours.
//!
//! Exceptions are replays, which are ordered by topic, and messages that the state kept before they were published: a will has its handle
//! since its CONNECT. The caller knows these from the effects.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::invariants::{Violation, require};
use crate::receivers::queue::QueueItem;
use crate::values::delivery::Delivery;
use crate::values::mark::Mark;
use crate::values::message::MessageHandle;

/// The property's name.
pub const ID: &str = "publishing-order-is-kept";

/// Checks the invariant; `kept` are the messages that were stored before they were published.
///
/// # Errors
/// The first session that does not keep the order.
pub fn check(broker: &Broker, kept: &BTreeSet<MessageHandle>) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        let outbound = &session.outbound;
        let mut flights: Vec<_> = outbound.inflight().values().collect();
        flights.sort_unstable_by_key(|message| message.sequence);
        // A message from a group may be older, or returned by another consumer.
        let flights = flights.iter().filter(|message| message.from.is_none());
        let flights = flights.filter_map(|message| message.step.delivery());
        let flights = flights.filter(|delivery| !delivery.retain);
        let queued = outbound.queue().iter().filter_map(QueueItem::delivery);
        let mut last: Option<&Delivery> = None;
        for delivery in flights.chain(queued) {
            let handle = delivery.handle;
            let is_kept = kept.contains(&handle) || delivery.passed_on || delivery.mark != Mark::None;
            let follows = last.is_none_or(|last| {
                let copy = last.subscription_identifiers != delivery.subscription_identifiers;
                last.handle < handle || (copy && last.handle == handle)
            });
            require((is_kept || follows) && handle < broker.store.messages.next(), ID, || {
                format!("{slot:?} of {}: {delivery:?} after {last:?}", session.client_id)
            })?;
            last = if is_kept { last } else { Some(delivery) };
        }
    }
    Ok(())
}

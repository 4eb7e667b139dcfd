//! Invariant: a session gets its messages in publishing order ([MQTT-4.6.0-6]).
//!
//! Message handles are allocated in publishing order. So the handles must ascend through the in-flight messages (ordered by their first
//! send) and then through the queue. Copies of one message for different subscription identifiers are adjacent.
//!
//! The order check skips replayed retained messages, which are sent in topic order. It also skips messages that were stored before they
//! were published, because their handles are older: a will, for example, gets its handle at CONNECT. The caller learns these handles from
//! the effects.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::invariants::{Violation, require};
use crate::receivers::queue::QueueItem;
use crate::values::delivery::Delivery;
use crate::values::mark::Mark;
use crate::values::message::MessageHandle;

/// The invariant's name in reports.
pub const ID: &str = "publishing-order-is-kept";

/// Checks the invariant. `stored_early` lists the messages that were stored before they were published, such as wills.
///
/// # Errors
/// Reports the first session whose messages are out of order.
pub fn check(broker: &Broker, stored_early: &BTreeSet<MessageHandle>) -> Result<(), Violation> {
    // Beside tenants, a shared subscription may give its copy straight to a consumer that has another (`gate/fan_out/filtered_share.rs`).
    let has_direct_shares = broker.registry.head.tenants_added > 0;
    for (slot, session) in broker.receivers.sessions.iter() {
        let outbound = &session.outbound;
        let mut flights: Vec<_> = outbound.inflight().values().collect();
        flights.sort_unstable_by_key(|message| message.sequence);
        // Messages from shared subscriptions may be out of order: they may have waited in the shared queue, or been returned by another
        // consumer. Skip them.
        let flights = flights.iter().filter(|message| message.from.is_none());
        let flights = flights.filter_map(|message| message.step.delivery());
        let flights = flights.filter(|delivery| !delivery.retain);
        let queued = outbound.queue().iter().filter_map(QueueItem::delivery);
        let mut last: Option<&Delivery> = None;
        for delivery in flights.chain(queued) {
            let handle = delivery.handle;
            let is_exempt =
                stored_early.contains(&handle) || delivery.passed_on || delivery.mark != Mark::None;
            let follows = last.is_none_or(|last| {
                let copy =
                    has_direct_shares || last.subscription_identifiers != delivery.subscription_identifiers;
                last.handle < handle || (copy && last.handle == handle)
            });
            require((is_exempt || follows) && handle < broker.store.messages.next(), ID, || {
                format!("{slot:?} of {}: {delivery:?} after {last:?}", session.client_id)
            })?;
            last = if is_exempt { last } else { Some(delivery) };
        }
    }
    Ok(())
}

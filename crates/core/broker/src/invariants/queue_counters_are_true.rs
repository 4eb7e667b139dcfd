//! Invariant: each session's counts of queued messages, bytes and QoS 0 messages match the items in its queue.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::queue::QueueItem;
use crate::values::digest::length;

pub(super) const INVARIANT: Invariant = Invariant { id: "queue-counters-are-true", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        let queue = session.outbound.queue();
        let bytes: u64 = queue.iter().map(QueueItem::size).sum();
        let items = length(queue.iter().count());
        let qos0_items = length(queue.iter().filter(|item| item.is_qos0()).count());
        let counted =
            (queue.len() - queue.on_disk().messages, queue.bytes() - queue.on_disk().bytes, queue.qos0());
        require((items, bytes, qos0_items) == counted, INVARIANT.id, || {
            format!(
                "{slot:?} counts items, bytes and QoS 0 as {counted:?}, holds {:?}",
                (items, bytes, qos0_items)
            )
        })?;
    }
    Ok(())
}

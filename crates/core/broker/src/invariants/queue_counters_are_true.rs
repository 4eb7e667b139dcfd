//! The counters of a queue agree with its items.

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
        let once = length(queue.iter().filter(|item| item.is_qos0()).count());
        let counted =
            (queue.len() - queue.on_disk().messages, queue.bytes() - queue.on_disk().bytes, queue.qos0());
        require((items, bytes, once) == counted, INVARIANT.id, || {
            format!("{slot:?} counts items, bytes and QoS 0 as {counted:?}, holds {:?}", (items, bytes, once))
        })?;
    }
    Ok(())
}

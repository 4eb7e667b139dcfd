//! Invariant: the reference count of every stored message is correct, and no message is stored without a reference.

use alloc::collections::BTreeMap;
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::queue::QueueItem;

pub(super) const INVARIANT: Invariant = Invariant { id: "references-are-counted", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut references = BTreeMap::new();
    for (_, session) in broker.receivers.sessions.iter() {
        let outbound = &session.outbound;
        let flights = outbound.inflight().values();
        let flights = flights.filter_map(|message| message.step.handle());
        let queued = outbound.queue().iter().map(QueueItem::handle);
        let will = session.will.iter().map(|will| will.message.handle);
        for handle in flights.chain(queued).chain(will) {
            *references.entry(handle).or_insert(0_u32) += 1;
        }
    }
    for (_, group) in broker.receivers.groups.iter() {
        let queued = group.queue().iter().map(QueueItem::handle);
        for handle in queued.chain(group.returned().map(|delivery| delivery.handle)) {
            *references.entry(handle).or_insert(0_u32) += 1;
        }
    }
    for job in broker
        .receivers
        .collectors
        .queues()
        .flat_map(|(_, queue)| queue.key_queues())
        .flat_map(|(_, key_queue)| &key_queue.jobs)
    {
        *references.entry(job.handle).or_insert(0_u32) += 1;
    }
    for (_, retained) in broker.store.retained.iter() {
        *references.entry(retained.handle).or_insert(0_u32) += 1;
    }
    for letter in broker.store.dead_letters.iter() {
        *references.entry(letter.delivery.handle).or_insert(0_u32) += 1;
    }
    let (kept, summed) = (broker.store.messages.bytes(), broker.store.messages.recompute_bytes());
    require(kept == summed, INVARIANT.id, || format!("{kept} bytes kept, {summed} summed"))?;
    let counted: BTreeMap<_, _> = broker.store.messages.iter().collect();
    require(references == counted, INVARIANT.id, || {
        format!("referred to {references:?}, counted {counted:?}")
    })
}

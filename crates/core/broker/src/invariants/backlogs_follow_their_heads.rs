//! Invariant: every backlog (the on-disk part of a queue) is consistent with its head (the in-memory part).
//!
//! - The backlog is not empty, and has a unique id.
//! - Its ranges of positions ascend, and come after the positions of the head.
//! - It is correctly listed in the index of queues that need a refill from disk, and in the index of queues by size.
//! - The reference counts of sampled messages (`stores/samples.rs`) match the backlogs.

use alloc::collections::BTreeSet;
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::stores::samples::Samples;
use crate::values::receiver::QueueName;

pub(super) const INVARIANT: Invariant = Invariant { id: "backlogs-follow-their-heads", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let sessions = broker
        .receivers
        .sessions
        .iter()
        .map(|(slot, session)| (QueueName::Session(slot), session.needs_refill(), session.ending));
    let groups = broker
        .receivers
        .groups
        .iter()
        .map(|(id, group)| (QueueName::Group(id), group.needs_refill(), group.abandoned));
    let mut ids = BTreeSet::new();
    for (name, needs_refill, has_ended) in sessions.chain(groups) {
        let Some((queue, backlog)) =
            broker.receivers.queue(name).and_then(|queue| Some((queue, queue.backlog()?)))
        else {
            continue;
        };
        let mut end = queue.positions().end;
        let ascend = backlog
            .runs()
            .iter()
            .all(|run| run.count > 0 && core::mem::replace(&mut end, run.positions().end) <= run.first);
        let has_unique_id = ids.insert(backlog.id) && backlog.id.0 <= broker.store.budget.backlogs;
        let is_indexed = needs_refill
            == broker
                .disk_reads()
                .refill_requests(None)
                .any(|request| (request.queue, request.backlog) == (name, backlog.id))
            && has_ended != broker.ledger().longest().any(|other| other == name);
        require(
            backlog.message_count() > 0 && ascend && end <= backlog.end && has_unique_id && is_indexed,
            INVARIANT.id,
            || format!("{name:?} has {:?} in memory, and {backlog:?}", queue.positions()),
        )?;
    }
    require(broker.store.samples == Samples::of(&broker.receivers), INVARIANT.id, || {
        format!("the holders of samples are miscounted: {:?}", broker.store.samples)
    })
}

//! Invariant: work queues are consistent with the sessions of their workers.
//!
//! - A job that a queue has assigned to a worker is in flight in that worker's session.
//! - A queue's list of workers is up to date, and its indexes equal indexes rebuilt from its jobs.
//! - Each collector (a stream or work queue) has an entry in the table of links.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::work_queue::WorkQueue;
use crate::receivers::work_queue::key_queue::Stage;

pub(super) const INVARIANT: Invariant = Invariant { id: "jobs-are-where-they-seem", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    require(broker.inspect().are_rosters_consistent(), INVARIANT.id, || {
        "a roster of workers is out of date".into()
    })?;
    for (slot, _) in broker.receivers.collectors.iter() {
        require(broker.receivers.links.values().any(|link| *link == slot), INVARIANT.id, || {
            format!("the collector of {slot:?} has no link")
        })?;
    }
    for (_, queue) in broker.receivers.collectors.queues() {
        let key_queues = queue.key_queues().map(|(key, key_queue)| (key, key_queue.clone()));
        let mut fresh =
            WorkQueue::restored(queue.name.clone(), queue.rules.clone(), queue.progress, key_queues);
        fresh.failed.clone_from(&queue.failed);
        fresh.in_doubt.clone_from(&queue.in_doubt);
        fresh.unanswered.clone_from(&queue.unanswered);
        fresh.answered.clone_from(&queue.answered);
        fresh.letters.clone_from(&queue.letters);
        fresh.barriers.clone_from(&queue.barriers);
        fresh.former_filters.clone_from(&queue.former_filters);
        require(fresh == *queue, INVARIANT.id, || {
            format!("the indexes differ from the key queues: {queue:?}")
        })?;
        for (worker, id) in queue.unanswered.keys() {
            let is_there =
                broker.receivers.sessions.get(*worker).is_some_and(|session| session.outbound.has_job(*id));
            require(is_there, INVARIANT.id, || format!("{worker:?} lacks the unanswered job {id:?}"))?;
        }
        for (_, key_queue) in queue.key_queues() {
            for (worker, packet_id) in &key_queue.handling.late {
                let sent = broker
                    .receivers
                    .sessions
                    .get(*worker)
                    .and_then(|session| session.outbound.inflight().get(packet_id)?.step.handle());
                require(sent == key_queue.jobs.front().map(|job| job.handle), INVARIANT.id, || {
                    format!("{key_queue:?} awaits a late answer to {sent:?}")
                })?;
            }
            let Stage::Open(open) = key_queue.stage else { continue };
            let sent = broker
                .receivers
                .sessions
                .get(open.worker)
                .filter(|session| !session.ending)
                .and_then(|session| session.outbound.inflight().get(&open.packet_id));
            let is_there = sent
                .zip(key_queue.jobs.front())
                .is_some_and(|(sent, job)| sent.step.handle().is_none_or(|handle| handle == job.handle));
            require(is_there, INVARIANT.id, || format!("{key_queue:?} is {sent:?} at its worker"))?;
        }
    }
    Ok(())
}

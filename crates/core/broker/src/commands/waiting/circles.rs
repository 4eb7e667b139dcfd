//! Frees clients that wait for each other.
//!
//! Some programs acknowledge a message only when the result that they have published for it is acknowledged. If that result waits for the
//! client's own queue, or for that of a client which waits for it in turn, no room ever comes. So when all clients in such a circle have
//! stopped acknowledging, the last of them may pass the limit of the queue. The disk budget and its tenant's quota still hold.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::ledger::lines::Standing;
use crate::values::effect::effects::Effects;
use crate::values::receiver::{QueueName, ReceiverKind, SessionSlot};
use crate::values::waiting::{Leeway, Obstacle, WaitStep};

/// The most clients that one search for a circle visits, and the most members or workers that it tries for one queue.
const MAX_VISITED: usize = 128;

/// A chain of so many stalled clients is taken for a circle. Following it further would cost each of them the whole length.
const LONGEST_CHAIN: usize = 32;

impl Broker {
    pub(super) fn call_if_in_circle(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let Some(wait) = self.receivers.wait_of(slot) else { return };
        if !wait.is_stalled || wait.step != WaitStep::InLine || !self.waits_for_itself(slot) {
            return;
        }
        if mutant!(self.cluster.mutants, CircleUnnoticed) {
            return;
        }
        let message = wait.message.clone();
        if self.find_obstacle(slot, &message, Standing::ahead(Leeway::UpToBudget), effects).is_none() {
            self.receivers.change_wait(slot, |wait| wait.leeway = Leeway::UpToBudget);
            self.call_waiter(slot, effects);
        }
    }

    pub(in crate::commands) fn waits_for_own_queue(&self, slot: SessionSlot) -> bool {
        let obstacle = self.receivers.wait_of(slot).map(|wait| wait.obstacle);
        matches!(obstacle, Some(Obstacle::Queue(QueueName::Session(owner), _)) if owner == slot)
    }

    /// Whether the queue that a client waits for is emptied by itself, or by stalled waiters whose waits lead back to it.
    fn waits_for_itself(&self, start: SessionSlot) -> bool {
        let mut visited = BTreeSet::from([start]);
        let mut open = vec![(start, 1)];
        while let Some((slot, length)) = open.pop() {
            let Some(Obstacle::Queue(queue, _)) = self.receivers.wait_of(slot).map(|wait| wait.obstacle)
            else {
                continue;
            };
            if self.consumes(start, queue) || length == LONGEST_CHAIN {
                return true;
            }
            for consumer in self.stalled_consumers_of(queue) {
                if visited.len() < MAX_VISITED && visited.insert(consumer) {
                    open.push((consumer, length + 1));
                }
            }
        }
        false
    }

    fn stalled_consumers_of(&self, queue: QueueName) -> Vec<SessionSlot> {
        let stalled = self.receivers.waiters.stalled();
        if let QueueName::Session(slot) = queue
            && self.ledger().kind(queue) != ReceiverKind::WorkQueue
        {
            return stalled.get(&slot).copied().into_iter().collect();
        }
        stalled.iter().take(MAX_VISITED).copied().filter(|slot| self.consumes(*slot, queue)).collect()
    }

    /// Whether this client's acknowledgements make room in the queue.
    fn consumes(&self, client: SessionSlot, queue: QueueName) -> bool {
        match queue {
            QueueName::Session(slot) => {
                slot == client
                    || self
                        .receivers
                        .collectors
                        .queues_that_gave_jobs_to(client)
                        .any(|(giver, _)| giver == slot)
            }
            QueueName::Group(id) => {
                let member = self.receivers.sessions.get(client).zip(self.receivers.groups.get(id));
                member.is_some_and(|(session, group)| session.filters.get(&group.filter).is_some())
            }
        }
    }
}

//! Creates, changes and removes collectors (streams and work queues). Each collector receives its messages through the session of a link.

use alloc::sync::Arc;
use core::mem;

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::collectors::{Collector, CollectorRules};
use crate::receivers::stream::MessageStream;
use crate::receivers::work_queue::WorkQueue;
use crate::values::backlog::Removed;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{FEW_COLLECTORS, MAX_COLLECTORS, SessionSlot};

impl Broker {
    /// The most streams and work queues that the cluster can have.
    #[must_use]
    pub fn max_collectors(&self) -> usize {
        if self.cluster.replays(OldRule::BeforeTenantIsolation) { FEW_COLLECTORS } else { MAX_COLLECTORS }
    }

    /// Creates the stream or work queue for the link in `slot`. If it already exists, replaces its rules and keeps its messages.
    pub(crate) fn define_collector(
        &mut self,
        slot: SessionSlot,
        name: &str,
        rules: CollectorRules,
        effects: &mut Effects,
    ) {
        let knows_shares = !self.cluster.replays(OldRule::BeforeQueueReplacesShare)
            && !mutant!(self.cluster.mutants, ShareBesideQueue);
        match (self.receivers.collectors.get_mut(slot), rules) {
            (Some(Collector::Stream(stream)), CollectorRules::Stream(rules)) => stream.rules = rules,
            (Some(Collector::Queue(queue)), CollectorRules::Queue(rules)) => {
                if knows_shares {
                    queue.remember_filter(&rules.filter);
                }
                let before = mem::replace(&mut queue.rules, rules);
                if !self.cluster.replays(OldRule::BeforeQueueChanges) {
                    queue.apply_new_times(&before, self.cluster.time);
                }
                if before.key != queue.rules.key {
                    self.work_queues().add_barrier(slot);
                }
            }
            (_, rules) => {
                let collector = match rules {
                    CollectorRules::Stream(rules) => {
                        let first = self.receivers.collectors.used_positions.take(name);
                        Collector::Stream(MessageStream::new(
                            name,
                            rules,
                            self.store.budget.allocate_backlog_id(),
                            first,
                        ))
                    }
                    CollectorRules::Queue(rules) => {
                        Collector::Queue(WorkQueue::restored(name.into(), rules, Default::default(), []))
                    }
                };
                self.receivers.collectors.restore(slot, Arc::new(collector));
                self.receivers.collectors.changed.insert(slot);
                if knows_shares {
                    self.work_queues().inherit_backlog(slot, effects);
                    self.work_queues().inherit_inflight(slot, effects);
                    self.work_queues().add_barrier(slot);
                }
            }
        }
    }

    /// Removes the stream or work queue of the link in `slot`, if the link has one.
    pub(crate) fn remove_collector(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let Some(collector) = self.receivers.collectors.remove(slot) else { return };
        self.receivers.collectors.changed.insert(slot);
        self.receivers.collectors.rosters.clear();
        match &*collector {
            Collector::Stream(stream) => {
                self.queues().free(&Removed::from_runs(stream.items.runs()));
                if !self.cluster.replays(OldRule::BeforeLastingIds) {
                    self.receivers.collectors.used_positions.keep(&stream.name, stream.items.end);
                }
            }
            Collector::Queue(queue) => {
                self.work_queues().drop_jobs(slot, queue, effects);
                if !self.cluster.replays(OldRule::BeforeQueueReplacesShare)
                    && !mutant!(self.cluster.mutants, ShareBesideQueue)
                {
                    self.restore_members(queue, effects);
                }
            }
        }
    }
}

//! Decides whether a queued message stays in memory, and otherwise *spills* it to the backlog (the on-disk part of the queue).

use crate::receivers::ledger::Ledger;
use crate::receivers::queue::Queue;
use crate::receivers::queues::Queues;
use crate::values::amount::{Amount, ITEM_BYTES};
use crate::values::backlog::Removed;
use crate::values::delivery::Delivery;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::message::MessageHandle;
use crate::values::old_rule::OldRule;
use crate::values::receiver::QueueName;

/// The assumed average message size, which converts `Settings::queued_in_memory` from messages to a limit in bytes.
const MESSAGE_BYTES: u64 = 512;

/// Items on disk are tracked in ranges, each with a summary that costs 72 bytes of memory. A short queue starts a new range at this size.
const SHORTEST_RUN: Amount = Amount { messages: 256, bytes: 64 << 10 };

/// Items on disk expire only as a whole range, and count towards their queue's limit until then. So a range that can expire is kept to `1 /
/// EXPIRED_PART` of that limit.
const EXPIRED_PART: u64 = 16;

impl Ledger<'_> {
    /// Items on disk are tracked in ranges with one summary each. Returns how many items the queue's last range must have before `delivery`
    /// starts a new range.
    fn shortest_run(&self, name: QueueName, delivery: &Delivery) -> u64 {
        let usual = (self.cluster.longest_head() / 4).clamp(2, SHORTEST_RUN.messages);
        let last_expires =
            || self.receivers.backlog(name).and_then(|backlog| backlog.runs().last()?.expires_by);
        if !self.cluster.replays(OldRule::BeforeSharedBytes)
            && delivery.expires_at.or_else(last_expires).is_some()
        {
            usual.min(self.limits(name).messages / EXPIRED_PART)
        } else {
            usual
        }
    }

    /// Whether the next message for this queue must be stored on disk rather than in memory.
    pub(crate) fn spills(&self, name: QueueName) -> bool {
        let Some(queue) =
            self.receivers.queue(name).filter(|_| !self.cluster.replays(OldRule::BeforeBacklogs))
        else {
            return false;
        };
        if queue.backlog().is_some() {
            return true;
        }
        let (is_read, window) = match name {
            QueueName::Session(slot) => {
                let window = self.receivers.sessions.get(slot).map_or(0, |session| session.reader_window());
                (window > 0, window)
            }
            QueueName::Group(id) => (self.receivers.has_attached_consumer(self.cluster, id), 0),
        };
        // The memory limit is doubled for queues with a connected consumer. Otherwise offline clients could use it up, and every burst
        // would go to disk.
        let share = u64::from(self.settings.queued_in_memory) * if is_read { 2 } else { 1 };
        let all = self.queue_totals_in_memory();
        let fits_in_memory = queue.len() < self.cluster.longest_head()
            && all.messages < share
            && all.bytes < share * MESSAGE_BYTES;
        !fits_in_memory && queue.len() >= u64::from(window)
    }
}

impl Queues<'_> {
    /// Appends an item to the on-disk part of a queue. Its message must already be in the on-disk message store. `is_shared` says whether
    /// another on-disk queue holds the same message.
    pub(crate) fn spill(
        &mut self,
        name: QueueName,
        delivery: Delivery,
        is_shared: bool,
        effects: &mut Effects,
    ) {
        let messages = self.ledger().shortest_run(name, &delivery);
        let (now, shortest_run, budget) =
            (self.cluster.time, Amount { messages, ..SHORTEST_RUN }, &mut self.store.budget);
        let mut push = |queue: &mut Queue, from| {
            let (id, position) =
                queue.spill(from, &delivery, now, shortest_run, || budget.allocate_backlog_id())?;
            if is_shared {
                queue.change_backlog(|backlog| backlog.mark_newest_as_shared(position, delivery.size));
            }
            Some((id, position))
        };
        let pushed = match name {
            QueueName::Session(slot) => self.receivers.sessions.change(slot, |session| {
                let from = session.outbound.next_position();
                push(session.outbound.queue_mut(), from)
            }),
            QueueName::Group(id) => self.receivers.groups.change(id, |group| push(group.queue_mut(), 0)),
        };
        if let Some((backlog, position)) = pushed.flatten() {
            self.store.budget.add_queued_bytes(ITEM_BYTES);
            effects.push(Effect::Spill { backlog, position, delivery });
        }
    }

    /// Copies a stored message to the on-disk message store, and returns the copy's handle. The copy needs a new number, because that store
    /// is append-only.
    pub(crate) fn copy_for_backlogs(
        &mut self,
        from: MessageHandle,
        size: u32,
        effects: &mut Effects,
    ) -> MessageHandle {
        let to = self.store.messages.allocate_handle().in_backlog();
        self.store.budget.add_queued_bytes(size.into());
        effects.push(Effect::Copy { from, to });
        to
    }

    /// Credits the bytes of dropped items to the disk budget. Messages that several queues hold are credited only when the last queue drops
    /// them.
    pub(crate) fn free(&mut self, dropped: &Removed) {
        let released: u64 = dropped.samples.iter().map(|sample| self.store.samples.release(*sample)).sum();
        self.store.budget.subtract_dropped(Amount {
            bytes: dropped.size.bytes - dropped.shared + released,
            ..dropped.size
        });
    }
}

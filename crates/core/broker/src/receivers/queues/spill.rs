//! Whether a message that has to wait stays in memory, and how it goes to a backlog.

use crate::receivers::ledger::Ledger;
use crate::receivers::queue::Queue;
use crate::receivers::queues::Queues;
use crate::values::amount::{Amount, ITEM_BYTES};
use crate::values::backlog::Removed;
use crate::values::capability::Capability;
use crate::values::delivery::Delivery;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::message::MessageHandle;
use crate::values::receiver::QueueName;

/// Bytes that queues may keep in memory for each message that they may keep there.
const MESSAGE_BYTES: u64 = 512;

/// Most items and bytes at which a short backlog closes a run. A run costs 72 bytes of memory.
const SHORTEST_RUN: Amount = Amount { messages: 256, bytes: 64 << 10 };

/// Expired items count until their whole run has expired. So a run of them is at most this part of its queue's limit.
const EXPIRED_PART: u64 = 16;

impl Ledger<'_> {
    /// The number of items below which this item joins the last run of its queue.
    fn shortest_run(&self, name: QueueName, delivery: &Delivery) -> u64 {
        let usual = (self.cluster.longest_head() / 4).clamp(2, SHORTEST_RUN.messages);
        let last_expires =
            || self.receivers.backlog(name).and_then(|backlog| backlog.runs().last()?.expires_by);
        if self.cluster.has(Capability::SharedBytes) && delivery.expires_at.or_else(last_expires).is_some() {
            usual.min(self.limits(name).messages / EXPIRED_PART)
        } else {
            usual
        }
    }

    /// Whether the next message of this queue goes to its backlog.
    pub(crate) fn spills(&self, name: QueueName) -> bool {
        let Some(queue) = self.receivers.queue(name).filter(|_| self.cluster.has(Capability::Backlogs))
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
        // Queues that are read have a second share, so that absent clients do not send every burst to disk.
        let share = u64::from(self.settings.queued_in_memory) * if is_read { 2 } else { 1 };
        let all = self.in_memory();
        let has_room = queue.len() < self.cluster.longest_head()
            && all.messages < share
            && all.bytes < share * MESSAGE_BYTES;
        !has_room && queue.len() >= u64::from(window)
    }
}

impl Queues<'_> {
    /// Adds an item to the backlog of a queue. Its message must be in the store of backlogs. `is_shared`: another backlog has got it.
    pub(crate) fn spill(
        &mut self,
        name: QueueName,
        delivery: Delivery,
        is_shared: bool,
        effects: &mut Effects,
    ) {
        let messages = self.ledger().shortest_run(name, &delivery);
        let (now, shortest_run, room) =
            (self.cluster.time, Amount { messages, ..SHORTEST_RUN }, &mut self.store.room);
        let mut push = |queue: &mut Queue, from| {
            let (id, place) = queue.spill(from, &delivery, now, shortest_run, || room.name_backlog())?;
            if is_shared {
                queue.change_backlog(|backlog| backlog.mark_shared(place, delivery.size));
            }
            Some((id, place))
        };
        let pushed = match name {
            QueueName::Session(slot) => self.receivers.sessions.change(slot, |session| {
                let from = session.outbound.next_place();
                push(session.outbound.queue_mut(), from)
            }),
            QueueName::Group(id) => self.receivers.groups.change(id, |group| push(group.queue_mut(), 0)),
        };
        if let Some((backlog, place)) = pushed.flatten() {
            self.store.room.add(ITEM_BYTES);
            effects.push(Effect::Spill { backlog, place, delivery });
        }
    }

    /// Copies a message that was stored earlier for backlogs. The copy gets a new number, since their store only appends.
    pub(crate) fn copy_for_backlogs(
        &mut self,
        from: MessageHandle,
        size: u32,
        effects: &mut Effects,
    ) -> MessageHandle {
        let to = self.store.messages.name().in_backlog();
        self.store.room.add(size.into());
        effects.push(Effect::Copy { from, to });
        to
    }

    /// Gives the budget back what a drop has freed.
    pub(crate) fn free(&mut self, dropped: &Removed) {
        let released: u64 = dropped.samples.iter().map(|sample| self.store.samples.release(*sample)).sum();
        self.store
            .room
            .free(Amount { bytes: dropped.size.bytes - dropped.shared + released, ..dropped.size });
    }
}

//! Appends messages to streams, and deletes the oldest ones at the limits.

use crate::mutant;
use crate::receivers::ledger::limits::{Excess, QueueLoad};
use crate::receivers::queues::Queues;
use crate::receivers::stream::MessageStream;
use crate::values::amount::{Amount, ITEM_BYTES};
use crate::values::capability::Capability;
use crate::values::delivery::Delivery;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::tenant::TenantId;

/// Streams delete nothing for their own new messages while all together have less than this part of the budget, or of their quota.
const OWN_PART: u64 = 16;

/// Most times that streams are shortened for one message. Later messages continue that.
const SHORTENINGS: usize = 8;

impl Queues<'_> {
    /// Adds an item to a stream. Its message must be in the store of backlogs.
    pub(crate) fn append(
        &mut self,
        slot: SessionSlot,
        item: Delivery,
        is_shared: bool,
        effects: &mut Effects,
    ) {
        let Some(stream) = self.receivers.collectors.stream_mut(slot) else { return };
        let (backlog, place) = (stream.items.id, stream.push(&item, self.cluster.time));
        if is_shared {
            stream.items.mark_shared(place, item.size);
        }
        self.store.room.add(ITEM_BYTES);
        effects.push(Effect::Spill { backlog, place, delivery: item });
        if self.cluster.has(Capability::EvictionBySize)
            && !mutant!(self.cluster.mutants, SmallerStreamGivesWay)
        {
            self.let_larger_give_way(slot, effects);
        } else {
            self.make_room(0);
        }
    }

    /// Brings the use back to the budget and to its tenant's quota after a stream has grown.
    fn let_larger_give_way(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let tenant = self.ledger().tenant_of(QueueName::Session(slot));
        for _ in 0..SHORTENINGS {
            let own = self.receivers.collectors.stream(slot).map_or(0, MessageStream::bytes);
            if let Some(excess) =
                tenant.and_then(|tenant| self.ledger().over_quota(tenant, QueueLoad::new(0, 0), 0))
                && (self.larger_gives_way(tenant, own, excess, effects)
                    || self.stream_gives_way_at_quota(tenant, excess.by.bytes))
            {
                continue;
            }
            let all = self.ledger().usage();
            let bytes = all.used.saturating_sub(all.budget.unwrap_or(u64::MAX));
            let excess = Excess { limit: Limit::BacklogBudget, by: Amount { messages: 0, bytes } };
            if bytes == 0
                || !(self.larger_gives_way(tenant, own, excess, effects)
                    || self.stream_gives_way(tenant, bytes, 0))
            {
                return;
            }
        }
    }

    /// Before cluster version 5: lets streams give way until the budget has room for so many bytes. Returns whether it has.
    pub(crate) fn make_room(&mut self, bytes: u64) -> bool {
        let missing = |queues: &Self| {
            let all = queues.ledger().usage();
            all.used.saturating_add(bytes).saturating_sub(all.budget.unwrap_or(u64::MAX))
        };
        for _ in 0..SHORTENINGS {
            match missing(self) {
                0 => return true,
                bytes if self.stream_gives_way(None, bytes, 0) => {}
                _ => return false,
            }
        }
        missing(self) == 0
    }

    /// The largest stream of this tenant, or without one, drops its oldest messages, if it has more than `least` bytes.
    pub(crate) fn stream_gives_way(&mut self, tenant: Option<TenantId>, bytes: u64, least: u64) -> bool {
        let Some((_, slot)) = self.streams_of(tenant).max().filter(|(largest, _)| *largest > least) else {
            return false;
        };
        if self.receivers.collectors.streams().map(|(_, stream)| stream.bytes()).sum::<u64>()
            <= self.ledger().usage().budget.unwrap_or(u64::MAX) / OWN_PART
        {
            return false;
        }
        self.trim_stream(slot, bytes)
    }

    /// A tenant's largest stream drops its oldest messages, unless its streams are within their own part of its quota.
    fn stream_gives_way_at_quota(&mut self, tenant: Option<TenantId>, bytes: u64) -> bool {
        let quota = tenant.and_then(|tenant| self.ledger().stored_quota(tenant)).unwrap_or(u64::MAX);
        let used: u64 = self.streams_of(tenant).map(|(bytes, _)| bytes).sum();
        let largest = self.streams_of(tenant).max().filter(|_| used > quota / OWN_PART);
        largest.is_some_and(|(_, slot)| self.trim_stream(slot, bytes.min(used - quota / OWN_PART)))
    }

    /// The bytes of each stream of this tenant, or without one.
    fn streams_of(&self, tenant: Option<TenantId>) -> impl Iterator<Item = (u64, SessionSlot)> {
        let all = self.receivers.collectors.streams().map(|(slot, stream)| (stream.bytes(), slot));
        all.filter(move |(_, slot)| self.ledger().tenant_of(QueueName::Session(*slot)) == tenant)
    }

    /// Deletes the oldest messages of a stream before their time.
    pub(crate) fn trim_stream(&mut self, slot: SessionSlot, bytes: u64) -> bool {
        let Some(stream) = self.receivers.collectors.stream_mut(slot) else { return false };
        let dropped = stream.items.drop_oldest(Amount { messages: 0, bytes });
        stream.given_way += dropped.size.messages;
        self.free(&dropped);
        true
    }

    /// Left-over work: drops what is too old or too much, one unit of the budget for each run.
    pub(crate) fn shorten_streams(&mut self, budget: &mut u32) {
        let is_due = |stream: &MessageStream, now| stream.next_deadline().is_some_and(|at| at <= now);
        while *budget > 0 {
            let due = self
                .receivers
                .collectors
                .streams()
                .find(|(_, stream)| is_due(stream, self.cluster.time))
                .map(|(slot, _)| slot);
            let Some(stream) = due.and_then(|slot| self.receivers.collectors.stream_mut(slot)) else {
                return;
            };
            let dropped = stream.shorten();
            self.free(&dropped);
            *budget -= 1;
        }
    }
}

//! Appends messages to streams, and deletes their oldest messages when a limit is reached.

use crate::mutant;
use crate::receivers::ledger::limits::{Excess, QueueLoad};
use crate::receivers::queues::Queues;
use crate::receivers::stream::MessageStream;
use crate::receivers::stream::purged::PurgedPositions;
use crate::values::amount::{Amount, ITEM_BYTES};
use crate::values::delivery::Delivery;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::tenant::TenantId;

/// Streams together have `1 / RESERVED_PART` of the disk budget, or of their tenant's quota, reserved. Within that share, they do not
/// delete old messages to make space for new ones.
const RESERVED_PART: u64 = 16;

/// The maximum number of evictions for one new stream message. If more are needed, later messages continue the work.
const MAX_EVICTIONS_PER_APPEND: usize = 8;

impl Queues<'_> {
    /// Whether appending a message would only empty the stream, at its tenant's quota.
    pub(crate) fn is_too_large_for_stream(&self, slot: SessionSlot, size: u32) -> bool {
        let (ledger, name) = (self.ledger(), QueueName::Session(slot));
        let quota = ledger.tenant_of(name).and_then(|tenant| ledger.stored_quota(tenant));
        quota.is_some_and(|quota| u64::from(size) > quota / RESERVED_PART)
            && ledger.is_beyond_quota(ledger.tenant_of(name), size)
    }

    /// Appends an item to a stream, and evicts messages if that exceeds the budget. The item's message must already be in the on-disk
    /// message store. `is_shared` says whether another on-disk queue holds the same message.
    pub(crate) fn append(
        &mut self,
        slot: SessionSlot,
        item: Delivery,
        is_shared: bool,
        effects: &mut Effects,
    ) {
        let Some(stream) = self.receivers.collectors.stream_mut(slot) else { return };
        let (backlog, position) = (stream.items.id, stream.push(&item, self.cluster.time));
        if is_shared {
            stream.items.mark_newest_as_shared(position, item.size);
        }
        self.store.budget.add_queued_bytes(ITEM_BYTES);
        effects.push(Effect::Spill { backlog, position, delivery: item });
        // The fan-out has made room already.
        if self.cluster.settings.wait_for_room {
            return;
        }
        if !self.cluster.replays(OldRule::BeforeEvictionBySize)
            && !mutant!(self.cluster.mutants, SmallerStreamEvicted)
        {
            self.evict_after_append(slot, effects);
        } else {
            self.trim_streams_to_fit(0);
        }
    }

    /// After a stream has grown, evicts messages to bring usage back within the tenant's quota and the disk budget.
    fn evict_after_append(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let tenant = self.ledger().tenant_of(QueueName::Session(slot));
        for _ in 0..MAX_EVICTIONS_PER_APPEND {
            let stream_bytes = self.receivers.collectors.stream(slot).map_or(0, MessageStream::bytes);
            if let Some(excess) =
                tenant.and_then(|tenant| self.ledger().over_quota(tenant, QueueLoad::new(0, 0), 0))
                && (self.evict_from_larger(tenant, stream_bytes, excess, effects)
                    || self.trim_largest_stream_at_quota(tenant, excess.by.bytes))
            {
                continue;
            }
            let all = self.ledger().budget_usage();
            let bytes = all.used.saturating_sub(all.budget.unwrap_or(u64::MAX));
            let excess = Excess { limit: Limit::BacklogBudget, by: Amount { messages: 0, bytes } };
            if bytes == 0
                || !(self.evict_from_larger(tenant, stream_bytes, excess, effects)
                    || self.trim_largest_stream(tenant, bytes, 0))
            {
                return;
            }
        }
    }

    /// Trims streams until `bytes` more bytes fit in the disk budget, and returns whether they fit. Used only before cluster version 5.
    pub(crate) fn trim_streams_to_fit(&mut self, bytes: u64) -> bool {
        let missing = |queues: &Self| {
            let all = queues.ledger().budget_usage();
            all.used.saturating_add(bytes).saturating_sub(all.budget.unwrap_or(u64::MAX))
        };
        for _ in 0..MAX_EVICTIONS_PER_APPEND {
            match missing(self) {
                0 => return true,
                bytes if self.trim_largest_stream(None, bytes, 0) => {}
                _ => return false,
            }
        }
        missing(self) == 0
    }

    /// Trims the largest stream of `tenant` (`None`: of no tenant) if it exceeds `threshold` bytes, unless all streams together are within
    /// their reserved share of the budget. Returns whether a stream was trimmed.
    pub(crate) fn trim_largest_stream(
        &mut self,
        tenant: Option<TenantId>,
        bytes: u64,
        threshold: u64,
    ) -> bool {
        let Some((_, slot)) = self.streams_of(tenant).max().filter(|(largest, _)| *largest > threshold)
        else {
            return false;
        };
        if self.receivers.collectors.streams().map(|(_, stream)| stream.bytes()).sum::<u64>()
            <= self.ledger().budget_usage().budget.unwrap_or(u64::MAX) / RESERVED_PART
        {
            return false;
        }
        self.trim_stream(slot, bytes)
    }

    /// Trims a tenant's largest stream, unless its streams are within their reserved share of its quota. Returns whether a stream was
    /// trimmed.
    fn trim_largest_stream_at_quota(&mut self, tenant: Option<TenantId>, bytes: u64) -> bool {
        let quota = tenant.and_then(|tenant| self.ledger().stored_quota(tenant)).unwrap_or(u64::MAX);
        let used: u64 = self.streams_of(tenant).map(|(bytes, _)| bytes).sum();
        let largest = self.streams_of(tenant).max().filter(|_| used > quota / RESERVED_PART);
        largest.is_some_and(|(_, slot)| self.trim_stream(slot, bytes.min(used - quota / RESERVED_PART)))
    }

    /// The size in bytes and the slot of each stream of `tenant`. `None` selects the streams that have no tenant.
    fn streams_of(&self, tenant: Option<TenantId>) -> impl Iterator<Item = (u64, SessionSlot)> {
        let (all, sessions) = (&self.receivers.collectors, &self.receivers.sessions);
        let own = tenant.into_iter().flat_map(|tenant| sessions.indexes().tenants().collectors_of(tenant));
        let plain = tenant
            .is_none()
            .then(|| all.iter().map(|(slot, _)| slot))
            .into_iter()
            .flatten()
            .filter(|slot| self.ledger().tenant_of(QueueName::Session(*slot)).is_none());
        own.chain(plain).filter_map(|slot| Some((all.stream(slot)?.bytes(), slot)))
    }

    /// Evicts up to about `bytes` bytes of a stream's oldest messages. Returns false if there is no such stream.
    pub(crate) fn trim_stream(&mut self, slot: SessionSlot, bytes: u64) -> bool {
        let Some(stream) = self.receivers.collectors.stream_mut(slot) else { return false };
        let dropped = stream.items.drop_from_oldest_run(Amount { messages: 0, bytes });
        stream.evicted += dropped.size.messages;
        PurgedPositions::forget_below(&mut self.receivers.notes, slot, stream.positions().start);
        self.free(&dropped);
        true
    }

    /// Background work: deletes the messages that exceed their stream's age or size limit. Each deleted range uses one unit of `budget`.
    pub(crate) fn shorten_streams(&mut self, budget: &mut u32) {
        while *budget > 0 {
            let all = &self.receivers.collectors;
            let due = all.due_slots(self.cluster.time).filter(|slot| all.stream(*slot).is_some()).min();
            let Some(slot) = due else { return };
            let Some(stream) = self.receivers.collectors.stream_mut(slot) else { return };
            let dropped = stream.shorten();
            PurgedPositions::forget_below(&mut self.receivers.notes, slot, stream.positions().start);
            self.free(&dropped);
            *budget -= 1;
        }
    }
}

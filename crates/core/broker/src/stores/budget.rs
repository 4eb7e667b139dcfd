//! The disk budget: how much disk space the backlogs (the on-disk parts of queues) may use, and how much they use now.
//!
//! The state machine must be deterministic, so it cannot look at a disk. Nodes report their capacity through the log, and `apply` counts
//! the bytes that it queues. It cannot count the bytes that deliveries free, because another queue may hold the same message. So nodes also
//! measure the bytes in use, and the count continues from the newest measurement.
//!
//! When the budget is used up, an *eviction search* looks for queued messages whose removal would free space.

pub(crate) mod basis;

use alloc::collections::BTreeMap;

use crate::stores::budget::basis::BudgetBasis;
use crate::values::amount::Amount;
use crate::values::backlog::BacklogId;
use crate::values::connection_id::NodeId;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::tenant::TenantId;
use crate::values::timestamp::{LogIndex, Timestamp};

/// A long, fruitless search for messages to evict pauses such searches in its tenant. Once this many tenants are paused, all tenants are,
/// which bounds the time wasted on searching.
const MAX_PAUSED_TENANTS: usize = 8;

/// The measured size of all backlogs (the on-disk parts of queues) after one log entry. It is the same on every node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BacklogMeasure {
    /// The log entry after which the size was measured.
    pub index: LogIndex,
    /// The bytes of all queue items and their messages. A message in several queues is counted once.
    pub live: u64,
    /// The running count of queued bytes ([`BudgetState::balance`]) at the time of the measurement. The current disk usage is estimated
    /// from how far that count has moved since.
    pub balance: u64,
}

/// The disk and memory capacity that one node has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeCapacity {
    /// The bytes available to on-disk queues on this node, including the bytes that they already use.
    pub disk: u64,
    /// Whether the node's memory use is far above its soft limit.
    pub short_of_memory: bool,
    /// The node's soft memory limit in bytes; 0 if the node has none, and before cluster version 6.
    pub memory: u64,
}

/// The replicated data that determines how much disk space queued messages may use, and how much they use now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BudgetState {
    /// The number of backlogs (on-disk parts of queues) ever created, which is also the last id assigned.
    pub backlogs: u64,
    /// The bytes added to on-disk queues minus the bytes dropped from them. The value wraps, so only differences are meaningful.
    pub balance: u64,
    /// The newest measurement of the on-disk queues.
    pub measure: BacklogMeasure,
    /// The last report of each member. The report of a node that is down is kept, because that node must store everything when it
    /// returns.
    pub nodes: BTreeMap<NodeId, NodeCapacity>,
    /// The disk size from which the limit for all queues is computed, as a percentage. Read it through
    /// `Ledger::disk_capacity_for_budget`.
    pub basis: Option<BudgetBasis>,
    /// When the queues' disk space is used up, the broker searches for messages to evict. This is the back-off after a long search that
    /// found none.
    pub search_pause: Option<SearchPause>,
    /// Each tenant's back-off after a fruitless search for messages to evict. A search that fails in one tenant may succeed in another.
    pub tenant_pauses: BTreeMap<TenantId, SearchPause>,
}

/// A back-off after the broker has searched for long without finding queued messages to evict. Without it, full storage would trigger the
/// same search for every subscriber of every new message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchPause {
    /// When the broker may search for messages to evict again.
    pub until: Timestamp,
    /// The queue size in bytes from which eviction is known to be fruitless. A search that may also evict from smaller queues runs despite
    /// the pause.
    pub from_weight: u64,
    /// Whether eviction is paused even if the space is needed by a lossless queue, which rejects publishers instead of dropping messages.
    pub applies_to_lossless: bool,
}

impl BudgetState {
    /// Allocates the id of a new backlog (the on-disk part of a queue).
    pub(crate) fn allocate_backlog_id(&mut self) -> BacklogId {
        self.backlogs += 1;
        BacklogId(self.backlogs)
    }

    pub(crate) fn add_queued_bytes(&mut self, bytes: u64) {
        self.balance = self.balance.wrapping_add(bytes);
    }

    /// Subtracts dropped messages from the estimated disk usage. For messages that several queues share, `samples.rs` estimates when their
    /// bytes become free.
    pub(crate) fn subtract_dropped(&mut self, dropped: Amount) {
        self.balance = self.balance.wrapping_sub(dropped.weight());
    }

    /// The lowest soft memory limit of any node, in bytes. `None` if no node has reported one.
    pub(crate) fn smallest_memory_limit(&self) -> Option<u64> {
        self.nodes.values().map(|capacity| capacity.memory).filter(|memory| *memory > 0).min()
    }

    /// Returns the current back-off from searching for messages to evict: in this tenant, or cluster-wide if `tenant` is `None`. Returns
    /// `None` if a search may run now.
    pub(crate) fn active_eviction_backoff(
        &self,
        tenant: Option<TenantId>,
        now: Timestamp,
    ) -> Option<SearchPause> {
        let is_active = |pause: &SearchPause| now < pause.until;
        let Some(tenant) = tenant else { return self.search_pause.filter(is_active) };
        if let Some(own) = self.tenant_pauses.get(&tenant).copied().filter(is_active) {
            return Some(own);
        }
        let last = self.tenant_pauses.values().copied().filter(is_active).nth(MAX_PAUSED_TENANTS - 1)?;
        Some(SearchPause { from_weight: 0, applies_to_lossless: true, ..last })
    }

    pub(crate) fn begin_eviction_backoff(
        &mut self,
        tenant: Option<TenantId>,
        pause: SearchPause,
        now: Timestamp,
    ) {
        self.tenant_pauses.retain(|_, pause| now < pause.until);
        match tenant {
            Some(tenant) => _ = self.tenant_pauses.insert(tenant, pause),
            None => self.search_pause = Some(pause),
        }
    }

    pub(crate) fn has_eviction_backoff(&self, now: Timestamp) -> bool {
        self.search_pause.iter().chain(self.tenant_pauses.values()).any(|pause| now < pause.until)
    }

    pub(crate) fn end_eviction_backoffs(&mut self) {
        self.search_pause = None;
        self.tenant_pauses.clear();
    }

    /// The estimated bytes of all on-disk queues: the last measurement, plus the change since then.
    pub(crate) fn estimated_backlog_bytes(&self) -> u64 {
        self.measure.live.saturating_add_signed(self.balance.wrapping_sub(self.measure.balance).cast_signed())
    }

    /// This value's part of the hash by which replicas compare their states. It is 0 while nothing is recorded, to match older releases.
    pub(crate) fn digest(&self) -> u64 {
        let Self { backlogs, balance, measure, nodes, basis, search_pause, tenant_pauses } = self;
        if *self == Self::default() {
            return 0;
        }
        let BacklogMeasure { index, live, balance: measured } = *measure;
        let mut hasher = DigestHasher::new(DigestKind::Room)
            .word(*backlogs)
            .word(*balance)
            .word(index.0)
            .word(live)
            .word(measured);
        for (node, &NodeCapacity { disk, short_of_memory, memory: _ }) in nodes {
            hasher = hasher.word(node.0).word(disk).word(short_of_memory.into());
        }
        for capacity in nodes.values().filter(|capacity| capacity.memory > 0) {
            hasher = hasher.word(capacity.memory);
        }
        if let Some(BudgetBasis { disk, node }) = *basis {
            hasher = hasher.word(disk).word(node.0);
        }
        for &SearchPause { until, from_weight, applies_to_lossless } in
            search_pause.iter().chain(tenant_pauses.values())
        {
            hasher = hasher.word(until.0).word(from_weight).word(applies_to_lossless.into());
        }
        for tenant in tenant_pauses.keys() {
            hasher = hasher.word(tenant.0.get().into());
        }
        hasher.finish()
    }
}

//! The budget: how much disk waiting messages may use, and how much they do.
//!
//! `apply` never looks at a disk. Nodes report their room, and `apply` counts the bytes that it adds. It cannot count what readers free,
//! since a message may wait for others too. So nodes also measure what is alive, and the count continues from the newest measure.

pub(crate) mod basis;

use alloc::collections::BTreeMap;

use crate::stores::budget::basis::BudgetBasis;
use crate::values::amount::Amount;
use crate::values::backlog::BacklogId;
use crate::values::connection_id::NodeId;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::tenant::TenantId;
use crate::values::timestamp::{LogIndex, Timestamp};

/// While so many tenants pause, no other one is searched. That bounds the time that goes into searches in vain.
const PAUSING_TENANTS: usize = 8;

/// The size of all backlogs after one entry. It is the same on every node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BacklogMeasure {
    /// The entry.
    pub index: LogIndex,
    /// Bytes of the items, and of their messages counted once.
    pub live: u64,
    /// [`Room::balance`] at that entry.
    pub balance: u64,
}

/// What one node has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeRoom {
    /// Bytes that backlogs could use on the node's disk, with those that they use.
    pub disk: u64,
    /// Whether the node is far above its memory mark.
    pub short_of_memory: bool,
    /// That mark in bytes; 0 if the node has none, and before cluster version 6.
    pub memory: u64,
}

/// The part of the state that the budget follows from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Room {
    /// The number of backlogs that there have been.
    pub backlogs: u64,
    /// Bytes that were added to backlogs, less those that were dropped. It wraps: only differences count.
    pub balance: u64,
    /// The newest measure.
    pub measure: BacklogMeasure,
    /// The last report of each member. A node that is down keeps its place, since it has to hold everything when it returns.
    pub nodes: BTreeMap<NodeId, NodeRoom>,
    /// See [`Ledger::budget_basis`](crate::receivers::ledger::Ledger::budget_basis).
    pub basis: Option<BudgetBasis>,
    /// The pause after the last long search for room that found none.
    pub search_pause: Option<SearchPause>,
    /// The same for searches within tenants. A search that fails in one tenant says nothing about another.
    pub tenant_pauses: BTreeMap<TenantId, SearchPause>,
}

/// A long search for drops that free room has found none. Without a pause it would be repeated for each copy of each message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchPause {
    /// When the pause ends.
    pub until: Timestamp,
    /// A search that may take from receivers below this weight does not pause.
    pub from_weight: u64,
    /// Whether a search for a queue that keeps pauses too.
    pub holds_for_keeping: bool,
}

impl Room {
    pub(crate) fn name_backlog(&mut self) -> BacklogId {
        self.backlogs += 1;
        BacklogId(self.backlogs)
    }

    pub(crate) fn add(&mut self, bytes: u64) {
        self.balance = self.balance.wrapping_add(bytes);
    }

    /// Counts dropped items and their bytes as freed. For bytes that may be shared see `samples.rs`.
    pub(crate) fn free(&mut self, dropped: Amount) {
        self.balance = self.balance.wrapping_sub(dropped.weight());
    }

    /// The lowest memory mark that a node has reported.
    pub(crate) fn smallest_memory(&self) -> Option<u64> {
        self.nodes.values().map(|room| room.memory).filter(|memory| *memory > 0).min()
    }

    /// The pause that holds now for searches in this tenant, or outside all tenants.
    pub(crate) fn pause(&self, tenant: Option<TenantId>, now: Timestamp) -> Option<SearchPause> {
        let holds = |pause: &SearchPause| now < pause.until;
        let Some(tenant) = tenant else { return self.search_pause.filter(holds) };
        self.tenant_pauses.get(&tenant).copied().filter(holds).or_else(|| {
            let last = self.tenant_pauses.values().copied().filter(holds).nth(PAUSING_TENANTS - 1)?;
            Some(SearchPause { from_weight: 0, holds_for_keeping: true, ..last })
        })
    }

    pub(crate) fn begin_pause(&mut self, tenant: Option<TenantId>, pause: SearchPause, now: Timestamp) {
        self.tenant_pauses.retain(|_, pause| now < pause.until);
        match tenant {
            Some(tenant) => _ = self.tenant_pauses.insert(tenant, pause),
            None => self.search_pause = Some(pause),
        }
    }

    pub(crate) fn estimate(&self) -> u64 {
        self.measure.live.saturating_add_signed(self.balance.wrapping_sub(self.measure.balance).cast_signed())
    }

    /// The digest is 0 while nothing is recorded, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        if *self == Self::default() {
            return 0;
        }
        let BacklogMeasure { index, live, balance } = self.measure;
        let nodes =
            self.nodes.iter().flat_map(|(node, room)| [node.0, room.disk, room.short_of_memory.into()]);
        let nodes = nodes.chain(self.nodes.values().map(|room| room.memory).filter(|memory| *memory > 0));
        let basis = self.basis.into_iter().flat_map(|basis| [basis.disk, basis.node.0]);
        let pause = self
            .search_pause
            .iter()
            .chain(self.tenant_pauses.values())
            .flat_map(|pause| [pause.until.0, pause.from_weight, pause.holds_for_keeping.into()]);
        let words = [self.backlogs, self.balance, index.0, live, balance]
            .into_iter()
            .chain(nodes)
            .chain(basis)
            .chain(pause)
            .chain(self.tenant_pauses.keys().map(|tenant| tenant.0.get().into()));
        words.fold(DigestHasher::new(DigestKind::Room), DigestHasher::word).finish()
    }
}

//! Views: each kind of work borrows the parts of the state that it needs, and can reach no other.
//!
//! ```text
//!   Broker                         commands; whatever publishes, or closes a connection
//!     ├─► WorkQueues ───┐          hand out messages, and may ask the ACL
//!     ├─► SharedGroups ─┤
//!     ├─────────────────┴─► Queues ─► Ledger       queue, drop, expire and count
//!     └─► Inspector, DiskReads     only read
//! ```

use crate::cluster::ClusterState;
use crate::counts::Counts;
use crate::message::store::Store;
use crate::routing::access::Rights;
use crate::{Broker, Ledger, Receivers};

/// Queues messages, drops them, and counts that. It knows neither users nor the ACL.
pub(crate) struct Queues<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a mut Receivers,
    pub(crate) store: &'a mut Store,
    pub(crate) counts: &'a mut Counts,
}

/// Moves jobs between their key queues and their workers.
pub(crate) struct WorkQueues<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a mut Receivers,
    pub(crate) store: &'a mut Store,
    pub(crate) counts: &'a mut Counts,
    pub(crate) rights: Rights<'a>,
}

/// Moves the messages of shared subscriptions between their groups and their consumers.
pub(crate) struct SharedGroups<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a mut Receivers,
    pub(crate) store: &'a mut Store,
    pub(crate) counts: &'a mut Counts,
    pub(crate) rights: Rights<'a>,
}

/// Sessions, subscriptions, links and work queues as operators see them.
#[derive(Clone, Copy, Debug)]
pub struct Inspector<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a Receivers,
    pub(crate) store: &'a Store,
    pub(crate) rights: Rights<'a>,
}

/// What the leader has to read from its disk and propose, since `apply` reads no disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskReads<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a Receivers,
    pub(crate) store: &'a Store,
}

impl Broker {
    /// Who owns the stored bytes.
    #[must_use]
    pub fn ledger(&self) -> Ledger<'_> {
        Ledger::new(&self.cluster, &self.receivers, &self.store)
    }

    /// See [`Inspector`].
    #[must_use]
    pub fn inspect(&self) -> Inspector<'_> {
        let Self { cluster, receivers, store, .. } = self;
        Inspector { cluster, receivers, store, rights: self.rights() }
    }

    /// See [`DiskReads`].
    #[must_use]
    pub fn disk_reads(&self) -> DiskReads<'_> {
        let Self { cluster, receivers, store, .. } = self;
        DiskReads { cluster, receivers, store }
    }

    pub(crate) fn queues(&mut self) -> Queues<'_> {
        let Self { cluster, receivers, store, counts, .. } = self;
        Queues { cluster, receivers, store, counts }
    }

    pub(crate) fn work_queues(&mut self) -> WorkQueues<'_> {
        let Self { cluster, receivers, store, counts, acl, registry, .. } = self;
        WorkQueues { cluster, receivers, store, counts, rights: acl.rights(registry, cluster) }
    }

    pub(crate) fn shared_groups(&mut self) -> SharedGroups<'_> {
        let Self { cluster, receivers, store, counts, acl, registry, .. } = self;
        SharedGroups { cluster, receivers, store, counts, rights: acl.rights(registry, cluster) }
    }
}

impl Queues<'_> {
    pub(crate) fn ledger(&self) -> Ledger<'_> {
        Ledger::new(self.cluster, self.receivers, self.store)
    }
}

impl WorkQueues<'_> {
    pub(crate) fn queues(&mut self) -> Queues<'_> {
        Queues { cluster: self.cluster, receivers: self.receivers, store: self.store, counts: self.counts }
    }
}

impl SharedGroups<'_> {
    pub(crate) fn queues(&mut self) -> Queues<'_> {
        Queues { cluster: self.cluster, receivers: self.receivers, store: self.store, counts: self.counts }
    }

    pub(crate) fn ledger(&self) -> Ledger<'_> {
        Ledger::new(self.cluster, self.receivers, self.store)
    }
}

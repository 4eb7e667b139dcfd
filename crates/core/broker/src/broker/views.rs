//! Views of the state. Each subsystem borrows only the parts of `Broker` that it needs, and so cannot touch the others.
//!
//! ```text
//!   Broker                         commands; whatever publishes, or closes a connection
//!     ├─► WorkQueues ───┐          hand out messages, and may ask the ACL
//!     ├─► SharedGroups ─┤
//!     ├─────────────────┴─► Queues ─► Ledger       queue, drop, expire and count
//!     └─► Inspector, DiskReads     only read
//! ```

use crate::broker::Broker;
use crate::receivers::disk_reads::DiskReads;
use crate::receivers::inspector::Inspector;
use crate::receivers::jobs::WorkQueues;
use crate::receivers::ledger::Ledger;
use crate::receivers::queues::Queues;
use crate::receivers::sharing::SharedGroups;

impl Broker {
    /// A read-only view of how many stored bytes each receiver and user holds, and of their limits.
    #[must_use]
    pub fn ledger(&self) -> Ledger<'_> {
        Ledger::new(&self.cluster, &self.receivers, &self.store)
    }

    /// Returns the `Inspector`, a read-only view for operators' queries.
    #[must_use]
    pub fn inspect(&self) -> Inspector<'_> {
        let Self { cluster, receivers, store, .. } = self;
        Inspector {
            cluster,
            receivers,
            store,
            rights: self.rights(),
            visits_since: self.registry.head.visits_since,
        }
    }

    /// Returns `DiskReads`, a read-only view that tells the leader which messages to read from disk and propose, because `apply` cannot
    /// read the disk.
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

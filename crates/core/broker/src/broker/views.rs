//! Views: each kind of work borrows the parts of the state that it needs, and can reach no other.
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

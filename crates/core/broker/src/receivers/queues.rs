//! [`Queues`]: adds messages to the queues of all kinds of receivers, and drops them when they expire or exceed a limit.

mod accounts;
pub(crate) mod capacity;
mod eviction;
mod expiry;
mod full;
mod joint_eviction;
pub(crate) mod link_drops;
mod release;
mod spill;
mod streams;

use crate::receivers::all::Receivers;
use crate::receivers::ledger::Ledger;
use crate::stores::cluster::ClusterState;
use crate::stores::counts::Counts;
use crate::stores::store::Store;

/// A mutable view that enqueues and drops messages, and updates their counters. It has no access to the user registry or the ACL.
pub(crate) struct Queues<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a mut Receivers,
    pub(crate) store: &'a mut Store,
    pub(crate) counts: &'a mut Counts,
}

impl Queues<'_> {
    pub(crate) fn ledger(&self) -> Ledger<'_> {
        Ledger::new(self.cluster, self.receivers, self.store)
    }
}

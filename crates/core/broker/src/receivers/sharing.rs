//! [`SharedGroups`]: delivers the messages of shared subscriptions to their consumers.

mod dispatch;
mod passing_on;
mod stopping;

use crate::receivers::all::Receivers;
use crate::receivers::ledger::Ledger;
use crate::receivers::queues::Queues;
use crate::stores::acl::Rights;
use crate::stores::cluster::ClusterState;
use crate::stores::counts::Counts;
use crate::stores::store::Store;

/// Moves the messages of shared subscriptions between their groups and their consumers.
pub(crate) struct SharedGroups<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a mut Receivers,
    pub(crate) store: &'a mut Store,
    pub(crate) counts: &'a mut Counts,
    pub(crate) rights: Rights<'a>,
}

impl SharedGroups<'_> {
    pub(crate) fn queues(&mut self) -> Queues<'_> {
        Queues { cluster: self.cluster, receivers: self.receivers, store: self.store, counts: self.counts }
    }

    pub(crate) fn ledger(&self) -> Ledger<'_> {
        Ledger::new(self.cluster, self.receivers, self.store)
    }
}

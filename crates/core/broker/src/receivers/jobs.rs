//! [`WorkQueues`]: sends the jobs of work queues to workers, and handles acknowledgements, timeouts and failures.
//!
//! `work_queue.rs` holds the data, and defines the terms *job*, *worker*, *input queue* and *key queue*.

pub(crate) mod answers;
mod barriers;
mod begun;
mod dispatch;
mod expiry;
mod failed;
pub(crate) mod in_doubt;
pub(crate) mod operator;
mod roster;
mod shares;
mod timeouts;
mod turns;
mod workers;

use crate::receivers::all::Receivers;
use crate::receivers::queues::Queues;
use crate::stores::acl::Rights;
use crate::stores::cluster::ClusterState;
use crate::stores::counts::Counts;
use crate::stores::store::Store;

/// A mutable view that sends the jobs of work queues to workers and records the outcomes.
pub(crate) struct WorkQueues<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a mut Receivers,
    pub(crate) store: &'a mut Store,
    pub(crate) counts: &'a mut Counts,
    pub(crate) rights: Rights<'a>,
}

impl WorkQueues<'_> {
    pub(crate) fn queues(&mut self) -> Queues<'_> {
        Queues { cluster: self.cluster, receivers: self.receivers, store: self.store, counts: self.counts }
    }
}

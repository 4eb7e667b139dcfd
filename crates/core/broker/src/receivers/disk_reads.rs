//! [`DiskReads`]: the stored messages that the leader must read and put into the log, because `apply` reads no disk.

pub(crate) mod due;
pub(crate) mod history;
pub(crate) mod ration;
pub(crate) mod refills;

use crate::receivers::all::Receivers;
use crate::stores::cluster::ClusterState;
use crate::stores::store::Store;

/// A read-only view that lists the messages that the leader must read from disk and propose, because `apply` never reads the disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskReads<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a Receivers,
    pub(crate) store: &'a Store,
}

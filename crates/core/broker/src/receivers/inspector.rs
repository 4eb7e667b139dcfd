//! [`Inspector`]: a read-only view of the receivers. Most of its queries are in `inspect/`.

use crate::receivers::all::Receivers;
use crate::stores::acl::Rights;
use crate::stores::cluster::ClusterState;
use crate::stores::store::Store;
use crate::values::timestamp::Timestamp;

/// A read-only view of sessions, subscriptions, links and work queues that answers operators' queries.
#[derive(Clone, Copy, Debug)]
pub struct Inspector<'a> {
    pub(crate) cluster: &'a ClusterState,
    pub(crate) receivers: &'a Receivers,
    pub(crate) store: &'a Store,
    pub(crate) rights: Rights<'a>,
    /// See `RegistryHead::visits_since`.
    pub(crate) visits_since: Timestamp,
}

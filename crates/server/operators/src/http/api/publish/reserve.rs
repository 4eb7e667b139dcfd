//! Keeps one tenant's open requests from shutting out the other publishers.
//!
//! A tenant may use all of the node's room for requests and bodies. While one holds more than a few requests, those who hold few get
//! further room: the reserve. Publishers without a tenant are the operator's own, and always count as holding few.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quartet_broker::TenantId;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::http::api::body::BodyRoom;

/// The open requests with which a tenant may still use the reserve. Their bodies take at most a quarter of it.
const FEW: usize = 16;

/// The requests in the reserve. They use half of the sockets that are kept free for new connections (`room.rs`).
const REQUESTS: usize = 256;

pub(super) struct Reserve {
    /// The number of open requests of each tenant that has some.
    open: Mutex<BTreeMap<TenantId, usize>>,
    requests: Semaphore,
    bodies: BodyRoom,
}

/// Counts one open request for its tenant, until it is dropped.
pub(super) struct Counted<'a> {
    reserve: &'a Reserve,
    tenant: Option<TenantId>,
    /// The reserve's room for bodies, if this request may use the reserve.
    pub(super) bodies: Option<&'a BodyRoom>,
}

impl Default for Reserve {
    fn default() -> Self {
        Self { open: Mutex::default(), requests: Semaphore::new(REQUESTS), bodies: BodyRoom::default() }
    }
}

fn is_crowded(open: &BTreeMap<TenantId, usize>) -> bool {
    open.values().any(|count| *count > FEW)
}

impl Reserve {
    /// Makes room for a request that has found none, until its login shows whose it is.
    pub(super) fn admit(&self) -> Option<SemaphorePermit<'_>> {
        is_crowded(&self.open.lock()).then(|| self.requests.try_acquire().ok())?
    }

    pub(super) fn count(&self, tenant: Option<TenantId>) -> Counted<'_> {
        let mut open = self.open.lock();
        let own = tenant.map_or(0, |id| *open.entry(id).and_modify(|count| *count += 1).or_insert(1));
        Counted { reserve: self, tenant, bodies: (own <= FEW && is_crowded(&open)).then_some(&self.bodies) }
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        let Some(tenant) = self.tenant else { return };
        let mut open = self.reserve.open.lock();
        if let Some(count @ 2..) = open.remove(&tenant) {
            open.insert(tenant, count - 1);
        }
    }
}

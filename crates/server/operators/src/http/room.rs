//! Divides the HTTP port's connection slots between probes, operators and publishers.
//!
//! ```text
//!   lent by the clients' side   2,048   used first; only these are kept alive
//!   the port's own                 64   at most 32 silent ones and 16 publishers, so the rest is for probes and operators
//! ```
//! A connection's purpose is unknown until its request arrives. So a publisher is accepted even if no publisher slot is free, and then
//! gets 429.

use std::sync::Arc;

use quartet_clients::context::ClientContext;
use quartet_clients::places::LentSocket;
use quartet_edge::limits::half_open::HalfOpenSockets;
use quartet_edge::limits::open_files;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of sockets reserved for the HTTP port: enough for a few probes, scrapers and operators. Further connections wait briefly,
/// until one ends.
pub(super) const OWN_SOCKETS: usize = 64;

/// The maximum number of sockets that HTTP borrows from the MQTT connection limit. Each uses a few tens of kilobytes, up to the maximum
/// header size.
const LENT_SOCKETS: usize = 2048;

/// How many of `LENT_SOCKETS` are kept free for new connections. Keep-alive connections and pending publish requests may not use them.
const FOR_NEWCOMERS: usize = 512;

pub(super) struct PortRoom {
    own: Sockets,
    lent: Sockets,
    /// The connections that may be evicted, starting with the oldest of the address that has the most. Otherwise idle connections could
    /// lock out probes, and a healthy node would be restarted.
    pub(super) silent: Arc<HalfOpenSockets>,
}

struct Sockets {
    free: Arc<Semaphore>,
    publishers: Arc<Semaphore>,
}

/// A slot for one HTTP connection: reserved for the port, or borrowed from the MQTT connection limit.
pub(super) struct Place {
    _permit: OwnedSemaphorePermit,
    lent: Option<LentSocket>,
}

impl Place {
    pub(super) fn is_lent(&self) -> bool {
        self.lent.is_some()
    }
}

impl PortRoom {
    pub(super) fn new() -> Self {
        let own = open_files::sockets(OWN_SOCKETS);
        let sockets = |all, publishers| Sockets {
            free: Arc::new(Semaphore::new(all)),
            publishers: Arc::new(Semaphore::new(publishers)),
        };
        Self {
            own: sockets(own, own / 4),
            lent: sockets(LENT_SOCKETS, LENT_SOCKETS - FOR_NEWCOMERS),
            silent: Arc::new(HalfOpenSockets::new(own / 2, Default::default())),
        }
    }

    /// Waits for a free slot among those reserved for the HTTP port.
    pub(super) async fn own_place(&self) -> Option<Place> {
        Some(Place { _permit: Arc::clone(&self.own.free).acquire_owned().await.ok()?, lent: None })
    }

    pub(super) fn lent_place(&self, clients: &ClientContext) -> Option<Place> {
        let permit = Arc::clone(&self.lent.free)
            .try_acquire_owned()
            .ok()
            .filter(|_| !clients.memory.refuses_connects())?;
        Some(Place { _permit: permit, lent: Some(clients.places.lend()?) })
    }

    /// Takes the permit for one publish request. `None` if too many are in progress.
    pub(super) fn admit_publisher(&self, place: &Place) -> Option<OwnedSemaphorePermit> {
        Arc::clone(if place.is_lent() { &self.lent.publishers } else { &self.own.publishers })
            .try_acquire_owned()
            .ok()
    }

    pub(super) fn keeps_alive(&self, place: &Place, clients: &ClientContext) -> bool {
        place.is_lent() && self.lent.free.available_permits() >= FOR_NEWCOMERS && clients.places.can_lend()
    }
}

//! The tenants of a run.
//!
//! The history numbers all clients, and they belong to the tenants in turn. Client ids and topics have only a client's number within its
//! tenant, so they are equal in all tenants. Payloads have the number of the history, so the judge knows whose a message is.

/// Most tenants of a run. Each has a listener on every node.
pub(crate) const MAX_TENANTS: u16 = 16;

/// The number of tenants. With none, all clients count as those of tenant 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tenants(pub u16);

impl Tenants {
    /// How many sets of clients there are.
    pub(crate) fn sets(self) -> u16 {
        self.0.max(1)
    }

    /// The tenant of a publisher, a subscriber or a worker.
    pub(crate) fn of(self, client: u16) -> u16 {
        client % self.sets()
    }

    /// The number of a client within its tenant.
    pub(crate) fn within(self, client: u16) -> u16 {
        client / self.sets()
    }

    /// Whether two clients have the same tenant.
    pub(crate) fn are_together(self, one: u16, other: u16) -> bool {
        self.of(one) == self.of(other)
    }

    /// The client id that an operator sees.
    pub(crate) fn stored_id(self, client: u16, id: String) -> String {
        if self.0 == 0 { id } else { format!("{}/{id}", name(self.of(client))) }
    }
}

/// The name of a tenant.
pub(crate) fn name(tenant: u16) -> String {
    format!("tenant-{tenant}")
}

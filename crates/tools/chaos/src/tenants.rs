//! Assigns the clients of a chaos run to tenants.
//!
//! Clients are numbered across the whole run, and assigned to the tenants round-robin. Client ids and topics contain only a client's number
//! within its tenant, so they are the same in all tenants. Payloads contain the run-wide number, so the checker knows which tenant a
//! message came from.

/// The maximum number of tenants in a run. Each tenant has a listener on every node.
pub(crate) const MAX_TENANTS: u16 = 16;

/// The number of tenants in a run. With 0, all clients are treated as belonging to tenant 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tenants(pub u16);

impl Tenants {
    /// The number of groups of clients: one for each tenant, or one if the run has no tenants.
    pub(crate) fn sets(self) -> u16 {
        self.0.max(1)
    }

    /// The index of the tenant that the client with this run-wide number belongs to.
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

    /// The client id under which the broker stores the session: `id`, prefixed with the tenant's name if the run has tenants.
    pub(crate) fn stored_id(self, client: u16, id: String) -> String {
        if self.0 == 0 { id } else { format!("{}/{id}", name(self.of(client))) }
    }
}

/// The name of a tenant.
pub(crate) fn name(tenant: u16) -> String {
    format!("tenant-{tenant}")
}

//! Admin operations on tenants. A change is answered only after all nodes have applied it and closed the connections whose access it
//! revokes.

use super::prelude::*;
use crate::grammar;

operations! {
    ListTenants => Tenants: route(GET, "/tenants", Reads);
    GetTenant => Tenant: route(GET, "/tenants/{name}", Reads).within(ALL_TIMEOUT).refuses(404);
    TenantTrafficHere => TenantTraffic: between_nodes("tenantTrafficHere", Reads);

    @planned
    AddTenant => ChangedTenant: route(POST, "/tenants", Harmless).takes_back::<Tenant>().within(WITHDRAWAL_TIMEOUT).gives(201, "The tenant is added").refuses(409);
    ChangeTenant => ChangedTenant: of_one(route(PATCH, "/tenants/{name}", Costly).takes_back::<Tenant>());
    RemoveTenant => RemovedTenant: of_one(route(DELETE, "/tenants/{name}", Costly))
        .consent(|it: &Self| Consent { force: it.force, dry_run: false });
    DisableTenant => ChangedTenant: of_one(route(POST, "/tenants/{name}/disable", Urgent));
    EnableTenant => ChangedTenant: of_one(route(POST, "/tenants/{name}/enable", Harmless));
}

fn of_one<Q, A>(row: crate::row::Row<Q, A>) -> crate::row::Row<Q, A> {
    row.within(WITHDRAWAL_TIMEOUT).refuses(404).refuses(409)
}

/// Tenants, by name
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListTenants {
    /// Only tenants with this text in their name or their note, ignoring case
    pub search: String,
    /// `next` of the page before
    pub from: String,
    /// Most tenants on the page; 1,000 at most
    pub limit: u32,
    /// List only one page, starting with the tenants that are closest to a quota or use the most resources
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fullest: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Tenants {
    pub tenants: Vec<Tenant>,
    /// All tenants of the cluster
    pub total: u64,
    /// `from` of the next page; null: this is the last
    pub next: Option<String>,
}

/// A customer whose clients see a broker of their own
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Tenant {
    pub name: String,
    #[schemars(extend("enum" = ["enabled", "disabled", "removing"]))]
    pub state: String,
    pub note: String,
    /// RFC 3339
    pub added: String,
    pub connections: QuotaUse,
    pub sessions: QuotaUse,
    pub stored_bytes: QuotaUse,
    pub retained_messages: QuotaUse,
    pub retained_bytes: QuotaUse,
    /// The quota on each node; null: none
    pub publishes_per_second: Option<u64>,
    #[serde(default)]
    pub subscriptions: QuotaUse,
    /// The quota on each node; null: none
    #[serde(default)]
    pub qos0_bytes: Option<u64>,
    /// In the queues of links that take only this tenant's topics. Those have limits of their own
    #[serde(default)]
    pub link_bytes: u64,
    /// In queues and streams, and delayed
    pub stored_messages: u64,
    pub users: u64,
    pub streams: u64,
    pub queues: u64,
    /// The sum over the nodes that answer. Only the request for one tenant has it
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "TenantTraffic")]
    pub traffic: Option<TenantTraffic>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct QuotaUse {
    pub used: u64,
    /// null: no limit
    pub quota: Option<u64>,
}

/// Since the start of a node
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TenantTraffic {
    /// Messages that the tenant's clients have sent
    pub publishes: u64,
    /// Times that one had to wait for the quota
    pub slowed: u64,
    /// Of QoS 0 messages that wait for its slow clients now
    #[serde(default)]
    pub qos0_bytes: u64,
}

/// What is left out stays as it is. A quota is a number, a size such as `10 GiB` for bytes, or `unlimited`
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TenantFields {
    /// The first level of its topics, as the operator's clients see them
    pub name: String,
    /// Most connected clients
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::COUNT))]
    pub connections: Option<String>,
    /// Most sessions, connected or not
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::COUNT))]
    pub sessions: Option<String>,
    /// Most bytes in queues, streams and delayed messages
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::SIZE))]
    pub stored_bytes: Option<String>,
    /// Most retained messages
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::COUNT))]
    pub retained_messages: Option<String>,
    /// Most bytes of retained messages
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::SIZE))]
    pub retained_bytes: Option<String>,
    /// Most messages that its clients publish through one node in a second
    #[serde(deserialize_with = "text")]
    #[schemars(pattern(grammar::COUNT))]
    pub publishes_per_second: Option<String>,
    /// Most subscriptions of all its sessions
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::COUNT))]
    pub subscriptions: Option<String>,
    /// Most bytes of QoS 0 messages that wait for its slow clients on one node
    #[serde(deserialize_with = "text", skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(grammar::SIZE))]
    pub qos0_bytes: Option<String>,
    pub note: Option<String>,
    pub disabled: Option<bool>,
}

/// Add a tenant. No existing client id, subscription or stored topic may begin with the tenant's name
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddTenant {
    pub body: TenantFields,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangedTenant {
    pub tenant: Tenant,
    pub warnings: Vec<String>,
}

/// One tenant, with its use of each quota
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct GetTenant {
    pub name: String,
}

/// Change a tenant's quotas or its note
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ChangeTenant {
    pub name: String,
    pub body: TenantFields,
}

/// Remove a tenant with its users, tokens, sessions, streams, queues and messages
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemoveTenant {
    pub name: String,
    /// Remove the tenant even if it is not empty
    #[serde(default)]
    pub force: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemovedTenant {
    /// What it had, such as `3 sessions`
    pub deleted: Vec<String>,
    /// false: the cluster goes on deleting, and the tenant has the state `removing` until then
    pub finished: bool,
    /// Whether each node then erases its messages from its disk, which `GET /erasure` follows. It is false only during an upgrade
    #[serde(default)]
    pub erases: bool,
}

/// Refuse a tenant's clients, and close their connections. Its data stays
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct DisableTenant {
    pub name: String,
}

/// Enable a disabled tenant, so that its clients can connect again
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct EnableTenant {
    pub name: String,
}

/// What a tenant's clients have published through this node
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TenantTrafficHere {
    pub name: String,
}

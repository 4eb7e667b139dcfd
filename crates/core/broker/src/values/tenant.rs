//! Tenants: customers whose clients each see a broker of their own (invariant 37).
//!
//! A connection prefixes every topic, filter and client id with the tenant's name (`tenant/namespace.rs`), and the state holds only the
//! prefixed names. So routing is unaware of tenants. These files do what a prefix cannot:
//!
//! | file | job |
//! | --- | --- |
//! | `stores/registry/tenants.rs` | lists the tenants, and finds the tenant that owns a name |
//! | `commands/registry/tenants.rs`, `commands/registry/tenant_removal.rs` | add, change and remove a tenant |
//! | `gate/tenants.rs`, `values/tenant/link_tenants.rs` | keep clients without a tenant, and links, out of the tenants' topics |
//! | `values/tenant/sums.rs`, `inspect/tenant_usage.rs` | track what each tenant uses, for its quotas |
//! | `values/tenant/id_mask.rs` | masks message ids, which would reveal the traffic of other tenants |

pub(crate) mod id_mask;
pub(crate) mod link_tenants;
pub(crate) mod namespace;
pub(crate) mod sums;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::num::NonZeroU32;

use crate::values::digest::DigestHasher;
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::Timestamp;

/// The id of a tenant. Ids are never reused, so a new tenant inherits nothing from a removed tenant with the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TenantId(pub NonZeroU32);

/// A customer with a separate namespace of topics and client ids, and with its own quotas.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Tenant {
    /// The tenant's id.
    pub id: TenantId,
    /// The tenant's name, which is also the prefix of its stored topics and client ids.
    pub name: Box<str>,
    /// Whether the tenant's clients may connect.
    pub state: TenantState,
    /// The tenant's limits. A quota without an entry is unlimited.
    pub quotas: BTreeMap<Quota, u64>,
    /// A free-form note from the operator.
    pub note: Box<str>,
    /// The date on which the tenant was added.
    pub added: Timestamp,
}

/// Whether a tenant's clients may connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TenantState {
    /// The tenant's clients may connect.
    Enabled,
    /// The tenant's clients are rejected, but its data is kept.
    Disabled,
    /// The tenant's clients are rejected, and its data is being deleted.
    Removing,
}

/// A resource that can be limited per tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Quota {
    /// Connected clients.
    Connections,
    /// Sessions, connected or not.
    Sessions,
    /// Bytes in queues, streams and delayed messages.
    StoredBytes,
    /// Retained messages.
    RetainedMessages,
    /// Bytes of retained messages.
    RetainedBytes,
    /// Messages per second that the tenant's clients publish through one node. Each node enforces this quota locally.
    PublishesPerSecond,
    /// Subscriptions of all sessions.
    Subscriptions,
    /// Bytes of QoS 0 messages that wait for the tenant's slow clients on one node. Each node enforces this quota locally.
    Qos0Bytes,
}

impl TenantId {
    /// Adds a tenant id to the state digest. `None` adds nothing, so that older releases compute the same digest.
    pub(crate) fn add_to_digest(id: Option<Self>, hasher: DigestHasher) -> DigestHasher {
        match id {
            Some(id) => hasher.flag(true).word(id.0.get().into()),
            None => hasher,
        }
    }
}

impl Tenant {
    /// Returns the namespace that adds and strips this tenant's prefix.
    #[must_use]
    pub fn namespace(&self) -> Namespace<'_> {
        Namespace(&self.name)
    }

    /// The tenant's limit for `quota`. `None` means unlimited.
    #[must_use]
    pub fn quota(&self, quota: Quota) -> Option<u64> {
        self.quotas.get(&quota).copied()
    }

    pub(crate) fn add_to_digest(&self, mut hasher: DigestHasher) -> DigestHasher {
        let Self { id, name, state, quotas, note, added } = self;
        hasher = TenantId::add_to_digest(Some(*id), hasher);
        hasher =
            hasher.bytes(name.as_bytes()).bytes(state.name().as_bytes()).bytes(note.as_bytes()).word(added.0);
        for (quota, max) in quotas {
            hasher = hasher.bytes(quota.name().as_bytes()).word(*max);
        }
        hasher
    }
}

impl TenantState {
    /// All states, in the order of their numbers on disk.
    pub const ALL: [Self; 3] = [Self::Enabled, Self::Disabled, Self::Removing];

    /// The state's name for operators.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Enabled => "enabled",
            Self::Disabled => "disabled",
            Self::Removing => "removing",
        }
    }
}

impl Quota {
    /// All quotas, in the order of their numbers on disk.
    pub const ALL: [Self; 8] = [
        Self::Connections,
        Self::Sessions,
        Self::StoredBytes,
        Self::RetainedMessages,
        Self::RetainedBytes,
        Self::PublishesPerSecond,
        Self::Subscriptions,
        Self::Qos0Bytes,
    ];

    /// Whether the quota counts bytes.
    #[must_use]
    pub fn is_in_bytes(self) -> bool {
        matches!(self, Self::StoredBytes | Self::RetainedBytes | Self::Qos0Bytes)
    }

    /// The quota's name in JSON and in the metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Sessions => "sessions",
            Self::StoredBytes => "stored_bytes",
            Self::RetainedMessages => "retained_messages",
            Self::RetainedBytes => "retained_bytes",
            Self::PublishesPerSecond => "publishes_per_second",
            Self::Subscriptions => "subscriptions",
            Self::Qos0Bytes => "qos0_bytes",
        }
    }
}

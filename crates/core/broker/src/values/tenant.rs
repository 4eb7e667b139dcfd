//! Tenants: customers whose clients each see a broker of their own (invariant 37).
//!
//! A connection puts the tenant's name before every topic, filter and client id (`namespace.rs`), and the state has only these longer names.
//! So routing knows nothing of tenants, and the operator's clients see all of them. The state adds what a prefix cannot do:
//!
//! | file | job |
//! | --- | --- |
//! | `table.rs` | which tenants exist, and whose a name is |
//! | `change.rs`, `removal.rs` | add, change and remove one |
//! | `sums.rs`, `usage.rs` | what each one uses, for its quotas |
//! | `id_mask.rs` | message ids that say nothing about the traffic of others |

pub(crate) mod id_mask;
pub(crate) mod namespace;
pub(crate) mod sums;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::num::NonZeroU32;

use crate::values::digest::DigestHasher;
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::Timestamp;

/// The number of a tenant. It is never used again, so a new tenant with an old name inherits nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TenantId(pub NonZeroU32);

/// One tenant.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Tenant {
    /// The tenant's number.
    pub id: TenantId,
    /// The first level of its topics and client ids.
    pub name: Box<str>,
    /// Whether its clients may connect.
    pub state: TenantState,
    /// A quota that is missing sets no limit.
    pub quotas: BTreeMap<Quota, u64>,
    /// Text of the operator.
    pub note: Box<str>,
    /// The date on which it was added.
    pub added: Timestamp,
}

/// Whether a tenant's clients may connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TenantState {
    /// They may.
    Enabled,
    /// They are refused, and their data stays.
    Disabled,
    /// They are refused, and their data is being deleted.
    Removing,
}

/// Something of which a tenant may have only so much.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Quota {
    /// Connected clients.
    Connections,
    /// Sessions, connected or not.
    Sessions,
    /// Bytes in queues, streams and delayed messages. A message counts once for each receiver.
    StoredBytes,
    /// Retained messages.
    RetainedMessages,
    /// Bytes of retained messages.
    RetainedBytes,
    /// Messages that its clients publish through one node in a second. The nodes enforce this one.
    PublishesPerSecond,
}

impl TenantId {
    /// Adds nothing without a tenant, so that older releases get the same digest.
    pub(crate) fn mix(id: Option<Self>, mixer: DigestHasher) -> DigestHasher {
        id.map_or(mixer, |id| mixer.flag(true).word(id.0.get().into()))
    }
}

impl Tenant {
    /// The translation of its names.
    #[must_use]
    pub fn namespace(&self) -> Namespace<'_> {
        Namespace(&self.name)
    }

    /// The limit, if it has one.
    #[must_use]
    pub fn quota(&self, quota: Quota) -> Option<u64> {
        self.quotas.get(&quota).copied()
    }

    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        let texts = [&*self.name, self.state.name(), &self.note].map(str::as_bytes);
        let mixer = texts.into_iter().fold(TenantId::mix(Some(self.id), mixer), DigestHasher::bytes);
        let quotas = self.quotas.iter();
        quotas.fold(mixer.word(self.added.0), |mixer, (quota, most)| {
            mixer.bytes(quota.name().as_bytes()).word(*most)
        })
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
    pub const ALL: [Self; 6] = [
        Self::Connections,
        Self::Sessions,
        Self::StoredBytes,
        Self::RetainedMessages,
        Self::RetainedBytes,
        Self::PublishesPerSecond,
    ];

    /// Whether the quota counts bytes.
    #[must_use]
    pub fn is_in_bytes(self) -> bool {
        matches!(self, Self::StoredBytes | Self::RetainedBytes)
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
        }
    }
}

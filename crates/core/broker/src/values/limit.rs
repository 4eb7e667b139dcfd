//! The limits that `apply` enforces, by name, and how often each was reached.

/// The number of variants of `Limit`.
const COUNT: usize = 16;

/// How many variants `Limit` had in cluster version 3. That stored format is fixed, so the counters of newer limits are stored separately.
const OLD_COUNT: usize = 11;

/// A limit that `apply` enforces. Most of the values are configured in [`Settings`](crate::values::settings::Settings).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Limit {
    /// Sessions of the cluster.
    Sessions,
    /// Sessions of one user.
    UserSessions,
    /// Connections of one user.
    UserConnections,
    /// Subscriptions of one session, or their bytes.
    Subscriptions,
    /// Shared subscriptions of one session.
    SharedSubscriptions,
    /// The queue of one session.
    SessionQueue,
    /// The queue of one shared subscription.
    SharedQueue,
    /// The queues of all sessions of one user.
    UserQueue,
    /// Retained messages of the cluster.
    Retained,
    /// Retained messages that one user has published.
    UserRetained,
    /// A node is short of disk space, so commands that would grow the state are rejected.
    DiskReserve,
    /// The disk space that all queues together may use.
    BacklogBudget,
    /// Sessions of one tenant.
    TenantSessions,
    /// Connections of one tenant.
    TenantConnections,
    /// The queues, streams and delayed messages of one tenant.
    TenantStorage,
    /// Retained messages of one tenant.
    TenantRetained,
}

impl Limit {
    /// All limits, in the order in which their counts are stored.
    pub const ALL: [Self; COUNT] = [
        Self::Sessions,
        Self::UserSessions,
        Self::UserConnections,
        Self::Subscriptions,
        Self::SharedSubscriptions,
        Self::SessionQueue,
        Self::SharedQueue,
        Self::UserQueue,
        Self::Retained,
        Self::UserRetained,
        Self::DiskReserve,
        Self::BacklogBudget,
        Self::TenantSessions,
        Self::TenantConnections,
        Self::TenantStorage,
        Self::TenantRetained,
    ];

    /// Whether this limit covers the total storage of sessions, streams and all other queues. At such a limit, messages are evicted from
    /// the largest of them.
    pub(crate) fn is_shared_budget(self) -> bool {
        matches!(self, Self::BacklogBudget | Self::TenantStorage)
    }

    /// The limit's label in the metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sessions => "sessions",
            Self::UserSessions => "user_sessions",
            Self::UserConnections => "user_connections",
            Self::Subscriptions => "subscriptions",
            Self::SharedSubscriptions => "shared_subscriptions",
            Self::SessionQueue => "session_queue",
            Self::SharedQueue => "shared_queue",
            Self::UserQueue => "user_queue",
            Self::Retained => "retained",
            Self::UserRetained => "user_retained",
            Self::DiskReserve => "disk_reserve",
            Self::BacklogBudget => "backlog_budget",
            Self::TenantSessions => "tenant_sessions",
            Self::TenantConnections => "tenant_connections",
            Self::TenantStorage => "tenant_storage",
            Self::TenantRetained => "tenant_retained",
        }
    }
}

/// How often each limit has been reached since the cluster was formed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct LimitCounts([u64; COUNT]);

impl LimitCounts {
    /// Iterates over all limits, each with the number of times it was reached.
    pub fn iter(self) -> impl Iterator<Item = (Limit, u64)> {
        Limit::ALL.into_iter().zip(self.0)
    }

    /// How often each limit of cluster version 3 was reached, in the order of [`Limit::ALL`]. The stored format keeps these apart from
    /// newer limits.
    #[must_use]
    pub fn values(self) -> [u64; OLD_COUNT] {
        core::array::from_fn(|at| self.0[at])
    }

    /// How often the disk limit of all queues ([`Limit::BacklogBudget`]) was reached. It is stored apart from the counters of older limits.
    #[must_use]
    pub fn of_budget(self) -> u64 {
        self.0[OLD_COUNT]
    }

    /// Rebuilds the counters when a state is loaded: those of the older limits ([`values`](Self::values)), and that of the queues' disk
    /// limit ([`of_budget`](Self::of_budget)).
    #[must_use]
    pub fn from_values(values: [u64; OLD_COUNT], of_budget: u64) -> Self {
        let mut all = values.into_iter().chain([of_budget]);
        Self(core::array::from_fn(|_| all.next().unwrap_or(0)))
    }

    /// How often each tenant limit was reached. These counters are stored apart from those of older limits.
    #[must_use]
    pub fn of_tenants(&self) -> &[u64] {
        &self.0[OLD_COUNT + 1..]
    }

    /// Mutable access to the counts of the tenant limits, for loading a stored state.
    pub fn of_tenants_mut(&mut self) -> &mut [u64] {
        &mut self.0[OLD_COUNT + 1..]
    }

    pub(crate) fn count(&mut self, limit: Limit) {
        let counts = Limit::ALL.iter().zip(&mut self.0);
        for (_, count) in counts.filter(|(one, _)| **one == limit) {
            *count += 1;
        }
    }
}

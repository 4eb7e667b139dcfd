//! What is new since the last release. To read today's rules, take every `has(Capability::…)` and `is_in` as true.
//!
//! Each new command, new effect of `apply`, fix of a released bug, and new field of a command or row is a [`Capability`]. A capability is
//! used only once the cluster has reached its version, because nodes of the last release must apply an entry in the same way. After a
//! release, these become old rules (`old_rule.rs`).

/// Defines `Capability`. The number before each variant is the cluster version that introduced it.
macro_rules! capabilities {
    ($($(#[$doc:meta])* $cluster_version:literal $name:ident,)*) => {
        /// A feature or change of behaviour that applies only from a certain cluster version on.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Capability {
            $($(#[$doc])* $name,)*
        }

        impl Capability {
            /// The first cluster version with this capability.
            #[must_use]
            #[inline]
            pub const fn first_version(self) -> u16 {
                match self {
                    $(Self::$name => $cluster_version,)*
                }
            }
        }
    };
}

capabilities! {
    /// Nothing drops unless a rule says so: streams and the retained store always make publishers wait, links and work queues do unless
    /// they have a rule of their own, and `refuse` is `keep`. The upgrade migrates the settings and rules (`commands/migration.rs`).
    9 KeepsByDefault,
    /// A publisher of any MQTT version waits in line for room, and is called when there is some. Wills and other stored messages pass the
    /// limits. No user takes the last of the budget, and room is kept for streams. A clean session that stops others is closed.
    9 WaitingLine,
    /// No default destroys a message or opens a topic. What is acknowledged and cannot be delivered becomes a dead letter, no user ends
    /// another's session, and a client without a tenant needs a right to reach the tenants.
    9 SafeDefaults,
    /// A node refuses a peer's call that does not say which node it is meant for.
    9 NamedCallees,
    /// A session knows since when its client is connected or offline. Operators can withdraw its messages, change its subscriptions, and
    /// limit its rate.
    9 DeviceControl,
    /// Messages can be purged from a stream. After that, and after the removal of a tenant, each node erases deleted messages from its disk.
    9 Erasure,
}

impl Capability {
    /// Whether a cluster with this cluster version has the capability.
    #[must_use]
    #[inline]
    pub const fn is_in(self, cluster_version: u16) -> bool {
        cluster_version >= self.first_version()
    }
}

//! The single changes of a migration, and the sentence that tells an operator of each.

use alloc::vec::Vec;
use core::fmt;

use crate::values::receiver::{Receiver, RuleHolder, link_name_from_client_id};
use crate::values::settings::WhenQueueFull;

/// One thing that the upgrade to cluster version 9 changes, or makes explicit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MigrationChange {
    /// A limit that the cluster had inherited from before 0.4.0 is lifted.
    Lifted {
        /// The limit's setting.
        key: &'static str,
    },
    /// A cluster from before 0.4.0 gets a disk budget.
    Budget {
        /// The new value of `backlog_disk_percent`.
        percent: u64,
    },
    /// The cluster's rule becomes `keep`.
    Keeps {
        /// The rule that it had.
        before: WhenQueueFull,
    },
    /// The cluster's rule is `drop-newest`, because of limits that an operator has set.
    StillDrops {
        /// The settings of those limits.
        limits: Vec<&'static str>,
    },
    /// Streams and the retained store begin to make publishers wait.
    StoresWait,
    /// Clients without a tenant, and links, go on reaching the cluster's tenants without that right.
    TenantsStayOpen,
    /// The messages in flight to a client begin to adapt to its speed.
    WindowFollowsReader,
    /// MQTT clients get idempotency keys.
    KeysAreOn,
    /// A Clean Start no longer ends the session of another user.
    SessionsAreProtected,
    /// A user, session, link or work queue gets a rule of its own.
    Rule {
        /// Whose rule it is.
        holder: RuleHolder,
        /// What its queue does at a limit.
        when_full: WhenQueueFull,
        /// Why it gets that rule.
        reason: RuleReason,
    },
}

/// Why the migration gives a queue a rule of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleReason {
    /// It dropped at a limit that an operator has set.
    Limit,
    /// It is exempt from the limits because of which the cluster's rule drops.
    NoLimit,
    /// It had that rule from `when_link_queue_full`.
    Links,
    /// It had the rule `refuse`.
    Refused,
}

impl fmt::Display for MigrationChange {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lifted { key } => write!(out, "{key} is unlimited; it had the default from before 0.4.0"),
            Self::Budget { percent } => {
                write!(out, "backlog_disk_percent is {percent}; it had the default from before 0.4.0")
            }
            Self::Keeps { before } => write!(
                out,
                "when_queue_full is keep, so publishers wait for a full queue; it was {}",
                if *before == WhenQueueFull::Drop { "the old default drop" } else { before.name() }
            ),
            Self::StillDrops { limits } => write!(
                out,
                "when_queue_full is drop-newest, so that full queues go on dropping at {}; to make publishers wait, run quartet \
                 settings set when_queue_full=keep",
                limits.join(" and ")
            ),
            Self::StoresWait => {
                out.write_str("streams and retained messages make publishers wait when they have no room")
            }
            Self::TenantsStayOpen => out.write_str(
                "open_tenants is true, so that clients without a tenant and links go on reaching all tenants; give that right to those \
                 that quartet status names, then run quartet settings set open_tenants=false",
            ),
            Self::WindowFollowsReader => out.write_str(
                "from its next connection on, a client gets no more messages at a time than it has recently handled",
            ),
            Self::KeysAreOn => out.write_str(
                "MQTT clients have idempotency keys: a message to $once/KEY/TOPIC is published on TOPIC, and one that repeats that KEY \
                 or the user property idempotency-key is not published again",
            ),
            Self::SessionsAreProtected => out.write_str(
                "a client is refused if another user has a session with its client id; to hand an id over, run quartet user change \
                 NAME --client-id ID",
            ),
            Self::Rule { holder, when_full, reason } => {
                write_holder(holder, out)?;
                let why = match reason {
                    RuleReason::Limit => "so that it goes on dropping at its limit",
                    RuleReason::NoLimit => "because it has no limit",
                    RuleReason::Links => "which it had from when_link_queue_full",
                    RuleReason::Refused => "in place of refuse",
                };
                write!(out, " has the rule {}, {why}", when_full.name())
            }
        }
    }
}

fn write_holder(holder: &RuleHolder, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    match holder {
        RuleHolder::User(name) => write!(out, "the user {:?}", name.as_str()),
        RuleHolder::Session(client_id) => match link_name_from_client_id(client_id.as_str()) {
            Some(link) => {
                let Receiver { kind, name } = Receiver::from_suffixed_name(link);
                write!(out, "the {} {:?}", kind.name(), name.as_str())
            }
            None => write!(out, "the session {:?}", client_id.as_str()),
        },
    }
}

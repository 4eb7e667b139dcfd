//! The registry: who may connect, who may operate the cluster, and what operators have done.
//!
//! ```text
//!   ChangeRegistry ─► users, bans, tokens, sign-outs ─► a record in the audit trail, and its event
//!                          │
//!                          ├─► admission.rs                      a CONNECT is checked again when it is applied
//!                          └─► commands/registry/revocation.rs   connections that are no longer admitted are closed
//! ```
//! The state machine never sees a password. The client's node verifies it, and the CONNECT command only says which stored hash matched
//! ([`Login`](crate::stores::registry::admission::Login)).

pub(crate) mod admission;
pub(crate) mod annotation;
pub(crate) mod answer;
pub(crate) mod audit;
pub(crate) mod ban;
mod former_members;
pub(crate) mod network;
pub(crate) mod rows;
mod scope;
pub(crate) mod stage;
pub(crate) mod tenants;
pub(crate) mod token;
pub(crate) mod used_names;
pub(crate) mod user;
pub(crate) mod user_edit;
pub(crate) mod user_table;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use crate::stores::registry::annotation::AnnotationKey;
use crate::stores::registry::answer::Answer;
use crate::stores::registry::audit::AuditTrail;
use crate::stores::registry::ban::Bans;
use crate::stores::registry::rows::{Expiring, Journal};
use crate::stores::registry::tenants::Tenants;
use crate::stores::registry::token::{ApiToken, CookieId};
use crate::stores::registry::user_table::UserTable;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::DigestHasher;
use crate::values::timestamp::{LogIndex, Timestamp};

/// Users, tenants, bans, API tokens and the audit trail. Every change puts or deletes a row (`registry/rows.rs`).
#[derive(Clone, Debug, Default)]
pub struct Registry {
    pub(crate) head: RegistryHead,
    pub(crate) users: UserTable,
    pub(crate) bans: Bans,
    pub(crate) tenants: Tenants,
    /// The hashed names of users that were removed from a tenant, with the date. A client that can still log in under such a name, for
    /// example by certificate, is rejected: without a tenant it would see the topics of all tenants.
    former_members: Expiring<u64, ()>,
    pub(crate) tokens: BTreeMap<Box<str>, ApiToken>,
    /// The cookies of web console sessions that have signed out. Each is remembered, and so rejected, until it would have expired.
    pub(crate) sign_outs: Expiring<CookieId, ()>,
    /// The results of operators' recent changes, by request id. Each is kept as long as its request could arrive again, so that the change
    /// is not applied twice.
    answers: Expiring<u64, Answer>,
    pub(crate) audit: AuditTrail,
    annotations: BTreeMap<AnnotationKey, Box<str>>,
    /// The hashes of recently used user names and client ids. An API token that manages only some users must not assign these names,
    /// because they belong to somebody else (`registry/used_names.rs`).
    used_names: Expiring<u64, ()>,
    journal: Journal,
}

/// The registry's flags and counters, which are stored together in one row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RegistryHead {
    /// Whether a user was ever added. From then on user names are checked, so that removing the last user does not admit everyone.
    pub has_had_users: bool,
    /// The log index at which a user with sessions last had its ACL groups changed, or the ACL its tenants. Nodes watch it to notice that
    /// clients' rights have changed.
    pub regrouped_at: LogIndex,
    /// The running scan for connections whose access was revoked. `None` if no scan is running.
    pub sweep: Option<Sweep>,
    /// How many tenants were ever added.
    pub tenants_added: u32,
    /// How often the nodes were asked to erase all deleted messages from their disks.
    pub erasures: u32,
    /// The date from which sessions record when their clients come and go. A client without such a record has done neither since.
    pub visits_since: Timestamp,
}

/// The progress of a scan over all connections after users or bans have changed. The scan closes connections that have lost their access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sweep {
    /// The next connection to check.
    pub next: ConnectionId,
    /// The log index of the earliest change to users or bans for which this scan closes connections.
    pub since: LogIndex,
    /// The log index of the first change to users or bans since this scan began, if any. The connections that were already checked then
    /// need another scan.
    pub again: Option<LogIndex>,
}

impl Registry {
    /// The users.
    #[must_use]
    pub fn users(&self) -> &UserTable {
        &self.users
    }

    /// The tenants.
    #[must_use]
    pub fn tenants(&self) -> &Tenants {
        &self.tenants
    }

    /// The bans.
    #[must_use]
    pub fn bans(&self) -> &Bans {
        &self.bans
    }

    /// The tokens of the API, by name.
    pub fn tokens(&self) -> impl ExactSizeIterator<Item = &ApiToken> {
        self.tokens.values()
    }

    /// Whether the web console session with this cookie has signed out, so that the cookie must be rejected.
    #[must_use]
    pub fn is_signed_out(&self, cookie: CookieId) -> bool {
        self.sign_outs.get(cookie).is_some()
    }

    /// The result of the change request with this id. `None` if it is not applied yet, or its result has expired.
    #[must_use]
    pub fn answer(&self, request: u64) -> Option<Answer> {
        self.answers.get(request).map(|(_, answer)| *answer)
    }

    /// The audit trail of operators' changes.
    #[must_use]
    pub fn audit(&self) -> &AuditTrail {
        &self.audit
    }

    /// The registry's flags and counters.
    #[must_use]
    pub fn head(&self) -> RegistryHead {
        self.head
    }

    /// Asks each node to erase from its disk all that is deleted by now.
    pub(crate) fn request_erasure(&mut self) {
        self.set_head(RegistryHead { erasures: self.head.erasures.saturating_add(1), ..self.head });
    }

    /// When the next user, secret or ban expires, so that the leader can append a log entry then. Other expiring data is not urgent: any
    /// later log entry may delete it.
    pub(crate) fn next_deadline(&self) -> Option<Timestamp> {
        let user = self.users.first_deadline().map(|(at, _)| at);
        user.into_iter().chain(self.bans.first_deadline().map(|(at, _)| at)).min()
    }
}

impl PartialEq for Registry {
    fn eq(&self, other: &Self) -> bool {
        self.rows().eq(other.rows())
    }
}

impl Sweep {
    pub(crate) fn add_to_digest(self, mixer: DigestHasher) -> DigestHasher {
        let Self { next, since, again } = self;
        let mixer = mixer.word(next.node.0).word(next.boot.0).word(next.serial);
        mixer.word(since.0).optional(again.map(|index| index.0))
    }
}

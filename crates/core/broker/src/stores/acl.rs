//! The ACL in force, and every question that commands ask it.
//!
//! The cluster has one list. It is part of the replicated state and changed only by [`LoadAccess`](crate::commands::cluster::LoadAccess), so it holds
//! for every later command of the log, on all nodes:
//!
//! ```text
//!   CONNECT with a will ──► may it publish there?            else 0x87, and the session is unchanged
//!   PUBLISH ──► may it publish there?                        else 0x87, unless the identifier is held
//!   SUBSCRIBE ──► may it receive any topic of the filter?    else 0x87; a shared one and a worker need all topics
//!   a due will ──► may it still publish there?               else it is dropped
//!   each delivery, retained ones too ──► may it receive?     else the session does not get it
//! ```
//! Subscriptions survive a list that denies them, but deliver nothing. A client that resumes its session does not subscribe
//! again: if a list that was wrong for a minute removed subscriptions, it would silence devices for good.
//!
//! The core knows only the handle of a queued message, not its topic. Messages before [`checked_from`](AccessState::checked_from) were
//! published under an earlier list. The front end checks each of them before sending it, and withdraws a denied one through the log
//! ([`AckKind::Withheld`](crate::values::ack::AckKind::Withheld)).
//!
//! Two settings leave out the checks at CONNECT and SUBSCRIBE, as Mosquitto does: `when_will_denied` and `when_subscription_denied`.
//!
//! A change of a user's groups counts like a new list.
//!
//! Without a list everything is allowed.
//!
//! A connection's [`Grants`] are a second list. Whatever a client does or gets needs both.

pub(crate) mod client_rights;
pub(crate) mod grants;
pub(crate) mod history;
pub(crate) mod stored_rights;

use quartet_acl::{AccessList, Subject, Substitution};
use quartet_packet::sparkplug::tenant_births_behind;
use quartet_packet::{Topic, TopicFilter, Utf8String};

use crate::stores::acl::client_rights::ClientRights;
use crate::stores::acl::grants::Grants;
use crate::stores::acl::history::AccessHistory;
use crate::stores::acl::stored_rights::{StoredRights, subject_of};
use crate::stores::cluster::ClusterState;
use crate::stores::registry::Registry;
use crate::stores::registry::tenants::Tenants;
use crate::stores::registry::user_table::UserTable;
use crate::values::capability::Capability;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;
use crate::values::principal::Principal;
use crate::values::receiver::{GroupId, ReceiverKind};
use crate::values::tenant::TenantId;
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::LogIndex;

/// Steps that the filters of one entry may cost together, about ten milliseconds. Further filters are granted unchecked, since each
/// delivery is checked anyway.
pub(crate) const FILTER_STEPS: usize = 100_000;

/// What `%u` and `%c` stand for while this cluster version is in force.
#[must_use]
pub fn substitution_in(cluster_version: u16) -> Substitution {
    if Capability::NamesAsText.is_in(cluster_version) {
        Substitution::Text
    } else {
        Substitution::WholeLevels
    }
}

/// The ACL in force, and since when.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessState {
    /// The list. If empty, everything is allowed.
    pub list: AccessList,
    /// The entry that loaded the ACL; 0 if none was ever loaded.
    pub loaded_at: LogIndex,
    /// Messages from here on were matched under this list. Earlier ones are checked before they are sent.
    pub checked_from: MessageHandle,
    /// [Digest](crate::values::digest::text_digest) of the last list that came from a node's file: a file counts only when it has changed.
    pub file: Option<u64>,
    /// The earlier ACLs.
    pub history: AccessHistory,
}

/// The ACL as a part of the state.
#[derive(Clone, Debug)]
pub(crate) struct Acl {
    pub(crate) access: AccessState,
    /// Hash of the ACL's text.
    pub(crate) access_text: u64,
    /// Whether the ACL still has to be written to its row.
    pub(crate) access_changed: bool,
    /// The first group that has not been checked since the ACL changed.
    pub(crate) recheck_from: Option<GroupId>,
}

impl AccessState {
    /// The ACL's hash in the digest of the state; `text` is the hash of the list's text.
    pub(crate) fn element(&self, text: u64) -> u64 {
        self.history
            .mix(DigestHasher::new(DigestKind::Access))
            .word(text)
            .word(self.loaded_at.0)
            .word(self.checked_from.0)
            .optional(self.file)
            .finish()
    }

    /// Whether a message must be checked before it is sent, since it was published under an earlier list.
    #[must_use]
    pub fn needs_check(&self, handle: MessageHandle) -> bool {
        handle < self.checked_from && self.list.is_loaded()
    }
}

/// The ACL with the groups of the users.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rights<'a> {
    pub(crate) list: &'a AccessList,
    pub(crate) users: &'a UserTable,
    pub(crate) tenants: &'a Tenants,
    pub(crate) cluster_version: u16,
    /// Whether the cluster makes Sparkplug certificates, and members of a group need the right to their births.
    has_certificates: bool,
    /// A hash that changes with all of the above.
    pub(crate) version: u64,
}

impl<'a> Rights<'a> {
    pub(crate) fn publishes(self, client: ClientIdentity<'a>, topic: &Topic) -> bool {
        client.namespace().is_none_or(|namespace| namespace.contains(topic))
            && self.allow(client, |rights| rights.publish(topic).allowed)
    }

    /// Whether a tenant's filter reaches beyond the tenant, or another client would join a tenant's shared subscription.
    pub(crate) fn crosses_tenants(self, client: ClientIdentity<'a>, filter: &TopicFilter) -> bool {
        match client.namespace() {
            Some(namespace) => namespace.seen_filter(filter).is_none(),
            None => self.tenants.of_share(filter).is_some(),
        }
    }

    pub(crate) fn receives(self, client: ClientIdentity<'a>, topic: &Topic) -> bool {
        self.allow(client, |rights| rights.receive(topic).allowed)
    }

    /// Whether no rule denies a client the stream with this name.
    pub(crate) fn reads(self, client: ClientIdentity<'a>, stream: &str) -> bool {
        self.allow(client, |rights| rights.reads_stream(stream))
    }

    /// Whether a client may take messages of this shared subscription in place of its other consumers.
    pub(crate) fn shares(self, client: ClientIdentity<'a>, filter: &TopicFilter) -> bool {
        self.allow(client, |rights| rights.share(filter).allowed) && self.reads_births(client, filter)
    }

    /// Whether a member may read all births behind the certificates of its group. Else the gate out would withhold a certificate, and
    /// the group would choose the same member again.
    pub(crate) fn reads_births(self, client: ClientIdentity<'a>, filter: &TopicFilter) -> bool {
        let of_tenants =
            || tenant_births_behind(filter).filter(|_| client.tenant.is_none() && !self.tenants.is_empty());
        !self.has_certificates
            || self.allow(client, |rights| {
                rights.reads_births(filter)
                    && of_tenants().all(|births| rights.0.receive_all(&births).allowed)
            })
    }

    /// Whether a client may take the jobs of a work queue. Before cluster version 5 it did not need all of its topics.
    pub(crate) fn works(
        self,
        client: ClientIdentity<'a>,
        queue: &str,
        filter: &TopicFilter,
        needs_all: bool,
    ) -> bool {
        self.allow(client, |rights| match needs_all {
            true => rights.work(queue, filter).allowed,
            false => rights.subscribe(filter, None).allowed,
        })
    }

    /// Whether the ACL or a token can deny this client anything.
    #[inline]
    pub(crate) fn limits(self, client: ClientIdentity<'a>) -> bool {
        self.list.is_loaded() || client.grants.is_some()
    }

    /// Asks the ACL, and the client's grants.
    #[inline]
    fn allow(self, client: ClientIdentity<'a>, allows: impl Fn(StoredRights<'a>) -> bool) -> bool {
        let of_grants = |grants: &'a Grants| ClientRights {
            list: &grants.list,
            subject: self.subject(client),
            cluster_version: self.cluster_version,
        };
        self.of(client).is_none_or(&allows)
            && client.grants.map(of_grants).map(StoredRights).is_none_or(&allows)
    }

    /// `None` if no ACL applies.
    pub(crate) fn of(self, client: ClientIdentity<'a>) -> Option<StoredRights<'a>> {
        (self.list.is_loaded() && client.kind.is_of_clients()).then(|| {
            StoredRights(ClientRights {
                list: self.list,
                subject: self.subject(client),
                cluster_version: self.cluster_version,
            })
        })
    }

    fn subject(self, client: ClientIdentity<'a>) -> Subject<'a> {
        let subject = subject_of(&client.principal.0, client.client_id, client.tenant);
        if self.list.has_groups() { subject.in_groups(self.users.groups_of(subject.user)) } else { subject }
    }
}

/// The client that the list is asked about. Made into a [`Subject`] only where there is a list, since that reads both strings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientIdentity<'a> {
    pub(crate) principal: &'a Principal,
    pub(crate) client_id: &'a Utf8String,
    pub(crate) kind: ReceiverKind,
    pub(crate) grants: Option<&'a Grants>,
    pub(crate) tenant: Option<TenantId>,
}

impl<'a> ClientIdentity<'a> {
    /// The names of the client's tenant.
    #[inline]
    pub(crate) fn namespace(self) -> Option<Namespace<'a>> {
        self.tenant.filter(|_| self.kind.is_of_clients())?;
        Some(Namespace::split_client_id(self.client_id)?.0)
    }
}

impl Acl {
    pub(crate) fn rights<'a>(&'a self, registry: &'a Registry, cluster: &ClusterState) -> Rights<'a> {
        let has_certificates = cluster.settings.sparkplug_aware && cluster.has(Capability::Grants);
        Rights {
            has_certificates,
            list: &self.access.list,
            users: &registry.users,
            tenants: &registry.tenants,
            cluster_version: cluster.cluster_version,
            version: self.access_text ^ registry.digest() ^ u64::from(has_certificates),
        }
    }
}

//! The cluster's ACL, and the authorization checks that commands make against it.
//!
//! The cluster has one ACL. It is part of the replicated state, and only [`LoadAccess`](crate::commands::cluster::LoadAccess) changes it.
//! So a new ACL applies to every later command of the log, on all nodes. These are the checks for a client:
//!
//! ```text
//!   CONNECT with a will ──► may it publish there?            else 0x87, and the session is unchanged
//!   PUBLISH ──► may it publish there?                        else 0x87, unless the identifier is held
//!   SUBSCRIBE ──► may it receive any topic of the filter?    else 0x87; a shared one and a worker need all topics
//!   a due will ──► may it still publish there?               else it becomes a dead letter
//!   each delivery, retained ones too ──► may it receive?     else the session does not get it
//! ```
//! A subscription that a new ACL denies is kept, but delivers nothing. A client that resumes its session does not subscribe again. So if
//! subscriptions were removed, an ACL that was wrong for a minute would cut devices off permanently.
//!
//! A new ACL also applies to messages that are already queued, but the state machine does not know their topics. So the subscriber's node
//! checks each message older than [`checked_from`](AccessState::checked_from) before sending it. It reports a denied message through the
//! log ([`AckKind::Withheld`](crate::values::ack::AckKind::Withheld)), which makes it a dead letter.
//!
//! Two settings leave out the checks at CONNECT and SUBSCRIBE, as Mosquitto does: `when_will_denied` and `when_subscription_denied`.
//!
//! Changing a user's groups changes its rights, so queued messages are then checked again, as after loading a new ACL.
//!
//! Without an ACL everything is allowed, except that a client without a tenant reaches no tenant's topics (`gate/tenants.rs`).
//!
//! A connection may also have [`Grants`]: a second list of rules, from its JWT or login service. Then both lists must allow an action.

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
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;
use crate::values::old_rule::OldRule;
use crate::values::principal::Principal;
use crate::values::receiver::{GroupId, ReceiverKind};
use crate::values::stream_request::StreamRequest;
use crate::values::tenant::TenantId;
use crate::values::tenant::link_tenants::LinkTenants;
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::LogIndex;

/// The maximum number of ACL matching steps for all SUBSCRIBE filters in one log entry: about ten milliseconds. Further filters are
/// granted unchecked, which is safe because each delivery is checked too.
pub(crate) const FILTER_STEPS: usize = 100_000;

/// Returns how `%u` (user name) and `%c` (client id) are substituted in ACL patterns at this cluster version.
#[must_use]
pub(crate) fn substitution_in(cluster_version: u16) -> Substitution {
    if OldRule::BeforeNamesAsText.holds_at(cluster_version) {
        Substitution::WholeLevels
    } else {
        Substitution::Text
    }
}

/// The stored part of the ACL: the current rules, when they were loaded, and earlier versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessState {
    /// The current rules. If no list is loaded, everything is allowed.
    pub list: AccessList,
    /// The index of the log entry that loaded the ACL; 0 if none was ever loaded.
    pub loaded_at: LogIndex,
    /// The first message that was routed under this ACL. Earlier messages are checked again before they are sent.
    pub checked_from: MessageHandle,
    /// The [digest](crate::values::digest::text_digest) of the last ACL that came from a node's file, if any. A file is loaded again only
    /// when it has changed.
    pub file: Option<u64>,
    /// The earlier versions of the ACL, kept so that an operator can roll back.
    pub history: AccessHistory,
}

/// The cluster's ACL, with its cached hash and the work that is still pending after it has changed.
#[derive(Clone, Debug)]
pub(crate) struct Acl {
    pub(crate) access: AccessState,
    /// Hash of the ACL's text.
    pub(crate) text_hash: u64,
    /// Whether the ACL has changed since the last checkpoint.
    pub(crate) access_changed: bool,
    /// After an ACL change, each shared subscription retries its waiting messages, because other members may now receive them. This is the
    /// next subscription to retry, or `None` if all are done.
    pub(crate) recheck_from: Option<GroupId>,
}

impl AccessState {
    /// The ACL's contribution to the hash by which replicas compare their states. `text` is the hash of the ACL's text.
    pub(crate) fn digest_part(&self, text: u64) -> u64 {
        let Self { list: _, loaded_at, checked_from, file, history } = self;
        history
            .add_to_digest(DigestHasher::new(DigestKind::Access))
            .word(text)
            .word(loaded_at.0)
            .word(checked_from.0)
            .optional(*file)
            .finish()
    }

    /// Whether a message must be authorized again before it is sent, because it was published under an earlier ACL, or has bypassed
    /// the log and so has the handle 0.
    #[must_use]
    pub fn needs_check(&self, handle: MessageHandle) -> bool {
        (handle < self.checked_from || handle == MessageHandle(0)) && self.list.restricts(false)
    }
}

impl Acl {
    /// Borrows the parts of the state that are needed to authorize clients.
    pub(crate) fn rights<'a>(&'a self, registry: &'a Registry, cluster: &ClusterState) -> Rights<'a> {
        let has_certificates = cluster.settings.sparkplug_aware && !cluster.replays(OldRule::BeforeGrants);
        Rights {
            has_certificates,
            list: &self.access.list,
            users: &registry.users,
            tenants: &registry.tenants,
            cluster_version: cluster.cluster_version,
            version: self.text_hash
                ^ registry.digest()
                ^ u64::from(has_certificates)
                ^ u64::from(self.access.list.guards_tenants()) << 1,
        }
    }
}

/// Everything needed to authorize a client: the ACL, the users with their groups, and the tenants.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rights<'a> {
    pub(crate) list: &'a AccessList,
    pub(crate) users: &'a UserTable,
    pub(crate) tenants: &'a Tenants,
    pub(crate) cluster_version: u16,
    /// Whether the broker republishes Sparkplug birth messages under `$sparkplug/certificates/`. Reading such a copy also requires the
    /// right to read the original topic.
    has_certificates: bool,
    /// A hash of the ACL, the users and the other inputs of authorization. Cached decisions are discarded when it changes.
    pub(crate) version: u64,
}

impl<'a> Rights<'a> {
    /// Whether the client may publish to this topic. A tenant's client may publish only within its tenant.
    pub(crate) fn may_publish(self, client: ClientIdentity<'a>, topic: &Topic) -> bool {
        client.namespace().is_none_or(|namespace| namespace.contains(topic))
            && self.is_open_to_link(client, topic)
            && self.allow(client, |rights| rights.publish(topic).allowed)
    }

    /// Whether the filter breaks tenant isolation: a tenant's client subscribes outside its tenant, or a client without a tenant joins a
    /// tenant's shared subscription.
    pub(crate) fn crosses_tenants(self, client: ClientIdentity<'a>, filter: &TopicFilter) -> bool {
        match client.namespace() {
            Some(namespace) => namespace.seen_filter(filter).is_none(),
            None => self.tenants.of_share(filter).is_some(),
        }
    }

    /// Whether the client may receive a message with this topic.
    pub(crate) fn may_receive(self, client: ClientIdentity<'a>, topic: &Topic) -> bool {
        self.is_open_to_link(client, topic) && self.allow(client, |rights| rights.receive(topic).allowed)
    }

    /// False if the client is a link, and lacks the right to the topic's tenant.
    #[inline]
    fn is_open_to_link(self, client: ClientIdentity<'a>, topic: &Topic) -> bool {
        client.link.is_none_or(|tenants| tenants.may_reach(self.list, topic.as_str()))
    }

    /// False if `filter` reads a tenant's stream, and the client has the right to none of that tenant's topics. Its messages would be
    /// denied anyway, but the stream's notices tell how many there are.
    pub(crate) fn may_name_stream(self, client: ClientIdentity<'a>, filter: &TopicFilter) -> bool {
        let stream = StreamRequest::parse(filter.as_str())
            .filter(|_| client.tenant.is_none() && self.list.guards_tenants());
        let Some(tenant) = stream.and_then(|stream| self.tenants.of_name(stream.name)) else { return true };
        let Ok(topics) = TopicFilter::try_from([&tenant.name, "/#"].concat().as_str()) else { return false };
        self.of(client).is_none_or(|rights| rights.subscribe(&topics, None).allowed)
    }

    /// Whether the client may read the named stream. It may, unless a rule denies that name or the stream is outside its tenant.
    pub(crate) fn may_read_stream(self, client: ClientIdentity<'a>, stream: &str) -> bool {
        self.allow(client, |rights| rights.reads_stream(stream))
    }

    /// Whether the client may receive every topic that the filter matches.
    pub(crate) fn may_receive_all(self, client: ClientIdentity<'a>, filter: &TopicFilter) -> bool {
        self.allow(client, |rights| {
            rights.with_seen_filter(filter, |seen| rights.0.receive_all(seen)).allowed
        })
    }

    /// Whether the client may be a consumer of this shared subscription.
    pub(crate) fn may_share(self, client: ClientIdentity<'a>, filter: &TopicFilter) -> bool {
        self.allow(client, |rights| rights.share(filter).allowed) && self.reads_births(client, filter)
    }

    /// The broker republishes Sparkplug birth messages under `$sparkplug/certificates/`. Returns whether the client may read the original
    /// topic of every such copy that `filter` matches.
    ///
    /// A member of a shared subscription must be allowed to read all the original topics. Otherwise a copy would be denied just before it
    /// is sent, return to the shared queue, and be assigned to the same member again.
    pub(crate) fn reads_births(self, client: ClientIdentity<'a>, filter: &TopicFilter) -> bool {
        let of_tenants =
            || tenant_births_behind(filter).filter(|_| client.tenant.is_none() && !self.tenants.is_empty());
        !self.has_certificates
            || self.allow(client, |rights| {
                rights.reads_births(filter)
                    && of_tenants().all(|births| rights.0.receive_all(&births).allowed)
            })
    }

    /// Whether the client may take the jobs of a work queue. With `needs_all` (since cluster version 5) the client must be allowed to
    /// receive every topic of `filter`.
    pub(crate) fn may_work(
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

    /// Whether any rules can restrict this client: an ACL is loaded, tenants are closed to it, or its JWT or login service limits its topics.
    #[inline]
    pub(crate) fn restricts(self, client: ClientIdentity<'a>) -> bool {
        self.list.restricts(client.tenant.is_some()) || client.grants.is_some()
    }

    /// Runs the check `allows` against the ACL, and against the topic rules from the client's credentials. Both must allow the action. A
    /// missing list allows everything.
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

    /// The client's rights under the ACL. `None` if it can deny this client nothing, or for the internal session of a bridge, stream or
    /// work queue, to which the ACL does not apply.
    pub(crate) fn of(self, client: ClientIdentity<'a>) -> Option<StoredRights<'a>> {
        (self.list.restricts(client.tenant.is_some()) && client.kind.is_created_by_clients()).then(|| {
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

/// The client to authorize. Building the ACL's [`Subject`] from it reads the user name and the client id, so that cost is paid only if
/// there are rules to check.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientIdentity<'a> {
    pub(crate) principal: &'a Principal,
    pub(crate) client_id: &'a Utf8String,
    pub(crate) kind: ReceiverKind,
    pub(crate) grants: Option<&'a Grants>,
    pub(crate) tenant: Option<TenantId>,
    /// For a link, the tenants that it may reach.
    pub(crate) link: Option<&'a LinkTenants>,
}

impl<'a> ClientIdentity<'a> {
    /// The topic namespace of the client's tenant. `None` without a tenant, and for internal sessions such as those of bridges.
    #[inline]
    pub(crate) fn namespace(self) -> Option<Namespace<'a>> {
        self.tenant.filter(|_| self.kind.is_created_by_clients())?;
        Some(Namespace::split_client_id(self.client_id)?.0)
    }
}

//! The rights of clients before and after a change.
//!
//! A client loses a right in one of two ways. A `deny` rule *locks it out*, which the operator has said in so many words. Or the right is
//! *withdrawn*: no rule allows it any more, which is also what a typo does.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_acl::{AccessList, Action, DecidingRules, Decision, Narrowing};
use quartet_packet::{Topic, TopicFilter, Utf8String};

use crate::broker::Broker;
use crate::forecast::intent::Intent;
use crate::forecast::source::ForecastSource;
use crate::forecast::touched::Touched;
use crate::stores::acl::client_rights::ClientRights;
use crate::stores::acl::stored_rights::{StoredRights, subject_of};
use crate::stores::acl::substitution_in;
use crate::values::tenant::TenantId;
use crate::values::tenant::namespace::Namespace;

pub(super) struct NewRights<'a> {
    pub(super) intent: &'a Intent,
    /// The ACL before and after.
    lists: [AccessList; 2],
    narrowing: Narrowing,
    withdrawals: Narrowing,
    cluster_version: u16,
}

/// A client with its groups before and after.
pub(super) struct Client {
    user: Utf8String,
    id: Utf8String,
    tenant: Option<TenantId>,
    groups: [Vec<Box<str>>; 2],
}

impl<'a> NewRights<'a> {
    pub(super) fn new(intent: &'a Intent, source: &impl ForecastSource) -> Self {
        let (old, cluster_version) =
            source.read(|broker| (broker.access().list.clone(), broker.cluster_version()));
        let new = intent
            .acl
            .as_ref()
            .map(|list| list.with(substitution_in(cluster_version)).unwrap_or_else(|| list.clone()))
            .map(|list| list.with_tenants_of(&old));
        let narrowing = new.as_ref().map(|new| Narrowing::between(&old, new)).unwrap_or_default();
        let withdrawals = new.as_ref().map(|new| Narrowing::by_withdrawal(&old, new)).unwrap_or_default();
        Self { intent, lists: [old.clone(), new.unwrap_or(old)], narrowing, withdrawals, cluster_version }
    }

    /// The same, with a tenant that exists only afterwards.
    pub(super) fn with_new_tenant(mut self, name: &str) -> Self {
        self.lists[1].add_tenant(name);
        self
    }

    /// Whose rights may shrink.
    pub(super) fn touched(&self) -> Touched<'_> {
        let Some(narrowed) = self.narrowing.users() else {
            return Touched { is_everybody: true, ..Touched::default() };
        };
        let edited = self.intent.users.keys().map(|name| &**name);
        Touched { users: narrowed.chain(edited).collect(), ..Touched::default() }
    }

    pub(super) fn client(
        &self,
        broker: &Broker,
        user: &Utf8String,
        id: &Utf8String,
        tenant: Option<TenantId>,
    ) -> Client {
        let before = broker.registry.users.groups_of(user);
        let after = self
            .intent
            .users
            .get(user.as_str())
            .map_or(before, |user| user.as_ref().map_or(&[], |user| user.groups.names()));
        Client { user: user.clone(), id: id.clone(), tenant, groups: [before.to_vec(), after.to_vec()] }
    }

    /// The client's rights before and after.
    pub(super) fn of(&'a self, client: &'a Client) -> [StoredRights<'a>; 2] {
        [0, 1].map(|at| {
            let subject = subject_of(&client.user, &client.id, client.tenant).in_groups(&client.groups[at]);
            StoredRights(ClientRights {
                list: &self.lists[at],
                subject,
                cluster_version: self.cluster_version,
            })
        })
    }

    /// Whether the client may lose any right. If not, its messages need not be read.
    pub(super) fn may_shrink(&self, client: &Client) -> bool {
        self.intent.covers_user(&client.user)
            && (client.groups[0] != client.groups[1] && self.lists[1].has_groups()
                || self.narrowing.concerns(self.of(client)[0].0.subject))
    }

    /// Whether every `allow` of the ACL stays.
    pub(super) fn withdraws_no_rule(&self) -> bool {
        self.withdrawals.is_empty()
    }

    /// Whether the change may withdraw any right of the client.
    pub(super) fn may_withdraw(&self, client: &Client) -> bool {
        let [before, after] = &client.groups;
        let leaves_group = self.lists[0].has_groups() && before.iter().any(|group| !after.contains(group));
        self.intent.covers_user(&client.user)
            && (leaves_group || self.withdrawals.concerns(self.of(client)[0].0.subject))
    }

    pub(super) fn deciding_rules(&self, action: Action) -> DecidingRules {
        DecidingRules::between(&self.lists[0], &self.lists[1], action)
    }

    /// Topics of a stored filter, as the client sees them. If the change takes any topic of the filter, it takes one of these.
    pub(super) fn samples(&self, client: &Client, filter: &TopicFilter, rules: &DecidingRules) -> Vec<Topic> {
        let subject = self.of(client)[0].0.subject;
        let seen = match subject.tenant {
            Some(name) => Namespace(name).seen_filter(filter),
            None => Some(filter.clone()),
        };
        seen.map_or_else(Vec::new, |seen| rules.samples(subject, &seen).collect())
    }

    /// Whether the change takes away what `allows` tests.
    pub(super) fn takes(&self, client: &Client, allows: impl Fn(StoredRights<'_>) -> bool) -> bool {
        let [before, after] = self.of(client);
        !allows(after) && allows(before)
    }

    /// Whether the change takes away what `decide` tests, and no `deny` rule is the reason.
    pub(super) fn withdraws(&self, client: &Client, decide: impl Fn(StoredRights<'_>) -> Decision) -> bool {
        let [before, after] = self.of(client);
        decide(after).lacks_allow() && decide(before).allowed
    }
}

//! [`StoredRights`]: applies [`ClientRights`] to names as the state stores them, with the tenant's prefix.
//!
//! ACL rules refer to names as the client sees them. So the prefix is removed first, and a name outside the client's tenant is denied.

use quartet_acl::{Decision, Subject};
use quartet_packet::{Topic, TopicFilter};

use crate::stores::acl::client_rights::ClientRights;
use crate::values::tenant::TenantId;
use crate::values::tenant::namespace::Namespace;

const OUTSIDE_TENANT: Decision = Decision { allowed: false, rule: None };

/// Builds the identity that ACL rules are matched against. The tenant's prefix is removed from `client_id`, because rules refer to the id
/// that the client sent.
#[must_use]
pub fn subject_of<'a>(user: &'a str, client_id: &'a str, tenant: Option<TenantId>) -> Subject<'a> {
    match tenant.and_then(|_| Namespace::split_client_id(client_id)) {
        Some((namespace, seen)) => Subject { tenant: Some(namespace.0), ..Subject::new(user, seen) },
        None => Subject::new(user, client_id),
    }
}

/// The rights of one client, for topics, filters and names in their stored form (with the tenant's prefix).
#[derive(Clone, Copy, Debug)]
pub struct StoredRights<'a>(pub ClientRights<'a>);

impl<'a> StoredRights<'a> {
    /// Whether the client may publish to this topic ([`ClientRights::publish`]).
    #[must_use]
    pub fn publish(self, topic: &Topic) -> Decision {
        self.seen(topic, Namespace::seen_topic, |topic| self.0.publish(topic))
    }

    /// Whether the client may receive a message with this topic ([`ClientRights::receive`]).
    #[must_use]
    pub fn receive(self, topic: &Topic) -> Decision {
        self.seen(topic, Namespace::seen_topic, |topic| self.0.receive(topic))
    }

    /// Whether the client may subscribe to this filter ([`ClientRights::subscribe`]).
    #[must_use]
    pub fn subscribe(self, filter: &TopicFilter, jobs: Option<&TopicFilter>) -> Decision {
        let mut steps = usize::MAX;
        self.subscribe_within(filter, jobs, &mut steps)
    }

    pub(crate) fn subscribe_within(
        self,
        filter: &TopicFilter,
        jobs: Option<&TopicFilter>,
        steps: &mut usize,
    ) -> Decision {
        self.with_seen_filter(filter, |filter| match jobs {
            Some(jobs) => {
                self.with_seen_filter(jobs, |jobs| self.0.subscribe_within(filter, Some(jobs), steps))
            }
            None => self.0.subscribe_within(filter, None, steps),
        })
    }

    /// Whether the client may be a consumer of this shared subscription.
    pub(crate) fn share(self, filter: &TopicFilter) -> Decision {
        self.with_seen_filter(filter, |filter| self.0.share(filter))
    }

    /// For a filter on the copies of Sparkplug birth messages under `$sparkplug/certificates/`: whether the client may read all their
    /// original topics.
    pub(crate) fn reads_births(self, certificates: &TopicFilter) -> bool {
        let decide = |filter: &TopicFilter| {
            self.0.denied_birth(filter).unwrap_or(Decision { allowed: true, rule: None })
        };
        self.with_seen_filter(certificates, decide).allowed
    }

    /// Whether the client may be a worker of the named work queue, whose topic filter is `jobs`.
    pub(crate) fn work(self, queue: &str, jobs: &TopicFilter) -> Decision {
        self.seen_name(queue)
            .map_or(OUTSIDE_TENANT, |queue| self.with_seen_filter(jobs, |jobs| self.0.work(queue, jobs)))
    }

    pub(crate) fn reads_stream(self, name: &str) -> bool {
        self.seen_name(name).is_some_and(|name| self.0.rule_against_stream(name).is_none())
    }

    /// Removes the tenant's prefix from `filter` and calls `decide`. A filter outside the client's tenant is denied.
    pub fn with_seen_filter(
        self,
        filter: &TopicFilter,
        decide: impl FnOnce(&TopicFilter) -> Decision,
    ) -> Decision {
        self.seen(filter, Namespace::seen_filter, decide)
    }

    fn seen_name(self, stored: &str) -> Option<&str> {
        self.0.subject.tenant.map_or(Some(stored), |name| Namespace(name).seen_name(stored))
    }

    #[inline]
    fn seen<T>(
        self,
        stored: &T,
        translate: impl FnOnce(Namespace<'a>, &T) -> Option<T>,
        decide: impl FnOnce(&T) -> Decision,
    ) -> Decision {
        match self.0.subject.tenant {
            None => decide(stored),
            Some(name) => translate(Namespace(name), stored).as_ref().map_or(OUTSIDE_TENANT, decide),
        }
    }
}

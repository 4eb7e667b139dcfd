//! [`StoredRights`]: asks [`ClientRights`] about the names that the state has. A list judges what its client sees, so the tenant is taken
//! off first, and what the client cannot see is denied.

use quartet_acl::{Decision, Subject};
use quartet_packet::{Topic, TopicFilter};

use crate::stores::acl::client_rights::ClientRights;
use crate::values::tenant::TenantId;
use crate::values::tenant::namespace::Namespace;

const OUTSIDE: Decision = Decision { allowed: false, rule: None };

/// The client with this stored client id, as a list sees it.
#[must_use]
pub fn subject_of<'a>(user: &'a str, client_id: &'a str, tenant: Option<TenantId>) -> Subject<'a> {
    match tenant.and_then(|_| Namespace::split_client_id(client_id)) {
        Some((namespace, seen)) => Subject { tenant: Some(namespace.0), ..Subject::new(user, seen) },
        None => Subject::new(user, client_id),
    }
}

/// What one list allows one client, for stored topics, filters and names.
#[derive(Clone, Copy, Debug)]
pub struct StoredRights<'a>(pub ClientRights<'a>);

impl<'a> StoredRights<'a> {
    /// See [`ClientRights::publish`].
    #[must_use]
    pub fn publish(self, topic: &Topic) -> Decision {
        self.seen(topic, Namespace::seen_topic, |topic| self.0.publish(topic))
    }

    /// See [`ClientRights::receive`].
    #[must_use]
    pub fn receive(self, topic: &Topic) -> Decision {
        self.seen(topic, Namespace::seen_topic, |topic| self.0.receive(topic))
    }

    /// See [`ClientRights::subscribe`].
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

    pub(crate) fn share(self, filter: &TopicFilter) -> Decision {
        self.with_seen_filter(filter, |filter| self.0.share(filter))
    }

    pub(crate) fn reads_births(self, certificates: &TopicFilter) -> bool {
        let decide = |filter: &TopicFilter| {
            self.0.denied_birth(filter).unwrap_or(Decision { allowed: true, rule: None })
        };
        self.with_seen_filter(certificates, decide).allowed
    }

    pub(crate) fn work(self, queue: &str, jobs: &TopicFilter) -> Decision {
        self.seen_name(queue)
            .map_or(OUTSIDE, |queue| self.with_seen_filter(jobs, |jobs| self.0.work(queue, jobs)))
    }

    pub(crate) fn reads_stream(self, name: &str) -> bool {
        self.seen_name(name).is_some_and(|name| self.0.rule_against_stream(name).is_none())
    }

    /// Decides about a filter in the form that the client sees.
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
            Some(name) => translate(Namespace(name), stored).as_ref().map_or(OUTSIDE, decide),
        }
    }
}

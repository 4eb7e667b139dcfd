//! Finds receivers whose topics overlap with tenants' namespaces, for example before an operator adds a tenant.

use alloc::string::String;
use alloc::vec::Vec;

use quartet_acl::Subject;
use quartet_packet::{QoS, TopicFilter, Utf8String};

use crate::inspect::listing::Page;
use crate::receivers::inspector::Inspector;
use crate::values::receiver::Receiver;
use crate::values::stream_request::StreamRequest;
use crate::values::tenant::namespace::Namespace;

/// The number of sessions and filters that one search step examines. A step takes about a millisecond.
const STEP: usize = 8192;

/// Asking the ACL about a filter counts as this many sessions.
const ACL_STEPS: usize = 16;

impl Inspector<'_> {
    /// Finds filters, will topics and dead-letter topics in the tenant namespaces that `is_wanted` accepts. Each call does a bounded
    /// amount of work, starting after the client id `from`.
    pub fn topics_in(
        self,
        is_wanted: impl Fn(Namespace<'_>) -> bool,
        from: &str,
    ) -> Page<(Receiver, String)> {
        let (sessions, mut items, mut work) = (&self.receivers.sessions, Vec::new(), 0);
        for client_id in sessions.clients_after(from.as_bytes()) {
            let Some((slot, session)) =
                sessions.find(client_id.as_bytes()).and_then(|slot| Some((slot, sessions.get(slot)?)))
            else {
                continue;
            };
            let dead_letters =
                self.receivers.collectors.queue(slot).and_then(|queue| queue.rules.dead_letters.as_ref());
            let topics = session.will.iter().map(|will| &will.message.topic).chain(dead_letters);
            let all = topics
                .map(|topic| topic.as_str())
                .chain(session.filters.iter().map(|(filter, _)| pattern(filter)));
            let found = all.filter(|text| Namespace::of_topic(text).is_some_and(&is_wanted));
            items.extend(found.map(|text| (session.receiver(), text.into())));
            work += 1 + session.filters.len();
            if work >= STEP {
                return Page { items, next: Some(client_id.as_str().into()) };
            }
        }
        Page { items, next: None }
    }

    /// Finds the sessions that get messages of tenants only while `open_tenants` is on: the user and the client id of each. Each call
    /// does a bounded amount of work, starting after the client id `from`.
    #[must_use]
    pub fn readers_of_open_tenants(self, from: &str) -> Page<(Utf8String, Utf8String)> {
        let sessions = &self.receivers.sessions;
        let mut items = Vec::new();
        let mut work = 0;
        for client_id in sessions.clients_after(from.as_bytes()) {
            let Some(session) = sessions.find(client_id.as_bytes()).and_then(|slot| sessions.get(slot))
            else {
                continue;
            };
            work += 1;
            if session.login.tenant.is_none() && session.kind().is_created_by_clients() {
                let user = &session.principal.0;
                let subject = Subject::new(user, client_id).in_groups(self.rights.users.groups_of(user));
                let mut topics = session.filters.iter().filter_map(|(filter, _)| self.topics_behind(filter));
                if topics.any(|topics| self.rights.list.filter_needs_open_tenants(subject, &topics)) {
                    items.push((user.clone(), client_id.clone()));
                }
                work += ACL_STEPS * session.filters.len();
            }
            if work >= STEP {
                return Page { items, next: Some(client_id.as_str().into()) };
            }
        }
        Page { items, next: None }
    }

    /// The topics that a subscription gets, also from a stream or a work queue.
    fn topics_behind(self, filter: &TopicFilter) -> Option<TopicFilter> {
        match self.receivers.resolve_collector_filter(self.cluster, filter, QoS::AtLeastOnce) {
            Some(found) => Some(found.ok()?.topics),
            None => Some(filter.clone()),
        }
    }

    /// The links, streams and work queues that have a filter which begins with a wildcard, and so get the messages of every tenant.
    pub fn collecting_all_tenants(self) -> impl Iterator<Item = (Receiver, String)> {
        self.receivers.linked().filter_map(|(_, session)| {
            Some((
                session.receiver(),
                filter_for_all_tenants(session.filters.iter().map(|(filter, _)| filter))?,
            ))
        })
    }
}

/// The first of these filters that begins with a wildcard, and so gets the messages of every tenant.
pub fn filter_for_all_tenants<'a>(filters: impl Iterator<Item = &'a TopicFilter>) -> Option<String> {
    filters.map(pattern).find(|pattern| pattern.starts_with(['+', '#'])).map(Into::into)
}

/// A topic filter without its `$share` or `$stream` prefix.
fn pattern(filter: &TopicFilter) -> &str {
    StreamRequest::parse(filter.as_str()).map_or(filter.pattern(), |request| request.filter)
}

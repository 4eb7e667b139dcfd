//! [`OpenTenantPublishers`]: who has published into a tenant on this node only because `open_tenants` is on, for the alarm that names them.
//! Subscribers are found in the state.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quartet_acl::{AccessList, Action, Subject};
use quartet_broker::{Broker, Delay};
use quartet_packet::Topic;

/// An alarm names only a few. Those beyond this number are noted when the first have been given the right.
const MOST: usize = 100;

/// For each user and client id, one topic of a tenant on which it has published.
#[derive(Debug, Default)]
pub struct OpenTenantPublishers(Mutex<BTreeMap<(String, String), Topic>>);

impl OpenTenantPublishers {
    /// Notes the publisher, if it has no right to the tenant of `topic`. Returns whether it was noted.
    pub fn note(&self, list: &AccessList, subject: Subject<'_>, topic: &Topic) -> bool {
        let delay = Delay::of(topic);
        let topic = delay.as_ref().map_or(topic, |delay| &delay.topic);
        if !list.needs_open_tenants(subject, Action::Publish, topic) {
            return false;
        }
        let mut all = self.0.lock();
        let has_room = all.len() < MOST;
        if has_room {
            all.insert((subject.user.to_owned(), subject.client_id.to_owned()), topic.detach());
        }
        has_room
    }

    /// Forgets those that have been given the right since, and returns the user and the client id of the others.
    pub fn keep_those_without_right(&self, broker: &Broker) -> Vec<(String, String)> {
        let mut all = self.0.lock();
        all.retain(|(user, client_id), topic| {
            let subject = Subject::new(user, client_id).in_groups(broker.registry().users().groups_of(user));
            broker.access().list.needs_open_tenants(subject, Action::Publish, topic)
        });
        all.keys().cloned().collect()
    }
}

//! The consumers that the first tenant stops. A shared subscription or a work queue with a wildcard in its first level may then hold
//! messages of tenants, so it serves only those with the right to them. That includes the messages which wait there already.

use alloc::vec::Vec;

use quartet_packet::{TopicFilter, Utf8String};

use crate::broker::Broker;
use crate::forecast::intent::Intent;
use crate::forecast::rights::NewRights;
use crate::forecast::sessions::memberships;
use crate::forecast::source::{ForecastSource, all_slots, each_session};
use crate::receivers::groups::group::Group;
use crate::stores::acl::stored_rights::StoredRights;
use crate::values::capability::Capability;
use crate::values::receiver::ReceiverKind;

impl Intent {
    /// The client id and the filter of each consumer that stops, if the change adds the cluster's first tenant.
    pub fn consumers_stopped_by_first_tenant(
        &self,
        source: &impl ForecastSource,
    ) -> Vec<(Utf8String, TopicFilter)> {
        let Some(tenant) =
            self.tenants.first().filter(|_| source.read(|broker| self.begins_to_guard(broker)))
        else {
            return Vec::new();
        };
        let rights = NewRights::new(self, source).with_new_tenant(&tenant.name);
        let slots = all_slots(source);
        Vec::from_iter(each_session(source, &slots, |broker, _, session| {
            if session.kind() != ReceiverKind::Client {
                return None;
            }
            memberships(session).find_map(|filter| {
                let jobs = broker.job_topics(filter);
                // Without a queue, a member still gets each new message that it may read.
                let has_queue = broker
                    .receivers
                    .groups
                    .find(filter)
                    .and_then(|id| broker.receivers.groups.get(id))
                    .is_some_and(Group::has_messages);
                let client = rights.client(broker, &session.principal.0, &session.client_id, None);
                let is_served = |rights: StoredRights<'_>| match &jobs {
                    Some(jobs) => rights.subscribe(filter, Some(jobs)).allowed,
                    None => !has_queue || rights.share(filter).allowed,
                };
                rights.takes(&client, is_served).then(|| (session.client_id.clone(), filter.clone()))
            })
        }))
    }

    fn begins_to_guard(&self, broker: &Broker) -> bool {
        broker.cluster.has(Capability::SafeDefaults)
            && !broker.access().list.may_match_tenants("#")
            && !self.settings.as_ref().unwrap_or(broker.settings()).open_tenants
    }
}

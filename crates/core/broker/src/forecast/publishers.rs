//! The connected publishers from whom a change withdraws a topic that they use.

use alloc::vec::Vec;

use quartet_acl::Action;
use quartet_packet::{Topic, TopicFilter, Utf8String};

use crate::broker::Broker;
use crate::forecast::intent::Intent;
use crate::forecast::rights::{Client, NewRights};
use crate::forecast::source::ForecastSource;

impl Intent {
    /// Whether the change can withdraw any right. If not, no publisher needs to be checked.
    pub fn may_withdraw_rights(&self, source: &impl ForecastSource) -> bool {
        let leaves_group = |name: &str| {
            source.read(|broker| {
                let before = broker.registry.users.groups_of(name);
                let after = self.user(broker, name).map_or(before, |user| user.groups.names());
                broker.access().list.has_groups() && before.iter().any(|group| !after.contains(group))
            })
        };
        !NewRights::new(self, source).withdraws_no_rule() || self.users.keys().any(|name| leaves_group(name))
    }

    /// Calls `found` for each publisher that loses one of its topics, with its client id and the filter that has the topic. Returns
    /// whether the time has sufficed for all. `publishers` has each client id with filters that cover what it has published.
    pub fn forecast_publishers(
        &self,
        source: &impl ForecastSource,
        publishers: impl IntoIterator<Item = (Utf8String, Vec<TopicFilter>)>,
        mut found: impl FnMut(&Utf8String, &TopicFilter),
    ) -> bool {
        let rights = NewRights::new(self, source);
        let mut rules = None;
        for (id, filters) in publishers {
            if !source.has_time() {
                return false;
            }
            let Some(client) = source.read(|broker| suspect(&rights, broker, &id)) else { continue };
            let mut is_withdrawn = |filter: &&TopicFilter| {
                if let Ok(topic) = Topic::try_from(filter.as_str()) {
                    return rights.withdraws(&client, |rights| rights.publish(&topic));
                }
                let rules = rules.get_or_insert_with(|| rights.deciding_rules(Action::Publish));
                let samples = rights.samples(&client, filter, rules);
                samples.iter().any(|topic| rights.withdraws(&client, |rights| rights.0.publish(topic)))
            };
            if let Some(filter) = filters.iter().find(&mut is_withdrawn) {
                found(&id, filter);
            }
        }
        true
    }
}

/// The client with this id, if the change may withdraw a right of it. A user that is removed or disabled is meant to stop publishing.
fn suspect(rights: &NewRights<'_>, broker: &Broker, id: &Utf8String) -> Option<Client> {
    let sessions = &broker.receivers.sessions;
    let session = sessions.get(sessions.find(id.as_bytes())?)?;
    let user = &session.principal.0;
    if rights.intent.disables(user) || matches!(rights.intent.users.get(user.as_str()), Some(None)) {
        return None;
    }
    let client = rights.client(broker, user, id, session.login.tenant);
    rights.may_withdraw(&client).then_some(client)
}

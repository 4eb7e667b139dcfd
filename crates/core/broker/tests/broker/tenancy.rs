//! Test helpers for tenants. They add a tenant's prefix to the names in a command, as a node does before it proposes the command.

use std::sync::Arc;

use quartet_broker::*;
use quartet_packet::{Topic, TopicFilter, Utf8String};

/// Builds the change that adds a tenant, or updates its quotas and whether it is disabled.
pub(crate) fn put_tenant(name: &str, is_disabled: bool, quotas: &[(Quota, u64)]) -> RegistryChange {
    RegistryChange::EditTenants(vec![TenantEdit {
        name: name.into(),
        is_disabled: Some(is_disabled),
        quotas: quotas.iter().map(|(quota, max)| (*quota, Some(*max))).collect(),
        ..TenantEdit::default()
    }])
}

/// Wraps a change to users, tenants, bans or tokens in a command. The index of the last log entry serves as a unique request id.
pub(crate) fn request(broker: &Broker, change: RegistryChange) -> Command {
    let request = broker.index().0;
    ClusterCommand::ChangeRegistry(ChangeRegistry {
        request,
        valid_until: Timestamp(u64::MAX),
        asked_at: Timestamp(request * 1000),
        action: None,
        change,
    })
    .into()
}

/// Adds the tenant's prefix to the client ids, topics and other names in a command, as a node would. Links (bridges to other systems)
/// belong to no tenant, so only their topics get the prefix.
pub(crate) fn translated(mut command: Command, tenant: Option<&Tenant>) -> Command {
    match (&mut command, tenant.map(Names)) {
        (Command::Connection(command), Some(names)) => names.of_connection(command),
        (Command::Cluster(command), Some(names)) => names.of_cluster(command),
        (_, None) => {}
    }
    command
}

struct Names<'a>(&'a Tenant);

impl Names<'_> {
    fn of_connection(&self, command: &mut ConnectionCommand) {
        match command {
            ConnectionCommand::Connect(connect) => {
                connect.login.tenant = Some(self.0.id);
                self.client_id(&mut connect.client_id);
                connect.will.iter_mut().for_each(|will| self.topic(&mut will.message.topic));
            }
            ConnectionCommand::Publish(publish) => self.topic(&mut publish.message.topic),
            ConnectionCommand::PublishSuperseded(PublishSuperseded { login, message, .. }) => {
                login.tenant = Some(self.0.id);
                self.topic(&mut message.topic);
                message
                    .published_by
                    .iter_mut()
                    .for_each(|by| self.client_id(&mut Arc::make_mut(by).client_id));
            }
            ConnectionCommand::Subscribe(subscribe) => {
                for request in &mut subscribe.filters {
                    if let FilterRequest::Admit(filter, _) = request {
                        self.filter(filter);
                    }
                }
            }
            ConnectionCommand::Unsubscribe(unsubscribe) => {
                for text in &mut unsubscribe.filters {
                    let mut filter = text.as_str().try_into().expect("a filter");
                    self.filter(&mut filter);
                    *text = filter.as_utf8().clone();
                }
            }
            ConnectionCommand::Relay(relay) => {
                let messages = relay.steps.iter_mut().flat_map(|step| &mut step.messages);
                messages.for_each(|message| self.topic(&mut message.topic));
            }
            _ => {}
        }
    }

    fn of_cluster(&self, command: &mut ClusterCommand) {
        match command {
            ClusterCommand::PublishOnce(one) => self.over_http(one),
            ClusterCommand::PublishBatch(batch) => {
                batch.messages.iter_mut().for_each(|one| self.over_http(one))
            }
            ClusterCommand::EndSession(EndSession { client_id, .. })
            | ClusterCommand::SetQueueRule(SetQueueRule { holder: RuleHolder::Session(client_id), .. }) => {
                self.client_id(client_id)
            }
            ClusterCommand::ChangeLink(ChangeLink { name, change, .. }) => {
                *name = self.link(name);
                match change {
                    LinkChange::Define { filters, .. }
                    | LinkChange::Collect(CollectorRules::Stream(StreamRules { filters, .. })) => {
                        filters.iter_mut().for_each(|filter| self.filter(filter))
                    }
                    LinkChange::Collect(CollectorRules::Queue(rules)) => {
                        self.filter(&mut rules.filter);
                        rules.dead_letters.iter_mut().for_each(|topic| self.topic(topic));
                        if let JobKey::Level(level) = &mut rules.key {
                            *level += 1;
                        }
                    }
                    _ => {}
                }
            }
            ClusterCommand::ChangeRegistry(ChangeRegistry { change, .. }) => match change {
                RegistryChange::Ban(ban) => self.ban(&mut ban.target),
                RegistryChange::Unban(target) => self.ban(target),
                _ => {}
            },
            _ => {}
        }
    }

    fn over_http(&self, PublishOnce { login, message, .. }: &mut PublishOnce) {
        self.topic(&mut message.topic);
        login.iter_mut().for_each(|login| login.tenant = Some(self.0.id));
        message.published_by.iter_mut().for_each(|by| self.client_id(&mut Arc::make_mut(by).client_id));
    }

    fn ban(&self, target: &mut BanTarget) {
        if let BanTarget::ClientId(id) = target {
            *id = format!("{}/{id}", self.0.name).into();
        }
    }

    fn link(&self, name: &str) -> Utf8String {
        let is_collector = name.contains('/');
        let stored = if is_collector { format!("{}:{name}", self.0.name) } else { name.to_owned() };
        stored.try_into().expect("a name")
    }

    fn client_id(&self, id: &mut Utf8String) {
        let stored = match link_name_from_client_id(id) {
            Some(link) => link_client_id(&self.link(link)),
            None => self.0.namespace().stored_client_id(id),
        };
        *id = stored.expect("a short id");
    }

    fn topic(&self, topic: &mut Topic) {
        *topic = self.0.namespace().stored_topic(topic).expect("a short topic");
    }

    /// Adds the tenant's prefix to a filter. A filter that cannot be translated is left unchanged, and the broker must reject it.
    fn filter(&self, filter: &mut TopicFilter) {
        if let Some(stored) = self.0.namespace().stored_filter(filter) {
            *filter = stored;
        }
    }
}

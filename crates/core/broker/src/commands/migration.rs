//! What the upgrade to cluster version 9 does to the settings and queue rules of a cluster that exists.
//!
//! From that version on nothing drops unless a rule says so. But an operator who set a limit under the old default meant it to drop, and
//! with `keep` that limit would stop publishers.
//!
//! | before | after |
//! | --- | --- |
//! | the old default `drop`, at a limit that an operator has set | an explicit `drop-newest` |
//! | the old default `drop` anywhere else, and `refuse` | `keep` |
//! | the queue limits that a cluster has inherited from before 0.4.0 | lifted, with the disk budget of new clusters |
//! | `when_link_queue_full`, where it drops | a rule of each link and work queue |
//! | any other rule | the same |
//!
//! [`Broker::migration_to`] only computes this, so that operators are told exactly what `Upgrade` then does.

pub(crate) mod changes;
mod settings;
mod tenants;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::migration::changes::{MigrationChange, RuleReason};
use crate::receivers::queue::rules::QueueRule;
use crate::stores::registry::annotation::{AnnotationKey, AnnotationKind};
use crate::stores::registry::rows::RegistryRow;
use crate::values::capability::Capability;
use crate::values::receiver::{Receiver, ReceiverKind, RuleHolder, link_client_id, link_name_from_client_id};
use crate::values::settings::table::Setting;
use crate::values::settings::{Settings, WhenLinkQueueFull, WhenQueueFull};

/// The settings and rules that a cluster has after the upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Migration {
    /// The new settings.
    pub settings: Settings,
    /// Each change: those of the settings first, then the rules of users, then those of sessions, links and work queues.
    pub changes: Vec<MigrationChange>,
}

impl Migration {
    pub(super) fn apply(self, broker: &mut Broker) {
        broker.cluster.settings = self.settings;
        broker.receivers.full_queues.clear();
        let mut rules = Vec::new();
        for change in self.changes {
            let MigrationChange::Rule { holder, when_full, reason: _ } = change else { continue };
            let mark = AnnotationKey::from(&holder).migrated();
            broker.registry.put(RegistryRow::Annotation(mark, when_full.name().into()));
            let before = broker.receivers.queue_rules.get(&holder).unwrap_or_default();
            rules.push((holder, QueueRule { when_full: Some(when_full), ..before }));
        }
        if !rules.is_empty() {
            broker.receivers.set_queue_rules(&broker.cluster, rules);
        }
    }
}

impl Settings {
    /// The settings that a state without any has after its upgrade to `cluster_version`.
    #[must_use]
    pub fn of_empty_state_at(cluster_version: u16) -> Self {
        let migration = Broker::new(0, Self::default()).migration_to(cluster_version);
        migration.map(|migration| migration.settings).unwrap_or_default()
    }
}

impl Broker {
    /// What an upgrade to `cluster_version` would change now. `None` if that upgrade migrates nothing.
    #[must_use]
    pub fn migration_to(&self, cluster_version: u16) -> Option<Migration> {
        if self.cluster.has(Capability::KeepsByDefault) || !Capability::KeepsByDefault.is_in(cluster_version)
        {
            return None;
        }
        let before = &self.cluster.settings;
        let mut migration = settings::migrate(before, |setting| self.is_declared(setting));
        tenants::keep_open(self, &mut migration);
        let migrating = Migrating {
            broker: self,
            after: &migration.settings,
            drops_by_default: settings::drops_by_default(before, |setting| self.is_declared(setting)),
        };
        let mut changes = Vec::new();
        for (holder, rule) in migrating.holders() {
            if let Some((when_full, reason)) = migrating.new_rule(&holder, rule) {
                changes.push(MigrationChange::Rule { holder, when_full, reason });
            }
        }
        migration.changes.extend(changes);
        Some(migration)
    }

    /// Whether a file of `quartet apply` names this setting. Then its value is a choice, even if it equals an old default.
    fn is_declared(&self, setting: &Setting) -> bool {
        let made = AnnotationKind::MadeSetting;
        let value = settings::old_value_in_files(setting);
        self.registry.annotation(&made.of(setting.key).declared()).is_some()
            || self.registry.annotation(&made.of(&alloc::format!("{}={value}", setting.key))).is_some()
    }
}

/// Decides the rules of single queues, once the new settings are known.
struct Migrating<'a> {
    broker: &'a Broker,
    after: &'a Settings,
    /// Whether the cluster's rule was `drop` although nobody is known to have chosen it.
    drops_by_default: bool,
}

impl Migrating<'_> {
    /// All that have a rule, and all links and work queues.
    fn holders(&self) -> BTreeMap<RuleHolder, QueueRule> {
        let receivers = &self.broker.receivers;
        let mut all = BTreeMap::new();
        for name in receivers.links.keys() {
            let kind = Receiver::from_suffixed_name(name.as_str()).kind;
            if matches!(kind, ReceiverKind::Link | ReceiverKind::WorkQueue)
                && let Some(client_id) = link_client_id(name.as_str())
            {
                all.insert(RuleHolder::Session(client_id), QueueRule::default());
            }
        }
        all.extend(receivers.queue_rules.iter().map(|(holder, rule)| (holder.clone(), *rule)));
        all
    }

    fn new_rule(&self, holder: &RuleHolder, rule: QueueRule) -> Option<(WhenQueueFull, RuleReason)> {
        match rule.when_full {
            Some(WhenQueueFull::Refuse) => return Some((WhenQueueFull::Keep, RuleReason::Refused)),
            Some(_) => return None,
            None => {}
        }
        let receivers = &self.broker.receivers;
        let client_id = match holder {
            RuleHolder::User(_) => return self.of_clients(QueueRule::default(), rule, rule),
            RuleHolder::Session(client_id) => client_id,
        };
        let Some(link) = link_name_from_client_id(client_id.as_str()) else {
            let slot = receivers.sessions.find(client_id.as_bytes());
            let user = match slot.and_then(|slot| receivers.sessions.get(slot)) {
                Some(session) => receivers.queue_rules.of(RuleHolder::User, &session.principal.0),
                None => QueueRule::default(),
            };
            return self.of_clients(rule, user, rule);
        };
        let Receiver { kind, name } = Receiver::from_suffixed_name(link);
        match kind {
            ReceiverKind::Link => self.of_link(rule),
            ReceiverKind::WorkQueue => self.of_all_links(),
            ReceiverKind::DeadLetters => {
                let link = receivers.queue_rules.of(RuleHolder::Session, &link_client_id(name.as_str())?);
                if link.when_full.is_some() { None } else { self.of_link(rule) }
            }
            ReceiverKind::Client
            | ReceiverKind::SharedGroup
            | ReceiverKind::Stream
            | ReceiverKind::SideQueue => None,
        }
    }

    /// The new rule for `own`, which is that of the `session` or of its `user`.
    fn of_clients(
        &self,
        session: QueueRule,
        user: QueueRule,
        own: QueueRule,
    ) -> Option<(WhenQueueFull, RuleReason)> {
        if !self.drops_by_default || user.when_full.is_some() {
            return None;
        }
        if is_limited(own, (u32::MAX, u64::MAX)) {
            return Some((WhenQueueFull::Drop, RuleReason::Limit));
        }
        let after = self.after;
        let is_exempt = after.when_queue_full == WhenQueueFull::Drop
            && !is_limited(session, (after.maximum_queued_messages, after.maximum_queued_bytes))
            && !is_limited(user, (after.maximum_user_queued_messages, after.maximum_user_queued_bytes));
        is_exempt.then_some((WhenQueueFull::Keep, RuleReason::NoLimit))
    }

    fn of_link(&self, own: QueueRule) -> Option<(WhenQueueFull, RuleReason)> {
        if self.broker.cluster.settings.when_link_queue_full != WhenLinkQueueFull::Same {
            return self.of_all_links();
        }
        let after = self.after;
        if self.drops_by_default {
            let has_limit = is_limited(own, (after.maximum_queued_messages, after.maximum_queued_bytes));
            return has_limit.then_some((WhenQueueFull::Drop, RuleReason::Limit));
        }
        (after.when_queue_full != WhenQueueFull::Keep).then_some((after.when_queue_full, RuleReason::Links))
    }

    /// The rule that `when_link_queue_full` names, if it drops.
    fn of_all_links(&self) -> Option<(WhenQueueFull, RuleReason)> {
        match self.broker.cluster.settings.when_link_queue_full {
            WhenLinkQueueFull::Same | WhenLinkQueueFull::Keep => None,
            WhenLinkQueueFull::DropNewest => Some((WhenQueueFull::Drop, RuleReason::Links)),
            WhenLinkQueueFull::DropOldest => Some((WhenQueueFull::DropOldest, RuleReason::Links)),
        }
    }
}

/// Whether `rule` limits messages or bytes, if these limits of the cluster fill its gaps.
fn is_limited(rule: QueueRule, (messages, bytes): (u32, u64)) -> bool {
    let limits_messages = rule.messages.map_or(messages != u32::MAX, |own| own != u64::MAX);
    limits_messages || rule.bytes.unwrap_or(bytes) != u64::MAX
}

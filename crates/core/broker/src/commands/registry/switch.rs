//! [`Switch`]: applies several changes of the ACL, settings, tenants and links in one command, so that no message is judged by a mix of old
//! and new rules.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::cluster::{Configure, LoadAccess};
use crate::commands::link::{ChangeLink, LinkChange};
use crate::commands::registry::tenants::TenantEdit;
use crate::receivers::queue::rules::{MAX_QUEUE_RULES, QueueRule};
use crate::stores::registry::annotation::AnnotationKey;
use crate::stores::registry::answer::{RejectReason, Unchanged};
use crate::stores::registry::audit::AuditAction;
use crate::stores::registry::rows::RegistryRow;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, RuleHolder};
use crate::values::settings::Settings;
use crate::values::timestamp::{LogIndex, Timestamp};

/// Several changes in one command. If any of their subjects has changed since it was read, none is made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Switch {
    /// The last log index that the proposer had applied.
    pub read_at: LogIndex,
    /// The text of the new ACL.
    pub acl: Option<Arc<str>>,
    /// The settings before and after.
    pub settings: Option<[Settings; 2]>,
    /// New and changed tenants.
    pub tenants: Vec<TenantEdit>,
    /// Changes of links, streams and work queues, in their order.
    pub links: Vec<ChangeLink>,
    /// Whether one of these may be removed although it has messages.
    pub deletes: bool,
    /// New limits of single queues. The default rule removes them.
    pub queue_rules: Vec<(RuleHolder, QueueRule)>,
    /// The run whose staged rights come into force, and the number of its users.
    pub stage: Option<(Box<str>, u64)>,
    /// Annotations to set, or to delete.
    pub annotations: Vec<(AnnotationKey, Option<Box<str>>)>,
    /// The records for the audit trail.
    pub actions: Vec<AuditAction>,
}

impl Switch {
    /// Returns the number of tenants that were added.
    pub(super) fn apply(
        self,
        broker: &mut Broker,
        asked_at: Timestamp,
        effects: &mut Effects,
    ) -> Result<u32, Unchanged> {
        RejectReason::Missing.unless(!broker.cluster.replays(OldRule::BeforeSwitches))?;
        RejectReason::Exists.unless(self.is_unchanged_since_read(broker))?;
        RejectReason::Full.unless(self.fits_limits(broker))?;
        let Self {
            read_at: _,
            acl,
            settings,
            tenants,
            links,
            deletes: _,
            queue_rules,
            stage,
            annotations,
            actions,
        } = self;
        // Tenants come first, because only they can still be rejected.
        let added = broker.edit_tenants(tenants, asked_at, effects)?;
        if let Some(text) = acl {
            LoadAccess { text, replaces: broker.acl.access.loaded_at, from_file: false }.apply(broker);
        }
        if let Some([_, after]) = settings {
            Configure::new(after, broker.cluster.cluster_version).apply(broker, effects);
        }
        if !queue_rules.is_empty() {
            broker.change_queue_rules(queue_rules);
        }
        if stage.is_some() {
            broker.put_stage_into_force(effects);
        }
        for link in links {
            ChangeLink { read_at: broker.cluster.index, ..link }.apply(broker, effects);
        }
        for (key, text) in annotations {
            match text {
                Some(text) => broker.registry.put(RegistryRow::Annotation(key, text)),
                None => broker.registry.delete_annotation(key),
            }
        }
        for action in actions {
            broker.record(action, asked_at, effects);
        }
        Ok(added)
    }

    /// Whether everything is still as the proposer has seen it.
    fn is_unchanged_since_read(&self, broker: &Broker) -> bool {
        let is_as_seen = |link: &ChangeLink| {
            broker.inspect().link(&link.name).is_none_or(|view| {
                let messages = broker.ledger().size_charged_to(QueueName::Session(view.slot)).messages
                    + view.inflight
                    + view.dead_letters
                    + broker.inspect().waiting_aside(&link.name);
                view.link.changed_at <= link.read_at
                    && (self.deletes || link.change != LinkChange::Remove || messages == 0)
            })
        };
        (self.acl.is_none() || broker.acl.access.loaded_at <= self.read_at)
            && self.settings.as_ref().is_none_or(|[before, _]| before == broker.settings())
            && self.links.iter().all(is_as_seen)
            && self.stage.as_ref().is_none_or(|(run, users)| {
                broker.staging_run() == Some(run) && length(broker.registry.users.stage.len()) == *users
            })
    }

    fn fits_limits(&self, broker: &Broker) -> bool {
        let rules =
            || broker.receivers.queue_rules.with(self.read_at, self.queue_rules.iter().cloned()).iter().len();
        let notes = self.annotations.iter().filter(|(_, text)| text.is_some()).count();
        // The upgrade to cluster version 9 may have added rules beyond the maximum. They can still be changed.
        let most = MAX_QUEUE_RULES.max(broker.receivers.queue_rules.iter().len());
        (self.queue_rules.is_empty() || rules() <= most)
            && (notes == 0 || broker.registry.has_room_for(notes, broker.cluster.cluster_version))
    }
}

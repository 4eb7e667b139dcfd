//! The changes that an operator makes, and the set of those that take effect together.

use quartet_acl::AccessList;
use quartet_admin::access::ReplaceAccessList;
use quartet_admin::{Audited, audit_of};
use quartet_broker::{
    AnnotationKey, Broker, Expects, Intent, LinkChange, LogIndex, QueueRule, RuleHolder, Settings,
    TenantEdit, TenantId, User,
};
use quartet_replica::Replica;
use tonic::Status;

use super::ResourceKind;
use crate::admin::plan::differences;
use crate::admin::registry::Annotations;
use crate::admin::tenants;

/// One step from a resource's spec to another.
pub(in crate::admin) enum Change {
    Acl(AccessList),
    /// One assignment such as `strict=true`, and all settings after it.
    Setting(String, Box<Settings>),
    Tenant(TenantEdit),
    RemoveTenant(TenantId),
    /// A change of a link, a stream or a work queue, by its stored name.
    Link(String, LinkChange, Option<Audited>),
    /// The default rule removes the limits.
    Limits(RuleHolder, QueueRule, Option<Audited>),
    /// `None` removes the user.
    User(Box<str>, Option<User>),
    /// Sets or deletes an annotation.
    Note(AnnotationKey, Option<Box<str>>),
}

/// Changes that take effect together.
pub(in crate::admin) struct ChangeSet {
    pub(super) replica: Replica,
    /// The owner of the file that asks for them. It is empty for a command.
    pub(super) owner: String,
    /// The log entry at which the first spec was read.
    pub(in crate::admin) read_at: LogIndex,
    pub(super) settings_before: Settings,
    /// What the forecast and the warnings judge, and what the log gets.
    pub(in crate::admin) intent: Intent,
    pub(super) annotations: Annotations,
    /// The records for the audit trail, in the words of the single commands.
    pub(super) audited: Vec<Audited>,
}

impl ChangeSet {
    pub(in crate::admin) fn new(replica: &Replica, broker: &Broker) -> Self {
        Self {
            replica: replica.clone(),
            owner: String::new(),
            read_at: broker.index(),
            settings_before: broker.settings().clone(),
            intent: Intent::default(),
            annotations: Vec::new(),
            audited: Vec::new(),
        }
    }

    /// The settings after the changes so far.
    pub(super) fn settings(&self) -> &Settings {
        self.intent.settings.as_ref().unwrap_or(&self.settings_before)
    }

    /// Adds the changes between two specs of a resource.
    pub(super) fn add_difference<K: ResourceKind>(
        &mut self,
        kind: &K,
        name: &str,
        before: Option<&K::Spec>,
        after: Option<&K::Spec>,
    ) -> Result<(), Status> {
        for change in kind.changes(self, name, before, after)? {
            self.add(change);
        }
        Ok(())
    }

    /// Adds the changes of a command, and returns the lines of its plan. `title` names the resource in them.
    pub(in crate::admin) fn add_and_describe<K: ResourceKind>(
        &mut self,
        kind: &K,
        [name, title]: [&str; 2],
        before: Option<&K::Spec>,
        after: Option<&K::Spec>,
    ) -> Result<Vec<String>, Status> {
        self.add_difference(kind, name, before, after)?;
        Ok(differences(title, &kind.spell_or_null(before), &kind.spell_or_null(after)))
    }

    fn add(&mut self, change: Change) {
        match change {
            Change::Acl(list) => {
                self.audited
                    .extend(audit_of(&ReplaceAccessList { text: list.text().to_owned(), replaces: 0 }));
                self.intent.acl = Some(list);
            }
            Change::Setting(assignment, settings) => {
                self.audit_once("settings", " ", assignment);
                self.intent.settings = Some(*settings);
            }
            Change::Tenant(edit) => {
                let action = if edit.expects == Expects::Absent { "tenant add" } else { "tenant change" };
                self.audit_once(action, ", ", tenants::fields::in_words(&edit));
                self.intent.tenants.push(edit);
            }
            Change::RemoveTenant(id) => self.intent.removed_tenants.push(id),
            Change::Link(name, change, audited) => {
                self.audited.extend(audited);
                self.intent.links.push((name, change));
            }
            Change::Limits(holder, rule, audited) => {
                self.audited.extend(audited);
                self.intent.queue_rules.push((holder, rule));
            }
            Change::User(name, user) => {
                self.intent.users.insert(name, user);
            }
            Change::Note(key, text) => self.annotations.push((key, text)),
        }
    }

    /// Adds to the audit record of this action, of which a set has one.
    fn audit_once(&mut self, action: &'static str, separator: &str, subject: String) {
        match self.audited.iter_mut().find(|(other, _)| *other == action) {
            Some((_, all)) => all.extend([separator, &subject]),
            None => self.audited.push((action, subject)),
        }
    }
}

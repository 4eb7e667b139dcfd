//! [`Intent`]: what an operator is about to change.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use quartet_acl::AccessList;

use crate::broker::Broker;
use crate::commands::link::LinkChange;
use crate::commands::registry::RegistryChange;
use crate::commands::registry::switch::Switch;
use crate::commands::registry::tenants::TenantEdit;
use crate::forecast::loss::MessageLoss;
use crate::receivers::queue::rules::QueueRule;
use crate::stores::registry::ban::Bans;
use crate::stores::registry::stage::Bar;
use crate::stores::registry::user::User;
use crate::values::receiver::RuleHolder;
use crate::values::settings::Settings;
use crate::values::tenant::TenantId;

/// Changes that take effect together. What it does not name stays as it is.
#[derive(Clone, Debug, Default)]
pub struct Intent {
    /// The new ACL.
    pub acl: Option<AccessList>,
    /// The new settings.
    pub settings: Option<Settings>,
    /// New limits of single queues. The default rule removes them.
    pub queue_rules: Vec<(RuleHolder, QueueRule)>,
    /// Users as they will be. `None` removes one.
    pub users: BTreeMap<Box<str>, Option<User>>,
    /// Whether new secrets in `users` may equal the present ones. A dry run does not compare them.
    pub has_unchecked_secrets: bool,
    /// New bans.
    pub bans: Bans,
    /// Changes of tenants.
    pub tenants: Vec<TenantEdit>,
    /// Tenants that go, with all that they have.
    pub removed_tenants: Vec<TenantId>,
    /// Changes of links, streams and work queues, by their stored names.
    pub links: Vec<(String, LinkChange)>,
    /// A link whose oldest dead letters are retried, and how many of them.
    pub retried: Option<(String, u64)>,
    /// The client ids of sessions that end.
    pub ended_sessions: BTreeSet<String>,
    /// The client id of a connection that is closed.
    pub kicked: Option<String>,
    /// Messages that the operator has named for deletion.
    pub deletions: Vec<MessageLoss>,
    /// Rights are compared only for the users from this name on. A change of very many users is forecast in such ranges.
    pub first_user: String,
    /// The name at which the next range of users begins.
    pub next_user: Option<String>,
}

impl Intent {
    /// The intent of one change to a link, a stream or a work queue.
    #[must_use]
    pub fn of_link(stored_name: &str, change: LinkChange) -> Self {
        Self { links: [(stored_name.into(), change)].into(), ..Self::default() }
    }

    /// The intent of one change to users, bans or tenants.
    #[must_use]
    pub fn of_registry(broker: &Broker, change: &RegistryChange) -> Self {
        let mut intent = Self::default();
        match change {
            RegistryChange::EditUsers(edits) | RegistryChange::EditUsersInScope(_, edits) => {
                for edit in edits {
                    let user = edit.clone().applied_to(intent.user(broker, &edit.name), broker.date());
                    intent.users.insert(edit.name.clone(), Some(user));
                }
            }
            RegistryChange::RemoveUser(name) | RegistryChange::RemoveUserInScope(_, name) => {
                _ = intent.users.insert(name.clone(), None)
            }
            RegistryChange::RemoveUsers(names) => {
                intent.users.extend(names.iter().map(|name| (name.clone(), None)))
            }
            RegistryChange::Ban(ban) => intent.bans.insert((**ban).clone()),
            RegistryChange::EditTenants(edits) => intent.tenants.clone_from(edits),
            RegistryChange::RemoveTenant { id, deletes: _ } => intent.removed_tenants.push(*id),
            RegistryChange::Switch(switch) => {
                let Switch { acl, settings, tenants, links, queue_rules, stage, .. } = Switch::clone(switch);
                let links = links.into_iter().map(|link| (link.name.as_str().into(), link.change)).collect();
                let staged =
                    broker.registry.users.stage.iter().filter(|_| stage.is_some()).map(|(name, staged)| {
                        let user = intent.user(broker, name).cloned().unwrap_or_default();
                        (
                            name.clone(),
                            Some(User {
                                groups: staged.groups.clone(),
                                is_disabled: user.is_disabled || staged.bar == Bar::Whole,
                                ..user
                            }),
                        )
                    });
                let (acl, settings) =
                    (acl.and_then(|text| AccessList::restore(&text).ok()), settings.map(|[_, after]| after));
                return Self {
                    acl,
                    settings,
                    tenants,
                    links,
                    queue_rules,
                    users: staged.collect(),
                    ..Self::default()
                };
            }
            RegistryChange::Stage(..)
            | RegistryChange::Unstage(_)
            | RegistryChange::ChangeSession(..)
            | RegistryChange::Purge(_)
            | RegistryChange::Erase
            | RegistryChange::Unban(_)
            | RegistryChange::AddToken(_)
            | RegistryChange::RemoveToken(_)
            | RegistryChange::SignOut(..)
            | RegistryChange::Record
            | RegistryChange::Failed(_)
            | RegistryChange::Annotate(..) => {}
        }
        intent
    }

    /// The user with this name after the change.
    pub(super) fn user<'a>(&'a self, broker: &'a Broker, name: &str) -> Option<&'a User> {
        self.users
            .get(name)
            .map_or_else(|| broker.registry.users.get(name).map(|user| &**user), Option::as_ref)
    }

    /// Whether the change names this user, and leaves it disabled.
    pub(super) fn disables(&self, name: &str) -> bool {
        self.users.get(name).and_then(Option::as_ref).is_some_and(|user| user.is_disabled)
    }

    pub(super) fn covers_user(&self, name: &str) -> bool {
        name >= self.first_user.as_str() && self.next_user.as_deref().is_none_or(|next| name < next)
    }
}

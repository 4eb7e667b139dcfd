//! Enforces the scope of API tokens. A token limited to some groups or to a tenant sees and changes only their users, and cannot gain
//! rights beyond theirs.

use std::collections::HashSet;

use quartet_broker::{ApiToken, Broker, TenantId, UsedName, User, UserEdit};
use tonic::Status;

use crate::admin::Service;
use crate::admin::actor::Actor;

/// The groups, name prefix and tenant to which the request's API token is limited.
pub(super) struct Scope {
    groups: Vec<Box<str>>,
    prefix: Box<str>,
    pub(super) tenant: Option<TenantId>,
}

impl Scope {
    /// The scope of the current request's token. `None` if the operator may manage all users.
    pub(super) fn now() -> Option<Self> {
        let operator = Actor::now()?
            .operator
            .filter(|operator| !operator.groups.is_empty() || operator.tenant.is_some())?;
        Some(Self { groups: operator.groups, prefix: operator.prefix, tenant: operator.tenant })
    }

    pub(super) fn manages(&self, user: &User) -> bool {
        user.tenant == self.tenant && self.covers(user.groups.names())
    }

    /// The number of users within this scope.
    pub(super) fn count(&self, broker: &Broker) -> u64 {
        broker.registry().users().count_where(self.tenant, |groups| self.covers(groups))
    }

    fn covers(&self, groups: &[Box<str>]) -> bool {
        self.groups.is_empty() || ApiToken::covers(&self.groups, groups)
    }

    /// Fails if the request names a tenant other than the token's own. The error does not reveal whether that tenant exists.
    pub(super) fn check_tenant(&self, broker: &Broker, named: Option<&str>) -> Result<(), Status> {
        let own = broker.registry().tenants().name_of(self.tenant).unwrap_or_default();
        let refusal = || {
            Status::permission_denied("this token cannot choose the tenant of a user; leave that field out")
        };
        named.is_none_or(|named| named == own).then_some(()).ok_or_else(refusal)
    }

    fn in_words(&self) -> String {
        match (self.tenant, self.groups.as_slice()) {
            (None, groups) => format!("the groups {groups:?}"),
            (Some(_), []) => "its tenant".to_owned(),
            (Some(_), groups) => format!("its tenant in the groups {groups:?}"),
        }
    }

    /// Checks that `edit` is within this scope. `is_known` returns whether a name appears in the ACL or in the node's password file.
    fn check(&self, broker: &Broker, edit: &UserEdit, is_known: impl Fn(&str) -> bool) -> Result<(), String> {
        let (name, user) = (&*edit.name, broker.registry().users().get(&edit.name));
        // Check the name's prefix first, so that a tenant's token cannot learn whether a user outside its prefix exists.
        if self.tenant.is_some() && user.is_none_or(|user| user.tenant != self.tenant) {
            self.check_claim(broker, UsedName::User(name), user.is_some())?;
        }
        if user.is_some_and(|user| user.tenant != self.tenant) {
            return Err("belongs to a tenant".to_owned());
        }
        let mut groups = user.map(|user| &user.groups).into_iter().chain(&edit.groups).peekable();
        if groups.peek().is_none() && !self.groups.is_empty()
            || !groups.all(|groups| self.covers(groups.names()))
        {
            return Err("needs one of them, and no other".to_owned());
        }
        match user {
            Some(user)
                if edit.is_disabled == Some(false)
                    && broker.registry().is_disabled_by_operator(&user.name) =>
            {
                return Err(
                    "was disabled by an operator, so only an operator can enable or remove it".to_owned()
                );
            }
            Some(_) => {}
            None => self.check_claim(
                broker,
                UsedName::User(name),
                is_known(name) || broker.inspect().sessions_of(name).0 > 0,
            )?,
        }
        let mut new_ids = edit
            .client_ids
            .iter()
            .flatten()
            .filter(|id| user.is_none_or(|user| !user.client_ids().contains(id)));
        new_ids.try_for_each(|id| {
            let has_another_user = |id: &str| {
                broker.inspect().session(id).is_some_and(|session| session.principal.0.as_str() != name)
            };
            // Each tenant has its own namespace of client ids, so only conflicts within the tenant matter.
            if let Some(tenant) = broker.registry().tenants().name_of(self.tenant) {
                let is_free = !id.starts_with('$') && !has_another_user(&format!("{tenant}/{id}"));
                return is_free
                    .then_some(())
                    .ok_or_else(|| format!("cannot get the client id {id:?}: it is that of somebody else"));
            }
            let is_foreign = has_another_user(id);
            // Client ids that begin with `$` count as taken: the cluster uses them for links and for HTTP requests.
            self.check_claim(
                broker,
                UsedName::ClientId(id),
                is_foreign || id.starts_with('$') || **id != *name && is_known(id),
            )
        })
    }

    fn check_claim(&self, broker: &Broker, claimed: UsedName<'_>, is_taken: bool) -> Result<(), String> {
        let (what, text) = match claimed {
            UsedName::User(name) => ("name", name),
            UsedName::ClientId(id) => ("client id", id),
        };
        let why = if !text.starts_with(&*self.prefix) {
            format!("it does not begin with {:?}", self.prefix)
        } else if is_taken {
            "it is that of somebody else".to_owned()
        } else if self.prefix.is_empty() && broker.registry().was_used(claimed) {
            "somebody else has used it lately. An operator, or a token with a prefix, can hand it over"
                .to_owned()
        } else {
            return Ok(());
        };
        Err(format!("cannot get the {what} {text:?}: {why}"))
    }
}

impl Service {
    /// Rejects edits outside the scope of the current request's token. Returns the scope, which is checked again when the edits are
    /// applied.
    pub(super) fn check_scope(&self, edits: &[UserEdit]) -> Result<Option<Scope>, Status> {
        let Some(scope) = Scope::now() else { return Ok(None) };
        let list = self.replica().access().borrow().list.clone();
        let rules = list.text().lines().filter(|line| !line.trim_start().starts_with('#'));
        let named: HashSet<&str> = rules.flat_map(words).collect();
        let is_known = |name: &str| {
            words(name).all(|word| named.contains(word))
                || self.handle.context.authentication.has_file_user(name)
        };
        self.replica().read(|broker| {
            for edit in edits {
                scope.check(broker, edit, is_known).map_err(|why| {
                    Status::permission_denied(format!(
                        "this token manages only users of {}; {:?} {why}",
                        scope.in_words(),
                        edit.name
                    ))
                })?;
            }
            Ok(Some(scope))
        })
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '\t', '"', '\\']).filter(|word| !word.is_empty())
}

//! Whether the registry admits a client. The same rule judges a CONNECT on its node, again in the log, and every connection after a change.

use alloc::sync::Arc;
use core::net::IpAddr;

use crate::stores::registry::Registry;
use crate::stores::registry::user::SecretId;
use crate::values::digest::DigestHasher;
use crate::values::principal::Withdrawal;
use crate::values::tenant::namespace::Namespace;
use crate::values::tenant::{Tenant, TenantId, TenantState};
use crate::values::timestamp::Timestamp;

/// How a client has come in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Login {
    /// The client's address. Connections from before cluster version 4 have none.
    pub address: Option<IpAddr>,
    /// The secret of the cluster's user that its node has checked. `None` if something else has proved its name.
    pub secret: Option<SecretId>,
    /// The client's tenant. Its client id then begins with the tenant's name.
    pub tenant: Option<TenantId>,
}

impl Registry {
    /// Why this client is refused at the time `now`.
    #[must_use]
    pub fn refusal(&self, client_id: &str, name: &str, login: Login, now: Timestamp) -> Option<Withdrawal> {
        if self.bans.of(client_id, name, login.address, now).is_some() {
            return Some(Withdrawal::Banned);
        }
        let user = self.users.get(name);
        if let Some(withdrawal) = user.and_then(|user| user.withdrawal(now)) {
            return Some(withdrawal);
        }
        if let Some(used) = login.secret {
            let Some(user) = user else { return Some(Withdrawal::Removed) };
            if user.secrets(now).all(|secret| secret.id() != used) {
                return Some(Withdrawal::SecretEnded);
            }
        }
        let tenant = self.tenants.of_client(client_id);
        let is_own =
            |id| tenant.is_some_and(|tenant| tenant.id == id && tenant.state != TenantState::Removing);
        let fits_user = match user {
            Some(user) => user.tenant.is_none() || user.tenant == login.tenant,
            None => login.tenant.is_some() || !self.is_former_member(name),
        };
        if !fits_user || !login.tenant.is_none_or(is_own) {
            return Some(Withdrawal::WrongTenant);
        }
        let seen_id = login.seen_id(client_id);
        let is_foreign = (tenant.is_some() && login.tenant.is_none())
            || self.users.owner_of(login.tenant, seen_id).is_some_and(|owner| *owner.name != *name);
        if is_foreign || user.is_some_and(|user| !user.may_use(seen_id)) {
            return Some(Withdrawal::ClientId);
        }
        tenant.filter(|tenant| tenant.state == TenantState::Disabled).map(|_| Withdrawal::TenantDisabled)
    }

    /// The tenant of a client: that of its user, or the one that its listener or its credentials name.
    ///
    /// # Errors
    /// They name different tenants, or one that does not exist.
    pub fn tenant_for<'a>(
        &self,
        user: &str,
        named: impl IntoIterator<Item = &'a str>,
    ) -> Result<Option<&Arc<Tenant>>, Withdrawal> {
        let of_user = self.users.get(user).and_then(|user| user.tenant).map(|id| self.tenants.get(id));
        let mut all = of_user.into_iter().chain(named.into_iter().map(|name| self.tenants.named(name)));
        let Some(first) = all.next() else { return Ok(None) };
        (first.is_some() && all.all(|other| other == first)).then_some(first).ok_or(Withdrawal::WrongTenant)
    }
}

impl Login {
    /// A stored client id as its client sees it.
    #[must_use]
    pub fn seen_id(self, client_id: &str) -> &str {
        self.tenant.and_then(|_| Namespace::split_client_id(client_id)).map_or(client_id, |(_, seen)| seen)
    }

    /// Adds nothing if the login is empty, so that older releases get the same digest.
    pub(crate) fn mix(self, mixer: DigestHasher) -> DigestHasher {
        let mixer = self.address.into_iter().fold(TenantId::mix(self.tenant, mixer), DigestHasher::address);
        self.secret.iter().fold(mixer, |mixer, secret| mixer.word(secret.0))
    }
}

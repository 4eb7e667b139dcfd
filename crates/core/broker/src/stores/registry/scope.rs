//! Checks what a *scoped* API token (limited to one tenant or to some groups) may do to a user. The node that receives the request checks
//! this too, but its state may be stale.

use crate::stores::registry::Registry;
use crate::stores::registry::annotation::AnnotationKind;
use crate::values::tenant::TenantId;

impl Registry {
    /// Whether an operator has disabled the user, in which case an API token that manages only some users must not enable it. Who disabled
    /// a user is recorded since cluster version 6.
    #[must_use]
    pub fn is_disabled_by_operator(&self, name: &str) -> bool {
        self.users.get(name).is_some_and(|user| user.is_disabled)
            && self.annotation(&AnnotationKind::DisabledInScope.of(name)).is_none()
    }

    /// Whether an API token that is limited to `tenant` may change this user. Such a token must not enable a user that an operator has
    /// disabled. Pass `enables` for a removal too, because removing and re-adding the user would enable it.
    pub(crate) fn is_in_scope(&self, tenant: Option<TenantId>, name: &str, enables: bool) -> bool {
        self.users.get(name).is_none_or(|user| user.tenant == tenant)
            && !(enables && self.is_disabled_by_operator(name))
    }
}

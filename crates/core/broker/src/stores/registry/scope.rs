//! What a token for one tenant or for some groups may do to a user. The node that is asked checks that too, but its state may be old.

use crate::stores::registry::Registry;
use crate::stores::registry::annotation::AnnotationKind;
use crate::values::tenant::TenantId;

impl Registry {
    /// Whether the user is disabled, and not by such a token. That is known from cluster version 6 on.
    #[must_use]
    pub fn is_disabled_by_operator(&self, name: &str) -> bool {
        self.users.get(name).is_some_and(|user| user.is_disabled)
            && self.annotation(&AnnotationKind::DisabledInScope.of(name)).is_none()
    }

    /// Whether a token of this tenant may change the user. `enables` is also true of a removal, after which it could add the user again.
    pub(crate) fn is_in_scope(&self, tenant: Option<TenantId>, name: &str, enables: bool) -> bool {
        self.users.get(name).is_none_or(|user| user.tenant == tenant)
            && !(enables && self.is_disabled_by_operator(name))
    }
}

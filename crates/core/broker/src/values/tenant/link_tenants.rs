//! [`LinkTenants`]: the tenants whose topics a link may read and write.
//!
//! The ACL does not apply to links. An operator gives a link this right with its definition.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_acl::AccessList;

use crate::values::digest::DigestHasher;

/// The tenants whose topics a link may read and write. The default is none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LinkTenants {
    /// Whether it may reach every tenant, also later ones.
    pub all: bool,
    /// The tenants that its definition names, ascending.
    pub named: Vec<Box<str>>,
}

impl LinkTenants {
    /// The right to every tenant.
    pub const ALL: Self = Self { all: true, named: Vec::new() };

    /// Whether the link may reach this tenant.
    #[must_use]
    pub fn has(&self, tenant: &str) -> bool {
        self.all || self.named.iter().any(|name| **name == *tenant)
    }

    /// Whether the link may read and write this topic, in the cluster whose ACL is `list`.
    #[must_use]
    #[inline]
    pub fn may_reach(&self, list: &AccessList, topic: &str) -> bool {
        self.all || !list.guards_tenants() || list.tenant_of(topic).is_none_or(|tenant| self.has(tenant))
    }

    /// A link without any right adds nothing, so that older releases get the same digest.
    pub(crate) fn add_to_digest(&self, hasher: DigestHasher) -> DigestHasher {
        let Self { all, named } = self;
        if *self == Self::default() { hasher } else { hasher.flag(*all).texts(named) }
    }
}

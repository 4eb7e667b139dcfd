//! Limits rules to the clients of one tenant, of any tenant, or of none.
//!
//! Each scope has a separate trie for each subject (user, group or client) that its rules name. The key of that trie is the root of the
//! same subject's unscoped trie. So users, groups and their members are stored only once, however many tenants have rules for them.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::fmt;

use crate::Subject;
use crate::name_patterns::NamePatterns;
use crate::trie::NodeIndex;

/// The clients to which a rule is limited, by their tenant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// Clients without a tenant.
    NoTenant,
    /// Clients with a tenant.
    AnyTenant,
    /// The clients of the tenant with this name.
    Tenant(String),
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTenant => f.write_str("no-tenant"),
            Self::AnyTenant => f.write_str("any-tenant"),
            Self::Tenant(name) => write!(f, "tenant {name}"),
        }
    }
}

/// The compiled rules of one scope.
#[derive(Default)]
pub(crate) struct ScopedRules {
    /// Maps the root of a subject's unscoped trie to the root of that subject's trie in this scope.
    pub(crate) roots: BTreeMap<NodeIndex, NodeIndex>,
    pub(crate) name_patterns: NamePatterns,
}

/// The compiled rules of all scopes.
#[derive(Default)]
pub(crate) struct Scopes {
    no_tenant: Option<ScopedRules>,
    any_tenant: Option<ScopedRules>,
    tenants: BTreeMap<String, ScopedRules>,
}

impl Scopes {
    pub(crate) fn entry(&mut self, scope: &Scope) -> &mut ScopedRules {
        match scope {
            Scope::NoTenant => self.no_tenant.get_or_insert_default(),
            Scope::AnyTenant => self.any_tenant.get_or_insert_default(),
            Scope::Tenant(name) => self.tenants.entry(name.clone()).or_default(),
        }
    }

    /// Returns the rules of the scopes that apply to a client: `no-tenant`, or else `any-tenant` and the client's own tenant.
    pub(crate) fn of(&self, subject: Subject<'_>) -> impl Iterator<Item = &ScopedRules> {
        let general = if subject.tenant.is_some() { &self.any_tenant } else { &self.no_tenant };
        general.iter().chain(subject.tenant.and_then(|name| self.tenants.get(name)))
    }
}

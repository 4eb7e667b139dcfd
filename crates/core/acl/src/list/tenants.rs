//! Keeps clients without a tenant out of the tenants' topics.
//!
//! The cluster tells its ACL the names of its tenants, also if no list is loaded. A client without a tenant then needs two things for a
//! topic of a tenant: the ACL allows it, and one of the rules that allow it has the scope `no-tenant`. Rules without a scope and the
//! default are not enough, since nobody who writes them thinks of customers.
//!
//! Operators need no such rule: they administer the tenants.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{Topic, TopicFilter, is_reserved};

use super::Compiled;
use crate::name_patterns::has_name;
use crate::parse::Parsed;
use crate::{AccessList, Action, Decision, OPERATOR_PREFIX, Rule, Scope, Subject, Substitution};

/// The names of the cluster's tenants.
#[derive(Clone, Default)]
pub(super) struct TenantNames {
    /// Split by a hash. Every connection holds a copy of the ACL, so a new tenant copies its part, and not a hundred thousand names.
    parts: BTreeMap<u8, Arc<BTreeSet<Box<str>>>>,
    /// Whether clients without a tenant reach them even without the right.
    are_open: bool,
}

impl AccessList {
    /// Protects the topics of this tenant.
    pub fn add_tenant(&mut self, name: &str) {
        let names = Arc::make_mut(self.tenants.get_or_insert_default());
        Arc::make_mut(names.parts.entry(part_of(name)).or_default()).insert(name.into());
    }

    /// Makes the topics of this tenant ordinary topics again.
    pub fn remove_tenant(&mut self, name: &str) {
        let Some(names) = self.tenants.as_mut().map(Arc::make_mut) else { return };
        if let Some(part) = names.parts.get_mut(&part_of(name)) {
            Arc::make_mut(part).remove(name);
        }
        names.parts.retain(|_, part| !part.is_empty());
        if names.parts.is_empty() {
            self.tenants = None;
        }
    }

    /// Lets every client without a tenant reach the tenants that the ACL knows now, as far as its rules allow, or ends that.
    pub fn set_tenants_open(&mut self, are_open: bool) {
        if let Some(names) = self.tenants.as_mut().filter(|names| names.are_open != are_open) {
            Arc::make_mut(names).are_open = are_open;
        }
    }

    /// These rules, in the cluster whose ACL is `other`.
    #[must_use]
    pub fn with_tenants_of(self, other: &Self) -> Self {
        Self { tenants: other.tenants.clone(), ..self }
    }

    /// Whether there are tenants, which clients without a tenant reach only with the right.
    #[must_use]
    #[inline]
    pub fn guards_tenants(&self) -> bool {
        self.tenants.as_ref().is_some_and(|names| !names.are_open)
    }

    /// Whether there are tenants, which clients without a tenant reach even without the right.
    #[must_use]
    #[inline]
    pub fn has_open_tenants(&self) -> bool {
        self.tenants.as_ref().is_some_and(|names| names.are_open)
    }

    /// Whether anything can be denied to a client with a tenant, or to one without.
    #[must_use]
    #[inline]
    pub fn restricts(&self, has_tenant: bool) -> bool {
        self.is_loaded() || !has_tenant && self.guards_tenants()
    }

    /// The tenant to which a topic belongs, or all topics of a filter.
    #[must_use]
    pub fn tenant_of<'a>(&self, topic: &'a str) -> Option<&'a str> {
        let names = self.tenants.as_ref()?;
        let level = tenant_level(topic)?;
        names.parts.get(&part_of(level))?.contains(level).then_some(level)
    }

    /// Whether a filter, written without `$share`, can match a topic of a tenant.
    #[must_use]
    pub fn may_match_tenants(&self, pattern: &str) -> bool {
        self.tenants.is_some() && (Self::spans_tenants(pattern) || self.tenant_of(pattern).is_some())
    }

    /// Whether a filter, written without `$share`, has a wildcard where topics have the name of their tenant.
    #[must_use]
    pub fn spans_tenants(pattern: &str) -> bool {
        pattern == "#" || matches!(tenant_level(pattern), Some("+" | "#"))
    }

    /// Whether a client is allowed this only as long as the tenants are open.
    #[must_use]
    pub fn needs_open_tenants(&self, subject: Subject<'_>, action: Action, topic: &Topic) -> bool {
        self.has_open_tenants()
            && is_outsider(subject)
            && self.tenant_of(topic.as_str()).is_some()
            && !self.tenant_rules().is_some_and(|rules| rules.decide(subject, action, topic).allowed)
            && self.decide(subject, action, topic).allowed
    }

    /// Whether a client's subscription gets messages of tenants only as long as they are open. A client that has the right to some
    /// topics of the filter counts as having it.
    #[must_use]
    pub fn filter_needs_open_tenants(&self, subject: Subject<'_>, filter: &TopicFilter) -> bool {
        self.has_open_tenants()
            && is_outsider(subject)
            && self.may_match_tenants(filter.pattern())
            && !self.tenant_rules().is_some_and(|rules| rules.decide_filter(subject, filter).allowed)
            && self.decide_filter(subject, filter).allowed
    }

    /// Limits a `decision` of the rules. If `is_of_tenant`, the rules that give the right to tenants must allow it too, by `ask`.
    #[inline]
    pub(super) fn guard_tenants(
        &self,
        decision: Decision,
        subject: Subject<'_>,
        is_of_tenant: impl FnOnce() -> bool,
        ask: impl FnOnce(&Self) -> Decision,
    ) -> Decision {
        if !self.guards_tenants() || !decision.allowed || !is_outsider(subject) || !is_of_tenant() {
            return decision;
        }
        match self.tenant_rules().map(ask) {
            Some(right) if right.allowed => right,
            Some(_) | None => Decision::NO_RIGHT_TO_TENANTS,
        }
    }

    /// Whether any rule lets clients without a tenant into the topics of tenants.
    pub(crate) fn gives_right_to_tenants(&self) -> bool {
        self.tenant_rules().is_some()
    }

    fn tenant_rules(&self) -> Option<&Self> {
        self.rules.as_ref()?.tenant_rules.as_ref()
    }
}

impl Rule {
    /// Whether the rule lets clients without a tenant into the topics of tenants that it matches. It does not if `%u` or `%c` stands for
    /// the tenant's name, since a client could then get in by calling itself `acme`.
    #[must_use]
    pub fn gives_right_to_tenants(&self) -> bool {
        let first = self.filter.split('/').next().unwrap_or_default();
        let follows_client = has_name(first) || tenant_level(&self.filter).is_some_and(has_name);
        self.allows() && self.scope == Some(Scope::NoTenant) && !(self.substitutes && follows_client)
    }
}

/// Compiles the rules that give the right to tenants' topics as a list of their own, which denies by default.
pub(super) fn compile_tenant_rules(parsed: &Parsed, substitution: Substitution) -> Option<AccessList> {
    let giving = parsed.rules.iter().filter(|rule| rule.gives_right_to_tenants());
    let rules: Vec<Rule> = giving.map(|rule| Rule { scope: None, ..rule.clone() }).collect();
    if rules.is_empty() {
        return None;
    }
    let groups = parsed.groups.clone();
    let parsed = Parsed { format: parsed.format, default_allows: false, rules, has_scopes: false, groups };
    Some(AccessList::of(Compiled::new("", &parsed, substitution)))
}

/// No login gives a client the name of an operator.
fn is_outsider(subject: Subject<'_>) -> bool {
    subject.tenant.is_none() && !subject.user.starts_with(OPERATOR_PREFIX)
}

/// Where a topic has the name of its tenant: in the first level, or in the second after one that begins with `$`. An event has it at the
/// start of its client id. A filter may have a wildcard there.
fn tenant_level(topic: &str) -> Option<&str> {
    let (first, rest) = topic.split_once('/')?;
    if !first.starts_with('$') {
        return Some(first);
    }
    let mut later = rest.split('/');
    let second = later.next()?;
    match first {
        // A tenant's bridge reports its state under `$SYS/TENANT/broker/`.
        "$SYS" => Some(second).filter(|name| *name != "broker"),
        "$events" if second == "#" => Some(second),
        "$events" => match later.next()? {
            wildcard @ ("+" | "#") => Some(wildcard),
            client_id => Some(client_id.split_once("%2F")?.0),
        },
        _ if is_reserved(topic.bytes()) => None,
        _ => Some(second),
    }
}

fn part_of(name: &str) -> u8 {
    name.bytes().fold(0, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte))
}

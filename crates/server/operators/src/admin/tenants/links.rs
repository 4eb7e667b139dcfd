//! Derives from a link's definition which tenants it may reach, and finds those that it matches but may not reach.

use std::collections::BTreeSet;

use quartet_acl::AccessList;
use quartet_broker::{Broker, Capability, LinkTenants, Namespace};
use quartet_link::{LinkPlan, TargetPlan};

/// The tenants that a definition asks for. `new` are those that the same change adds.
pub(in crate::admin) fn asked_for(broker: &Broker, plan: &LinkPlan, new: &[&str]) -> LinkTenants {
    if !Capability::SafeDefaults.is_in(broker.cluster_version()) {
        return LinkTenants::default();
    }
    // Whoever writes a message's tenant into a column or a URL, or keeps tenants apart, means the link for tenants.
    if plan.definition.all_tenants
        || plan.reads_tenant()
        || plan.definition.order.as_deref() == Some("tenant")
    {
        return LinkTenants::ALL;
    }
    let patterns = local_patterns(plan);
    let mut named = BTreeSet::new();
    for Namespace(name) in patterns.iter().filter_map(|pattern| Namespace::of_topic(pattern)) {
        if new.contains(&name) || broker.registry().tenants().named(name).is_some() {
            named.insert(Box::from(name));
        }
    }
    LinkTenants { all: false, named: named.into_iter().collect() }
}

/// A filter of the link that can match topics of a tenant which it may not reach. `is_tenant` knows their names.
pub(crate) fn beyond_its_right(
    plan: &LinkPlan,
    tenants: &LinkTenants,
    is_tenant: impl Fn(&str) -> bool,
) -> Option<String> {
    let is_beyond = |pattern: &String| {
        AccessList::spans_tenants(pattern)
            || Namespace::of_topic(pattern)
                .is_some_and(|Namespace(name)| is_tenant(name) && !tenants.has(name))
    };
    if tenants.all { None } else { local_patterns(plan).into_iter().find(is_beyond) }
}

/// Filters for the topics that a link reads and writes in this cluster.
fn local_patterns(plan: &LinkPlan) -> Vec<String> {
    let definition = &plan.definition;
    let mut patterns = match definition.from_stream.as_deref().and_then(Namespace::split_name) {
        Some((Namespace(tenant), _)) => vec![format!("{tenant}/#")],
        None => definition.filters.clone(),
    };
    if let TargetPlan::Mqtt(bridge) = &plan.target {
        for filter in &bridge.remote_filters {
            let rest = filter.as_str().strip_prefix(&bridge.remote_prefix).unwrap_or("#");
            patterns.push(format!("{}{rest}", bridge.local_prefix));
        }
    }
    // A copy that begins with the original's topic stays within the filters.
    let stays_within = |template: &str| definition.from.is_none() && template.starts_with("{topic}");
    if let Some(template) = definition.topic.as_deref().filter(|template| !stays_within(template)) {
        patterns.push(match template.split_once('{') {
            Some((fixed, _)) => format!("{}#", fixed.trim_end_matches(|letter| letter != '/')),
            None => template.to_owned(),
        });
    }
    patterns
}

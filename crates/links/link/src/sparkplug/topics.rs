//! Parses Sparkplug topics and widens Sparkplug filters, with or without a tenant prefix.

use quartet_broker::Namespace;
use quartet_packet::TopicFilter;
use quartet_packet::sparkplug::{SparkplugTopic, certificates_of, whole_nodes_of};

/// A predicate for whether the first level of a filter may be a tenant's name. Either wildcard is passed as `+`.
pub type IsTenant<'a> = &'a dyn Fn(&str) -> bool;

/// Parses the topic of a Sparkplug message or birth certificate. `tenant` is the tenant that owns the topic, if any.
#[must_use]
pub fn parse<'a>(topic: &'a str, tenant: Option<&'a str>) -> Option<SparkplugTopic<'a>> {
    let inside = |text: &'a str| tenant.map_or(Some(text), |name| text.strip_prefix(name)?.strip_prefix('/'));
    let plain = match topic.strip_prefix("$sparkplug/") {
        Some(rest) => inside(rest)?.strip_prefix("certificates/")?,
        None => inside(topic)?,
    };
    Some(SparkplugTopic { tenant, ..SparkplugTopic::parse(plain)? })
}

/// The name of an edge node for `quartet link rebirth`: `[TENANT/]GROUP/NODE`.
pub(super) fn edge_node(topic: SparkplugTopic<'_>) -> String {
    Vec::from_iter(topic.tenant.into_iter().chain([topic.group, topic.node])).join("/")
}

/// Widens a filter to all messages of its edge nodes.
pub(crate) fn whole_nodes(filter: &TopicFilter, is_tenant: IsTenant<'_>) -> TopicFilter {
    let level = |nth| filter.as_str().split('/').nth(nth).unwrap_or_default();
    let is_kind =
        |nth| matches!(level(nth).strip_prefix(['N', 'D']), Some("BIRTH" | "DATA" | "CMD" | "DEATH"));
    // A leading `+` may stand for a tenant or for `spBv1.0`. The position of `spBv1.0` or of the message type in the other levels decides.
    let is_for_tenants = level(0) != "+" || (!is_kind(2) && (level(1) == "spBv1.0" || is_kind(3)));
    split(filter, is_tenant)
        .filter(|(_, seen)| is_for_tenants && seen.as_str() != "#")
        .and_then(|(tenant, seen)| tenant.stored_filter(&whole_nodes_of(&seen)))
        .unwrap_or_else(|| whole_nodes_of(filter))
}

/// The filters for the certificates of all edge nodes and devices whose messages match these filters.
#[must_use]
pub fn certificates(filters: &[TopicFilter], is_tenant: IsTenant<'_>) -> Vec<TopicFilter> {
    let of_tenants = filters.iter().filter_map(|filter| {
        let (tenant, seen) = split(filter, is_tenant)?;
        tenant.stored_filter(&certificates_of(&seen)?)
    });
    filters.iter().filter_map(certificates_of).chain(of_tenants).collect()
}

/// Splits a filter into its tenant level (a name or `+`) and the filter as that tenant sees it. `None` if the first level is no tenant.
fn split<'a>(filter: &'a TopicFilter, is_tenant: IsTenant<'_>) -> Option<(Namespace<'a>, TopicFilter)> {
    let (first, seen) =
        if filter.pattern() == "#" { ("+", "#") } else { filter.pattern().split_once('/')? };
    is_tenant(first).then_some((Namespace(first), seen.try_into().ok()?))
}

//! Computes the subscriptions, and finds the birth certificates, for links that decode Sparkplug B.

use quartet_broker::{Broker, ChangeLink, ClusterCommand, LinkChange, LinkView, MessageHandle};
use quartet_link::LinkPlan;
use quartet_link::sparkplug::topics;
use quartet_packet::sparkplug::{SparkplugTopic, certificate_of};
use quartet_packet::{RetainHandling, SubscriptionOptions, TopicFilter};

/// What comes into force together with a link, and is not in the state yet.
#[derive(Default)]
pub struct Newcomers<'a> {
    /// The names of tenants.
    pub tenants: Vec<&'a str>,
    /// The new settings.
    pub settings: Option<&'a quartet_broker::Settings>,
}

/// Returns the retained certificate for the Sparkplug birth topic `birth`. `None` if there is none, or if its edge node has sent a newer
/// NBIRTH.
#[must_use]
pub fn certificate(broker: &Broker, birth: &str) -> Option<MessageHandle> {
    let find = |birth: &str| Some(broker.retained(&certificate_of(birth).as_str().try_into().ok()?)?.handle);
    let node = SparkplugTopic::parse_with(birth, |_| true)
        .filter(|_| broker.settings().sparkplug_aware)?
        .of_node("NBIRTH");
    find(birth).filter(|own| find(&node) <= Some(*own))
}

/// Returns the topic filters that a link subscribes to, excluding those for Sparkplug birth certificates.
#[must_use]
pub fn subscriptions(broker: &Broker, plan: &LinkPlan, new: &Newcomers<'_>) -> Vec<TopicFilter> {
    plan.subscriptions(&|level| is_tenant(broker, level) || new.tenants.contains(&level))
}

/// Returns a link's topic filters, including those for birth certificates if it decodes Sparkplug. Not for links that read from a stream.
#[must_use]
pub fn subscriptions_with_certificates(
    broker: &Broker,
    plan: &LinkPlan,
    new: &Newcomers<'_>,
) -> Vec<TopicFilter> {
    let filters = subscriptions(broker, plan, new);
    if plan.shape.decodes && new.settings.unwrap_or(broker.settings()).sparkplug_aware {
        [
            topics::certificates(&filters, &|level| is_tenant(broker, level) || new.tenants.contains(&level)),
            filters,
        ]
        .concat()
    } else {
        filters
    }
}

/// Whether a filter level can name a tenant. `+` always can, because it also matches tenants that are added later.
fn is_tenant(broker: &Broker, level: &str) -> bool {
    level == "+" || broker.registry().tenants().named(level).is_some()
}

/// Returns the command that extends a Sparkplug link created by 0.5.0 to all messages of its edge nodes. `None` if it lacks no
/// subscription.
pub(super) fn widening(broker: &Broker, link: &LinkView, plan: &LinkPlan) -> Option<ClusterCommand> {
    if !plan.shape.decodes || plan.definition.from_stream.is_some() {
        return None;
    }
    let (wanted, present) = (
        subscriptions(broker, plan, &Newcomers::default()),
        broker.receivers().link_epochs(link.slot).pop()?.subscriptions,
    );
    wanted.iter().find(|filter| present.iter().all(|other| other != filter.as_str()))?;
    let change = LinkChange::Define {
        definition: link.link.definition.clone(),
        filters: subscriptions_with_certificates(broker, plan, &Newcomers::default()),
        // Do not send the retained messages again: the link received them when it first subscribed.
        options: SubscriptionOptions { retain_handling: RetainHandling::DoNotSend, ..plan.options() },
        tenants: link.link.tenants.clone(),
    };
    Some(ClusterCommand::ChangeLink(ChangeLink {
        name: link.name.clone(),
        read_at: link.link.changed_at,
        change,
    }))
}

//! What a link that decodes Sparkplug needs of the cluster.

use quartet_broker::{Broker, ChangeLink, ClusterCommand, LinkChange, LinkView, MessageHandle};
use quartet_link::LinkPlan;
use quartet_packet::sparkplug::{CERTIFICATES, SparkplugTopic, certificates_of};
use quartet_packet::{RetainHandling, SubscriptionOptions};

/// The certificate for the topic of a birth, unless its edge node was born again since.
#[must_use]
pub fn certificate(broker: &Broker, birth: &str) -> Option<MessageHandle> {
    let find = |birth: &str| {
        Some(broker.retained(&[CERTIFICATES, birth].concat().as_str().try_into().ok()?)?.handle)
    };
    let node = SparkplugTopic::parse(birth).filter(|_| broker.settings().sparkplug_aware)?.of_node("NBIRTH");
    find(birth).filter(|own| find(&node) <= Some(*own))
}

/// The command that gives a link of 0.5.0 all messages of its edge nodes, if it lacks some.
pub(super) fn widening(broker: &Broker, link: &LinkView, plan: &LinkPlan) -> Option<ClusterCommand> {
    if !plan.shape.decodes || plan.definition.from_stream.is_some() {
        return None;
    }
    let (wanted, present) = (
        plan.subscriptions(broker.cluster_version()),
        broker.receivers().link_epochs(link.slot).pop()?.subscriptions,
    );
    wanted.iter().find(|filter| present.iter().all(|other| other != filter.as_str()))?;
    let certificates =
        wanted.iter().filter_map(certificates_of).filter(|_| broker.settings().sparkplug_aware);
    let change = LinkChange::Define {
        definition: link.link.definition.clone(),
        filters: certificates.chain(wanted.clone()).collect(),
        // The link has had the retained messages.
        options: SubscriptionOptions { retain_handling: RetainHandling::DoNotSend, ..plan.options() },
    };
    Some(ClusterCommand::ChangeLink(ChangeLink {
        name: link.name.clone(),
        read_at: link.link.changed_at,
        change,
    }))
}

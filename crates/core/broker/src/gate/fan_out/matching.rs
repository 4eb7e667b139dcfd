//! Finds the receivers of a message, without changing the state.

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::{QoS, Topic};
use smallvec::SmallVec;

use crate::broker::Broker;
use crate::gate::fan_out::collecting::CopyKind;
use crate::gate::fan_out::filtered_share;
use crate::gate::fan_out::filtered_share::ShareReceiver;
use crate::gate::fan_out::full_links::FullLink;
use crate::gate::fan_out::skipped::SkippedSubscribers;
use crate::receivers::routes::{MatchedSubscriptions, MessageCopy, merge};
use crate::values::faults::{FaultKind, Faults};
use crate::values::message::PublishedBy;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::topic_signature::TopicSignature;

/// The receivers of a message.
#[derive(Default)]
pub(in crate::gate) struct Matched {
    /// The copies for sessions that have neither ended nor expired, sorted by slot.
    pub(super) sessions: SmallVec<(SessionSlot, MessageCopy, CopyKind), 1>,
    /// The shared subscriptions, sorted by id.
    pub(super) groups: Vec<GroupId>,
    /// The receivers whose filter matches, but that may not read the message's topic.
    pub(super) denied: Vec<QueueName>,
    /// The streams, sorted by slot. Their readers are in `sessions`.
    pub(super) streams: Vec<(SessionSlot, TopicSignature)>,
    /// The offline subscribers of very popular filters that would get the message at QoS 0, and so miss it. They are only counted, to save
    /// visiting each session.
    pub(super) skipped: Option<Box<SkippedSubscribers>>,
    /// Whether a link, a stream or a work queue is among the receivers.
    pub(super) has_link: bool,
    /// The links among `sessions` that hold all that they may for the topic's tenant.
    pub(super) full_links: Vec<FullLink>,
    /// The links among `sessions` whose rule drops messages, each with that tenant's side queue, which is full.
    pub(super) full_side_queues: Vec<(SessionSlot, SessionSlot)>,
    pub(super) faults: Faults,
}

/// Finds the receivers of a message on `topic`. The rights of a shared subscription's consumers are checked later, when one is chosen.
pub(super) fn matching(
    broker: &Broker,
    topic: &Topic,
    qos: QoS,
    publisher: Option<SessionSlot>,
    by: Option<&PublishedBy>,
) -> Matched {
    let (mut found, mut crowds) = (MatchedSubscriptions::new(), Vec::new());
    let (mut matched, mut consumers) = (Matched::default(), Vec::new());
    broker.receivers.subscriptions.matching(
        topic,
        |slot, subscription| found.push((slot, *subscription)),
        |filter, share| match filtered_share::receiver(broker, filter, share, topic) {
            ShareReceiver::WorkQueue => {}
            // The lookup may find nothing: a shared subscription ends with its last member's session, but its filter stays in the trie
            // until background work has cleaned that session up.
            ShareReceiver::Group => matched.groups.extend(broker.receivers.groups.find(filter)),
            ShareReceiver::Consumer(slot, copy) => consumers.push((slot, filter.clone(), copy)),
            ShareReceiver::Nobody => {
                matched.denied.extend(broker.receivers.groups.find(filter).map(QueueName::Group))
            }
        },
        |id| crowds.push(id),
    );
    if !crowds.is_empty() {
        matched.skipped = SkippedSubscribers::of(broker, &crowds, qos, &mut found);
    }
    matched.groups.sort_unstable();
    matched.denied.sort_unstable();
    matched.sessions.reserve(found.len());
    let copies = broker.cluster.settings.copy_for_each_identifier;
    merge(&mut found, publisher, copies, |slot, merged| {
        let session = matched.faults.expect(broker.receivers.sessions.get(slot), FaultKind::Subscription);
        match session.filter(|session| !session.ending && !session.expired(broker.cluster.time)) {
            Some(session) if broker.rights().may_receive(session.client(), topic) => {
                matched.has_link |= session.link.is_some();
                matched.sessions.push((slot, merged, CopyKind::Plain))
            }
            Some(_) => matched.denied.push(QueueName::Session(slot)),
            None => {}
        }
    });
    if !consumers.is_empty() {
        // Sort by filter, because the trie's iteration order may differ between nodes.
        consumers.sort_unstable_by(|one, other| one.1.cmp(&other.1));
        matched.sessions.extend(consumers.into_iter().map(|(slot, _, copy)| (slot, copy, CopyKind::Plain)));
        matched.sessions.sort_by_key(|(slot, ..)| *slot);
    }
    if broker.registry.tenants.is_hidden(topic) {
        let has_no_tenant = |name| broker.ledger().tenant_of(name).is_none();
        matched.sessions.retain(|(slot, ..)| has_no_tenant(QueueName::Session(*slot)));
        matched.denied.retain(|name| has_no_tenant(*name));
        matched.groups.retain(|id| has_no_tenant(QueueName::Group(*id)));
    }
    if matched.has_link && !broker.receivers.collectors.is_empty() {
        matched.collect(broker, topic, publisher, by);
    }
    if matched.has_link && !broker.registry.tenants.is_empty() {
        matched.find_full_links(topic, broker);
    }
    matched
}

//! Chooses the receiver for shared subscriptions whose consumers may lack the right to some of their topics: those that were granted
//! without an ACL check (see the setting `when_subscription_denied`), and those outside the tenants that match topics of tenants.
//!
//! A message in a shared subscription's queue may go to any consumer, so only consumers that may read all topics of the filter take
//! messages from that queue. If there is no such consumer, each message goes straight to the session of one consumer that may read its
//! topic. A message that no consumer may read is dropped, because clients without rights must not fill a queue.

use alloc::vec::Vec;

use quartet_packet::{Topic, TopicFilter};

use crate::broker::Broker;
use crate::receivers::routes::MessageCopy;
use crate::receivers::subscriptions::share::Share;
use crate::values::digest::length;
use crate::values::receiver::SessionSlot;

/// Who gets a message of a shared subscription.
pub(super) enum ShareReceiver {
    /// The usual case: the shared subscription as a whole, which then picks a consumer or queues the message.
    Group,
    /// This consumer gets the message directly, as if its subscription were not shared.
    Consumer(SessionSlot, MessageCopy),
    /// The work queue that has replaced this shared subscription. It gets the message through its own subscription.
    WorkQueue,
    /// No consumer may receive the message.
    Nobody,
}

pub(super) fn receiver(broker: &Broker, filter: &TopicFilter, share: &Share, topic: &Topic) -> ShareReceiver {
    if broker.receivers.is_taken_by_queue(&broker.cluster, filter, topic) {
        return ShareReceiver::WorkQueue;
    }
    if !broker.acl_filters_messages_only() && !reaches_into_tenants(broker, filter) {
        return ShareReceiver::Group;
    }
    let mut allowed = Vec::new();
    for (slot, subscription) in &share.consumers {
        let session = broker
            .receivers
            .sessions
            .get(*slot)
            .filter(|session| !session.ending && !session.expired(broker.cluster.time));
        let Some(session) = session.filter(|session| broker.rights().may_receive(session.client(), topic))
        else {
            continue;
        };
        if broker.rights().may_share(session.client(), filter) {
            return ShareReceiver::Group;
        }
        allowed.push((*slot, subscription, broker.cluster.live(session).is_some()));
    }
    if allowed.iter().any(|(_, _, is_connected)| *is_connected) {
        allowed.retain(|(_, _, is_connected)| *is_connected);
    }
    // Message handles increase identically on all nodes, so the next handle gives a deterministic rotation among the consumers.
    let turn = broker.store.messages.next().0.checked_rem(length(allowed.len()));
    let Some((slot, subscription, _)) = turn.and_then(|turn| allowed.get(usize::try_from(turn).ok()?)) else {
        return ShareReceiver::Nobody;
    };
    let copy = MessageCopy {
        qos: subscription.options.qos,
        retain_as_published: subscription.options.retain_as_published,
        subscription_identifiers: subscription.identifier.iter().map(|id| id.get()).collect(),
    };
    ShareReceiver::Consumer(*slot, copy)
}

fn reaches_into_tenants(broker: &Broker, filter: &TopicFilter) -> bool {
    let list = &broker.access().list;
    list.guards_tenants()
        && broker.registry.tenants.of_share(filter).is_none()
        && list.may_match_tenants(filter.pattern())
}

//! Shared subscriptions that were granted unchecked (`when_subscription_denied`).
//!
//! A message in a group's queue may go to any consumer, so only consumers that may receive everything take part in a group. If a share has
//! no such consumer, each message goes straight to the session of one consumer that may receive its topic. A message that no consumer may
//! receive is not kept: clients without rights must not fill a queue.

use alloc::vec::Vec;

use quartet_packet::{Topic, TopicFilter};

use crate::broker::Broker;
use crate::receivers::routes::MessageCopy;
use crate::receivers::subscriptions::share::Share;
use crate::values::digest::length;
use crate::values::receiver::SessionSlot;

/// Who gets a message of a shared subscription.
pub(super) enum ShareReceiver {
    /// The group, which chooses a consumer.
    Group,
    /// This consumer, like a message of a subscription of its own.
    Consumer(SessionSlot, MessageCopy),
    /// The work queue that stands in for the group. It has a subscription of its own.
    WorkQueue,
    /// No consumer may receive the message.
    Nobody,
}

pub(super) fn receiver(broker: &Broker, filter: &TopicFilter, share: &Share, topic: &Topic) -> ShareReceiver {
    if broker.receivers.is_taken_by_queue(&broker.cluster, filter, topic) {
        return ShareReceiver::WorkQueue;
    }
    if !broker.filters_only() {
        return ShareReceiver::Group;
    }
    let mut allowed = Vec::new();
    for (slot, subscription) in &share.consumers {
        let session = broker
            .receivers
            .sessions
            .get(*slot)
            .filter(|session| !session.ending && !session.expired(broker.cluster.time));
        let Some(session) = session.filter(|session| broker.rights().receives(session.client(), topic))
        else {
            continue;
        };
        if broker.rights().shares(session.client(), filter) {
            return ShareReceiver::Group;
        }
        allowed.push((*slot, subscription, broker.cluster.live(session).is_some()));
    }
    if allowed.iter().any(|(_, _, is_connected)| *is_connected) {
        allowed.retain(|(_, _, is_connected)| *is_connected);
    }
    // The handles of messages count up alike on all nodes, so they give the turn.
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

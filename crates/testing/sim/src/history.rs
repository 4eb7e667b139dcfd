//! The history of what the simulated clients sent and received. The delivery checks rely on it alone.
//!
//! Nothing here comes from a broker's state, except for its clock.

use std::collections::BTreeMap;

use quartet_broker::{JobAction, NodeId};
use quartet_packet::QoS;

use crate::collectors::Collected;
use crate::socket::{Filter, MessageId, WorkloadMessage};

/// A message as its publisher knows it.
#[derive(Clone, Debug)]
pub(crate) struct MessageRecord {
    pub(crate) message: WorkloadMessage,
    /// The simulation step at which the publisher created the message. It cannot have been sent earlier.
    pub(crate) made: u64,
    /// The cluster's replicated time when the message was created, in milliseconds.
    pub(crate) time: u64,
    /// The step at which the publisher first read a successful PUBACK or PUBREC for the message.
    pub(crate) acknowledged: Option<u64>,
    /// Whether the publisher has read a PUBACK or PUBREC that refuses the message.
    pub(crate) refused: bool,
}

impl MessageRecord {
    pub(crate) fn is_answered(&self) -> bool {
        self.acknowledged.is_some() || self.refused
    }
}

/// One delivery to a subscriber's application.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    pub(crate) step: u64,
    pub(crate) message: MessageId,
    pub(crate) qos: QoS,
    /// The Subscription Identifiers that the PUBLISH carried.
    pub(crate) identifiers: Vec<u32>,
    /// The id that the broker gave the message. `None` unless the client has asked for message ids.
    pub(crate) message_id: Option<String>,
}

/// An event in the life of a subscription, as the subscriber sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SubscriptionEvent {
    /// The client queued a SUBSCRIBE for sending.
    Subscribe,
    /// SUBACK was read.
    SubAck,
    /// The client queued an UNSUBSCRIBE for sending.
    Unsubscribe,
    /// UNSUBACK was read.
    UnsubAck,
}

/// Everything that the clients of a run have sent and received, as input for the checkers.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientHistory {
    /// All messages that were published in the run, by id.
    pub(crate) messages: BTreeMap<MessageId, MessageRecord>,
    /// The deliveries to each client in order of arrival, by client index.
    pub(crate) deliveries: BTreeMap<usize, Vec<Delivery>>,
    /// The deliveries to stream readers and queue workers, in order of arrival.
    pub(crate) collected: Vec<Collected>,
    /// The failed jobs that the operator has asked to retry or purge, each with the action.
    pub(crate) taken_jobs: Vec<(MessageId, JobAction)>,
    /// The replicated time in milliseconds, sampled whenever a client publishes. It is copied into each new `MessageRecord`.
    pub(crate) time: u64,
    /// The subscription events with their steps, in order, for each client index and filter.
    pub(crate) subscriptions: BTreeMap<(usize, Filter), Vec<(u64, SubscriptionEvent)>>,
    /// The wills that clients have discarded by sending DISCONNECT, each with the node that the DISCONNECT was sent to.
    pub(crate) discarded_wills: BTreeMap<MessageId, NodeId>,
}

impl ClientHistory {
    /// Records that a publisher created a message at `step`.
    pub(crate) fn made(&mut self, step: u64, message: WorkloadMessage) {
        self.messages.insert(
            message.id,
            MessageRecord { message, made: step, time: self.time, acknowledged: None, refused: false },
        );
    }

    /// Records that the publisher has read the broker's acknowledgement or refusal of a message.
    pub(crate) fn answered(&mut self, step: u64, id: MessageId, refused: bool) {
        if let Some(disposition) = self.messages.get_mut(&id) {
            match refused {
                true => disposition.refused = true,
                false => disposition.acknowledged = disposition.acknowledged.or(Some(step)),
            }
        }
    }

    /// Records that a message was delivered to a subscriber's application.
    pub(crate) fn delivered(&mut self, client: usize, delivery: Delivery) {
        self.deliveries.entry(client).or_default().push(delivery);
    }

    /// Records that a client has queued a SUBSCRIBE or UNSUBSCRIBE, or has read its acknowledgement.
    pub(crate) fn asked(&mut self, step: u64, client: usize, filter: Filter, what: SubscriptionEvent) {
        self.subscriptions.entry((client, filter)).or_default().push((step, what));
    }
}

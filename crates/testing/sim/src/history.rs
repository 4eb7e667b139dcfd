//! What the clients saw: the only evidence for the checks of deliveries.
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
    /// The step at which the message was made. No packet with it was sent earlier.
    pub(crate) made: u64,
    /// The replicated time then.
    pub(crate) time: u64,
    /// The step of the first PUBACK or PUBREC that accepts it.
    pub(crate) acknowledged: Option<u64>,
    /// The publisher was told that the broker refuses it.
    pub(crate) refused: bool,
}

/// One delivery to a subscriber's application.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    pub(crate) step: u64,
    pub(crate) message: MessageId,
    pub(crate) qos: QoS,
    /// The identifiers of the subscriptions that it matched.
    pub(crate) identifiers: Vec<u32>,
    /// The broker's id, if the client has asked for ids.
    pub(crate) message_id: Option<String>,
}

/// A step of a subscription, as the subscriber sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SubscriptionEvent {
    /// SUBSCRIBE was made.
    Subscribe,
    /// SUBACK was read.
    SubAck,
    /// UNSUBSCRIBE was made.
    Unsubscribe,
    /// UNSUBACK was read.
    UnsubAck,
}

/// The evidence of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientHistory {
    /// All messages.
    pub(crate) messages: BTreeMap<MessageId, MessageRecord>,
    /// By client.
    pub(crate) deliveries: BTreeMap<usize, Vec<Delivery>>,
    /// What readers and workers got, in order.
    pub(crate) collected: Vec<Collected>,
    /// What the operator has asked to do with failed jobs.
    pub(crate) taken_jobs: Vec<(MessageId, JobAction)>,
    /// The time of the last committed entry, when a client last published.
    pub(crate) time: u64,
    /// By client and filter, in order.
    pub(crate) subscriptions: BTreeMap<(usize, Filter), Vec<(u64, SubscriptionEvent)>>,
    /// Wills that their clients discarded by DISCONNECT, with the node that has to read it.
    pub(crate) discarded_wills: BTreeMap<MessageId, NodeId>,
}

impl ClientHistory {
    /// A message was made.
    pub(crate) fn made(&mut self, step: u64, message: WorkloadMessage) {
        self.messages.insert(
            message.id,
            MessageRecord { message, made: step, time: self.time, acknowledged: None, refused: false },
        );
    }

    /// The publisher gets an answer for its message.
    pub(crate) fn answered(&mut self, step: u64, id: MessageId, refused: bool) {
        if let Some(disposition) = self.messages.get_mut(&id) {
            match refused {
                true => disposition.refused = true,
                false => disposition.acknowledged = disposition.acknowledged.or(Some(step)),
            }
        }
    }

    /// A subscriber's application gets a message.
    pub(crate) fn delivered(&mut self, client: usize, delivery: Delivery) {
        self.deliveries.entry(client).or_default().push(delivery);
    }

    /// A subscriber makes a request or reads its answer.
    pub(crate) fn asked(&mut self, step: u64, client: usize, filter: Filter, what: SubscriptionEvent) {
        self.subscriptions.entry((client, filter)).or_default().push((step, what));
    }
}

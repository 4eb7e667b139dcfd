//! A subscriber, which acknowledges and counts all messages.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::sync::oneshot;

use crate::fault::ClientFault;
use crate::frames::{self, Frame};
use crate::load_connection::LoadConnection;
use crate::load_state::{LoadState, add};
use crate::sequence::{MessageHeader, TopicSequence};
use crate::topology::Topology;

/// The record of deliveries to one subscriber, which is checked at the end of the run.
pub(crate) struct Deliveries {
    /// The subscriber's topics, in the order of their [index](Topology::index).
    pub(crate) topics: Vec<u32>,
    /// The message numbers received on each topic, in the order of `topics`.
    pub(crate) sequences: RefCell<Vec<TopicSequence>>,
    /// The subscriber did not start or lost its connection, so lost messages cannot be counted.
    pub(crate) broken: Cell<bool>,
}

impl Deliveries {
    /// Creates an empty record for a subscriber of these topics.
    pub(crate) fn new(topics: Vec<u32>) -> Rc<Self> {
        let sequences = RefCell::new(topics.iter().map(|_| TopicSequence::default()).collect());
        Rc::new(Self { topics, sequences, broken: Cell::new(false) })
    }

    /// Whether every sent message has arrived. Topics whose publisher has failed are ignored.
    pub(crate) fn is_complete(&self, state: &LoadState) -> bool {
        let sequences = self.sequences.borrow();
        self.broken.get()
            || self.topics.iter().zip(&*sequences).all(|(topic, sequence)| {
                let topic = &state.topics[*topic as usize];
                topic.broken.get() || topic.lost(sequence) == 0
            })
    }
}

/// A benchmark client that receives, acknowledges and counts messages.
pub(crate) struct Subscriber {
    /// The subscriber's connection to the broker.
    pub(crate) connection: LoadConnection,
    /// The counters and histograms shared by all clients of this thread.
    pub(crate) state: Rc<LoadState>,
    /// The assignment of topics to subscribers.
    pub(crate) topology: Topology,
    /// The deliveries so far.
    pub(crate) deliveries: Rc<Deliveries>,
    /// Whether deliveries to this subscriber pace the publishers in place of acknowledgements. That is so for a topic's first subscriber at
    /// QoS 0 without `--rate`.
    pub(crate) leads: bool,
    /// Resolves when the subscriber is to stop.
    pub(crate) stop: oneshot::Receiver<()>,
}

impl Subscriber {
    /// Receives and acknowledges messages until `stop` resolves.
    pub(crate) async fn run(mut self) -> Result<(), ClientFault> {
        loop {
            let ready = tokio::select! {
                biased;
                ready = self.connection.ready() => ready,
                _ = &mut self.stop => break,
            };
            let done = match ready.and_then(|()| self.handle_arrived()) {
                Ok(()) => self.connection.flush().await,
                Err(fault) => Err(fault),
            };
            if let Err(fault) = done {
                self.deliveries.broken.set(true);
                return Err(fault);
            }
        }
        self.connection.close().await;
        Ok(())
    }

    fn handle_arrived(&mut self) -> Result<(), ClientFault> {
        let Self { connection, state, topology, deliveries, leads, .. } = self;
        let mut sequences = deliveries.sequences.borrow_mut();
        connection.handle_arrived(|frame, output| match frame {
            Frame::Publish(qos, id, payload) => {
                match qos {
                    1 => frames::acknowledge(output, frames::PUBACK, id),
                    2 => frames::acknowledge(output, frames::PUBREC, id),
                    _ => {}
                }
                // Ignore a message without our payload header, because this benchmark did not send it.
                let Some(head) = MessageHeader::read(payload) else { return };
                let index = topology.index(head.topic);
                if deliveries.topics.get(index) == Some(&head.topic) {
                    take(state, &mut sequences[index], head, *leads);
                }
            }
            Frame::PubRel(id) => frames::acknowledge(output, frames::PUBCOMP, id),
            _ => {}
        })
    }
}

fn take(state: &LoadState, sequence: &mut TopicSequence, head: MessageHeader, leads: bool) {
    sequence.take(head.number);
    add(&state.arrived, 1);
    if state.is_measuring() {
        add(&state.delivered, 1);
    }
    let took = state.now().saturating_sub(head.time);
    state.recent.borrow_mut().record(took);
    if state.counts(head.time) {
        state.delivery.borrow_mut().record(took);
    }
    if leads {
        let topic = &state.topics[head.topic as usize];
        topic.arrived.set(sequence.highest());
        topic.wake.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deliveries_are_incomplete_until_an_overtaken_message_arrives() {
        let (state, deliveries) = (LoadState::new(1), Deliveries::new(vec![0]));
        state.topics[0].sent.set(2);
        let complete = [2, 1].map(|number| {
            deliveries.sequences.borrow_mut()[0].take(number);
            deliveries.is_complete(&state)
        });
        assert_eq!(complete, [false, true]);
    }
}

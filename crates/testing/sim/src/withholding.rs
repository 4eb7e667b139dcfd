//! Decides when a simulated client acknowledges its deliveries, always in their order. Most clients do that at once.
//!
//! One that *answers* first publishes a message for the delivery, and waits until that is acknowledged. If its answer waits for its own
//! queue, or for that of a client like it, they form a circle. A *deaf* client acknowledges only when it is told to.

use std::collections::VecDeque;

use quartet_packet::QoS;

use crate::client::SimulatedClient;
use crate::history::ClientHistory;
use crate::seed::Random;
use crate::socket::{ClientPacket, MessageId, WorkloadMessage};

/// The PUBACK or PUBREC packets that a client has not written yet, each with its answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Withheld {
    acknowledgements: VecDeque<(ClientPacket, Answer)>,
    /// How many more a deaf client writes. `None` if it is not deaf.
    pub(crate) allowance: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    NotNeeded,
    Owed,
    Published(MessageId),
}

impl Withheld {
    pub(crate) fn add(&mut self, acknowledgement: ClientPacket, needs_answer: bool) {
        let answer = if needs_answer { Answer::Owed } else { Answer::NotNeeded };
        self.acknowledgements.push_back((acknowledgement, answer));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.acknowledgements.is_empty()
    }

    /// Forgets the acknowledgements, since their deliveries come again on the next connection.
    pub(crate) fn clear(&mut self) {
        self.acknowledgements.clear();
    }

    /// Takes the next acknowledgement, if it may be written now.
    pub(crate) fn take_due(&mut self, history: &ClientHistory) -> Option<ClientPacket> {
        let is_due = match self.acknowledgements.front()?.1 {
            Answer::NotNeeded => true,
            Answer::Owed => false,
            Answer::Published(id) => history.messages[&id].is_answered(),
        };
        if !is_due {
            return None;
        }
        if let Some(allowance) = &mut self.allowance {
            *allowance = allowance.checked_sub(1)?;
        }
        self.acknowledgements.pop_front().map(|(acknowledgement, _)| acknowledgement)
    }
}

impl SimulatedClient {
    /// Publishes the answers that are owed, as far as packet identifiers are free.
    pub(crate) fn publish_answers(&mut self, random: &mut Random, step: u64, history: &mut ClientHistory) {
        let Some(topic) = self.plan.answers_on else { return };
        let publisher = self.index as u8;
        let qos = self.plan.filters.first().map_or(QoS::AtLeastOnce, |(_, qos)| *qos);
        let make = |sequence| WorkloadMessage {
            id: MessageId { publisher, sequence },
            topic,
            qos,
            expiry: None,
            large: false,
            has_key: false,
        };
        for place in 0..self.withheld.acknowledgements.len() {
            if self.withheld.acknowledgements[place].1 == Answer::Owed {
                let Some(id) = self.publish(random, step, history, make) else { return };
                self.withheld.acknowledgements[place].1 = Answer::Published(id);
            }
        }
    }
}

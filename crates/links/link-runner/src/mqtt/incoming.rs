//! Checks a message of the other broker against the rules of this cluster, when it comes and when its dead letter is retried.

use quartet_broker::{Message, RelaySink, RelaySource, RelayStep};
use quartet_link::error::ForbiddenMessage;
use quartet_link::{Record, TargetPlan};
use quartet_packet::{PublishProperties, Topic};

use crate::{LinkSession, Runner};

impl Runner {
    /// Checks a message by its topic, its properties and the size of its payload.
    pub(super) fn check_incoming(
        &self,
        session: &dyn LinkSession,
        (topic, properties, payload): (&Topic, &PublishProperties, usize),
    ) -> Result<(), ForbiddenMessage> {
        if topic.as_bytes().len() + properties.as_bytes().len() + payload > self.maximum_packet_size as usize
        {
            return Err(ForbiddenMessage::TooLarge);
        }
        session.check(topic, properties)
    }

    /// The step that retries an incoming dead letter: it publishes the message here, or keeps it again. `None` for another dead letter.
    pub(crate) fn retry_incoming(&self, session: &dyn LinkSession, stored: &Record) -> Option<RelayStep> {
        let (message, reason, date) = stored.message.read_incoming_letter()?;
        let TargetPlan::Mqtt(plan) = &self.plan.target else { return None };
        let is_allowed = |message: &Message| match self
            .check_incoming(session, (&message.topic, &message.properties, message.payload.len()))
        {
            Ok(()) => {
                session.may_reach(&message.topic) && !session.is_for_removed_tenant(&message.topic, date)
            }
            Err(_) => false,
        };
        let (sink, message) = match plan.retried_message(message, reason).filter(is_allowed) {
            Some(message) => (RelaySink::Subscribers, message),
            None => (RelaySink::DeadLetters, Message::clone(&stored.message)),
        };
        Some(RelayStep {
            source: RelaySource::Message(stored.delivery.packet_id),
            sink,
            messages: vec![message],
        })
    }
}

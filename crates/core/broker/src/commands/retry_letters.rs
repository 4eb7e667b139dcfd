//! An operator retries or clears the cluster's dead letters (`stores/dead_letters.rs`).
//!
//! `apply` cannot read a message, so the operator's node reads it and proposes it with the letter's number. The letter ends in the entry
//! that publishes it, so a late or repeated command publishes nothing twice.

use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{Topic, matches};

use crate::broker::Broker;
use crate::gate::inbound::{Content, Publisher};
use crate::stores::dead_letters::letter::DeadLetter;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::message::{Message, PublishedBy};
use crate::values::publish::{KeyRefusal, RetryOutcome};
use crate::values::receiver::QueueName;

/// Retries dead letters, in order. It stops at the first that finds no room, or once the log entry has made its most copies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RetryLetters {
    /// This connection gets a [`RetryOutcome`] for each letter that was handled.
    pub requester: ConnectionId,
    /// The number of each letter, and its stored message. The proposer keeps the list short.
    pub letters: Vec<(u64, Message)>,
}

/// Deletes dead letters.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClearLetters {
    /// Their numbers. The proposer keeps the list short.
    pub numbers: Vec<u64>,
}

impl ClearLetters {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        for number in self.numbers {
            broker.give_up_letter(number, effects);
        }
    }
}

impl RetryLetters {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let mut outcomes = Vec::new();
        for (number, message) in self.letters {
            let outcome = broker.retry_letter(number, message, effects);
            if matches!(outcome, RetryOutcome::Sent | RetryOutcome::Obsolete) {
                broker.delete_letter(number, effects);
            }
            outcomes.push(outcome);
            if matches!(outcome, RetryOutcome::NoRoom(_)) || broker.is_entry_at_copy_limit() {
                break;
            }
        }
        effects.push(send(self.requester, ServerPacket::Retried(outcomes)));
    }
}

impl Broker {
    fn retry_letter(&mut self, number: u64, message: Message, effects: &mut Effects) -> RetryOutcome {
        let Some(letter) = self.store.dead_letters.get(number).cloned() else { return RetryOutcome::Gone };
        if letter.delivery.expired(self.cluster.time) || message.is_lost() {
            return RetryOutcome::Obsolete;
        }
        if !letter.reason.is_of_receiver() {
            return self.publish_letter(&letter, message, effects);
        }
        let Some(to) = self.receiver_of_letter(&letter, &message.topic) else {
            return RetryOutcome::NoReceiver;
        };
        self.pass_letter_to_gate(Publisher::Returned { number, to }, message, effects)
    }

    /// Publishes a letter as its client would have, but overwrites no value that has changed since.
    fn publish_letter(
        &mut self,
        letter: &DeadLetter,
        mut message: Message,
        effects: &mut Effects,
    ) -> RetryOutcome {
        let is_timer = self.cluster.delay_of(&message.topic).is_some_and(|delay| delay.key.is_some());
        if is_timer && letter.timer.is_none() {
            return RetryOutcome::Obsolete;
        }
        let client = &letter.client;
        let session = self.session_of_letter(letter);
        message.retain &= letter.retained.is_some();
        message.message_expiry = letter.delivery.remaining(self.cluster.time);
        message.published_by = Some(Arc::new(PublishedBy {
            client_id: client.client_id.clone(),
            user: client.user.clone(),
            is_republished: false,
            saved_at: Some(letter.date),
            key: message.published_by.as_ref().and_then(|by| by.key),
        }));

        let mut new_key = None;
        if let Some(key) = &letter.key {
            let keyed = self.keyed_over_mqtt(
                client.user.as_str(),
                client.client_id.as_bytes(),
                key.as_bytes(),
                &message,
            );
            match self.try_key(keyed) {
                Ok(()) => {
                    self.note_key(keyed, session, &mut message);
                    new_key = Some(keyed);
                }
                Err(KeyRefusal::Repeated) => return RetryOutcome::Obsolete,
                Err(KeyRefusal::NoRoom) => return RetryOutcome::NoRoom(None),
                // The message was acknowledged, so it is published without its key.
                Err(KeyRefusal::OtherContent) => {}
            }
        }
        let outcome =
            self.pass_letter_to_gate(Publisher::Retried { number: letter.number, session }, message, effects);
        if outcome == RetryOutcome::Sent
            && let Some(keyed) = new_key
        {
            self.use_key(keyed);
        }
        outcome
    }

    fn pass_letter_to_gate(
        &mut self,
        publisher: Publisher,
        message: Message,
        effects: &mut Effects,
    ) -> RetryOutcome {
        let refusal = match self.admit_message(publisher, Content::New(message), effects) {
            Ok(accepted) => {
                let Some(refusal) = accepted.reason_to_keep_letter(self) else {
                    accepted.publish(self, effects);
                    return RetryOutcome::Sent;
                };
                refusal
            }
            Err(refusal) => refusal,
        };
        refusal.limit().map_or(RetryOutcome::Denied, |limit| RetryOutcome::NoRoom(Some(limit)))
    }

    /// The receiver from which a letter was taken, if it still subscribes to the topic.
    fn receiver_of_letter(&self, letter: &DeadLetter, topic: &Topic) -> Option<QueueName> {
        if let Some(filter) = &letter.group {
            return self.receivers.groups.find(filter).map(QueueName::Group);
        }
        let slot = self.session_of_letter(letter)?;
        let mut filters = self.receivers.sessions.get(slot)?.filters.iter();
        filters.any(|(filter, _)| matches(filter, topic)).then_some(QueueName::Session(slot))
    }
}

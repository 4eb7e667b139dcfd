//! Makes a dead letter of a message that was acknowledged and cannot be delivered (`stores/dead_letters.rs`).

use core::net::IpAddr;

use quartet_packet::{QoS, Topic, Utf8String};

use crate::broker::Broker;
use crate::receivers::groups::group::GroupSource;
use crate::stores::cluster::value_dates::ValueName;
use crate::stores::dead_letters::DeadLetters;
use crate::stores::dead_letters::letter::{DeadLetter, DeadReason, LetterClient};
use crate::values::delivery::Delivery;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::message::stored::StoredMessage;
use crate::values::message::{Message, PublishedBy};
use crate::values::receiver::SessionSlot;

impl Broker {
    /// The messages that the cluster has acknowledged and could not deliver.
    #[must_use]
    pub fn dead_letters(&self) -> &DeadLetters {
        &self.store.dead_letters
    }

    /// The client of a session, as a dead letter names it.
    pub(crate) fn letter_client(&self, slot: SessionSlot) -> LetterClient {
        let Some(session) = self.receivers.sessions.get(slot) else { return LetterClient::default() };
        LetterClient {
            client_id: session.client_id.clone(),
            user: session.principal.0.clone(),
            added: self.registry.users.get(session.principal.0.as_str()).map(|user| user.added),
            address: session.login.address,
            tenant: session.login.tenant,
        }
    }

    /// The session of a letter's client, unless that has ended or its client id has gone to somebody else.
    pub(crate) fn session_of_letter(&self, letter: &DeadLetter) -> Option<SessionSlot> {
        let slot = self.receivers.sessions.find(letter.client.client_id.as_bytes())?;
        let session = self.receivers.sessions.get(slot)?;
        let is_same =
            LetterClient { address: letter.client.address, ..self.letter_client(slot) } == letter.client;
        (is_same && !session.ending && !session.expired(self.cluster.time)).then_some(slot)
    }

    /// The publisher of a delayed message on `topic`, as a dead letter names it.
    pub(super) fn letter_client_of_delayed(
        &self,
        by: &PublishedBy,
        added: Option<u32>,
        address: Option<IpAddr>,
        topic: &Topic,
    ) -> LetterClient {
        let tenant = self.tenant_of_publisher(&by.client_id, topic);
        LetterClient { client_id: by.client_id.detach(), user: by.user.detach(), added, address, tenant }
    }

    /// The dead letter that a message would be which was never published. Its expiry interval starts now.
    pub(crate) fn unpublished_letter(
        &self,
        reason: DeadReason,
        client: LetterClient,
        message: &StoredMessage,
        key: Option<&Utf8String>,
    ) -> DeadLetter {
        let seed = self.cluster.seed;
        let delay = self.cluster.delay_of(&message.topic);
        let topic = delay.as_ref().map_or(&message.topic, |delay| &delay.topic);
        let timer = delay.as_ref().and_then(|delay| delay.key_hash(seed));
        let expires_at = message.message_expiry.map(|seconds| self.cluster.time.plus_seconds(seconds));
        DeadLetter {
            number: 0,
            reason,
            date: self.cluster.date(),
            delivery: Delivery { expires_at, ..Delivery::new(message.handle, message.qos, message.size) },
            client,
            group: None,
            key: key.map(Utf8String::detach),
            retained: message.retain.then(|| ValueName::Retained(topic).hash(seed)),
            timer: timer.map(|key| ValueName::Timer(key).hash(seed)),
        }
    }

    /// Stores a message that was never published, and keeps it as a dead letter.
    pub(crate) fn keep_unpublished(
        &mut self,
        reason: DeadReason,
        client: LetterClient,
        mut message: Message,
        key: Option<&Utf8String>,
        effects: &mut Effects,
    ) {
        // Nobody was promised a message at QoS 0.
        if message.qos == QoS::AtMostOnce {
            return;
        }
        let handle = self.store.messages.allocate_handle();
        let letter = self.unpublished_letter(reason, client, &StoredMessage::new(handle, &message), key);
        message.id = message.id.or(self.cluster.message_id(handle));
        effects.push(Effect::Store { handle, message });
        self.keep_letter(letter, effects);
    }

    /// Keeps a copy that its subscriber may no longer receive. `from` is the shared subscription that it came from.
    pub(crate) fn keep_taken_copy(
        &mut self,
        reason: DeadReason,
        slot: SessionSlot,
        mut delivery: Delivery,
        from: Option<GroupSource>,
        effects: &mut Effects,
    ) {
        let mut group = None;
        if let Some(from) = from
            && let Some(shared) = self.receivers.groups.get(from.group)
        {
            group = Some(shared.filter.clone());
            delivery = delivery.for_group(from);
        }
        let letter = DeadLetter {
            number: 0,
            reason,
            date: self.cluster.date(),
            delivery,
            client: self.letter_client(slot),
            group,
            key: None,
            retained: None,
            timer: None,
        };
        self.keep_letter(letter, effects);
    }

    /// Adds a letter, with a reference of its own to its stored message.
    pub(crate) fn keep_letter(&mut self, letter: DeadLetter, effects: &mut Effects) {
        self.store.messages.add_references(letter.delivery.handle, letter.delivery.size, 1);
        for evicted in self.store.dead_letters.add(letter) {
            self.count_lost_letter(evicted.reason);
            self.store.messages.release(evicted.delivery.handle, effects);
        }
    }

    /// Deletes a dead letter, if it exists.
    pub(crate) fn delete_letter(&mut self, number: u64, effects: &mut Effects) {
        if let Some(letter) = self.store.dead_letters.remove(number) {
            self.store.messages.release(letter.delivery.handle, effects);
        }
    }

    /// Deletes a dead letter that was never delivered, if it exists.
    pub(crate) fn give_up_letter(&mut self, number: u64, effects: &mut Effects) {
        if let Some(letter) = self.store.dead_letters.get(number) {
            self.count_lost_letter(letter.reason);
            self.delete_letter(number, effects);
        }
    }

    /// A copy that was taken from a receiver was counted when it left the queue, and a denied will has a counter of its own.
    fn count_lost_letter(&mut self, reason: DeadReason) {
        if matches!(reason, DeadReason::PublishDenied | DeadReason::TokenDenied | DeadReason::DelayedDenied) {
            self.queues().count_publisher_denied();
        }
    }

    /// Deletes the dead letters whose message has expired, within the budget.
    pub(crate) fn expire_letters(&mut self, budget: &mut u32, effects: &mut Effects) {
        while *budget > 0
            && let Some((at, number)) = self.store.dead_letters.first_deadline()
            && at <= self.cluster.time
        {
            self.give_up_letter(number, effects);
            *budget -= 1;
        }
    }

    /// Records that a retained or delayed message has changed, so that no retry undoes that. If the change is the retry of a dead letter,
    /// `retried` is its number, and later letters may still overwrite it.
    #[inline]
    pub(crate) fn outdate_letters(&mut self, name: ValueName<'_>, retried: Option<u64>) {
        if self.store.dead_letters.has_claims() {
            self.store.dead_letters.outdate(name.hash(self.cluster.seed), retried.unwrap_or(u64::MAX));
        }
    }
}

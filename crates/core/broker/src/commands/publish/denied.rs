//! What becomes of a PUBLISH that may not be published, or that is taken for a repetition.
//!
//! MQTT 3.x can refuse a message only by closing the connection, and the client then resends it for ever. So by default the message is
//! acknowledged, and kept as a dead letter.

use quartet_packet::ReasonCode;

use crate::broker::Broker;
use crate::commands::publish::{Answer, Decision, is_v5};
use crate::gate::idempotency::Keyed;
use crate::stores::dead_letters::letter::DeadReason;
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::message::MessageHandle;
use crate::values::message::stored::StoredMessage;
use crate::values::publish::{KeyRefusal, Publish, PublishVerdict};
use crate::values::settings::WhenPublishDenied;

impl Publish {
    /// Refuses the message with `reason`, or keeps it as a dead letter if its client cannot be told.
    #[cold]
    pub(super) fn refuse_or_keep(
        self,
        reason: ReasonCode,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Decision {
        let keeps = broker.cluster.has(Capability::SafeDefaults);
        let is_denied =
            reason == ReasonCode::NotAuthorized || reason == ReasonCode::TopicNameInvalid && !keeps;
        if !is_denied
            || self.packet_id.is_none()
            || broker.cluster.settings.when_publish_denied == WhenPublishDenied::Close
            || is_v5(self.session, broker)
        {
            return Decision::Refuse(reason);
        }
        broker.counts.counters.newer.publishes_denied += 1;
        if keeps {
            let by_acl = self.verdict == PublishVerdict::Admit;
            let reason = if by_acl { DeadReason::PublishDenied } else { DeadReason::TokenDenied };
            self.keep_as_letter(reason, broker, effects);
        } else {
            broker.queues().count_publisher_denied();
        }
        Decision::Drop
    }

    /// Whether this PUBLISH may be taken for a resend after its PUBREL. The same bytes can be a correct client's new message, so the guess
    /// needs room for a copy. It is for a library that speaks only MQTT 3.x. With `recognise_repetitions_without_dup` an operator has said
    /// that payloads never repeat, and that holds at every version.
    #[cold]
    pub(super) fn may_be_set_aside(&self, broker: &Broker) -> bool {
        if !broker.cluster.has(Capability::SafeDefaults) {
            return true;
        }
        // A bridge speaks 5.0 for another broker, and Mosquitto resends released messages after it was killed.
        let is_bridge =
            broker.receivers.sessions.get(self.session).is_some_and(|session| session.link.is_some());
        let is_guessed = is_bridge
            || !is_v5(self.session, broker)
            || broker.cluster.settings.recognise_repetitions_without_dup;
        if !is_guessed || self.verdict != PublishVerdict::Admit {
            return false;
        }
        let message = StoredMessage::new(MessageHandle::default(), &self.message);
        let client = broker.letter_client(self.session);
        let letter = broker.unpublished_letter(DeadReason::Repetition, client, &message, self.key.as_deref());
        broker.store.dead_letters.has_room_for(&letter)
    }

    /// Keeps the copy of a message that is taken for a repetition, unless its idempotency key proves that it is one.
    #[cold]
    pub(super) fn keep_repetition(self, keyed: Option<Keyed>, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.has(Capability::SafeDefaults)
            && keyed.is_none_or(|keyed| broker.try_key(keyed) != Err(KeyRefusal::Repeated))
        {
            self.keep_as_letter(DeadReason::Repetition, broker, effects);
        }
    }

    fn keep_as_letter(self, reason: DeadReason, broker: &mut Broker, effects: &mut Effects) {
        let client = broker.letter_client(self.session);
        broker.keep_unpublished(reason, client, self.message, self.key.as_deref(), effects);
    }
}

impl Answer {
    /// At MQTT 3.x a refusal ends the connection. This takes the session from it at once, and so fences the messages behind this one. They
    /// would be published without an answer, and again on each connection.
    pub(super) fn fence_if_refusal_closes(&self, broker: &mut Broker, effects: &mut Effects) {
        if self.packet_id.is_some()
            && broker.cluster.has(Capability::SafeDefaults)
            && !is_v5(self.session, broker)
        {
            broker.detach(self.session, broker.cluster.time, "not-authorized", effects);
        }
    }
}

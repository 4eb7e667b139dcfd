//! [`PublishSaved`]: republishes *saved* messages, which were recovered from the log of a lost site. They keep their original date, expiry,
//! publisher, idempotency key and id.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::publish_once::KeyScope;
use crate::gate::idempotency::Keyed;
use crate::gate::inbound::{Content, Publisher};
use crate::mutant;
use crate::stores::cluster::value_dates::ValueName;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::message::Message;
use crate::values::message::key::PublishKey;
use crate::values::old_rule::OldRule;
use crate::values::publish::{KeyRefusal, SavedOutcome};
use crate::values::timestamp::Timestamp;

/// Republishes messages recovered from the log of a lost site, in order and each once. It stops at the first message that a limit rejects,
/// or once the log entry has made its maximum number of copies for subscribers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PublishSaved {
    /// This connection gets a [`SavedOutcome`] for each message that was handled.
    pub requester: ConnectionId,
    /// The command is ignored after this time. Otherwise a late duplicate of it could be applied after its idempotency keys have expired.
    pub valid_until: Timestamp,
    /// The messages to publish. The proposer keeps the list short.
    pub messages: Vec<SavedMessage>,
}

/// A message recovered from the log of a lost site.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SavedMessage {
    /// The hash of the message's position in the lost site's log. It serves as the idempotency key if the publisher gave none.
    pub position_hash: PublishKey,
    /// The publisher's idempotency key, if any. It shows whether the publisher has already resent the message to this cluster.
    pub key: Option<(PublishKey, KeyScope)>,
    /// Whether the publisher's user is known. If so, its rights are checked again, because the old log does not record the ACL's decision.
    pub has_known_user: bool,
    /// The message, with its original date in [`PublishedBy::saved_at`](crate::values::message::PublishedBy::saved_at).
    pub message: Message,
}

impl PublishSaved {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if broker.cluster.replays(OldRule::BeforeRankedForks) || self.valid_until < broker.cluster.time {
            return;
        }
        let mut outcomes = Vec::new();
        for message in self.messages {
            outcomes.push(message.publish(broker, effects));
            if matches!(outcomes.last(), Some(SavedOutcome::Waits(_))) || broker.is_entry_at_copy_limit() {
                break;
            }
        }
        effects.push(send(self.requester, ServerPacket::SavedPublished(outcomes)));
    }
}

impl SavedMessage {
    fn publish(mut self, broker: &mut Broker, effects: &mut Effects) -> SavedOutcome {
        if mutant!(broker.cluster.mutants, SavedPassesForNew) {
            (self.message.id, self.message.published_by) = (None, None);
        }
        let keyed = match self.new_key(broker) {
            Ok(keyed) => Some(keyed),
            Err(KeyRefusal::NoRoom) => return SavedOutcome::Waits(None),
            Err(KeyRefusal::Repeated | KeyRefusal::OtherContent) => None,
        };
        let Self { mut message, has_known_user, key, .. } = self;
        if let Some(keyed) = keyed.filter(|_| key.is_some()) {
            broker.note_key(keyed, None, &mut message);
        }
        let is_current = bring_up_to_date(&mut message, broker);
        let (outcome, is_delivered) = match keyed {
            None => (SavedOutcome::Repeated, false),
            Some(_) if is_current => (SavedOutcome::Published, true),
            Some(_) => (SavedOutcome::Outdated, false),
        };
        // A recovered message that is a duplicate or has expired is not delivered, but may still change its topic's retained message. A
        // duplicate may have been published without RETAIN by an earlier recovery. An expired message must still delete the older retained
        // message that it had replaced.
        if !is_delivered && (!message.retain || broker.cluster.delay_of(&message.topic).is_some()) {
            return outcome;
        }
        if !is_current {
            message.payload.clear();
        }
        let publisher = Publisher::Saved { checks_rights: has_known_user, is_delivered };
        match broker.publish(publisher, Content::New(message), effects) {
            Ok(_) => {
                keyed.into_iter().for_each(|keyed| broker.use_key(keyed));
                outcome
            }
            Err(refusal) => {
                refusal.limit().map_or(SavedOutcome::Denied, |limit| SavedOutcome::Waits(Some(limit)))
            }
        }
    }

    /// Chooses the idempotency key that keeps a recovered message from being published twice, and checks that it is unused. It is the
    /// publisher's own key, unless that is missing or was since used for different content. Then the message's position in the lost site's
    /// log is the key.
    fn new_key(&self, broker: &mut Broker) -> Result<Keyed, KeyRefusal> {
        if broker.store.publish_keys.earlier.get(self.position_hash).is_some() {
            return Err(KeyRefusal::Repeated);
        }
        let user =
            self.message.published_by.as_ref().filter(|_| self.has_known_user).map(|by| by.user.as_str());
        if let Some(own) =
            self.key.as_ref().and_then(|(key, scope)| scope.keyed(*key, user, &self.message, broker))
        {
            match broker.try_key(own) {
                Err(KeyRefusal::OtherContent) => {}
                tried => return tried.map(|()| own),
            }
        }
        let by_position = broker.keyed_over_http(None, self.position_hash, &self.message);
        broker.try_key(by_position).map(|()| by_position)
    }
}

/// Adjusts a recovered message for the time since it was first published: shortens its expiry interval, and clears RETAIN if its topic has
/// a newer value. Returns `false` if the message has expired, or is a delayed message that a newer one has replaced.
fn bring_up_to_date(message: &mut Message, Broker { cluster, store, .. }: &Broker) -> bool {
    let now = cluster.date();
    let sent = message.saved_at().unwrap_or(now);
    let (mut topic, mut due) = (message.topic.clone(), sent);
    if let Some(delay) = cluster.delay_of(&message.topic) {
        let is_replaced =
            |key| cluster.has_newer_value(ValueName::Timer(key), store.delayed.number_by_key(key), sent);
        if delay.key_hash(cluster.seed).is_some_and(is_replaced) {
            return false;
        }
        (due, topic) = (delay.due(sent).unwrap_or(now).max(sent), delay.topic);
    }
    let present = store.retained.get(&topic).map(|retained| retained.number);
    message.retain &= due > now || !cluster.has_newer_value(ValueName::Retained(&topic), present, due);
    let age = u32::try_from(now.0.saturating_sub(due.0) / 1000).unwrap_or(u32::MAX);
    message.message_expiry = message.message_expiry.map(|seconds| seconds.saturating_sub(age));
    message.message_expiry != Some(0) || due >= now
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use super::*;
    use crate::values::cluster_version::NEWEST_CLUSTER_VERSION;
    use crate::values::message::PublishedBy;
    use crate::values::settings::Settings;

    #[test]
    fn recovered_client_message_is_denied_on_the_brokers_reserved_sparkplug_topics() {
        let outcome = |topic: &str| {
            let mut broker = Broker::new(1, Settings { sparkplug_aware: true, ..Settings::default() });
            broker.cluster.cluster_version = NEWEST_CLUSTER_VERSION;
            let by =
                PublishedBy { client_id: "edge".try_into().expect("a client id"), ..PublishedBy::default() };
            let message = Message {
                topic: topic.try_into().expect("a topic"),
                published_by: Some(Arc::new(by)),
                ..Message::lost()
            };
            SavedMessage { position_hash: PublishKey([1; 16]), key: None, has_known_user: true, message }
                .publish(&mut broker, &mut Effects::all())
        };
        assert_eq!(outcome("spBv1.0/plant/NBIRTH/edge"), SavedOutcome::Published);
        assert_eq!(outcome("$sparkplug/certificates/spBv1.0/plant/NBIRTH/edge"), SavedOutcome::Denied);
    }
}

//! Messages of a lost site are published again as what they were: with their date, expiry, publisher, idempotency key and id.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::publish_once::KeyScope;
use crate::gate::idempotency::Keyed;
use crate::gate::inbound::{Content, Publisher};
use crate::mutant;
use crate::stores::cluster::value_dates::ValueName;
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::message::Message;
use crate::values::message::key::PublishKey;
use crate::values::publish::{KeyRefusal, SavedOutcome};
use crate::values::timestamp::Timestamp;

/// Publishes saved messages in their order, each once. It ends at the first one that has to wait, or when its entry is full.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PublishSaved {
    /// This connection gets a [`SavedOutcome`] for each message up to that end.
    pub requester: ConnectionId,
    /// After this time the command changes nothing. So a late copy cannot come after its keys are forgotten.
    pub valid_until: Timestamp,
    /// The proposer keeps the list short.
    pub messages: Vec<SavedMessage>,
}

/// A message of a lost site.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SavedMessage {
    /// The hash of its place in the old log.
    pub place: PublishKey,
    /// The idempotency key of its publisher, who may have repeated it since.
    pub key: Option<(PublishKey, KeyScope)>,
    /// Whether its user is known. The old log does not show what the ACL said, so that is asked again.
    pub is_judged: bool,
    /// The message, with its first date in [`PublishedBy::saved_at`](crate::values::message::PublishedBy::saved_at).
    pub message: Message,
}

impl PublishSaved {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.cluster.has(Capability::RankedForks) || self.valid_until < broker.cluster.time {
            return;
        }
        let mut outcomes = Vec::new();
        for message in self.messages {
            outcomes.push(message.publish(broker, effects));
            if matches!(outcomes.last(), Some(SavedOutcome::Waits(_))) || broker.is_entry_full() {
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
        let Self { mut message, is_judged, .. } = self;
        let is_current = bring_up_to_date(&mut message, broker);
        let (outcome, is_delivered) = match keyed {
            None => (SavedOutcome::Repeated, false),
            Some(_) if is_current => (SavedOutcome::Published, true),
            Some(_) => (SavedOutcome::Outdated, false),
        };
        // An earlier run may have left RETAIN out. And a value that has expired had replaced an older one.
        if !is_delivered && (!message.retain || broker.cluster.delay_of(&message.topic).is_some()) {
            return outcome;
        }
        if !is_current {
            message.payload.clear();
        }
        match broker.publish(Publisher::Saved { is_judged, is_delivered }, Content::New(message), effects) {
            Ok(_) => {
                keyed.into_iter().for_each(|keyed| broker.use_key(keyed));
                outcome
            }
            Err(refusal) => {
                refusal.limit().map_or(SavedOutcome::Denied, |limit| SavedOutcome::Waits(Some(limit)))
            }
        }
    }

    /// The publisher's own key. If that stands for other content by now, the message's place is its key.
    fn new_key(&self, broker: &mut Broker) -> Result<Keyed, KeyRefusal> {
        if broker.store.publish_keys.earlier.get(self.place).is_some() {
            return Err(KeyRefusal::Repeated);
        }
        let user = self.message.published_by.as_ref().filter(|_| self.is_judged).map(|by| by.user.as_str());
        if let Some(own) =
            self.key.as_ref().and_then(|(key, scope)| scope.keyed(*key, user, &self.message, broker))
        {
            match broker.try_key(own) {
                Err(KeyRefusal::OtherContent) => {}
                tried => return tried.map(|()| own),
            }
        }
        let place = broker.keyed_over_http(None, self.place, &self.message);
        broker.try_key(place).map(|()| place)
    }
}

/// Counts the message's age towards its expiry, and takes RETAIN away if its topic has a newer value. Returns false if it is outdated.
fn bring_up_to_date(message: &mut Message, Broker { cluster, store, .. }: &Broker) -> bool {
    let now = cluster.date();
    let sent = message.saved_at().unwrap_or(now);
    let (mut topic, mut due) = (message.topic.clone(), sent);
    if let Some(delay) = cluster.delay_of(&message.topic) {
        let is_replaced =
            |key| cluster.has_newer_value(ValueName::Timer(key), store.delayed.with_key(key), sent);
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

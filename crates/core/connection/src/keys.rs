//! The two ways to give a message an idempotency key, and what its publisher is told of it.
//!
//! Only a client's PUBLISH is read for a key. A dead letter or a link's message may carry the property, which is passed on like any other.

use alloc::boxed::Box;
use alloc::format;

use quartet_broker::{Delay, IDEMPOTENCY_KEY, KeyRefusal};
use quartet_packet::{Connect, PublishProperties, Topic, UserProperties, Utf8String, Will};

use crate::client::yes;
use crate::{Connection, RefusalOf, reason_string, why_key_is_refused};

/// `$once/KEY/TOPIC` is for clients without user properties.
pub const ONCE_PREFIX: &str = "$once/";

/// A topic under `$once/` that lacks its key or the real topic, or has two keys.
pub(crate) struct MalformedOnce;

/// The real topic of one that has `$once/KEY/`.
#[must_use]
pub fn without_key(topic: &Topic) -> Option<Topic> {
    Some(split_once(topic).ok()??.1)
}

/// The key in a topic, and the topic without it. A delay may stand before the key, or behind it.
fn split_once(topic: &Topic) -> Result<Option<(Utf8String, Topic)>, MalformedOnce> {
    let delayed = topic.is_dollar().then(|| Delay::of(topic)).flatten();
    let own = delayed.as_ref().map_or(topic, |delay| &delay.topic).as_str();
    let Some(rest) = own.strip_prefix(ONCE_PREFIX) else { return Ok(None) };
    let is_whole =
        |(key, real): &(&str, &str)| !key.is_empty() && !real.is_empty() && !real.starts_with(ONCE_PREFIX);
    let (key, real) = rest.split_once('/').filter(is_whole).ok_or(MalformedOnce)?;
    let delay = topic.as_str().strip_suffix(own).unwrap_or_default();
    let real = Topic::try_from(format!("{delay}{real}").as_str()).map_err(|_| MalformedOnce)?;
    Ok(Some((Utf8String::try_from(key).map_err(|_| MalformedOnce)?, real)))
}

impl Connection {
    /// Says whether the cluster has the setting `idempotency_keys`.
    pub fn set_uses_keys(&mut self, uses_keys: bool) {
        self.uses_keys = uses_keys;
    }

    /// Returns the key of a message, and takes it out of the topic. An empty property is no key: all such messages would be repeats.
    #[inline]
    pub(crate) fn take_key(
        &self,
        topic: &mut Topic,
        properties: &PublishProperties,
    ) -> Result<Option<Box<Utf8String>>, MalformedOnce> {
        if !self.uses_keys || (!topic.is_dollar() && properties.is_empty()) {
            return Ok(None);
        }
        match split_once(topic)? {
            Some((key, real)) => {
                *topic = real;
                Ok(Some(Box::new(key)))
            }
            None => {
                Ok(properties.last_user_property(IDEMPOTENCY_KEY).filter(|key| !key.is_empty()).map(Box::new))
            }
        }
    }

    /// The same CONNECT with the real topic of its will, if that has a key. The key does not count: a will is published once anyway.
    pub(crate) fn without_key_of_will(&self, connect: &Connect) -> Option<Connect> {
        let will = connect.will.as_ref().filter(|_| self.uses_keys)?;
        let topic = without_key(&will.topic)?;
        Some(Connect { will: Some(Will { topic, ..will.clone() }), ..connect.clone() })
    }

    /// What the state has said about the key of the message whose answer comes next.
    #[must_use]
    pub fn key_note(&self) -> Option<KeyRefusal> {
        self.key_note
    }

    /// The reason string and the user properties of a PUBACK or PUBREC, if the client accepts them [MQTT-3.1.2-29].
    pub(crate) fn explain_answer(
        &mut self,
        packet_id: quartet_packet::PacketId,
        reason: quartet_packet::ReasonCode,
    ) -> (Option<Utf8String>, UserProperties) {
        let cause =
            self.refusals.take(RefusalOf::Message(Some(packet_id)), reason).and_then(|refusal| refusal.cause);
        match self.key_note.take() {
            _ if !self.wants_problem_information() => Default::default(),
            None => (reason_string::of_publish(reason, cause), UserProperties::default()),
            Some(KeyRefusal::Repeated) => (None, yes(["repeated"])),
            Some(refusal) => (why_key_is_refused(refusal).try_into().ok(), UserProperties::default()),
        }
    }
}

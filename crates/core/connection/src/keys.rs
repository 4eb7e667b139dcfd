//! Reads a message's idempotency key from a user property or a `$once/KEY/` topic prefix, and reports the outcome in PUBACK or PUBREC.
//!
//! Only a client's PUBLISH is checked for an idempotency key. On a dead letter or a message from a link (a bridge), the property is
//! forwarded like any other.

use alloc::boxed::Box;
use alloc::format;

use quartet_broker::{Delay, IDEMPOTENCY_KEY, KeyRefusal};
use quartet_packet::{Connect, PublishProperties, Topic, UserProperties, Utf8String, Will};

use crate::client::yes;
use crate::{Connection, RefusalOf, reason_string, why_key_is_refused};

/// Clients without user properties attach an idempotency key by publishing to `$once/KEY/TOPIC`.
pub const ONCE_PREFIX: &str = "$once/";

/// A topic under `$once/` that lacks its key or the real topic, or has two keys.
pub(crate) struct MalformedOnce;

/// Returns the topic with its `$once/KEY/` prefix removed. `None` if it has no valid prefix of this form.
#[must_use]
pub fn without_key(topic: &Topic) -> Option<Topic> {
    Some(split_once(topic).ok()??.1)
}

/// Splits `$once/KEY/TOPIC` into the idempotency key and the remaining topic. A `$delayed/…` prefix may come before or after the key, and
/// is kept.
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
    /// Returns a message's idempotency key, and strips a `$once/KEY/` prefix from `topic`. An empty key property is ignored, because all
    /// such messages would count as duplicates.
    #[inline]
    pub(crate) fn take_key(
        &self,
        topic: &mut Topic,
        properties: &PublishProperties,
    ) -> Result<Option<Box<Utf8String>>, MalformedOnce> {
        if !self.facts.uses_keys || (!topic.is_dollar() && properties.is_empty()) {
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

    /// Returns a copy of the CONNECT with `$once/KEY/` stripped from the will's topic, or `None` if there is no such prefix. The key is
    /// ignored, because a will is published only once anyway.
    pub(crate) fn without_key_of_will(&self, connect: &Connect) -> Option<Connect> {
        let will = connect.will.as_ref().filter(|_| self.facts.uses_keys)?;
        let topic = without_key(&will.topic)?;
        Some(Connect { will: Some(Will { topic, ..will.clone() }), ..connect.clone() })
    }

    /// Returns why the next message to be acknowledged was not published, if its idempotency key was the reason.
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

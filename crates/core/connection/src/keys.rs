//! The two ways to give a message an idempotency key, and what its publisher is told of it.
//!
//! Only a client's PUBLISH is read for a key. A dead letter or a link's message may carry the property, which is passed on like any other.

use alloc::boxed::Box;
use alloc::format;

use quartet_broker::{IDEMPOTENCY_KEY, KeyRefusal};
use quartet_packet::{PublishProperties, Topic, UserProperties, Utf8String};

use crate::client::yes;
use crate::{Connection, reason_string};

/// `$once/KEY/TOPIC` is for clients without user properties.
pub const ONCE_PREFIX: &str = "$once/";

/// A topic under `$once/` that lacks its key or the real topic.
pub(crate) struct MalformedOnce;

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
        // A delay may stand before the key, or behind it.
        let delayed = self.delayed_topic(topic);
        let own = delayed.as_ref().unwrap_or(topic).as_str();
        let Some(rest) = own.strip_prefix(ONCE_PREFIX) else {
            return Ok(properties
                .last_user_property(IDEMPOTENCY_KEY)
                .filter(|key| !key.is_empty())
                .map(Box::new));
        };
        let (key, real) = rest
            .split_once('/')
            .filter(|(key, real)| !key.is_empty() && !real.is_empty())
            .ok_or(MalformedOnce)?;
        let delay = topic.as_str().strip_suffix(own).unwrap_or_default();
        let key = Utf8String::try_from(key).map_err(|_| MalformedOnce)?;
        *topic = Topic::try_from(format!("{delay}{real}").as_str()).map_err(|_| MalformedOnce)?;
        Ok(Some(Box::new(key)))
    }

    /// The reason string and the user properties of a PUBACK or PUBREC, if the client accepts them [MQTT-3.1.2-29].
    pub(crate) fn explain_answer(
        &mut self,
        reason: quartet_packet::ReasonCode,
    ) -> (Option<Utf8String>, UserProperties) {
        match self.key_note.take() {
            _ if !self.wants_problem_information() => Default::default(),
            None => (reason_string::of_publish(reason), UserProperties::default()),
            Some(KeyRefusal::Repeated) => (None, yes(["repeated"])),
            Some(KeyRefusal::OtherContent) => {
                (reason_string::OTHER_PAYLOAD.try_into().ok(), UserProperties::default())
            }
            Some(KeyRefusal::NoRoom) => {
                (reason_string::NO_ROOM_FOR_KEY.try_into().ok(), UserProperties::default())
            }
        }
    }
}

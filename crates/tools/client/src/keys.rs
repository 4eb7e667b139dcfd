//! Gives the messages of a publisher their idempotency keys.

use quartet_packet::{Publish, Topic, Version};

use crate::Feature;

/// The idempotency key for a single message, or the common prefix of the keys for several messages.
#[derive(Clone, Debug)]
pub struct Keys {
    /// The key or key prefix as the user gave it.
    pub text: String,
    /// Whether the n-th message gets `TEXT-n`, from 1. The same input then has the same keys in each run.
    pub is_numbered: bool,
}

/// Adds an idempotency key to a message: as a user property, or before MQTT 5.0 as the topic prefix `$once/KEY/`. Returns `None` if the key
/// is not valid in that position.
pub fn with_key(publish: Publish, key: &str, version: Version) -> Option<Publish> {
    if version.is_v5() {
        let properties =
            publish.properties.with_user_properties(&[(Feature::IdempotencyKeys.property(), key)]);
        return (!key.is_empty() && properties != publish.properties)
            .then_some(Publish { properties, ..publish });
    }
    let topic = Topic::try_from(format!("$once/{key}/{}", publish.topic.as_ref()?).as_str()).ok();
    Some(Publish { topic: Some(topic.filter(|_| !key.is_empty() && !key.contains('/'))?), ..publish })
}

impl Keys {
    /// Adds the idempotency key to `publish`, which is message `number` of the input, counted from 1. Returns `None` if the key is invalid.
    pub fn apply(&self, publish: Publish, number: u64, version: Version) -> Option<Publish> {
        match self.is_numbered {
            true => with_key(publish, &format!("{}-{number}", self.text), version),
            false => with_key(publish, &self.text, version),
        }
    }
}

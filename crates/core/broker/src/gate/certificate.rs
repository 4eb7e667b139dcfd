//! [`Certificate`]: the retained copy of a Sparkplug birth message. A Sparkplug Aware cluster publishes it (Sparkplug 3.0, chapter 10).
//!
//! A user who may publish a Sparkplug birth message needs no further right for its retained copy, which counts towards that user's limits.
//! A subscriber must be allowed to read both the copy's topic and the original's, so the copy cannot be used to bypass the ACL.

use alloc::sync::Arc;

use quartet_packet::Topic;
use quartet_packet::sparkplug::{birth_of, certificate_of};

use crate::broker::Broker;
use crate::gate::inbound::{Content, Publisher};
use crate::values::effect::effects::Effects;
use crate::values::message::{Message, PublishedBy};

/// A retained copy of a Sparkplug birth message, which lets later subscribers learn a device's metrics. It is published under
/// `$sparkplug/certificates/` after the original, in the same log entry.
pub(crate) struct Certificate {
    message: Message,
    /// The hash of the user whose limits the retained copy counts towards.
    pub(crate) user: u64,
}

impl Certificate {
    /// Builds the copy of a Sparkplug birth message that is retained under `$sparkplug/certificates/`. Returns `None` if that topic would
    /// be too long.
    #[cold]
    pub(crate) fn of(birth: &Message, user: u64) -> Option<Self> {
        let topic = Topic::try_from(certificate_of(birth.topic.as_str()).as_str()).ok()?;
        let by = PublishedBy {
            is_republished: true,
            ..birth.published_by.as_deref().cloned().unwrap_or_default()
        };
        Some(Self {
            message: Message { topic, retain: true, published_by: Some(Arc::new(by)), ..birth.clone() },
            user,
        })
    }

    #[cold]
    pub(crate) fn publish(self, broker: &mut Broker, effects: &mut Effects) {
        let topic = self.message.topic.clone();
        let earlier = broker.store.retained.get(&topic).map(|retained| retained.number);
        broker.publish(Publisher::Certificate { user: self.user }, Content::New(self.message), effects).ok();
        // If the copy of the previous Sparkplug birth is still retained, a limit has rejected the new copy. Remove the old one, because
        // subscribers would use it to map the device's new metric aliases to wrong names.
        if let Some(stale) = earlier.and_then(|number| broker.store.retained.remove_numbered(&topic, number))
        {
            broker.store.messages.release(stale, effects);
        }
    }

    /// If `message` is this cluster's retained copy of a Sparkplug birth message, returns the topic of the original.
    pub(crate) fn original(message: &Message) -> Option<Topic> {
        message.published_by.as_ref().filter(|by| by.is_republished)?;
        birth_of(message.topic.as_str())?.as_str().try_into().ok()
    }
}

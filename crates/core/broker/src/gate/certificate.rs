//! [`Certificate`]: the retained copy of a Sparkplug birth message. A Sparkplug Aware cluster publishes it (Sparkplug 3.0, chapter 10).
//!
//! A user who may publish the birth needs no further right, and the copy counts towards that user's limits. A subscriber needs the right to
//! read both topics, so the copy cannot be used to bypass the ACL.

use alloc::sync::Arc;

use quartet_packet::Topic;
use quartet_packet::sparkplug::{birth_of, certificate_of};

use crate::broker::Broker;
use crate::gate::inbound::{Content, Publisher};
use crate::values::effect::effects::Effects;
use crate::values::message::{Message, PublishedBy};

/// The retained copy of a Sparkplug birth. It is published after the birth, in the same log entry.
pub(crate) struct Certificate {
    message: Message,
    /// The hash of the user whose limits the retained copy counts towards.
    pub(crate) user: u64,
}

impl Certificate {
    /// Creates the certificate for a birth message. Returns `None` if the certificate's topic would be too long.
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
        // If the earlier certificate is still retained, a limit has rejected the new one. Remove the earlier certificate, because it would
        // map the new birth's metric aliases to wrong names.
        if let Some(stale) = earlier.and_then(|number| broker.store.retained.remove_numbered(&topic, number))
        {
            broker.store.messages.release(stale, effects);
        }
    }

    /// If `message` is a certificate that this cluster has created, returns the topic of the original birth message.
    pub(crate) fn original(message: &Message) -> Option<Topic> {
        message.published_by.as_ref().filter(|by| by.is_republished)?;
        birth_of(message.topic.as_str())?.as_str().try_into().ok()
    }
}

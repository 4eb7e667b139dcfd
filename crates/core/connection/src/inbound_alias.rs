//! Topic aliases that a client sets: numbers that replace topic names on this connection [MQTT-3.3.2-7].
//!
//! Aliases are resolved before a message is proposed or routed. The log, sessions and other nodes see only full topics.

use alloc::vec::Vec;
use core::num::NonZeroU16;

use quartet_packet::{Publish, Topic};

use crate::Error;

/// Maps the topic aliases that a client has set to their topics.
#[derive(Debug)]
pub(crate) struct InboundAliases {
    /// The Topic Alias Maximum in CONNACK; 0 allows none.
    maximum: u16,
    /// The topics, indexed by alias minus 1. Grows up to the highest alias set, so it holds at most `maximum` names of up to 64 KiB each.
    topics: Vec<Option<Topic>>,
}

impl InboundAliases {
    pub(crate) fn new(maximum: u16) -> Self {
        Self { maximum, topics: Vec::new() }
    }

    /// Returns the topic of a PUBLISH that has a Topic Alias. If the packet also has a topic, that defines the alias, even if the message
    /// is later rejected.
    pub(crate) fn resolve(&mut self, topic: Option<Topic>, alias: NonZeroU16) -> Result<Topic, Error> {
        let alias = alias.get();
        if alias > self.maximum {
            return Err(Error::TopicAliasTooHigh { alias, maximum: self.maximum });
        }
        let place = usize::from(alias) - 1;
        match topic {
            Some(topic) => {
                if self.topics.len() <= place {
                    self.topics.resize(place + 1, None);
                }
                // Store a copy of the topic, because a slice would keep the whole read buffer in memory.
                self.topics.splice(place..=place, [Some(topic.detach())]);
                Ok(topic)
            }
            None => self.topics.get(place).cloned().flatten().ok_or(Error::TopicAliasUnknown(alias)),
        }
    }

    /// Records the alias of a PUBLISH that is skipped, since a later message may use it.
    pub(crate) fn note_skipped(&mut self, publish: &Publish) {
        drop(publish.topic_alias.map(|alias| self.resolve(publish.topic.clone(), alias)));
    }
}

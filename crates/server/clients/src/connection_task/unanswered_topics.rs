//! The topics of a client's messages that await their PUBACK or PUBREC. These packets have no topic, but the log line of a refusal needs it.
//!
//! `OpenHandshakes` has these topics only for QoS 2. Its limits hold here too.

use std::collections::VecDeque;
use std::sync::Arc;

use quartet_packet::PacketId;

use super::open_handshakes::{MAX_HANDSHAKES, MAX_TOPIC_BYTES};

/// The oldest message is first, because messages are answered in order.
#[derive(Debug, Default)]
pub(super) struct UnansweredTopics(VecDeque<(PacketId, Arc<[u8]>)>);

impl UnansweredTopics {
    pub(super) fn published(&mut self, id: PacketId, topic: &[u8]) {
        if self.0.len() < MAX_HANDSHAKES && topic.len() <= MAX_TOPIC_BYTES {
            let same = self.0.back().map(|(_, last)| last).filter(|last| ***last == *topic).cloned();
            self.0.push_back((id, same.unwrap_or_else(|| topic.into())));
        }
    }

    /// Returns the topic of the message `id`, if it was recorded.
    pub(super) fn answered(&mut self, id: PacketId) -> Option<Arc<[u8]>> {
        let (_, topic) = self.0.pop_front_if(|(oldest, _)| *oldest == id)?;
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
        Some(topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_answer_gets_its_own_topic_or_none_and_an_idle_client_holds_no_memory() {
        let (mut topics, ids) = (UnansweredTopics::default(), (1..2000).filter_map(PacketId::new));
        let topic = |id: PacketId| (id.get() / 2).to_be_bytes().repeat(if id.get() == 5 { 300 } else { 1 });
        ids.clone().for_each(|id| topics.published(id, &topic(id)));
        for id in ids {
            let is_recorded = id.get() != 5 && usize::from(id.get()) <= MAX_HANDSHAKES + 1;
            assert_eq!(topics.answered(id), is_recorded.then(|| topic(id).into()));
        }
        assert_eq!(topics.0.capacity(), 0);
    }
}

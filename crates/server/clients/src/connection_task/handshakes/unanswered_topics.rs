//! The topics of a client's messages that await their PUBACK or PUBREC. These packets have no topic, but after a refusal the log line
//! and the topic tree need it.
//!
//! `OpenHandshakes` has these topics only for QoS 2. Its limits hold here too.

use std::collections::VecDeque;
use std::sync::Arc;

use quartet_packet::PacketId;

use super::open_handshakes::{MAX_HANDSHAKES, MAX_TOPIC_BYTES};
use crate::topic_tree::UpdateId;

#[derive(Debug)]
pub(crate) struct Unanswered {
    id: PacketId,
    topic: Arc<[u8]>,
    /// The update that put the message into the topic tree, if any.
    pub(crate) update: Option<UpdateId>,
}

impl Unanswered {
    pub(crate) fn topic(&self) -> Option<&str> {
        str::from_utf8(&self.topic).ok()
    }
}

/// The oldest message is first, because messages are answered in order.
#[derive(Debug, Default)]
pub(super) struct UnansweredTopics(VecDeque<Unanswered>);

impl UnansweredTopics {
    pub(super) fn published(&mut self, id: PacketId, topic: &[u8], update: Option<UpdateId>) {
        if self.0.len() < MAX_HANDSHAKES && topic.len() <= MAX_TOPIC_BYTES {
            let same = self.0.back().map(|last| &last.topic).filter(|last| ***last == *topic).cloned();
            self.0.push_back(Unanswered { id, topic: same.unwrap_or_else(|| topic.into()), update });
        }
    }

    /// Removes the message `id`, if it was recorded.
    pub(super) fn answered(&mut self, id: PacketId) -> Option<Unanswered> {
        let message = self.0.pop_front_if(|oldest| oldest.id == id)?;
        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
        Some(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_answer_gets_its_own_topic_or_none_and_an_idle_client_holds_no_memory() {
        let (mut topics, ids) = (UnansweredTopics::default(), (1..2000).filter_map(PacketId::new));
        let topic = |id: PacketId| (id.get() / 2).to_be_bytes().repeat(if id.get() == 5 { 300 } else { 1 });
        ids.clone().for_each(|id| topics.published(id, &topic(id), None));
        for id in ids {
            let is_recorded = id.get() != 5 && usize::from(id.get()) <= MAX_HANDSHAKES + 1;
            assert_eq!(
                topics.answered(id).map(|message| message.topic),
                is_recorded.then(|| topic(id).into())
            );
        }
        assert_eq!(topics.0.capacity(), 0);
    }
}

//! Adds this client's messages to the node's topic tree, and notes their topics for the plans of changes.

use quartet_admin::traffic::NotPublished;
use quartet_broker::{ConnectionCommand, Delay, KeyRefusal, Message, Publish, PublishVerdict};
use quartet_connection::{Handshake, Output};
use quartet_packet::{ReasonCode, Topic};

use super::Task;
use crate::topic_tree::UpdateId;
use crate::topic_tree::sampler::NextMessage;

impl Task {
    /// If `output` publishes a message, tells the sampler which message follows it in `later`.
    pub(super) fn find_next_message(&mut self, output: &Output, later: &[Output]) {
        let Some(topic) = published_topic(output) else { return };
        self.topic_sampler.next_message = match later.iter().find_map(published_topic) {
            None => NextMessage::None,
            Some(next) if next == topic => NextMessage::SameTopic,
            Some(_) => NextMessage::OtherTopic,
        };
    }

    /// Returns `None` if the sampler skips the message.
    pub(super) fn count_topic(&mut self, message: &Message) -> Option<UpdateId> {
        let sample = self.topic_sampler.count(message.payload.len())?;
        let delay = Delay::of(&message.topic);
        self.mailbox
            .published
            .lock()
            .add(delay.as_ref().map_or(&message.topic, |delay| &delay.topic).as_bytes());
        Some(self.context.lock_topics().add(
            message.topic.as_str(),
            &message.payload,
            message.retain,
            self.rights.tenant(),
            sample,
        ))
    }

    /// Counts a message that goes into the Raft log, and marks its handshake with the update for `count_answer`.
    pub(super) fn count_proposed(&mut self, publish: &Publish) {
        if counts_when_proposed(publish)
            && let Some(update) = self.count_topic(&publish.message)
        {
            self.connection.mark_message(publish, update.0);
        }
    }

    /// The tree gets a message before the cluster decides on it. Corrects the tree if the PUBACK or PUBREC says that it was not published.
    pub(super) fn count_answer(&self, message: &Handshake, code: ReasonCode) {
        let why = if code.is_error() {
            NotPublished::Refused
        } else if self.connection.key_note() == Some(KeyRefusal::Repeated) {
            NotPublished::Repeated
        } else {
            return;
        };
        if let Some(topic) = message.topic() {
            self.context.topics.lock().mark(topic, UpdateId(message.mark), why);
        }
    }
}

/// Refused messages do not count, and a QoS 0 message without RETAIN was counted when it was routed.
fn counts_when_proposed(publish: &Publish) -> bool {
    publish.verdict == PublishVerdict::Admit && (publish.packet_id.is_some() || publish.message.retain)
}

fn published_topic(output: &Output) -> Option<&Topic> {
    if let Output::Route { message, .. } = output {
        Some(&message.topic)
    } else if let Output::Propose(ConnectionCommand::Publish(publish)) = output
        && counts_when_proposed(publish)
    {
        Some(&publish.message.topic)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use quartet_broker::{Boot, ConnectionId, NodeId, SessionSlot};
    use quartet_packet::PacketId;

    use super::*;

    #[test]
    fn refused_message_does_not_supersede_the_last_value_before_it() {
        let proposed = |verdict| {
            Output::Propose(ConnectionCommand::Publish(Publish {
                connection: ConnectionId { node: NodeId(1), boot: Boot(1), serial: 1 },
                session: SessionSlot(0),
                packet_id: PacketId::new(1),
                message: Message::lost(),
                verdict,
                dup: false,
                key: None,
                marks: Default::default(),
            }))
        };
        assert!(published_topic(&proposed(PublishVerdict::Admit)).is_some());
        assert!(published_topic(&proposed(PublishVerdict::Refuse(ReasonCode::QuotaExceeded))).is_none());
    }
}

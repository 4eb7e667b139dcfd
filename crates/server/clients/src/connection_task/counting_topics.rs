//! Adds this client's messages to the node's topic tree, and notes their topics for the plans of changes.

use quartet_admin::traffic::NotPublished;
use quartet_broker::{ConnectionCommand, Delay, KeyRefusal, Message, Publish, PublishVerdict};
use quartet_connection::{Handshake, Output};
use quartet_packet::{ReasonCode, Topic};

use super::Task;
use crate::topic_tree::UpdateId;
use crate::topic_tree::sampler::NextMessage;

impl Task {
    /// If `output` proposes a message, tells the sampler which message follows it in `later`.
    pub(super) fn find_next_message(&mut self, output: &Output, later: &[Output]) {
        if let Some(topic) = proposed_topic(output) {
            self.topic_sampler.next_message = NextMessage::after(topic, first_topic(later));
        }
    }

    /// Counts QoS 0 messages that may bypass the log. Those with RETAIN do not, and count when they are proposed.
    pub(super) fn count_direct_messages(&mut self, messages: &[Message], next_topic: Option<&Topic>) {
        for (index, message) in messages.iter().enumerate() {
            if !message.retain {
                let next = messages.get(index + 1).map(|next| &next.topic).or(next_topic);
                self.topic_sampler.next_message = NextMessage::after(&message.topic, next);
                self.count_topic(message);
            }
        }
        self.topic_sampler.next_message = NextMessage::None;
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

/// The topic of the first message that these outputs publish.
pub(super) fn first_topic(outputs: &[Output]) -> Option<&Topic> {
    outputs.iter().find_map(|output| {
        if let Output::Route { messages, .. } = output {
            messages.first().map(|message| &message.topic)
        } else {
            proposed_topic(output)
        }
    })
}

fn proposed_topic(output: &Output) -> Option<&Topic> {
    if let Output::Propose(ConnectionCommand::Publish(publish)) = output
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
        assert!(proposed_topic(&proposed(PublishVerdict::Admit)).is_some());
        assert!(proposed_topic(&proposed(PublishVerdict::Refuse(ReasonCode::QuotaExceeded))).is_none());
    }
}

//! Adds this client's messages to the node's topic tree.

use quartet_broker::{ConnectionCommand, Message};
use quartet_connection::Output;
use quartet_packet::Topic;

use super::Task;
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

    pub(super) fn count_topic(&mut self, message: &Message) {
        if let Some(sample) = self.topic_sampler.count(message.payload.len()) {
            self.context.topics.lock().add(
                message.topic.as_str(),
                &message.payload,
                self.rights.tenant(),
                sample,
            );
        }
    }
}

fn published_topic(output: &Output) -> Option<&Topic> {
    if let Output::Route { message, .. } = output {
        Some(&message.topic)
    } else if let Output::Propose(ConnectionCommand::Publish(publish)) = output {
        Some(&publish.message.topic)
    } else {
        None
    }
}

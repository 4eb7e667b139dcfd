//! Chooses the way of a client's QoS 0 messages, and keeps them in order across both ways.

use quartet_broker::{ConnectionCommand, Message, SessionSlot};
use quartet_packet::Topic;
use quartet_replica::ProposalPermit;

use super::Task;
use crate::qos0::Sender;
use crate::trace::packet_text;

impl Task {
    /// Sends QoS 0 messages directly to their subscribers' nodes, or through the Raft log if they must not overtake an earlier message
    /// there. `next_topic` is that of the next message from the same read.
    pub(super) fn route(
        &mut self,
        session: SessionSlot,
        mut messages: Vec<Message>,
        next_topic: Option<&Topic>,
        mut permit: Option<&mut ProposalPermit>,
    ) {
        messages.retain_mut(|message| self.admit_qos0(message));
        self.count_direct_messages(&messages, next_topic);
        let mut routed = 0;
        // If the client has closed its socket, perhaps long ago, use the Raft log, which decides whether the connection may still publish.
        if !self.connection.has_client_left_before_connack() && !self.connection.has_qos0_in_log() {
            let sender = Sender {
                session,
                serial: self.id.serial,
                mailbox: &self.mailbox,
                has_will: self.will_topic.is_some(),
                sent: &mut self.sent_directly,
            };
            let first_retained = messages.iter().position(|message| message.retain).unwrap_or(messages.len());
            routed = self.context.qos0.route_until_log_needed(sender, &messages[..first_retained]);
        }
        for message in messages.drain(routed..) {
            let command = self.connection.through_log(session, message);
            self.submit(command, permit.as_deref_mut());
        }
    }

    /// Returns false if the ACL denies the message.
    fn admit_qos0(&mut self, message: &mut Message) -> bool {
        self.trace(|| packet_text::of_qos0(message));
        if !self.authorize_qos0(message) {
            return false;
        }
        // A message with RETAIN gets here only while disk space is low. Keep the flag only if the topic has a retained value, which would
        // otherwise become stale.
        message.retain =
            message.retain && self.context.replica.read(|broker| broker.retained(&message.topic).is_some());
        true
    }

    /// Keeps a logged QoS 0 message, or a will, from overtaking the QoS 0 messages that went directly to other nodes.
    pub(super) fn keep_order(&mut self, command: &ConnectionCommand) {
        match command {
            ConnectionCommand::Publish(publish) if publish.packet_id.is_none() => {
                self.follow_direct_messages()
            }
            ConnectionCommand::Disconnect(end) if !end.will_due => {
                self.context.replica.shorten_hold(self.id.serial)
            }
            ConnectionCommand::Disconnect(_) if self.will_topic.is_some() => self.follow_direct_messages(),
            _ => {}
        }
    }

    /// Holds this connection's next commands until the other nodes have its direct messages.
    pub(super) fn follow_direct_messages(&mut self) {
        self.context.replica.hold_behind_qos0(self.id.serial, std::mem::take(&mut self.sent_directly));
    }
}

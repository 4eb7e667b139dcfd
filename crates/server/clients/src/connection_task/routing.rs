//! Chooses the way of a client's QoS 0 messages, and keeps them in order across both ways.

use quartet_broker::{ConnectionCommand, Message, SessionSlot};
use quartet_replica::ProposalPermit;

use super::Task;
use crate::trace::packet_text;

impl Task {
    /// Sends a QoS 0 message directly to its subscribers' nodes, or through the Raft log if it must not overtake an earlier message there.
    pub(super) fn route(
        &mut self,
        session: SessionSlot,
        mut message: Message,
        permit: Option<&mut ProposalPermit>,
    ) {
        self.trace(|| packet_text::of_qos0(&message));
        if !self.authorize_qos0(&message) {
            return;
        }
        // A message with RETAIN gets here only while disk space is low. Keep the flag only if the topic has a retained value, which would
        // otherwise become stale.
        message.retain =
            message.retain && self.context.replica.read(|broker| broker.retained(&message.topic).is_some());
        if !message.retain {
            self.count_topic(&message);
        }
        // If the client has closed its socket, perhaps long ago, use the Raft log, which decides whether the connection may still publish.
        let behind = self.connection.has_client_left_before_connack() || self.connection.has_qos0_in_log();
        let logged = match behind || message.retain {
            true => Some(message),
            false => self.context.qos0.route_unless_log_needed(
                session,
                self.id.serial,
                &self.mailbox,
                self.will_topic.is_some(),
                &mut self.sent_directly,
                message,
            ),
        };
        if let Some(message) = logged {
            let command = self.connection.through_log(session, message);
            self.submit(command, permit);
        }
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

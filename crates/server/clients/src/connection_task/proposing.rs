//! Hands a connection's commands to the Raft log, after the checks that only its node can make.

use quartet_broker::ConnectionCommand;
use quartet_connection::Input;
use quartet_replica::ProposalPermit;

use super::{Task, over_http};
use crate::trace::packet_text;

impl Task {
    /// Proposes a command to the Raft log. A CONNECT is deferred or rejected instead, and the returned input tells the connection which.
    pub(super) fn propose(
        &mut self,
        mut command: ConnectionCommand,
        permit: Option<&mut ProposalPermit>,
    ) -> Option<Input<'static>> {
        if let Some(login) = &self.arrival.http_login {
            over_http::restrict(&mut command, login.reads_only);
        }
        if let ConnectionCommand::Connect(connect) = command {
            return Some(self.connect(connect));
        }
        // Trace the command before the ACL check, which strips the payload from a denied PUBLISH.
        self.trace(|| packet_text::of_command(&command));
        self.submit(command, permit);
        None
    }

    /// Checks a command whose packet has been traced, and hands it to the Raft log.
    pub(super) fn submit(&mut self, mut command: ConnectionCommand, permit: Option<&mut ProposalPermit>) {
        let mut is_new = true;
        if let ConnectionCommand::Publish(publish) = &mut command {
            self.judge(publish);
            is_new = !self.connection.was_proposed_before(publish);
            if is_new {
                self.count_proposed(publish);
            }
        }
        if let ConnectionCommand::PublishSuperseded(publish) = &command {
            if !self.authorize_qos0(&publish.message) {
                return;
            }
            self.count_topic(&publish.message);
        }
        if is_new {
            self.remember_command(&command);
        }
        self.keep_order(&command);
        if let ConnectionCommand::Subscribe(subscribe) = &mut command {
            self.judge_workers(subscribe);
        }
        if let ConnectionCommand::Disconnect(disconnect) = &mut command {
            disconnect.reason =
                self.connection.disconnect_reason().and_then(|reason| reason.name().try_into().ok());
        }
        let permit = match (&command, permit) {
            (ConnectionCommand::Disconnect(_), _) => {
                self.session = None;
                None
            }
            (ConnectionCommand::Subscribe(subscribe), _)
                if self.context.panics_at.get() == Some(&subscribe.packet_id) =>
            {
                panic!("a test asks for it")
            }
            (_, permit) => permit,
        };
        let now = self.topic_sampler.time();
        let urgency = self.timing.note_command(&command, now, &self.context.metrics.handshakes);
        let permit = permit.unwrap_or(&mut self.end_permit);
        self.context.replica.propose_as(urgency, permit, &command, self.will_topic.as_ref());
    }
}

//! Applies the ACL to outgoing messages, as the connection task of a real node does.

use std::sync::Arc;

use quartet_acl::{Action, Subject};
use quartet_broker::{Message, ServerPacket, is_notice};
use quartet_connection::Input;

use crate::finding::Finding;
use crate::node::NodeProcess;
use crate::wire::client_id;

impl NodeProcess {
    /// Runs the broker's outbound ACL check on a packet for `client`, and verifies that no denied message gets through.
    pub(crate) fn let_out(
        &self,
        client: usize,
        packet: ServerPacket,
        message: Option<Arc<Message>>,
    ) -> Result<Input<'static>, Finding> {
        let (access, client_id) = (self.broker.access(), client_id(client));
        let subject = Subject::new("", client_id.as_str());
        let is_denied = message.as_ref().is_some_and(|message| {
            !is_notice(&message.topic)
                && !access.list.decide(subject, Action::Receive, &message.topic).allowed
        });
        match Input::judged(access, &Default::default(), subject, packet, message) {
            input @ Input::Delivered { .. } if is_denied => {
                Err(Finding::new("no denied message is delivered", format!("client {client} gets {input:?}")))
            }
            input => Ok(input),
        }
    }
}

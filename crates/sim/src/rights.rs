//! What the access list denies between the log and a socket, as a node's task decides it.

use quartet_access::{Action, Subject};
use quartet_broker::{Message, MessageHandle};

use crate::finding::Finding;
use crate::node::NodeProcess;
use crate::wire::client_id;

impl NodeProcess {
    /// Whether the client may not receive a message that was queued for it under an earlier access list.
    pub(crate) fn withholds(
        &self,
        client: usize,
        handle: MessageHandle,
        message: &Message,
        dup: bool,
    ) -> Result<bool, Finding> {
        let (access, client_id) = (self.broker.access(), client_id(client));
        let subject = Subject::new("", client_id.as_str());
        let denied = !access.list.decide(subject, Action::Receive, &message.topic).allowed;
        if denied && !access.needs_check(handle) {
            let detail = format!("client {client} gets {handle:?} on {}, DUP: {dup}", message.topic);
            return Err(Finding::new("no denied message is delivered", detail));
        }
        Ok(denied)
    }
}

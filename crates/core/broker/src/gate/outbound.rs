//! The gate out. It stands at the client's node, since `apply` knows a waiting message only by its handle, and not by its topic.

use alloc::sync::Arc;

use quartet_acl::Subject;

use crate::gate::certificate::Certificate;
use crate::{AccessState, ClientRights, Label, Message, NEWEST_CLUSTER_VERSION, ServerPacket, is_notice};

/// A message that has passed [`AccessState::let_out`]. A connection sends no other.
#[derive(Clone, Debug)]
pub struct Cleared(Arc<Message>);

impl Cleared {
    /// The message.
    #[must_use]
    pub fn message(&self) -> &Message {
        &self.0
    }

    /// The message, to send it.
    #[must_use]
    pub fn into_message(self) -> Arc<Message> {
        self.0
    }
}

impl AccessState {
    /// Judges the real topic of a message for the client that `subject` names; `None` if the ACL denies it.
    ///
    /// A message that `apply` has matched for this client under the present ACL is not judged twice.
    pub fn let_out<'a>(
        &self,
        packet: &ServerPacket,
        message: Arc<Message>,
        subject: impl FnOnce() -> Subject<'a>,
    ) -> Option<Cleared> {
        let is_judged = matches!(packet, ServerPacket::Publish { handle, label: Label::None, .. } if !self.needs_check(*handle));
        let rights =
            || ClientRights { list: &self.list, subject: subject(), cluster_version: NEWEST_CLUSTER_VERSION };
        let is_allowed = !self.list.is_loaded()
            || match Certificate::original(&message) {
                Some(birth) => {
                    let rights = rights();
                    rights.receive(&birth).allowed && rights.receive(&message.topic).allowed
                }
                None => {
                    is_judged
                        || message.is_lost()
                        || is_notice(&message.topic)
                        || rights().receive(&message.topic).allowed
                }
            };
        is_allowed.then_some(Cleared(message))
    }
}

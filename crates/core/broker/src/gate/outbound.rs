//! The gate out. It stands at the client's node, since `apply` knows a waiting message only by its handle, and not by its topic.

use alloc::borrow::Cow;
use alloc::sync::Arc;

use quartet_acl::{AccessList, Subject};
use quartet_packet::Topic;

use crate::gate::certificate::Certificate;
use crate::receivers::reading::is_notice;
use crate::stores::acl::AccessState;
use crate::stores::acl::client_rights::ClientRights;
use crate::stores::acl::stored_rights::StoredRights;
use crate::values::cluster_version::NEWEST_CLUSTER_VERSION;
use crate::values::effect::ServerPacket;
use crate::values::mark::Label;
use crate::values::message::Message;
use crate::values::tenant::namespace::Namespace;

/// A message that has passed [`AccessState::let_out`]. A connection sends no other.
#[derive(Clone, Debug)]
pub struct Cleared(Arc<Message>);

impl Cleared {
    /// The message.
    #[must_use]
    pub fn message(&self) -> &Message {
        &self.0
    }

    /// The message, for a link.
    #[must_use]
    pub fn into_message(self) -> Arc<Message> {
        self.0
    }

    /// The topic that a client with this namespace gets; `None` if the message is not its tenant's.
    #[must_use]
    #[inline]
    pub fn topic_in(&self, namespace: Option<Namespace<'_>>) -> Option<Cow<'_, Topic>> {
        match namespace {
            None => Some(Cow::Borrowed(&self.0.topic)),
            Some(namespace) => namespace.seen_topic(&self.0.topic).map(Cow::Owned),
        }
    }
}

/// The list that denies a client a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeniedBy {
    /// The ACL.
    Acl,
    /// The grants of the client's token.
    Grants,
}

impl AccessState {
    /// Judges the real topic of a message for the client that `subject` names, by the ACL and by the `grants` of its token.
    ///
    /// The ACL does not judge a message twice that `apply` has matched for this client. The grants judge each, since it may have waited for
    /// the client, or come beside the log.
    ///
    /// # Errors
    /// The first list that denies the message.
    pub fn let_out<'a>(
        &self,
        packet: &ServerPacket,
        message: Arc<Message>,
        grants: &AccessList,
        subject: impl FnOnce() -> Subject<'a>,
    ) -> Result<Cleared, DeniedBy> {
        if !self.list.is_loaded() && !grants.is_loaded() {
            return Ok(Cleared(message));
        }
        let birth = Certificate::original(&message);
        let is_judged = birth.is_none()
            && matches!(packet, ServerPacket::Publish { handle, label: Label::None, .. } if !self.needs_check(*handle));
        if is_judged && !grants.is_loaded() || message.is_lost() || is_notice(&message.topic) {
            return Ok(Cleared(message));
        }
        let subject = subject();
        let denies = |list| {
            let rights = ClientRights { list, subject, cluster_version: NEWEST_CLUSTER_VERSION };
            birth.iter().chain([&message.topic]).any(|topic| !StoredRights(rights).receive(topic).allowed)
        };
        if !is_judged && denies(&self.list) {
            return Err(DeniedBy::Acl);
        }
        if denies(grants) { Err(DeniedBy::Grants) } else { Ok(Cleared(message)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_gets_no_topic_but_its_own() {
        let seen = |topic: &str| {
            let cleared =
                Cleared(Arc::new(Message { topic: topic.try_into().expect("valid"), ..Message::lost() }));
            cleared.topic_in(Some(Namespace("acme"))).map(Cow::into_owned)
        };
        assert_eq!(seen("acme/t"), "t".try_into().ok());
        assert_eq!(seen("$stream/acme:s/missed"), "$stream/s/missed".try_into().ok());
        for topic in ["t", "acme2/t", "acme", "acme/", "acme/$x", "$x/t", "$stream/acme/missed"] {
            assert_eq!(seen(topic), None, "{topic}");
        }
    }
}

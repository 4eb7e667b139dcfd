//! The outbound gate: checks that a client may read a message before it is sent.
//!
//! This check runs on the client's node, outside `apply`, because `apply` knows only the handle of a queued message and not its topic.

use alloc::borrow::Cow;
use alloc::sync::Arc;
use core::borrow::Borrow;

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

/// A message that its receiver is allowed to read, as checked by [`AccessState::authorize_delivery`]. Connections send only this type, so
/// none can skip the check.
#[derive(Clone, Copy, Debug)]
pub struct Cleared<M = Arc<Message>>(M);

impl<M: Borrow<Message>> Cleared<M> {
    /// The same proof, for a call that does not keep the message.
    #[must_use]
    pub fn borrowed(&self) -> Cleared<&Message> {
        Cleared(self.message())
    }

    /// The message that the client may read.
    #[must_use]
    pub fn message(&self) -> &Message {
        self.0.borrow()
    }

    /// Unwraps the message, so that a link can forward it.
    #[must_use]
    pub fn into_message(self) -> M {
        self.0
    }

    /// The topic as a client in this tenant namespace sees it. `None` if the topic is outside the namespace.
    #[must_use]
    #[inline]
    pub fn topic_in(&self, namespace: Option<Namespace<'_>>) -> Option<Cow<'_, Topic>> {
        match namespace {
            None => Some(Cow::Borrowed(&self.message().topic)),
            Some(namespace) => namespace.seen_topic(&self.message().topic).map(Cow::Owned),
        }
    }
}

/// Which access list denies a message to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeniedBy {
    /// The ACL.
    Acl,
    /// The topic permissions in the client's token.
    Grants,
}

impl AccessState {
    /// Checks that the client `subject` may read the message's topic, by the ACL and by the `grants` of the client's token.
    ///
    /// The ACL check is skipped if `apply` has already made it with the current ACL. The token's permissions are checked for every message,
    /// because the message may have been queued before the client presented its token, or may have bypassed the log.
    ///
    /// # Errors
    /// Returns whether the ACL or the client's token denies the message. The ACL is checked first.
    pub fn authorize_delivery<'a, M: Borrow<Message>>(
        &self,
        packet: &ServerPacket,
        held: M,
        grants: &AccessList,
        subject: impl FnOnce() -> Subject<'a>,
    ) -> Result<Cleared<M>, DeniedBy> {
        if !self.list.restricts(false) && !grants.is_loaded() {
            return Ok(Cleared(held));
        }
        let message = held.borrow();
        let birth = Certificate::original(message);
        let is_acl_checked = birth.is_none()
            && matches!(packet, ServerPacket::Publish { handle, label: Label::None, .. } if !self.needs_check(*handle));
        if is_acl_checked && !grants.is_loaded() || message.is_lost() || is_notice(&message.topic) {
            return Ok(Cleared(held));
        }
        let subject = subject();
        let denies = |list: &AccessList| {
            if !list.restricts(subject.tenant.is_some()) {
                return false;
            }
            let rights = ClientRights { list, subject, cluster_version: NEWEST_CLUSTER_VERSION };
            birth.iter().chain([&message.topic]).any(|topic| !StoredRights(rights).receive(topic).allowed)
        };
        if !is_acl_checked && denies(&self.list) {
            return Err(DeniedBy::Acl);
        }
        if denies(grants) { Err(DeniedBy::Grants) } else { Ok(Cleared(held)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenant_sees_only_topics_in_its_namespace() {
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

//! The limits of a client's credentials: how long they are valid, and which topics they allow.
//!
//! This module rejects a PUBLISH, will or filter that the credentials do not allow. Outgoing messages are checked by the broker, which
//! receives the allowed topics (the *grants*) with CONNECT, and again just before delivery.

use alloc::vec::Vec;

use quartet_acl::{AccessList, Action, Subject};
use quartet_broker::{AckKind, ConnectionCommand, ServerPacket, SetGrants};
use quartet_packet::{Topic, TopicFilter};

use crate::phase::Phase;
use crate::{ClientIdentity, Connection, DropReason, MonotonicTime, Output};

/// The expiry time and the topic permissions that come with a client's credentials.
#[derive(Debug, Default)]
pub(crate) struct CredentialLimits {
    /// When the credentials expire.
    pub(crate) until: Option<MonotonicTime>,
    list: AccessList,
}

impl CredentialLimits {
    pub(crate) fn new(now: MonotonicTime, identity: &ClientIdentity) -> Self {
        let until = identity.lifetime.map(|lifetime| now.plus(lifetime));
        Self { until, list: identity.grants.clone() }
    }
}

impl Connection {
    /// Returns the ACL that comes with the client's credentials. It is unloaded if they allow all topics.
    #[must_use]
    pub fn grants(&self) -> &AccessList {
        &self.grants.list
    }

    /// Adopts the expiry and topic permissions of a re-authenticated client, and proposes the permissions if they have changed.
    pub(crate) fn renew_grants(
        &mut self,
        now: MonotonicTime,
        identity: &ClientIdentity,
        outputs: &mut Vec<Output>,
    ) {
        let has_changed = self.grants.list != identity.grants;
        self.grants = CredentialLimits::new(now, identity);
        if has_changed {
            self.propose_grants(outputs);
        }
    }

    /// Drops a message that failed the permission check just before delivery. A message of a shared subscription goes back to the other
    /// members.
    pub(crate) fn withhold_denied(&mut self, packet: &ServerPacket, outputs: &mut Vec<Output>) {
        self.drop_publish_maybe_sent_before(packet, DropReason::NotAuthorized, AckKind::Withheld, outputs);
    }

    fn propose_grants(&mut self, outputs: &mut Vec<Output>) {
        if let Phase::Connected { session } = self.phase {
            let set = SetGrants { connection: self.id, session, grants: self.grants.list.clone() };
            self.propose(session, ConnectionCommand::SetGrants(set), outputs);
        }
    }

    /// Whether the credentials allow the client to publish to a topic.
    pub(crate) fn is_publish_granted(&self, topic: &Topic) -> bool {
        let grants = self.grants();
        !grants.is_loaded() || grants.decide(self.subject(), Action::Publish, topic).allowed
    }

    /// Whether the credentials allow a subscription with this filter.
    pub(crate) fn is_filter_granted(&self, filter: &TopicFilter) -> bool {
        let grants = self.grants();
        !grants.is_loaded() || grants.decide_filter(self.subject(), filter).allowed
    }

    /// Whether the credentials allow receiving all topics of `filter`, as a work queue requires of its workers. `filter` is in stored form,
    /// with any tenant prefix.
    #[must_use]
    pub fn is_whole_filter_granted(&self, filter: &TopicFilter) -> bool {
        let seen =
            self.namespace().map_or_else(|| Some(filter.clone()), |namespace| namespace.seen_filter(filter));
        seen.is_some_and(|filter| self.grants().decide_whole_filter(self.subject(), &filter).allowed)
    }

    fn subject(&self) -> Subject<'_> {
        let client = self.client.as_deref();
        client.map_or(Subject::new("", ""), |client| {
            Subject::new(client.principal.0.as_str(), client.client_id.as_str())
        })
    }
}

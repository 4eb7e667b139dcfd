//! [`ReaderRights`]: what the ACL lets one client receive, as a value that needs no access to the state.

use alloc::boxed::Box;

use quartet_acl::AccessList;
use quartet_packet::{Topic, Utf8String};

use crate::receivers::inspector::Inspector;
use crate::stores::acl::client_rights::ClientRights;
use crate::stores::acl::stored_rights::{StoredRights, subject_of};
use crate::values::cluster_version::NEWEST_CLUSTER_VERSION;
use crate::values::connection_id::ConnectionId;
use crate::values::tenant::TenantId;

/// The rights of one connection. They hold until the ACL or the groups of users change.
#[derive(Clone, Debug)]
pub struct ReaderRights {
    list: AccessList,
    user: Utf8String,
    client_id: Utf8String,
    tenant: Option<TenantId>,
    groups: Box<[Box<str>]>,
}

impl ReaderRights {
    /// Whether the ACL lets the client receive a message on this topic.
    #[must_use]
    pub fn may_receive(&self, topic: &Topic) -> bool {
        let subject = subject_of(&self.user, &self.client_id, self.tenant).in_groups(&self.groups);
        StoredRights(ClientRights { list: &self.list, subject, cluster_version: NEWEST_CLUSTER_VERSION })
            .receive(topic)
            .allowed
    }
}

impl Inspector<'_> {
    /// The rights of a connection. `None` if it has ended.
    #[must_use]
    pub fn reader_rights(self, connection: ConnectionId) -> Option<ReaderRights> {
        let sessions = &self.receivers.sessions;
        let session = sessions.get(sessions.indexes().owned_by(connection)?)?;
        Some(ReaderRights {
            list: self.rights.list.clone(),
            user: session.principal.0.clone(),
            client_id: session.client_id.clone(),
            tenant: session.login.tenant,
            groups: self.rights.users.groups_of(&session.principal.0).into(),
        })
    }
}

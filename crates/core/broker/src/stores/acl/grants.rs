//! [`Grants`]: the topics that a connection's JWT or login service allows. They are checked in addition to the ACL.
//!
//! A token's topic rules apply only while its connection lasts. So messages are queued for an offline session regardless of its last token.
//! They are checked against the next connection's token before they are sent.

use alloc::boxed::Box;

use quartet_acl::AccessList;

use crate::values::digest::text_digest;

/// The topic rules that came with the credentials of a session's current connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Grants {
    pub(crate) list: AccessList,
    /// Hash of the list's text.
    pub(crate) digest: u64,
}

impl Grants {
    /// Returns `None` if no list is loaded, which allows everything. The result is boxed because most sessions have no grants.
    pub(crate) fn new(list: AccessList) -> Option<Box<Self>> {
        list.is_loaded().then(|| Box::new(Self { digest: text_digest(list.text()), list }))
    }
}

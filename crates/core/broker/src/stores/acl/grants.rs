//! [`Grants`]: the topics that a connection's JWT or login service allows, beside the ACL.
//!
//! Grants end with their connection. So messages wait for an absent session whatever its last token allowed, and the gate out judges them
//! by the next token.

use alloc::boxed::Box;

use quartet_acl::AccessList;

use crate::values::digest::text_digest;

/// The grants of a session's owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Grants {
    pub(crate) list: AccessList,
    /// Hash of the list's text.
    pub(crate) digest: u64,
}

impl Grants {
    /// `None` without a list, which allows everything. Boxed, since most sessions have none.
    pub(crate) fn new(list: AccessList) -> Option<Box<Self>> {
        list.is_loaded().then(|| Box::new(Self { digest: text_digest(list.text()), list }))
    }
}

//! Who owns the ACL: the nodes' file, a file of `quartet apply`, or the operators. It is whoever has put the present list in force.
//!
//! A command takes the ACL over, and says so. A node's file never does, since nobody watches when it is loaded. It owns the ACL again once
//! it has the list in force, unless `quartet apply` has loaded that.

use std::fmt;

use quartet_acl::AccessList;
use quartet_broker::{AnnotationKey, AnnotationKind, Broker, text_digest};

/// The owner of an ACL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AclOwner {
    /// The file that `access.file` names on the nodes.
    File,
    /// The file of `quartet apply` that has this `owner`.
    Apply(String),
    /// `quartet acl`, the HTTP API and the console.
    Operators,
}

/// The annotation in which `quartet apply` notes the ACL that it has loaded. The keys of settings have a `=`.
#[must_use]
pub fn note_key() -> AnnotationKey {
    AnnotationKind::MadeSetting.of("acl")
}

/// That annotation's text. It counts only while this list is in force.
#[must_use]
pub fn note(list: &AccessList, owner: &str) -> Box<str> {
    format!("{:016x} {owner}", text_digest(list.text())).into()
}

impl AclOwner {
    /// `own_file` is the digest of the last version of this node's file, if it has one. `None` if there is no ACL.
    #[must_use]
    pub fn of(broker: &Broker, own_file: Option<u64>) -> Option<Self> {
        let access = broker.access();
        if !access.list.is_loaded() {
            return None;
        }
        let digest = text_digest(access.list.text());
        let noted = broker.registry().annotation(&note_key());
        if let Some(owner) = noted.and_then(|note| note.strip_prefix(&format!("{digest:016x} "))) {
            return Some(Self::Apply(owner.to_owned()));
        }
        Some(if [access.file, own_file].contains(&Some(digest)) { Self::File } else { Self::Operators })
    }

    /// What an operator is told when the ACL passes to `new`. `None` if it stays.
    #[must_use]
    pub fn handover_to(&self, new: &Self) -> Option<String> {
        let consequence = match self {
            _ if self == new => return None,
            Self::File => "edits of that file are refused until quartet acl load gives the ACL back to it",
            Self::Apply(_) => {
                "its next run changes the ACL back, unless you make the same change in its file"
            }
            Self::Operators => "from now on, change it in that file",
        };
        Some(format!("the owner of the ACL changes from {self} to {new}; {consequence}"))
    }
}

impl fmt::Display for AclOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File => f.write_str("access.file"),
            Self::Apply(owner) => write!(f, "apply {owner}"),
            Self::Operators => f.write_str("operators"),
        }
    }
}

//! The admin operations behind `quartet apply` and `quartet export`. A resource is one item in their file, such as a stream or a user.
//!
//! A node makes each change with the operation that an operator would use, so its checks and its audit record are the same.

use std::time::Duration;

use serde_json::Value;

use super::backlog::Holder;
use super::prelude::*;
use super::users::Done;

/// A request may check passwords, look at all sessions, and wait for a dead node.
const TIMEOUT: Duration = Duration::from_secs(60);

/// In a difference, the `secret` of a new user that names none. The command generates one, and sends it in a field of this name.
pub const GENERATED: &str = "generated";

/// A field of a link that no file has: the list of its fields that the file names and does not write.
pub const SECRET_FIELDS: &str = "secret_fields";

operations! {
    ListResources => Resources: between_nodes("listResources").within(TIMEOUT);
    CompareResources => Comparisons: between_nodes("compareResources").within(TIMEOUT);
    ApplyResources => Applied: between_nodes("applyResources").within(TIMEOUT);
    IsFileApplied => FileState: between_nodes("isFileApplied").within(TIMEOUT);
    NoteAppliedFile => Done: between_nodes("noteAppliedFile").within(TIMEOUT);
}

/// In the order in which they are made. The ACL is there before its users, a tenant before all that it has, and a stream before
/// the link that reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Acl,
    Setting,
    Tenant,
    Stream,
    Queue,
    Link,
    Limit(Holder),
    User,
}

impl Kind {
    /// Each kind with its place in the file.
    pub const ALL: [(Self, &'static str); 11] = [
        (Self::Acl, "acl"),
        (Self::Setting, "settings"),
        (Self::Tenant, "tenants"),
        (Self::Stream, "streams"),
        (Self::Queue, "queues"),
        (Self::Link, "links"),
        (Self::Limit(Holder::User), "limits.users"),
        (Self::Limit(Holder::Session), "limits.sessions"),
        (Self::Limit(Holder::Link), "limits.links"),
        (Self::Limit(Holder::Queue), "limits.queues"),
        (Self::User, "users"),
    ];

    #[must_use]
    pub fn section(self) -> &'static str {
        Self::ALL.iter().find(|(kind, _)| *kind == self).map_or("", |(_, section)| section)
    }
}

/// It may hold a password.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Resource {
    /// Empty for the ACL
    pub name: String,
    /// Its fields, or the value of a setting, or the text of the ACL; null: it is to be removed
    pub value: Value,
}

/// A page of the resources of one kind. Settings that have their default are left out
#[derive(Clone, Serialize, Deserialize)]
pub struct ListResources {
    pub kind: Kind,
    pub from: String,
}

#[derive(Serialize, Deserialize)]
pub struct Resources {
    /// Each with the owners of the files that name it, if apply has made it
    pub resources: Vec<(Resource, Vec<String>)>,
    pub next: Option<String>,
}

/// Say what applying these would do
#[derive(Clone, Serialize, Deserialize)]
pub struct CompareResources {
    pub kind: Kind,
    pub resources: Vec<Resource>,
    /// The ACL and the settings that are going to change before
    pub earlier: Vec<(Kind, Resource)>,
    pub owner: String,
}

#[derive(Serialize, Deserialize)]
pub struct Comparisons {
    /// For each resource its difference, if there is one, or its mistake
    pub results: Vec<Result<Option<Difference>, String>>,
    /// How many more of this kind the cluster takes. Streams and queues share their room, and so do all limits
    pub room: usize,
}

/// Values are spelled as in an export, and have no secret of a user
#[derive(Debug, Serialize, Deserialize)]
pub struct Difference {
    /// null: it is new
    pub before: Value,
    /// null: it is removed
    pub after: Value,
    /// Why the change needs force
    pub loss: Option<String>,
    /// Its owners afterwards, if this file joins or leaves those of others
    pub owners: Option<Vec<String>>,
}

/// Make these as they are described. Repeating the request changes nothing
#[derive(Clone, Serialize, Deserialize)]
pub struct ApplyResources {
    pub kind: Kind,
    pub resources: Vec<Resource>,
    pub owner: String,
    pub force: bool,
}

#[derive(Serialize, Deserialize)]
pub struct Applied {
    pub warnings: Vec<String>,
}

/// Whether the file of this owner that was applied last has this digest
#[derive(Clone, Serialize, Deserialize)]
pub struct IsFileApplied {
    pub owner: String,
    pub digest: String,
}

#[derive(Serialize, Deserialize)]
pub struct FileState {
    pub is_applied: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct NoteAppliedFile {
    pub owner: String,
    /// null: changes begin, so no file counts as applied
    pub digest: Option<String>,
}

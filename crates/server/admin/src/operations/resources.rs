//! The admin operations behind `quartet apply` and `quartet export`. A resource is one item in their file, such as a stream or a user.
//!
//! ```text
//!   compare ─► plan ─► stage the rights of users ─► switch ─► apply the rest ─► finish
//! ```

mod user_spec;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::backlog::Holder;
use super::prelude::*;
use super::users::Done;
use crate::plan::PlannedLoss;
pub use user_spec::{Disabled, SecretChange, UserChange, UserSpec};

/// A request may check passwords, look at all sessions, and wait for a dead node.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The field in which the command sends the secret that it has generated for a new user.
pub const GENERATED: &str = "generated";

/// A field of a link that no file has: the list of its fields that the file names and does not write.
pub const SECRET_FIELDS: &str = "secret_fields";

/// In a difference, marks a user whose rights an interrupted run has switched.
pub const UNFINISHED: &str = "unfinished";

operations! {
    ListResources => Resources: between_nodes("listResources", Reads).within(TIMEOUT);
    CompareResources => Comparisons: between_nodes("compareResources", Reads).within(TIMEOUT);
    PlanResources => ResourcesPlan: between_nodes("planResources", Reads).within(TIMEOUT);
    StageUsers => Attempt: between_nodes("stageUsers", Harmless).within(TIMEOUT);
    SwitchResources => Attempt: between_nodes("switchResources", CostlyStep).within(TIMEOUT);
    FinishRun => Done: between_nodes("finishRun", Harmless).within(TIMEOUT);
    ApplyResources => Applied: between_nodes("applyResources", CostlyStep).within(TIMEOUT);
    IsFileApplied => FileState: between_nodes("isFileApplied", Reads).within(TIMEOUT);
    NoteAppliedFile => Done: between_nodes("noteAppliedFile", Harmless).within(TIMEOUT);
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

    /// Whether a switch can carry this resource. Users and removed tenants are too large for one log entry, and are written afterwards.
    #[must_use]
    pub fn is_switched(self, resource: &Resource) -> bool {
        self != Self::User && !(self == Self::Tenant && resource.value.is_null())
    }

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
    /// The owner takes over what was made by hand
    pub adopts: bool,
    /// Always true. Otherwise a node of 0.8.0 counts lost messages in the differences
    pub is_planned: bool,
    /// For each of these tenants, how many of its users, streams and queues are removed before
    pub pruned: BTreeMap<String, u64>,
}

#[derive(Serialize, Deserialize)]
pub struct Comparisons {
    /// For each resource its difference, if there is one, or its mistake
    pub results: Vec<Result<Option<Difference>, String>>,
    /// How many more of this kind the cluster takes. Streams and queues share their room, and so do all limits
    pub room: usize,
    /// The places of resources without a difference that have to be applied all the same, so that the cluster notes who declares them
    pub unnoted: Vec<usize>,
    pub warnings: Vec<String>,
}

/// Values are spelled as in an export, and have no secret of a user
#[derive(Debug, Serialize, Deserialize)]
pub struct Difference {
    /// null: it is new
    pub before: Value,
    /// null: it is removed
    pub after: Value,
    /// Why the change needs force, whatever the plan says
    pub loss: Option<String>,
    /// Its owners afterwards, if this file joins or leaves those of others
    pub owners: Option<Vec<String>>,
}

/// The names of the fields that differ between two spelled values, in their order.
#[must_use]
pub fn changed_fields<'a>(before: &'a Value, after: &'a Value) -> Vec<&'a str> {
    let all = BTreeSet::from_iter(
        [before, after].into_iter().filter_map(Value::as_object).flat_map(|all| all.keys()),
    );
    all.into_iter().filter(|field| before[field] != after[field]).map(String::as_str).collect()
}

/// Make these as they are described. Repeating the request changes nothing
#[derive(Clone, Serialize, Deserialize)]
pub struct ApplyResources {
    pub kind: Kind,
    pub resources: Vec<Resource>,
    pub owner: String,
    pub force: bool,
    pub adopts: bool,
}

/// Count the messages that these changes cost together
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct PlanResources {
    /// With the value after of each difference
    pub changes: Vec<(Kind, Resource)>,
    /// The range of user names whose changes are all in this request
    pub first_user: String,
    pub next_user: Option<String>,
    /// The old and the new name of each link that is renamed before
    pub renames: Vec<(String, String)>,
}

#[derive(Serialize, Deserialize)]
pub struct ResourcesPlan {
    pub losses: Vec<PlannedLoss>,
    pub warnings: Vec<String>,
    /// Always true. Commands of 0.8.0 read it
    pub can_switch: bool,
}

/// Note the next rights of users, without any effect yet
#[derive(Clone, Serialize, Deserialize)]
pub struct StageUsers {
    pub run: Run,
    pub users: Vec<NextRights>,
}

/// One attempt to apply a file
#[derive(Clone, Serialize, Deserialize)]
pub struct Run {
    pub owner: String,
    pub number: u64,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct NextRights {
    pub name: String,
    pub groups: Vec<String>,
    /// It is going to be removed, disabled or moved
    pub is_barred: bool,
    /// Its present secret is going to end
    pub loses_secret: bool,
}

/// Make these changes in one log entry, and put the staged rights into force. Repeating the request changes nothing
#[derive(Clone, Serialize, Deserialize)]
pub struct SwitchResources {
    pub run: Run,
    pub resources: Vec<(Kind, Resource)>,
    /// How many users the run has staged
    pub staged: u64,
    pub force: bool,
    pub adopts: bool,
}

#[derive(Serialize, Deserialize)]
pub enum Attempt {
    Made(Applied),
    /// Another change, or a message for a removed receiver, came in between. Nothing is changed
    Overtaken,
}

/// Clean up after this run, and after an interrupted one of its owner
#[derive(Clone, Serialize, Deserialize)]
pub struct FinishRun {
    pub run: Run,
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

//! Admin operations that change the cluster's membership, its leader and its version.

use super::prelude::*;

operations! {
    AddMember => MembersChanged: route(POST, "/members", Harmless).within(LEADER_TIMEOUT)
        .audited(|it| Some(("cluster add", it.body.name.clone())));
    RemoveMember => MembersChanged: route(DELETE, "/members/{name}", Harmless).protobuf("RemoveMember").at_leader()
        .audited(|it| Some(("cluster remove", it.name.clone())));
    ReplaceMember => MembersChanged: route(POST, "/members/{name}/replace", Harmless).protobuf("ReplaceMember").at_leader()
        .audited(|it| Some(("cluster replace", it.name.clone())));
    TransferLeader => MembersChanged: route(POST, "/members/{name}/lead", Harmless).protobuf("TransferLeader").at_leader()
        .audited(|it| Some(("cluster transfer-leader", it.name.clone())));
    NewMember => MembersChanged: call("AddMember", Harmless).at_leader()
        .audited(|it| Some(("cluster add", it.name.clone())));
    Upgrade => Upgraded: call("Upgrade", Harmless).at_leader()
        .audited(|it| Some(("cluster upgrade", if it.force { "--force".to_owned() } else { String::new() })));
}

/// Add a node to the cluster. The node must be running with an empty data directory, waiting to join
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct AddMember {
    pub body: NewMember,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMember {
    #[prost(string, tag = 3)]
    pub name: String,
    /// The member's cluster address: HOST:PORT
    #[prost(string, tag = 4)]
    pub address: String,
    /// The member stays a learner and never gets a vote
    #[prost(bool, tag = 5)]
    #[serde(default)]
    pub learner: bool,
}

/// Permanently remove a node from the cluster
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct RemoveMember {
    #[prost(string, tag = 3)]
    pub name: String,
    /// Even if the remaining voters could commit nothing. HTTP cannot ask for that
    #[prost(bool, tag = 4)]
    #[serde(skip)]
    pub force: bool,
}

/// Replace a node that has lost its disk. The node gets a copy of the cluster's data
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct ReplaceMember {
    #[prost(string, tag = 3)]
    pub name: String,
    /// The member's cluster address, if that has changed
    #[prost(string, tag = 4)]
    #[serde(default)]
    pub address: String,
    #[prost(bool, tag = 5)]
    #[serde(skip)]
    pub force: bool,
}

/// Make a member the leader
#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct TransferLeader {
    // Empty: the voter with the longest log.
    #[prost(string, tag = 3)]
    pub name: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize, JsonSchema)]
pub struct MembersChanged {
    /// The Raft id of the added or removed member, or of the new leader
    #[prost(uint64, tag = 2)]
    #[serde(skip)]
    pub node_id: u64,
    #[prost(string, repeated, tag = 3)]
    pub warnings: Vec<String>,
}

/// Upgrade to the newest cluster version that every member knows
#[derive(Clone, PartialEq, Message)]
pub struct Upgrade {
    /// Also if the budget, a quota or a retained limit has dropped messages within a day
    #[prost(bool, tag = 8)]
    pub force: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct Upgraded {
    /// The one in force now
    #[prost(uint32, tag = 2)]
    pub cluster_version: u32,
    #[prost(bool, tag = 3)]
    pub changed: bool,
    /// A sentence for each setting and rule that the upgrade has migrated
    #[prost(string, repeated, tag = 4)]
    pub migrated: Vec<String>,
}

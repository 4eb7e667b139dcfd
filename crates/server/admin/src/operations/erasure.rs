//! Admin operations on erasure: each node removes deleted messages from all its files.

use super::prelude::*;

operations! {
    GetErasure => Erasure: route(GET, "/erasure", Reads).within(ALL_TIMEOUT).for_tenants().refuses(409);
    StartErasure => Erasure: route(POST, "/erasure", Harmless).within(WITHDRAWAL_TIMEOUT).gives(202, "The nodes have begun").refuses(409);
    ErasureHere => ErasureOfNode: between_nodes("erasureHere", Reads);
}

/// How far the nodes have come in erasing deleted messages from their disks
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GetErasure {
    /// `number` of an earlier answer. Later erasures are then not waited for
    pub number: Option<u32>,
}

/// Have each node erase all deleted messages from its disk. The removal of a tenant and the purge of a stream do that by themselves
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct StartErasure {}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Erasure {
    /// The cluster counts its erasures from 1. Null while a tenant is being removed, since its erasure is yet to come
    pub number: Option<u32>,
    /// Whether every node has finished it
    pub finished: bool,
    /// The nodes that have not
    pub lagging: Vec<LaggingNode>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct LaggingNode {
    pub node: String,
    /// What it does or waits for, such as `rewrites message files`
    pub step: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ErasureHere {}

#[derive(Debug, Serialize, Deserialize)]
pub struct ErasureOfNode {
    /// The last entry that it has applied
    pub applied: u64,
    /// The count of erasures in its state. `None` while a tenant is being removed
    pub requested: Option<u32>,
    pub finished: u32,
    pub step: String,
}

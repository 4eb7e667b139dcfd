//! `quartet cluster remove`: permanently removes a node from the cluster. A leader first hands over its leadership.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::membership::{RemoveMember, TransferLeader};
use serde_json::json;

use super::change::{change_members, leader};
use crate::commands::target::Target;

/// Permanently remove a node from a running cluster
///
/// The node's process exits, its clients connect to other nodes, and its disk is refused from then on. To use
/// the node again, give it `cluster.join` and no `cluster.seeds`, empty its data directory and add it. A leader
/// first hands over to another node. The command refuses if the remaining voters could not commit
/// together, for example because one is down, lags, or has a disk that hangs.
///
/// Exit codes: 0 removed; 1 refused.
///
/// Examples:
///   quartet cluster remove node-4
///   quartet cluster remove node-3 --address 10.0.0.1:2884
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Name of the node
    #[arg(value_name = "NAME")]
    name: String,

    /// Remove the node even if the cluster loses its quorum, and can then neither acknowledge messages nor change its members
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { name, force, target } = arguments;
    let members = target.members().await?;
    let voters = members.iter().filter(|member| member.voter).count();
    if voters > 1 && leader(&members).is_some_and(|(leader, _)| leader.name == name) {
        change_members(&target, TransferLeader { name: String::new() }).await?;
        target.output.say(&format!("{name} has handed over the leadership"))?;
    }
    let reply = change_members(&target, RemoveMember { name: name.clone(), force }).await?;
    let answer = json!({ "node": name, "node_id": reply.node_id, "warnings": reply.warnings });
    target.print(&answer, |_| format!("{name} (node id {}) is removed", reply.node_id))
}

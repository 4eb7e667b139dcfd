//! `quartet cluster transfer-leader`: hands the Raft leadership to another node.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::membership::TransferLeader;
use serde_json::json;

use super::change::change_members;
use crate::commands::target::Target;

/// Make another node the leader
///
/// Connections stay open; acknowledgements are delayed by some milliseconds. Without NAME the voter
/// with the longest log becomes leader.
///
/// Exit codes: 0 the node is the leader; 1 refused, or it did not take over.
///
/// Examples:
///   quartet cluster transfer-leader
///   quartet cluster transfer-leader node-2 --address 10.0.0.1:2884
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Name of the new leader
    #[arg(value_name = "NAME")]
    name: Option<String>,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { name, target } = arguments;
    let reply = change_members(&target, TransferLeader { name: name.unwrap_or_default() }).await?;
    let members = target.members().await?;
    let leads = members
        .iter()
        .find(|member| member.status.as_ref().is_ok_and(|status| status.node_id == reply.node_id));
    let name = leads.map_or_else(|| format!("node id {}", reply.node_id), |member| member.name.clone());
    target.print(&json!({ "node": name, "node_id": reply.node_id }), |_| format!("{name} leads"))
}

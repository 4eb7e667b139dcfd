//! `quartet cluster replace`: gives a node whose disk is lost a new Raft id, and waits until it serves clients.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::membership::ReplaceMember;
use quartet_units::{Span, parse_span};
use serde_json::json;

use super::change::{change_with_node, until_serves};
use crate::commands::target::Target;

/// Replace a node whose disk is lost, and wait until it serves clients
///
/// Start the node with an empty data directory; the command waits for it. The node keeps its name and
/// gets a new Raft id. The old id is removed for good, since the votes and entries that it promised to
/// keep are lost.
///
/// Exit codes: 0 the node serves clients; 1 refused, or timed out (the node continues to join).
///
/// Examples:
///   quartet cluster replace node-2
///   quartet cluster replace node-2 10.0.0.9:2884 --address 10.0.0.1:2884
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Name of the node
    #[arg(value_name = "NAME")]
    name: String,

    /// Address at which the other nodes reach it, if it has changed
    #[arg(value_name = "HOST:PORT")]
    at: Option<String>,

    /// Replace the node even if the cluster loses its quorum and cannot acknowledge messages
    #[arg(long)]
    force: bool,

    /// How long to wait until the node serves clients, such as 500ms, 60s or 2min
    #[arg(long, value_name = "TIME", default_value = "5min", value_parser = parse_span)]
    timeout: Span,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { name, at, force, timeout, target } = arguments;
    let before = target.members().await?;
    let voter = before.iter().any(|member| member.name == name && member.voter);
    let change = ReplaceMember { name: name.clone(), address: at.unwrap_or_default(), force };
    let reply = change_with_node(&target, change, timeout).await?;
    target.output.say(&format!("{name} is node id {} now and catches up", reply.node_id))?;
    let is_serving = until_serves(&target, &name, voter, timeout).await?;
    let answer =
        json!({ "node": name, "node_id": reply.node_id, "serving": is_serving, "warnings": reply.warnings });
    target.print(&answer, |_| format!("{name} {}", if is_serving { "serves clients" } else { "stands by" }))
}

//! `quartet cluster add`: adds a node to a running cluster, and waits until it serves clients.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::membership::NewMember;
use quartet_units::{Span, parse_span};
use serde_json::json;

use super::change::{change_with_node, until_serves};
use crate::commands::target::Target;

/// Add a node to a running cluster, and wait until it serves clients
///
/// Start the node with an empty data directory and `join = true` under `[cluster]`; the command waits
/// for it. The node becomes a learner, copies the state and the log, and gets a vote when it has caught
/// up. If the command is interrupted, run it again: it continues.
///
/// Exit codes: 0 the node serves clients, and votes unless --learner is given; 1 refused, or timed out (the
/// node continues to join).
///
/// Examples:
///   quartet cluster add node-4 10.0.0.4:2884 --address 10.0.0.1:2884
///   quartet cluster add edge-1 10.0.1.1:2884 --learner
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Name of the node (node.name)
    #[arg(value_name = "NAME")]
    name: String,

    /// Address at which the other nodes reach it (cluster.address)
    #[arg(value_name = "HOST:PORT")]
    at: String,

    /// Add the node as a learner, which serves clients but never votes
    #[arg(long)]
    learner: bool,

    /// How long to wait until the node serves clients, such as 500ms, 60s or 2min
    #[arg(long, value_name = "TIME", default_value = "5min", value_parser = parse_span)]
    timeout: Span,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { name, at, learner, timeout, target } = arguments;
    let change = NewMember { name: name.clone(), address: at, learner };
    let reply = change_with_node(&target, change, timeout).await?;
    target.output.say(&format!("{name} is a member (node id {}) and catches up", reply.node_id))?;
    let is_serving = until_serves(&target, &name, !learner, timeout).await?;
    let state = match (is_serving, learner) {
        (true, true) => "serves clients as a learner",
        (true, false) => "serves clients and has a vote",
        (false, _) => "stands by",
    };
    let answer =
        json!({ "node": name, "node_id": reply.node_id, "serving": is_serving, "warnings": reply.warnings });
    target.print(&answer, |_| format!("{name} {state}"))
}

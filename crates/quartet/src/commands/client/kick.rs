//! `quartet client kick`: closes a client's connection, on whichever node it is.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use quartet_admin::sessions::KickHere;
use quartet_admin::{everywhere, members};

use crate::commands::plan::PlanFlags;
use crate::commands::target::Target;

/// Close a client's connection; its session stays, and it may connect again
///
/// MQTT 5.0 clients get reason code 0x98, administrative action.
///
/// Exit codes: 0 the connection is closed; 1 the client is not connected, or no node answers.
///
/// Examples:
///   quartet client kick alice
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Client id
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { client_id, plan, target } = arguments;
    let members = target.members().await?;
    let reply = plan.show(
        members::newest_of(&members)?.ask(plan.of(KickHere { client_id: client_id.clone() })).await?,
        target.output,
    )?;
    let nodes: Vec<_> = members.iter().map(|member| (member.name.clone(), member.address.clone())).collect();
    let reply = everywhere::kick(&nodes, &client_id, reply).await?;
    if reply.closed {
        return target.print(&reply, |reply| format!("{client_id:?} is disconnected from {}", reply.node()));
    }
    if reply.node.is_none() {
        bail!("{client_id:?} is not connected");
    }
    bail!("{client_id:?} has connected to {} in the meantime; try again", reply.node())
}

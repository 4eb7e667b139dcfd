//! `quartet reload`: makes a node read its configuration again, and prints what has changed.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use quartet_admin::nodes::{ConfigChange, Reload, TakesEffect};
use quartet_configuration::changes::Change;
use quartet_configuration::reference::Applies;
use serde_json::json;

use super::target::Target;

/// Make a node read its configuration again, as SIGHUP does
///
/// The command prints a line for each change, with when it takes effect, and for each password file that was
/// read. If the configuration has an error, nothing changes, and each error is printed. Without NODE the
/// command reloads the node of --address or --config, or the node installed on this machine.
///
/// Exit codes: 0 the configuration was reloaded; 1 it has an error, or the node does not answer.
///
/// Examples:
///   quartet reload node-2
///   quartet reload --config /etc/quartet/quartet.toml
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Name of the node
    #[arg(value_name = "NODE")]
    node: Option<String>,

    #[command(flatten)]
    target: Target,

    /// Print JSON for programs
    #[arg(long)]
    json: bool,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let (name, address) = arguments.target.one(arguments.node.as_deref()).await?;
    let reply = address.ask(Reload {}).await.map_err(|error| anyhow::anyhow!("{name} {error}"))?;
    let mut out = anstream::stdout().lock();
    if arguments.json {
        writeln!(out, "{:#}", json!(reply))?;
        return Ok(ExitCode::SUCCESS);
    }
    if reply.changes.is_empty() {
        writeln!(out, "{name} has read its configuration: nothing has changed")?;
    }
    for change in reply.changes {
        writeln!(out, "{}", line(change))?;
    }
    for file in reply.files_read {
        writeln!(out, "{name} has read {file}")?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Formats a configuration change with the same wording as the node's log.
fn line(change: ConfigChange) -> String {
    let applies = match change.takes_effect() {
        TakesEffect::Done => Applies::AtOnce,
        TakesEffect::DoneForNewConnections => Applies::NextConnection,
        TakesEffect::NeedsRestart => Applies::Restart,
        TakesEffect::ClusterSetting => Applies::Formation,
        TakesEffect::Unknown => {
            return format!("{}: the node's log says when it takes effect", change.path);
        }
    };
    let ConfigChange { path, from, to, takes_effect: _ } = change;
    Change { path, from, to, applies }.to_string()
}

//! `quartet reload`: makes a node read its configuration again, and prints what has changed.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::nodes::{ConfigChange, Reload, TakesEffect};
use quartet_configuration::changes::Change;
use quartet_configuration::reference::Applies;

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
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let (name, address) = arguments.target.one(arguments.node.as_deref()).await?;
    let reply = address.ask(Reload {}).await.map_err(|error| anyhow::anyhow!("{name} {error}"))?;
    arguments.target.print(&reply, |reply| {
        let mut lines = Vec::from_iter(reply.changes.iter().cloned().map(line));
        if lines.is_empty() {
            lines.push(format!("{name} has read its configuration: nothing has changed"));
        }
        lines.extend(reply.kept.iter().cloned());
        lines.extend(reply.files_read.iter().map(|file| format!("{name} has read {file}")));
        lines.join("\n")
    })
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

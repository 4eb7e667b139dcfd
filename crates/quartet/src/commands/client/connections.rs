//! `quartet client connections`: lists the client connections of all nodes, or only the slow consumers.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use quartet_admin::everywhere;
use quartet_admin::members::newest_of;
use quartet_admin::sessions::{Connections, ConnectionsHere};

use crate::commands::pages;
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::Target;

/// List client connections with their addresses, or only slow consumers
///
/// Exit codes: 0 listed; 1 no node answers.
///
/// Examples:
///   quartet client connections 10.0.7.
///   quartet client connections --slow
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Only clients whose address contains this text
    #[arg(value_name = "TEXT", default_value = "", hide_default_value = true)]
    text: String,

    /// Only clients whose socket is full, or for which QoS 0 messages were dropped
    #[arg(long)]
    slow: bool,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let request =
        ConnectionsHere { address: arguments.text, slow: arguments.slow, ..ConnectionsHere::default() };
    print(&arguments.target, request, table).await
}

/// Asks all nodes, and prints all pages.
pub(super) async fn print(
    target: &Target,
    request: ConnectionsHere,
    table: fn(&Connections) -> Table,
) -> anyhow::Result<ExitCode> {
    let members = target.members().await?;
    newest_of(&members)?;
    let nodes: Vec<_> = members.iter().map(|member| (member.name.clone(), member.address.clone())).collect();
    let ask = async |from| {
        let page = everywhere::connections(&nodes, ConnectionsHere { from, ..request.clone() }).await;
        for name in &page.silent_nodes {
            writeln!(anstream::stderr(), "{name} does not answer: its connections are missing").ok();
        }
        Ok(page)
    };
    pages::print(ask, target.output, table).await?;
    Ok(ExitCode::SUCCESS)
}

fn table(page: &Connections) -> Table {
    let mut table = Table::new(&[
        ("client", Align::Left),
        ("address", Align::Left),
        ("node", Align::Left),
        ("socket", Align::Left),
        ("unsent", Align::Right),
        ("dropped", Align::Right),
    ])
    .dropping(&["node", "unsent", "dropped", "socket"]);
    for one in &page.connections {
        table.row(vec![
            Cell::plain(&one.client_id),
            Cell::plain(&one.address),
            Cell::plain(&one.node),
            Cell::plain(if one.blocked { "full" } else { "ok" }),
            Cell::plain(one.unsent_packets),
            Cell::plain(one.dropped),
        ]);
    }
    table
}

//! `quartet subscription list`: lists all subscriptions, or those that match a topic.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::sessions::{ListSubscriptions, Subscriptions};

use crate::commands::pages;
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::Target;

/// List all subscriptions by client, or those that match a topic
///
/// In a shared subscription ($share/…), each message goes to one member. The ACL may still prevent a listed
/// client from receiving a message.
///
/// Exit codes: 0 listed; 1 no node answers, or TOPIC is not valid.
///
/// Examples:
///   quartet subscription list
///   quartet subscription list building/1/door
///   quartet subscription list building/1/door --access
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Only subscriptions that match this topic; write the topic without wildcards
    #[arg(value_name = "TOPIC", default_value = "", hide_default_value = true)]
    topic: String,

    /// Show for each subscription whether the ACL lets its client receive TOPIC, and by which rule
    #[arg(long, requires = "topic")]
    access: bool,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let member = arguments.target.newest().await?;
    let ask = async |from| {
        member
            .ask(ListSubscriptions { topic: arguments.topic.clone(), from, ..ListSubscriptions::default() })
            .await
    };
    pages::print(ask, arguments.target.output, if arguments.access { access_table } else { table }).await?;
    Ok(ExitCode::SUCCESS)
}

fn access_table(page: &Subscriptions) -> Table {
    let mut table = Table::new(&[("client", Align::Left), ("filter", Align::Left), ("access", Align::Left)]);
    for one in &page.subscriptions {
        let access = match &one.access {
            Some(access) => {
                format!("{} {}", if access.allowed { "allowed" } else { "denied" }, access.reason)
            }
            None => "unknown".to_owned(),
        };
        table.row(vec![
            Cell::plain(&one.client_id),
            Cell::plain(&one.subscription.filter),
            Cell::plain(access),
        ]);
    }
    table
}

fn table(page: &Subscriptions) -> Table {
    let columns =
        [("client", Align::Left), ("node", Align::Left), ("QoS", Align::Right), ("filter", Align::Left)];
    let mut table = Table::new(&columns).dropping(&["node", "QoS"]);
    for one in &page.subscriptions {
        table.row(vec![
            Cell::plain(&one.client_id),
            Cell::plain(one.node.as_deref().unwrap_or("-")),
            Cell::plain(one.subscription.qos),
            Cell::plain(&one.subscription.filter),
        ]);
    }
    table
}

//! `quartet retained list`: lists the retained messages that match a filter, without their payloads.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::retained::{ListRetained, Publisher, Retained};
use quartet_units::words;

use crate::commands::pages;
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::Target;

/// List retained messages by topic, with QoS, size, expiry, and when and by whom they were set
///
/// Exit codes: 0 listed; 1 no node answers, or FILTER is not valid.
///
/// Examples:
///   quartet retained list 'building/+/door'
///   quartet retained list '$SYS/#' --json
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Topic filter
    #[arg(value_name = "FILTER", default_value = "#")]
    filter: String,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let member = arguments.target.newest().await?;
    let ask = async |from| {
        member
            .ask(ListRetained {
                filter: arguments.filter.clone(),
                from,
                limit: 0,
                values: false,
                publishers: true,
            })
            .await
    };
    pages::print(ask, arguments.target.output, table).await?;
    Ok(ExitCode::SUCCESS)
}

fn table(page: &Retained) -> Table {
    let columns = [
        ("topic", Align::Left),
        ("QoS", Align::Right),
        ("size", Align::Right),
        ("expires in", Align::Right),
        ("set at", Align::Left),
        ("set by", Align::Left),
    ];
    let mut table = Table::new(&columns).dropping(&["QoS", "expires in", "set by", "set at"]);
    for message in &page.messages {
        table.row(vec![
            Cell::plain(&message.topic),
            Cell::plain(message.qos),
            Cell::plain(words::bytes(message.bytes)),
            Cell::plain(message.expires_in_milliseconds.map_or_else(|| "-".to_owned(), words::span)),
            Cell::plain(message.set_at.as_deref().unwrap_or("-")),
            Cell::plain(message.set_by.as_ref().map_or_else(|| "-".to_owned(), publisher)),
        ]);
    }
    table
}

fn publisher(Publisher { client_id, user, republished }: &Publisher) -> String {
    let who = match (client_id, user) {
        (Some(client_id), Some(user)) => format!("{client_id} (user {user})"),
        (Some(client_id), None) => client_id.clone(),
        (None, Some(operator)) => format!("operator {operator}"),
        (None, None) => "the cluster".to_owned(),
    };
    if *republished { format!("{who}, republished") } else { who }
}

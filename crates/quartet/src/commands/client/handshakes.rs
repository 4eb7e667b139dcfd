//! `quartet client handshakes`: lists the unfinished QoS 1 and QoS 2 handshakes of a session.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::session_messages::{ListHandshakes, OpenHandshakes};
use quartet_units::words;

use super::queue::topic_cell;
use super::show::{direction, step};
use crate::commands::any_member::AnyMember;
use crate::commands::pages;
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::Target;

/// List the unfinished QoS 1 and 2 handshakes of a session, with their topics and ages
///
/// Only the client's connection knows the ages, and the topics after PUBREC. They are unknown while
/// the client is offline.
///
/// Exit codes: 0 listed; 1 there is no such session, or no node answers.
///
/// Examples:
///   quartet client handshakes alice
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Client id
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let mut member = AnyMember::of(&arguments.target).await?;
    let ask = async |from: String| {
        let (client_id, from) = (arguments.client_id.clone(), from.parse().unwrap_or(0));
        member.ask(ListHandshakes { client_id, from, limit: 0 }).await
    };
    pages::print(ask, arguments.target.output, table).await?;
    Ok(ExitCode::SUCCESS)
}

fn table(page: &OpenHandshakes) -> Table {
    let mut table = Table::new(&[
        ("handshake", Align::Left),
        ("id", Align::Right),
        ("topic", Align::Left),
        ("age", Align::Right),
        ("step", Align::Left),
    ]);
    for handshake in &page.handshakes {
        let age = match handshake.age_milliseconds.map(words::span) {
            Some(age) if handshake.age_is_minimum => format!("at least {age}"),
            Some(age) => age,
            None => "(unknown)".to_owned(),
        };
        table.row(vec![
            Cell::plain(direction(handshake.step)),
            Cell::plain(handshake.packet_id),
            topic_cell(handshake.topic.as_deref(), handshake.omitted),
            Cell::plain(age),
            Cell::plain(step(handshake.step)),
        ]);
    }
    table
}

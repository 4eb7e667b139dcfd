//! `quartet client queue`: lists the messages that are queued for a session, without removing them.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use quartet_admin::session_messages::{ListQueued, Omitted, QueuedMessage};
use quartet_units::words;
use serde_json::json;

use crate::commands::any_member::AnyMember;
use crate::commands::pages::RowBuffer;
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::Target;

/// Maximum number of payload characters that the table shows.
const PREVIEW: usize = 60;

/// List the messages in the queue of a session, the next one first
///
/// The messages stay in the queue. Those that have been sent are not in it any more; see
/// `quartet client handshakes`.
///
/// Exit codes: 0 listed; 1 there is no such session, or no node answers.
///
/// Examples:
///   quartet client queue alice
///   quartet client queue alice --limit 1000 --json
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, mut_arg("json", |flag| flag.help("Print only JSON on standard output, one object for each page, with whole payloads")))]
pub(crate) struct Arguments {
    /// Client id
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    /// Position at which to start
    #[arg(long, value_name = "POSITION", default_value_t = 0)]
    from: u64,

    /// Maximum number of messages to list
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { client_id, from, mut limit, target } = arguments;
    let json = target.output.json;
    let (mut member, mut out) = (AnyMember::of(&target).await?, anstream::stdout());
    let (mut next, mut total, mut replays, mut rows) = (Some(from), 0, 0, RowBuffer::default());
    while let Some(from) = next.filter(|_| limit > 0) {
        let page = member.ask(ListQueued { client_id: client_id.clone(), from, limit, whole: json }).await;
        if page.is_err() {
            rows.flush(&mut out)?;
        }
        let page = page?;
        (next, total, replays) = (page.next, page.total, page.replays);
        limit = limit.saturating_sub(page.messages.len().try_into()?);
        if json {
            writeln!(out, "{}", json!(page))?;
        } else if !page.messages.is_empty() {
            rows.push(&mut out, table(&page.messages))?;
        }
    }
    if !json {
        rows.flush(&mut out)?;
        let more = next.map(|next| format!("; continue with --from {next}")).unwrap_or_default();
        writeln!(out, "the queue has {}{more}", words::count(total, "message"))?;
        if replays > 0 {
            writeln!(
                out,
                "retained or stream messages are still to come for {}",
                words::count(replays, "subscription")
            )?;
        } else if total == 0 {
            writeln!(
                out,
                "quartet client show counts messages in flight, and those that wait in shared subscriptions"
            )?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// A table cell with the topic, or with the reason why the topic is not shown.
pub(super) fn topic_cell(topic: Option<&str>, omitted: Option<Omitted>) -> Cell {
    Cell::plain(topic.unwrap_or(match omitted {
        Some(Omitted::Denied) => "(hidden by the ACL)",
        Some(Omitted::TooLarge) => "(too large to read)",
        Some(Omitted::Unavailable) | None => "(unknown)",
    }))
}

fn table(messages: &[QueuedMessage]) -> Table {
    let columns = [
        ("position", Align::Right),
        ("topic", Align::Left),
        ("QoS", Align::Right),
        ("size", Align::Right),
        ("expires in", Align::Right),
        ("payload", Align::Left),
    ];
    let mut table = Table::new(&columns).dropping(&["expires in", "QoS"]);
    for queued in messages {
        let message = queued.message.as_ref();
        let payload = message.map_or("-", |message| message["payload"].as_str().unwrap_or("(binary)"));
        table.row(vec![
            Cell::plain(queued.position),
            topic_cell(message.and_then(|message| message["topic"].as_str()), queued.omitted),
            Cell::plain(queued.qos),
            Cell::plain(words::size(queued.bytes.into())),
            Cell::plain(match queued.expires_in_milliseconds {
                None => "-".to_owned(),
                Some(0) => "expired".to_owned(),
                Some(left) => words::span(left),
            }),
            Cell::plain(words::shortened(payload, PREVIEW)),
        ]);
    }
    table
}

//! `quartet client list`: lists, searches and ranks the cluster's clients and sessions.

use std::cmp::Reverse;
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use quartet_admin::members::Member;
use quartet_admin::sessions::{ListSessions, Order, SessionSummary, Sessions};
use quartet_units::words;

use crate::commands::pages;
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::Target;

/// List the connected clients of the cluster, with their nodes and queued messages
///
/// Exit codes: 0 listed; 1 no node answers.
///
/// Examples:
///   quartet client list
///   quartet client list --all --search press
///   quartet client list --all --sort queued
///   quartet client list --all --json --address 10.0.0.1:2884
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,

    /// Also list sessions without a connected client
    #[arg(long)]
    all: bool,

    /// Only clients whose client id or user name contains this text, ignoring case
    #[arg(long, value_name = "TEXT")]
    search: Option<String>,

    /// List only the top 50 clients by this measure
    #[arg(long, value_name = "BY")]
    sort: Option<Sort>,

    /// Print JSON for programs, one object for each page
    #[arg(long)]
    json: bool,
}

impl Arguments {
    /// These arguments with `--all` set.
    pub(crate) fn for_all(self) -> Self {
        Self { all: true, ..self }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Sort {
    Queued,
    Bytes,
    Dropped,
}

/// The number of sessions that `--sort` prints: about one screen.
const RANKED: u16 = 50;

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let member = arguments.target.newest().await?;
    let selects = arguments.search.is_some() || arguments.sort.is_some();
    let wanted = ListSessions {
        connected: !arguments.all,
        search: arguments.search.unwrap_or_default(),
        ..ListSessions::default()
    };
    let ask = async |from| match arguments.sort {
        Some(sort) => ranking(&member, wanted.clone(), sort).await,
        None => member.ask(ListSessions { from, ..wanted.clone() }).await,
    };
    pages::print(ask, arguments.json, if selects { selection_table } else { table }).await?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the top `RANKED` sessions by `sort`, merged from all result pages.
async fn ranking(member: &Member, mut request: ListSessions, sort: Sort) -> anyhow::Result<Sessions> {
    request.limit = RANKED.into();
    request.set_sort(match sort {
        Sort::Queued => Order::Queued,
        Sort::Bytes => Order::Bytes,
        Sort::Dropped => Order::Dropped,
    });
    let mut before = Vec::new();
    loop {
        let mut page = member.ask(request.clone()).await?;
        page.sessions.append(&mut before);
        page.sessions.sort_by_key(|session| match sort {
            Sort::Queued => Reverse(session.queued_messages),
            Sort::Bytes => Reverse(session.queued_bytes),
            Sort::Dropped => Reverse(session.overflowed),
        });
        page.sessions.truncate(RANKED.into());
        let Some(next) = page.next.take() else { return Ok(page) };
        (request.from, before) = (next, page.sessions);
    }
}

/// The table for `--search` and `--sort`. It has the columns by which sessions are searched and sorted.
fn selection_table(page: &Sessions) -> Table {
    let mut table = Table::new(&[
        ("client", Align::Left),
        ("user", Align::Left),
        ("node", Align::Left),
        ("queued", Align::Right),
        ("bytes", Align::Right),
        ("dropped", Align::Right),
    ])
    .dropping(&["node", "user"]);
    let name = |name: &str| Cell::plain(if name.is_empty() { "-" } else { name });
    for session in &page.sessions {
        table.row(vec![
            name(&session.client_id),
            name(session.user()),
            Cell::plain(whereabouts(session)),
            Cell::plain(session.queued_messages),
            Cell::plain(words::bytes(session.queued_bytes)),
            Cell::plain(session.overflowed),
        ]);
    }
    table
}

fn table(page: &Sessions) -> Table {
    let mut table = Table::new(&[
        ("client", Align::Left),
        ("node", Align::Left),
        ("subscriptions", Align::Right),
        ("queued", Align::Right),
        ("open handshakes", Align::Right),
        ("ends in", Align::Right),
    ])
    .dropping(&["open handshakes", "subscriptions", "ends in", "node"]);
    for session in &page.sessions {
        table.row(vec![
            Cell::plain(&session.client_id),
            Cell::plain(whereabouts(session)),
            Cell::plain(session.subscriptions),
            Cell::plain(session.queued_messages),
            Cell::plain(session.inflight.saturating_add(session.unreleased)),
            Cell::plain(session.expires_in_milliseconds.map_or_else(|| "-".to_owned(), words::span)),
        ]);
    }
    table
}

/// The `node` cell of a session: its node's name, or `-` for a disconnected client. A stream or a work queue shows its kind instead.
fn whereabouts(session: &SessionSummary) -> String {
    match (&session.node, &session.kind) {
        (Some(node), _) => node.clone(),
        (None, Some(kind)) => format!("({kind})"),
        (None, None) => "-".to_owned(),
    }
}

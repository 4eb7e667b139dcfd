//! `quartet client list`: lists, searches and ranks the cluster's clients and sessions.

use std::cmp::Reverse;
use std::process::ExitCode;

use anyhow::ensure;
use clap::{Args, ValueEnum};
use quartet_admin::members::Member;
use quartet_admin::sessions::{
    Busiest, Connections, ConnectionsHere, ListSessions, Order, SessionSummary, Sessions,
};
use quartet_units::words;

use super::connections;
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
///   quartet client list --sort in                  who publishes fastest
///   quartet client list --offline-for 7d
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

    /// Only clients that have been offline for at least this long
    #[arg(long, value_name = "SPAN")]
    offline_for: Option<String>,

    /// Only clients, connected or not, that have last logged in with a secret that is not their user's newest
    #[arg(long)]
    old_secret: bool,

    /// List only the top 50 clients by this measure
    #[arg(long, value_name = "BY")]
    sort: Option<Sort>,
}

impl Arguments {
    /// These arguments with `--all` set.
    pub(crate) fn for_all(self) -> Self {
        Self { all: true, ..self }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Sort {
    /// Queued messages
    Queued,
    /// Queued bytes
    Bytes,
    /// Messages that the full queue has dropped
    Dropped,
    /// Messages that were sent, and are not acknowledged
    Unanswered,
    /// Messages per second from the client
    In,
    /// Messages per second to the client
    Out,
    /// Bytes per second from the client
    BytesIn,
    /// Bytes per second to the client
    BytesOut,
}

/// The number of sessions that `--sort` prints: about one screen.
const RANKED: u16 = 50;

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let order = match arguments.sort {
        None => Order::Unsorted,
        Some(Sort::Queued) => Order::Queued,
        Some(Sort::Bytes) => Order::Bytes,
        Some(Sort::Dropped) => Order::Dropped,
        Some(Sort::Unanswered) => Order::Unanswered,
        Some(Sort::In) => return list_busiest(arguments, Busiest::In).await,
        Some(Sort::Out) => return list_busiest(arguments, Busiest::Out).await,
        Some(Sort::BytesIn) => return list_busiest(arguments, Busiest::BytesIn).await,
        Some(Sort::BytesOut) => return list_busiest(arguments, Busiest::BytesOut).await,
    };
    let member = arguments.target.newest().await?;
    let by_presence = arguments.offline_for.is_some() || arguments.old_secret;
    let table = match (by_presence, arguments.search.is_some() || order != Order::Unsorted) {
        (true, _) => presence_table,
        (false, true) if order != Order::Unanswered => selection_table,
        (false, _) => table,
    };
    let wanted = ListSessions {
        connected: !arguments.all && !by_presence,
        search: arguments.search.unwrap_or_default(),
        sort: order.into(),
        offline_for: arguments.offline_for.unwrap_or_default(),
        old_secret: arguments.old_secret,
        ..ListSessions::default()
    };
    let ask = async |from| {
        let page = match order {
            Order::Unsorted => member.ask(ListSessions { from, ..wanted.clone() }).await?,
            _ => ranking(&member, wanted.clone()).await?,
        };
        // An older node ignores these criteria, and a script may go on to delete what is listed.
        let is_ignored = (by_presence || order == Order::Unanswered)
            && page.sessions.iter().any(|one| one.presence.is_none());
        ensure!(
            !is_ignored,
            "{} runs an older release, which cannot list that; finish the upgrade first",
            member.name
        );
        Ok(page)
    };
    pages::print(ask, arguments.target.output, table).await?;
    Ok(ExitCode::SUCCESS)
}

/// Only the nodes know the traffic of their connections, so this list has no sessions.
async fn list_busiest(arguments: Arguments, sort: Busiest) -> anyhow::Result<ExitCode> {
    ensure!(
        arguments.search.is_none() && arguments.offline_for.is_none() && !arguments.old_secret,
        "a list by rate has all connections; leave out --search, --offline-for and --old-secret"
    );
    let request = ConnectionsHere { sort: sort.into(), limit: RANKED.into(), ..ConnectionsHere::default() };
    connections::print(&arguments.target, request, traffic_table).await
}

fn traffic_table(page: &Connections) -> Table {
    let mut table = Table::new(&[
        ("client", Align::Left),
        ("address", Align::Left),
        ("node", Align::Left),
        ("in/s", Align::Right),
        ("bytes in/s", Align::Right),
        ("out/s", Align::Right),
        ("bytes out/s", Align::Right),
        ("all in", Align::Right),
        ("all out", Align::Right),
    ])
    .dropping(&["node", "address", "all out", "all in"]);
    for one in &page.connections {
        let rate = one.per_second.unwrap_or_default();
        let total = one.traffic.unwrap_or_default();
        table.row(vec![
            Cell::plain(&one.client_id),
            Cell::plain(&one.address),
            Cell::plain(&one.node),
            Cell::plain(rate.messages_in),
            Cell::plain(words::bytes(rate.bytes_in)),
            Cell::plain(rate.messages_out),
            Cell::plain(words::bytes(rate.bytes_out)),
            Cell::plain(total.messages_in),
            Cell::plain(total.messages_out),
        ]);
    }
    table
}

/// The table for `--offline-for` and `--old-secret`.
fn presence_table(page: &Sessions) -> Table {
    let mut table = Table::new(&[
        ("client", Align::Left),
        ("user", Align::Left),
        ("node", Align::Left),
        ("for", Align::Right),
        ("left by", Align::Left),
        ("address", Align::Left),
        ("secret", Align::Left),
        ("queued", Align::Right),
    ])
    .dropping(&["secret", "address", "node", "queued"]);
    let or_dash = |text: Option<&str>| Cell::plain(text.unwrap_or("-"));
    for session in &page.sessions {
        let presence = session.presence.clone().unwrap_or_default();
        let over = if presence.earlier { "over " } else { "" };
        table.row(vec![
            Cell::plain(&session.client_id),
            or_dash(session.user.as_deref()),
            Cell::plain(whereabouts(session)),
            or_dash(presence.for_milliseconds.map(|span| format!("{over}{}", words::span(span))).as_deref()),
            or_dash(presence.reason.as_deref()),
            or_dash(presence.address.as_deref()),
            or_dash(presence.secret.as_deref()),
            Cell::plain(session.queued_messages),
        ]);
    }
    table
}

/// Returns the top `RANKED` sessions in the request's order, merged from all result pages.
async fn ranking(member: &Member, mut request: ListSessions) -> anyhow::Result<Sessions> {
    request.limit = RANKED.into();
    let mut before = Vec::new();
    loop {
        let mut page = member.ask(request.clone()).await?;
        page.sessions.append(&mut before);
        page.sessions.sort_by_key(|session| match request.sort() {
            Order::Unsorted | Order::Queued => Reverse(session.queued_messages),
            Order::Bytes => Reverse(session.queued_bytes),
            Order::Dropped => Reverse(session.overflowed),
            Order::Unanswered => Reverse(session.inflight),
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

/// The `node` cell of a session: its node's name, or `-` for a disconnected client.
fn whereabouts(session: &SessionSummary) -> &str {
    session.node.as_deref().unwrap_or("-")
}

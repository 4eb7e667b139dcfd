//! Logs the beginning and the end of each lasting wait of this node's clients.
//!
//! Thousands may wait for one queue. So only a few are named in a minute, and one line counts the others.

use std::time::Duration;

use quartet_clients::context::ClientContext;
use quartet_clients::waits::{LASTING, WaitingClient};
use quartet_connection::MonotonicTime;
use quartet_units::words;
use tokio::time::Instant;

use super::{cut, obstacle, remedy, still_for};

/// The most waits whose beginning is logged within `PERIOD`. That is enough to see what they have in common.
const LINES: usize = 10;

const PERIOD: Duration = Duration::from_secs(60);

/// The most waits that are logged and have not ended.
const MOST_OPEN: usize = 20;

/// The waits whose beginning was logged.
#[derive(Default)]
pub(super) struct WaitLog {
    /// Each with what it waits for.
    open: Vec<(WaitingClient, String)>,
    period_ends: MonotonicTime,
    lines_left: usize,
    /// Whether the line that counts the others was written in this period.
    has_counted: bool,
    /// Whether such a line was written since the last time that nobody waited.
    has_unnamed: bool,
}

impl WaitLog {
    pub(super) fn write_lines(&mut self, context: &ClientContext) {
        let now = context.instant(Instant::now());
        if self.period_ends <= now {
            self.period_ends = now.plus(PERIOD);
            self.lines_left = LINES;
            self.has_counted = false;
        }
        for (client, room) in self.open.extract_if(.., |(client, _)| !context.waits.has(client.serial)) {
            log_end(context, &client, &room);
        }
        for client in context.waits.oldest(MOST_OPEN + 1) {
            if now < client.since.plus(LASTING)
                || self.open.iter().any(|(open, _)| open.serial == client.serial)
            {
                continue;
            }
            if self.lines_left > 0 && self.open.len() < MOST_OPEN {
                self.lines_left -= 1;
                let room = log_beginning(context, &client);
                self.open.push((client, room));
            } else if !self.has_counted {
                self.has_counted = true;
                self.has_unnamed = true;
                let clients = context.waits.count();
                tracing::warn!(
                    clients,
                    "more publishers wait for room than are logged; `quartet backlog show` says for what"
                );
            }
        }
        if self.has_unnamed && context.waits.count() == 0 {
            self.has_unnamed = false;
            tracing::info!("no publisher on this node waits for room any more");
        }
    }
}

/// Returns what the client waits for, in words.
fn log_beginning(context: &ClientContext, client: &WaitingClient) -> String {
    let client_id = client.client_id.as_str();
    let wait = context.replica.read(|broker| broker.wait_of_client(client_id));
    let topic = wait.as_ref().map(|wait| cut(wait.topic.as_str()));
    let waits_for = wait.as_ref().map(obstacle);
    let advice = waits_for.as_ref().map_or("`quartet status` names what is full", remedy);
    let room = waits_for.map_or_else(|| "room".to_owned(), |obstacle| obstacle.text);
    tracing::warn!(client_id = cut(client_id), topic, "publisher waits for {room}; {advice}");
    room
}

fn log_end(context: &ClientContext, client: &WaitingClient, room: &str) {
    let client_id = cut(client.client_id.as_str());
    let waited = words::span(still_for(context, client) / 1000 * 1000);
    if context.mailboxes.get(client.serial).is_some() {
        tracing::info!(client_id, waited, "publisher no longer waits for {room}");
    } else {
        tracing::info!(
            client_id,
            waited,
            "publisher no longer waits for {room}, and its connection has ended"
        );
    }
}

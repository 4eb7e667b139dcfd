//! The metrics of publishers that wait for room. Labels name links but never clients, because `/metrics` needs no token.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use quartet_admin::backlog::Backlog;
use quartet_admin::name_of;
use quartet_admin::waiting::WaitingLine;
use quartet_connection::HeldAccount;

use super::backlog::{OfQueue, RANKED, link_label};
use quartet_metrics::label::Always;

/// The waits of one node's own clients.
#[derive(Clone, Copy)]
pub(crate) struct WaitReport<'a> {
    /// The messages that wait.
    pub(crate) account: &'a HeldAccount,
    /// The number of their clients.
    pub(crate) clients: u64,
    /// The longest time for which none of a client's messages has got in.
    pub(crate) longest_milliseconds: u64,
    /// How many connections have ended during a lasting wait.
    pub(crate) given_up: u64,
}

pub(super) fn register(registry: &mut Registry, backlog: &Backlog, node: WaitReport<'_>) {
    let mut gauge =
        |name: &str, help: &str, value: u64| registry.register(name, help, ConstGauge::new(value));
    gauge("waiting_publishers", "Publishers that wait for room, in the cluster", backlog.waiting_publishers);
    gauge("held_clients", "Clients of this node whose messages wait for room", node.clients);
    gauge(
        "held_messages",
        "Messages that this node holds unacknowledged until there is room",
        node.account.messages(),
    );
    gauge("held_bytes", "Memory that the held messages take", node.account.bytes());
    gauge("held_limit_bytes", "The most memory that held messages may take", node.account.limit());
    gauge(
        "held_longest_seconds",
        "The longest time for which a client of this node has now waited without any of its messages getting in",
        node.longest_milliseconds / 1000,
    );
    let help = "Messages that have had to wait for room on this node, each counted once";
    registry.register("messages_held", help, ConstCounter::new(node.account.messages_ever()));
    let help = "Connections that ended after their messages had waited for room for 2 seconds or more";
    registry.register("waits_given_up", help, ConstCounter::new(node.given_up));

    let mut ranked = |name: &str, help: &str, value: fn(&WaitingLine) -> u64| {
        let family = Family::<OfQueue, Gauge<u64, AtomicU64>>::default();
        for (rank, line) in (1..=RANKED).zip(&backlog.waiting_lines) {
            let (kind, link) = match &line.waits_for.queue {
                Some(queue) => (name_of(queue.kind()), link_label(queue.kind(), &queue.name)),
                None => (line.waits_for.kind.clone(), String::new()),
            };
            family
                .get_or_create(&[("rank", rank.to_string()), ("kind", kind), ("link", link)])
                .set(value(line));
        }
        registry.register(name, help, Always(family));
    };
    ranked(
        "waiting_line_publishers",
        "Publishers in each of the five oldest waiting lines; the labels give the line's rank, the kind of queue or store that is full, and the name if it is a link, in the cluster",
        |line| line.publishers,
    );
    ranked(
        "waiting_line_seconds",
        "Time for which the first publisher in each of the five oldest waiting lines has waited, in the cluster",
        |line| line.waited_milliseconds / 1000,
    );
}

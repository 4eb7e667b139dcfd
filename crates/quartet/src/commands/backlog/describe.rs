//! Formats the backlog (queued messages on disk) and the limits of queues as text for people.

use quartet_admin::backlog::{Backlog, QueueLimits};
use quartet_admin::name_of;
use quartet_operators::backlog::receiver;
use quartet_operators::waiting::line_in_words;
use quartet_units::words;

use crate::commands::table::{Align, Cell, Table};

/// The backlog's line in `quartet status`. `None` unless messages wait on disk, or the space is predicted to run out.
pub(crate) fn summary(backlog: &Backlog) -> Option<String> {
    let longest = backlog
        .owners()
        .into_iter()
        .next()
        .filter(|_| backlog.messages_on_disk > 0 || backlog.lasts_milliseconds.is_some())?;
    let of = backlog.budget_bytes.map(|budget| format!(" of {}", words::size(budget))).unwrap_or_default();
    Some(format!(
        "backlog: {}{of} used, {}; the longest queue is that of {} (quartet backlog show)",
        words::size(backlog.used_bytes),
        outlook(backlog),
        receiver(longest)
    ))
}

/// The line in `quartet status` about publishers that wait for room, if any do.
pub(crate) fn oldest_wait(backlog: &Backlog) -> Option<String> {
    let oldest = backlog.waiting_lines.first()?;
    let others = match backlog.waiting_publishers.saturating_sub(oldest.publishers) {
        0 => String::new(),
        _ if backlog.waiting_lines.len() == 1 => String::new(),
        others => format!("; {others} more for other room (quartet backlog show)"),
    };
    Some(format!("held: {}{others}", line_in_words(oldest)))
}

/// The output of `quartet backlog show`: totals, disk budget and growth, who waits for room, and a table of the longest queues.
pub(super) fn details(backlog: &Backlog) -> String {
    let budget = match (backlog.budget_bytes.map(words::size), &backlog.budget_disk) {
        (None, _) => "none; see the settings backlog_disk_percent and backlog_budget. A share of the \
            disks needs a report from every node"
            .to_owned(),
        (Some(budget), None) => format!("{budget}, by the setting backlog_budget"),
        (Some(budget), Some(disk)) => format!(
            "{budget}: {} % of the {} that {} had above its reserve",
            disk.percent,
            words::size(disk.room_bytes),
            disk.node
        ),
    };
    let mut facts = format!(
        "waiting  {}, {} of them on disk only, the others in memory too\nused     {}\nbudget   {budget}\noutlook  {}\n",
        words::count(backlog.messages, "message"),
        backlog.messages_on_disk,
        words::size(backlog.used_bytes),
        outlook(backlog)
    );
    for line in &backlog.waiting_lines {
        facts += &format!("held     {}\n", line_in_words(line));
    }
    if backlog.owners().is_empty() { facts } else { format!("{facts}\n{}", table(backlog)) }
}

fn outlook(backlog: &Backlog) -> String {
    let rate = words::size(backlog.bytes_per_second.unsigned_abs());
    match (backlog.lasts_milliseconds, backlog.bytes_per_second) {
        (Some(0), _) => "the room is used up".to_owned(),
        (Some(left), _) => format!("growing by {rate}/s, so the room lasts {}", words::span(left)),
        (None, 1..) => format!("growing by {rate}/s"),
        (None, 0) => "not growing".to_owned(),
        (None, _) => format!("shrinking by {rate}/s"),
    }
}

fn table(backlog: &Backlog) -> Table {
    let mut table = Table::new(&[
        ("queue", Align::Left),
        ("of", Align::Left),
        ("messages", Align::Right),
        ("size", Align::Right),
        ("on disk", Align::Right),
        ("growth", Align::Right),
        ("full in", Align::Right),
        ("when full", Align::Left),
        ("limits", Align::Left),
    ])
    .dropping(&["on disk", "limits", "of", "growth", "when full"]);
    for queue in backlog.owners() {
        let sign = if queue.bytes_per_second < 0 { "-" } else { "" };
        table.row(vec![
            Cell::plain(&queue.name),
            Cell::plain(name_of(queue.kind())),
            Cell::plain(queue.messages),
            Cell::plain(words::size(queue.bytes)),
            Cell::plain(queue.messages_on_disk),
            Cell::plain(format!("{sign}{}/s", words::size(queue.bytes_per_second.unsigned_abs()))),
            Cell::plain(match queue.lasts_milliseconds {
                None => "-".to_owned(),
                Some(0) => "full".to_owned(),
                Some(left) => words::span(left),
            }),
            Cell::plain(&queue.limits.when_full),
            Cell::plain(amounts(&queue.limits)),
        ]);
    }
    table
}

/// Describes a queue's limits, and what happens when the queue is full.
pub(crate) fn limits(limits: &QueueLimits) -> String {
    format!("{}; when full: {}", amounts(limits), limits.when_full)
}

fn amounts(limits: &QueueLimits) -> String {
    let all = [
        limits.messages.map(|most| words::count(most, "message")),
        limits.bytes.map(words::size),
        limits.age_seconds.map(|seconds| format!("{} old", words::span(u64::from(seconds) * 1000))),
    ];
    let set: Vec<_> = all.into_iter().flatten().collect();
    if set.is_empty() { "only the budget".to_owned() } else { set.join(", ") }
}

/// The suffix ` (N messages on disk)` for a line about a queue. Empty if `messages` is 0.
pub(crate) fn on_disk(messages: u64) -> String {
    if messages == 0 { String::new() } else { format!(" ({} on disk)", words::count(messages, "message")) }
}

#[cfg(test)]
mod tests {
    use quartet_admin::backlog::{BudgetDisk, LongQueue, ReceiverKind};

    use super::*;

    fn backlog() -> Backlog {
        let limits =
            QueueLimits { age_seconds: Some(3600), when_full: "keep".into(), ..QueueLimits::default() };
        let queue = LongQueue {
            kind: ReceiverKind::Link.into(),
            name: "db".into(),
            messages: 9000,
            bytes: 3 << 29,
            messages_on_disk: 8000,
            limits,
            bytes_per_second: 1 << 20,
            lasts_milliseconds: Some(7_500_000),
        };
        Backlog {
            others: Vec::new(),
            waiting_publishers: 0,
            waiting_lines: Vec::new(),
            used_bytes: 3 << 29,
            budget_bytes: Some(10 << 30),
            budget_disk: Some(BudgetDisk { node: "node-2".into(), room_bytes: 20 << 30, percent: 50 }),
            messages: 9000,
            messages_on_disk: 8000,
            bytes_per_second: 1 << 20,
            lasts_milliseconds: Some(7_500_000),
            queues: vec![queue],
        }
    }

    #[test]
    fn details_show_usage_budget_growth_and_the_longest_queues() {
        assert_eq!(
            anstream::adapter::strip_str(&details(&backlog())).to_string(),
            "waiting  9000 messages, 8000 of them on disk only, the others in memory too\n\
             used     1.5 GiB\n\
             budget   10 GiB: 50 % of the 20 GiB that node-2 had above its reserve\n\
             outlook  growing by 1 MiB/s, so the room lasts 2 h 5 min\n\
             \n\
             queue  of    messages     size  on disk   growth    full in  when full  limits\n\
             db     link      9000  1.5 GiB     8000  1 MiB/s  2 h 5 min  keep       1 h old\n"
        );
    }

    #[test]
    fn status_has_a_backlog_line_while_messages_wait_on_disk() {
        let mut backlog = backlog();
        backlog.queues[0].name = "a\x1b[2J".into();
        let line = summary(&backlog).expect("a line");
        assert!(
            line.starts_with("backlog: 1.5 GiB of 10 GiB used, growing") && !line.contains('\x1b'),
            "{line}"
        );
        assert_eq!(summary(&Backlog { messages_on_disk: 0, lasts_milliseconds: None, ..backlog }), None);
    }
}

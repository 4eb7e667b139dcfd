//! Formats the human-readable output of `quartet link list` and `quartet link show`.

use quartet_admin::links::{Link, SideQueue};
use quartet_admin::name_of;
use quartet_units::words;
use serde_json::{Map, Value};

use crate::commands::backlog::describe;
use crate::commands::table::{Align, Cell, Table, escaped};

/// Formats the links as a table, followed by their last errors, dead letters and losses.
pub(super) fn list(links: &[Link]) -> String {
    if links.is_empty() {
        return "there are no links; quartet link add --help shows how to add one".to_owned();
    }
    let mut table = Table::new(&[
        ("link", Align::Left),
        ("state", Align::Left),
        ("node", Align::Left),
        ("position", Align::Right),
        ("waiting", Align::Right),
        ("oldest", Align::Right),
        ("rate", Align::Right),
        ("dropped", Align::Right),
        ("refused", Align::Right),
    ])
    .dropping(&["position", "node", "oldest", "rate"]);
    for link in links {
        table.row(vec![
            Cell::plain(&link.name),
            Cell::plain(name_of(link.state())),
            Cell::plain(node(link)),
            Cell::plain(link.position),
            Cell::plain(link.waiting_messages),
            Cell::plain(oldest(link)),
            Cell::plain(rate(link)),
            Cell::plain(link.dropped),
            Cell::plain(link.refused),
        ]);
    }
    let errors = links.iter().filter_map(|link| Some(format!("\n{}, {}", link.name, last_error(link)?)));
    let kept = links.iter().filter(|link| link.dead_letters > 0).map(|link| {
        format!(
            "\n{0} keeps {1}; see quartet link refused {0}",
            link.name,
            words::count(link.dead_letters, "refused message")
        )
    });
    let lost =
        links.iter().filter_map(|link| Some(format!("\n{}, lost: {}", link.name, escaped(&loss(link)?))));
    let aside = links.iter().filter(|link| !link.side_queues.is_empty()).map(|link| {
        let tenants = words::count(link.side_queues.len() as u64, "tenant");
        format!("\n{0} has side queues for {tenants}; see quartet link show {0}", link.name)
    });
    format!("{table}{}", errors.chain(aside).chain(kept).chain(lost).collect::<String>())
}

/// Formats one link's definition and status, with one line for each field.
pub(super) fn details(link: &Link) -> String {
    let line = |name: &str, text: &str| format!("{:<19} {}\n", name.replace('_', " "), escaped(text));
    let mut definition: Map<String, Value> = serde_json::from_str(&link.definition).unwrap_or_default();
    let mut text = line("link", &link.name);
    text.extend(
        definition
            .remove_entry("to")
            .into_iter()
            .chain(definition)
            .map(|(name, value)| line(&name, &plain(&value))),
    );
    let facts = [
        ("stream", link.stream.clone()),
        ("state", name_of(link.state())),
        ("node", node(link).to_owned()),
        ("position", link.position.to_string()),
        (
            "waiting",
            format!(
                "{}, {}{}",
                words::count(link.waiting_messages, "message"),
                words::bytes(link.waiting_bytes),
                describe::on_disk(link.messages_on_disk)
            ),
        ),
        ("oldest", oldest(link)),
        ("rate", rate(link)),
        ("dropped", format!("{} (by its full queue, or deleted from its stream)", link.dropped)),
        ("refused", format!("{} (by the target, since its node took it)", link.refused)),
        ("dead letters", format!("{} (kept; see quartet link refused)", link.dead_letters)),
        ("expired", format!("{} (in its queue)", link.expired)),
        ("filtered", format!("{} (by its definition, since its node took it)", link.filtered)),
        ("last error", last_error(link).unwrap_or_else(|| "-".to_owned())),
    ];
    text.extend(facts.iter().map(|(name, fact)| line(name, fact)));
    text.extend(link.terms.as_ref().map(|terms| line("terms", terms)));
    text.extend(link.shortfall.as_ref().map(|shortfall| line("shortfall", shortfall)));
    text.extend(link.side_queues.iter().map(|side| line("side queue", &side_queue(side))));
    text.extend(loss(link).map(|loss| line("lost", &loss)));
    text.extend(link.stands_at.as_ref().map(|at| {
        line("stands at", &format!("offset {} in partition {} of {}", at.offset, at.partition, at.topic))
    }));
    text.extend(link.limits.as_ref().map(|limits| line("limits", &describe::limits(limits))));
    text
}

fn side_queue(side: &SideQueue) -> String {
    let why = side.last_error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
    format!("{} of the tenant {}{why}", words::count(side.waiting_messages, "message"), side.tenant)
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

fn node(link: &Link) -> &str {
    link.node.as_deref().unwrap_or("-")
}

fn oldest(link: &Link) -> String {
    link.oldest_milliseconds.map_or_else(|| "-".to_owned(), words::span)
}

fn rate(link: &Link) -> String {
    format!("{:.*}/s", usize::from(link.messages_per_second < 10.0), link.messages_per_second)
}

fn last_error(link: &Link) -> Option<String> {
    Some(format!("{} ago: {}", words::span(link.last_error_milliseconds_ago?), escaped(link.last_error())))
}

fn loss(link: &Link) -> Option<String> {
    let count = if link.lost > 0 { link.lost.to_string() } else { "unknown".to_owned() };
    Some(format!("{count} ({}; see quartet link dismiss)", link.last_loss.as_ref()?))
}

//! Formats tenants and their quota usage for the output of `quartet tenant`.

use quartet_admin::tenants::{QuotaUse, RemovedTenant, Tenant, Tenants};
use quartet_units::{grouped, words};

use crate::commands::style::{BAD, GOOD};
use crate::commands::table::{Align, Cell, Table, escaped, facts};

pub(super) fn table(page: &Tenants) -> Table {
    let figures = ["users", "connections", "sessions", "stored", "retained", "retained bytes"]
        .map(|name| (name, Align::Right));
    let columns =
        [&[("tenant", Align::Left), ("state", Align::Left)][..], &figures, &[("note", Align::Left)]].concat();
    let mut table = Table::new(&columns).dropping(&["note", "users", "retained bytes", "retained"]);
    for tenant in &page.tenants {
        table.row(vec![
            Cell::plain(&tenant.name),
            Cell::styled(&tenant.state, if tenant.state == "enabled" { GOOD } else { BAD }),
            Cell::plain(grouped(tenant.users)),
            Cell::plain(of_quota(tenant.connections, grouped)),
            Cell::plain(of_quota(tenant.sessions, grouped)),
            Cell::plain(of_quota(tenant.stored_bytes, words::size)),
            Cell::plain(of_quota(tenant.retained_messages, grouped)),
            Cell::plain(of_quota(tenant.retained_bytes, words::size)),
            Cell::plain(&tenant.note),
        ]);
    }
    table
}

pub(super) fn tenant(tenant: &Tenant) -> String {
    let traffic = tenant.traffic.unwrap_or_default();
    let rate = tenant.publishes_per_second.map(|most| {
        format!(
            "at most {} a second on each node; slowed {}",
            grouped(most),
            words::count(traffic.slowed, "time")
        )
    });
    let qos0_quota = tenant.qos0_bytes.map(|most| format!("; at most {} on each node", words::size(most)));
    let has = [(tenant.users, "user"), (tenant.streams, "stream"), (tenant.queues, "work queue")];
    let mut lines = vec![
        ("tenant", tenant.name.clone()),
        ("state", tenant.state.clone()),
        ("connections", of_quota(tenant.connections, grouped)),
        ("sessions", of_quota(tenant.sessions, grouped)),
        ("subscriptions", of_quota(tenant.subscriptions, grouped)),
        (
            "stored",
            format!(
                "{}; messages: {}",
                of_quota(tenant.stored_bytes, words::size),
                grouped(tenant.stored_messages)
            ),
        ),
        (
            "retained",
            format!(
                "{}; messages: {}",
                of_quota(tenant.retained_bytes, words::size),
                of_quota(tenant.retained_messages, grouped)
            ),
        ),
        ("in its links", if tenant.link_bytes > 0 { words::size(tenant.link_bytes) } else { String::new() }),
        ("at QoS 0", format!("{} wait{}", words::size(traffic.qos0_bytes), qos0_quota.unwrap_or_default())),
        ("published", format!("{} since the nodes have started", words::count(traffic.publishes, "message"))),
        ("rate", rate.unwrap_or_default()),
        ("has", has.map(|(count, what)| words::count(count, what)).join(", ")),
        ("note", escaped(&tenant.note)),
        ("added", tenant.added.clone()),
    ];
    lines.retain(|(_, text)| !text.is_empty());
    facts(&lines)
}

pub(super) fn removal(name: &str, RemovedTenant { deleted, finished, .. }: &RemovedTenant) -> String {
    let with = if deleted.is_empty() { String::new() } else { format!(" with {}", deleted.join(", ")) };
    match finished {
        true => format!("the tenant {name} is removed{with}"),
        false => {
            format!("the tenant {name} is being removed{with}; quartet tenant show {name} tells what is left")
        }
    }
}

fn of_quota(QuotaUse { used, quota }: QuotaUse, spelled: fn(u64) -> String) -> String {
    quota.map_or_else(|| spelled(used), |quota| format!("{} of {}", spelled(used), spelled(quota)))
}

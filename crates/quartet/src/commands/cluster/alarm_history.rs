//! The alarms of the last days, for `quartet status --history`.

use quartet_admin::alarms::{AlarmList, ListAlarms};
use quartet_admin::members::Member;
use quartet_admin::name_of;
use quartet_units::words;

use crate::commands::table::{Align, Cell, Table};

/// The answer of the first member that has a history. Each one asks all others.
pub(super) async fn ask(members: &[Member]) -> Option<AlarmList> {
    for member in members.iter().filter(|member| member.status.is_ok()) {
        if let Ok(list) = member.ask(ListAlarms {}).await {
            return Some(list);
        }
    }
    None
}

pub(super) fn text(list: Option<&AlarmList>) -> String {
    let Some(list) = list else {
        return "no history of alarms: no node has answered".to_owned();
    };
    let mut table = Table::new(&[
        ("since (UTC)", Align::Left),
        ("lasted", Align::Right),
        ("state", Align::Left),
        ("severity", Align::Left),
        ("node", Align::Left),
        ("alarm", Align::Left),
    ])
    .dropping(&["node", "severity", "lasted"]);
    for (state, records) in [("active", &list.active), ("ended", &list.ended)] {
        for record in records {
            let lasted = record.until_milliseconds.saturating_sub(record.since_milliseconds) / 1000 * 1000;
            table.row(vec![
                Cell::plain(date(record.since_milliseconds)),
                Cell::plain(if lasted == 0 { "-".to_owned() } else { words::span(lasted) }),
                Cell::plain(state),
                Cell::plain(name_of(record.severity)),
                Cell::plain(record.node.as_deref().unwrap_or("-")),
                Cell::plain(&record.cause),
            ]);
        }
    }
    let rows = if table.is_empty() { "no alarms\n".to_owned() } else { table.to_string() };
    format!(
        "{rows}the nodes keep this history in memory; nothing is known before {} UTC",
        date(list.kept_since_milliseconds)
    )
}

fn date(milliseconds: u64) -> String {
    let time = i64::try_from(milliseconds).ok().and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
    time.unwrap_or(jiff::Timestamp::MAX).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

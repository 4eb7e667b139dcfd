//! Makes the manual's list of alarms from the table.

use std::fmt::Write;

use super::{AlarmKind, Kind, Topic};
use crate::name_of;

const PAGE: &str = "../../../docs/operations-reference.md";
const BEGIN: &str = "<!-- made from crates/server/admin/src/operations/alarms/kinds.rs -->\n";
const END: &str = "<!-- to here -->\n";

const HEADINGS: [(Topic, &str); 5] = [
    (Topic::Messages, "messages and queues"),
    (Topic::Clients, "clients, logins and certificates"),
    (Topic::Node, "a node"),
    (Topic::Cluster, "the cluster and its sites"),
    (Topic::Links, "links"),
];

fn list() -> Result<String, std::fmt::Error> {
    let mut kinds = Vec::from_iter((0..=255).filter_map(|number| AlarmKind::try_from(number).ok()));
    kinds.sort_by_key(|kind| (kind.row().severity, name_of(kind)));
    let mut page = String::new();
    for (wanted, heading) in HEADINGS {
        writeln!(page, "\n### Alarms about {heading}\n")?;
        writeln!(page, "| Kind | Severity | What has happened | What to do |\n| --- | --- | --- | --- |")?;
        for kind in kinds.iter().filter(|kind| kind.row().topic == wanted) {
            let Kind { severity, as_alarm, as_notice, remedy, .. } = kind.row();
            for (severity, meaning) in [(name_of(severity), as_alarm), ("notice".to_owned(), as_notice)] {
                if !meaning.is_empty() {
                    writeln!(page, "| `{}` | {severity} | {meaning} | {remedy} |", name_of(kind))?;
                }
            }
        }
    }
    Ok(page + "\n")
}

#[test]
fn manual_lists_each_kind_as_the_table_has_it() -> anyhow::Result<()> {
    let page = std::fs::read_to_string(PAGE)?;
    let (before, rest) = page.split_once(BEGIN).expect("the start of the list");
    let (kept, after) = rest.split_once(END).expect("the end of the list");
    if std::env::var_os("QUARTET_BLESS").is_some() {
        std::fs::write(PAGE, format!("{before}{BEGIN}{}{END}{after}", list()?))?;
    } else {
        assert!(kept == list()?, "run this test with QUARTET_BLESS=1");
    }
    Ok(())
}

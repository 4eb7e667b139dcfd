//! `quartet audit`: lists the most recent changes that operators have made.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use quartet_admin::audit::{AuditRecord, ListAudit};

use super::style::BAD;
use super::table::{Align, Cell, Table};
use super::target::Target;

/// List the newest changes by operators: who, when, from where, and what
///
/// The cluster keeps the last 10,000 changes. If the setting `events` is on, each change is also published
/// under $events/audit/, so a link can archive all of them.
///
/// Examples:
///   quartet audit
///   quartet audit --search press-7 --last 1000 --json
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, mut_arg("json", |flag| flag.help("Print only JSON on standard output, one object for each change")))]
pub(crate) struct Arguments {
    /// Number of changes to list
    #[arg(long, short = 'n', value_name = "COUNT", default_value_t = 50)]
    last: u32,

    /// Only changes with this text in any field
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    search: String,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(Arguments { last, search, target }: Arguments) -> anyhow::Result<ExitCode> {
    let (member, mut records, mut next) = (target.newest().await?, Vec::new(), Some(String::new()));
    while let Some(from) = next.filter(|_| records.len() < last as usize) {
        let page = member
            .ask(ListAudit { search: search.clone(), from, limit: last - records.len() as u32 })
            .await?;
        records.extend(page.records);
        next = page.next;
    }
    // Print the oldest record first, so that the newest ends up next to the shell prompt.
    records.reverse();
    let mut out = anstream::stdout().lock();
    if target.output.json {
        for record in &records {
            writeln!(out, "{}", serde_json::json!(record))?;
        }
    } else {
        write!(out, "{}", table(&records))?;
    }
    Ok(ExitCode::SUCCESS)
}

fn table(records: &[AuditRecord]) -> Table {
    let columns =
        ["time", "who", "proof", "from", "node", "action", "subject"].map(|name| (name, Align::Left));
    let mut table = Table::new(&columns).dropping(&["proof", "node", "from"]);
    for AuditRecord { time, who, proof, from, node, action, subject, failed, .. } in records {
        let action =
            if *failed { Cell::styled(format!("{action} (failed)"), BAD) } else { Cell::plain(action) };
        table.row(
            [time, who, proof, from, node]
                .map(Cell::plain)
                .into_iter()
                .chain([action, Cell::plain(subject)])
                .collect(),
        );
    }
    table
}

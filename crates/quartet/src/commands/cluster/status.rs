//! `quartet cluster status`: prints a table of all nodes, and the cluster's health.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use quartet_admin::members::{Health, Member, advice, backlog, committed, overview, sites, verdict};
use quartet_admin::name_of;
use quartet_admin::nodes::{Digests, Node, Role, Verdict};
use quartet_units::words;
use serde_json::json;

use super::alarm_history;
use super::cluster_version::ClusterVersion;
use crate::commands::backlog::describe;
use crate::commands::style::{self, FAINT, WARNING};
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::Target;

/// Show every node of a cluster, and the cluster's health in one sentence
///
/// Every change is an entry in a log that all nodes share. The output uses these terms:
///   role       the leader writes the log, the others copy it
///   serves     whether the node accepts clients; full: it accepts no new ones
///   term       the number of the last election of a leader
///   applied    how many log entries the node has applied
///   lag        how many log entries the node has yet to apply
///   state      whether the node has the same sessions and messages as the majority
///   behaviour  the cluster version: the feature level that all nodes use
///
/// The cluster is degraded while a node does not serve, messages are refused or dropped, clients are
/// rejected, a link is stuck, the space for queued messages will run out within an hour, or the nodes have
/// different password files. Each alarm has a line with its cause and what to do. A refusal or a drop is
/// shown for a minute after the last one. To wait for the nodes in a script, use `quartet cluster wait`.
///
/// A notice does not make the cluster degraded. It reports a single client's mistake, a stored dead letter,
/// or an early warning.
///
/// With --history, a table says since when each alarm holds, and which have ended in the last 7 days. The
/// nodes keep 200 of each severity in memory and copy them from each other. So the history outlives the
/// restart of a node, and begins anew when all nodes stop together.
///
/// Exit codes: 0 healthy; 1 degraded; 2 the cluster cannot acknowledge messages, or no node answers.
///
/// Examples:
///   quartet cluster status
///   quartet cluster status --history
///   quartet cluster status --address 10.0.0.7:2884 --json
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,

    /// Also list the alarms of the last days, with their times
    #[arg(long)]
    history: bool,
}

/// The legend of the status table. It has none of the words that scripts search the table for, such as "leader".
const LEGEND: &[(&str, &str)] =
    &[("term", "elections so far"), ("applied", "log entries carried out"), ("lag", "entries behind")];

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let members = arguments.target.members().await?;
    let health = Health::of(&members);
    let history = if arguments.history { alarm_history::ask(&members).await } else { None };
    let mut out = anstream::stdout().lock();
    if arguments.target.output.json {
        let mut status = json!(overview(&members, &health));
        if arguments.history {
            status["history"] = json!(history);
        }
        writeln!(out, "{status:#}")?;
    } else {
        write!(out, "{}", table(&members).explaining(LEGEND))?;
        for member in &members {
            if let Err(error) = &member.status {
                writeln!(out, "{} {error}", member.name)?;
            }
        }
        for site in sites(&members) {
            writeln!(out, "{site}")?;
        }
        for line in backlog(&members)
            .and_then(describe::summary)
            .into_iter()
            .chain(backlog(&members).and_then(describe::oldest_wait))
            .chain(access_list(&members))
            .chain(idempotency_keys(&members))
        {
            writeln!(out, "{line}")?;
        }
        if let Some(cluster_version) = ClusterVersion::of(&members) {
            writeln!(out, "{}", cluster_version.sentence())?;
            writeln!(
                out,
                "{FAINT}(the cluster version: the rules that all nodes follow; an upgrade raises it){FAINT:#}"
            )?;
        }
        for line in test_switches(&members)
            .into_iter()
            .chain(arguments.target.own_end())
            .chain(advice(&members, &health))
        {
            writeln!(out, "{WARNING}{line}{WARNING:#}")?;
        }
        if health == Health::Unreachable {
            writeln!(out, "{WARNING}{}{WARNING:#}", arguments.target.advice())?;
        }
        if arguments.history {
            writeln!(out, "\n{}\n", alarm_history::text(history.as_ref()))?;
        }
        let style = match health.code() {
            0 => style::GOOD,
            1 => WARNING,
            _ => style::BAD,
        };
        writeln!(out, "{style}{}{style:#}", health.sentence())?;
    }
    Ok(health.exit_code())
}

/// The status line about the ACL, as reported by the serving node with the highest applied index.
fn access_list(members: &[Member]) -> Option<String> {
    let known = members.iter().filter_map(|member| member.status.as_ref().ok());
    let newest = known.filter(|status| status.serving).max_by_key(|status| status.applied)?;
    Some(match newest.access_rules {
        Some(rules) => format!("access list: {}", words::count(rules.into(), "rule")),
        None => "no access list: clients may publish and receive everything (quartet acl load)".to_owned(),
    })
}

/// The status line about the number, size and lifetime of the stored idempotency keys, if there are any.
fn idempotency_keys(members: &[Member]) -> Option<String> {
    let known = members.iter().filter_map(|member| member.status.as_ref().ok());
    let keys = known.filter(|status| status.serving).max_by_key(|status| status.applied)?.idempotency_keys?;
    Some(format!(
        "idempotency keys: {} in {} of {}; at this rate they last {}",
        quartet_units::grouped(keys.keys),
        words::bytes(keys.bytes),
        words::bytes(keys.room_bytes),
        words::span(u64::from(keys.lifetime_seconds) / 60 * 60_000)
    ))
}

/// A warning line that names the nodes on which test-only switches are set. `None` if there are none.
fn test_switches(members: &[Member]) -> Option<String> {
    let mut nodes = BTreeMap::<&str, Vec<&str>>::new();
    for status in members.iter().flat_map(|member| &member.status) {
        status.test_switches.iter().for_each(|switch| nodes.entry(switch).or_default().push(&status.name));
    }
    let each: Vec<_> =
        nodes.iter().map(|(switch, names)| format!("{switch} on {}", names.join(", "))).collect();
    (!each.is_empty())
        .then(|| format!("switches for tests are set: {}; unset them in production", each.join("; ")))
}

/// The `state` cell of a node: whether the digest of its replicated state agrees with the majority's.
fn state(status: &Node, verdict: Option<&Digests>) -> Cell {
    match verdict.map(|digests| (digests.verdict(), digests.differing.contains(&status.node_id))) {
        Some((Verdict::Agreed, _) | (Verdict::Minority, false)) => Cell::plain("agrees"),
        Some((Verdict::Minority, true)) => Cell::styled("differs", style::BAD),
        Some((Verdict::Split, _)) => Cell::styled("split", style::BAD),
        Some((Verdict::None, _)) | None => Cell::plain("-"),
    }
}

fn table(members: &[Member]) -> Table {
    let committed = committed(members);
    let verdict = verdict(members);
    let mut table = Table::new(&[
        ("node", Align::Left),
        ("role", Align::Left),
        ("serves", Align::Left),
        ("term", Align::Right),
        ("applied", Align::Right),
        ("lag", Align::Right),
        ("state", Align::Left),
        ("connections", Align::Right),
        ("sessions", Align::Right),
        ("version", Align::Left),
        ("uptime", Align::Right),
    ])
    .dropping(&["term", "applied", "uptime", "version", "sessions", "connections", "state"]);
    for member in members {
        table.row(match &member.status {
            Err(error) => {
                let role = match error {
                    quartet_admin::Error::OtherCluster(_) => "foreign",
                    quartet_admin::Error::TooOld(_) => "too old",
                    _ => "down",
                };
                let mut row = vec![Cell::plain(&member.name), Cell::styled(role, style::BAD)];
                row.resize(11, Cell::plain("-"));
                row
            }
            Ok(status) => {
                let role = status.role();
                let role_style = if role == Role::Leader { style::STRONG } else { style::PLAIN };
                let serves = match status.serving {
                    true if status.is_witness() => Cell::plain("witness"),
                    false if status.standing_by => Cell::plain("standby"),
                    true if status.is_full() => Cell::styled("full", WARNING),
                    true => Cell::styled("yes", style::GOOD),
                    false => Cell::styled("no", WARNING),
                };
                vec![
                    Cell::plain(&member.name),
                    Cell::styled(name_of(role), role_style),
                    serves,
                    Cell::plain(status.term),
                    Cell::plain(status.applied),
                    Cell::plain(committed.saturating_sub(status.applied)),
                    state(status, verdict.as_ref()),
                    Cell::plain(status.connections),
                    Cell::plain(status.sessions),
                    Cell::plain(&status.version),
                    Cell::plain(words::span(status.uptime_milliseconds)),
                ]
            }
        });
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::cluster::sample::{down, member};

    #[test]
    fn status_table_has_a_row_for_every_node_even_if_it_is_down() {
        let members = [member(1, Role::Follower), member(2, Role::Leader), down(3)];
        let plain = anstream::adapter::strip_str(&table(&members).to_string()).to_string();
        assert_eq!(
            plain,
            "node    role      serves  term  applied  lag  state  connections  sessions  version     uptime\n\
             node-1  follower  yes        3     1199    1  -               10        64  0.1.0    1 h 1 min\n\
             node-2  leader    yes        3     1198    2  -               20        64  0.1.0    2 h 2 min\n\
             node-3  down      -          -        -    -  -                -         -  -                -\n"
        );
    }

    #[test]
    fn status_warns_about_nodes_that_run_with_test_only_switches() {
        let mut members = [member(1, Role::Leader), member(2, Role::Follower), member(3, Role::Follower)];
        assert_eq!(test_switches(&members), None);
        for (member, switches) in members.iter_mut().zip([&["A"][..], &["A", "B"]]) {
            member
                .status
                .as_mut()
                .expect("it answers")
                .test_switches
                .extend(switches.iter().map(ToString::to_string));
        }
        let line = "switches for tests are set: A on node-1, node-2; B on node-2; unset them in production";
        assert_eq!(test_switches(&members).as_deref(), Some(line));
    }

    #[test]
    fn node_whose_state_digest_differs_from_the_majority_is_marked() {
        let mut members = [member(1, Role::Follower), member(2, Role::Leader)];
        let mut says = |at: usize, index, verdict: Verdict, differing| {
            if let Ok(status) = &mut members[at].status {
                status.digests = Some(Digests { index, verdict: verdict.into(), differing });
            }
        };
        says(0, 90, Verdict::Agreed, Vec::new());
        says(1, 100, Verdict::Minority, vec![1]);
        let text = anstream::adapter::strip_str(&table(&members).to_string()).to_string();
        let states: Vec<&str> = text.lines().filter_map(|line| line.split_whitespace().nth(6)).collect();
        assert_eq!(states, ["state", "differs", "agrees"]);
        let json = json!(overview(&members, &Health::of(&members)));
        assert_eq!(json["digests"]["verdict"], "minority");
        assert_eq!(json["digests"]["differing"][0], 1);
        assert_eq!(json["health"], "degraded");
    }
}

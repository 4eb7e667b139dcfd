//! `quartet cluster recover`: makes a new one-node cluster from a stopped node's disk, after a majority of the disks is lost.

use std::fmt::Write;
use std::process::ExitCode;

use clap::Args;
use quartet_configuration::{Config, Overrides};
use quartet_replica::{DiskSummary, LostMessages};
use serde_json::json;

use crate::commands::config_file::ConfigFile;
use crate::commands::output::Output;
use crate::commands::style::WARNING;
use crate::commands::{calendar, ownership};

/// Recover a cluster from one node's disk after a majority of the disks is permanently lost
///
/// Use this only if the majority will never return. Stop every node first. Run this command on each remaining
/// disk (without --accept-loss nothing is changed), and choose the one with the highest term and entry (the
/// term counts elections, the entry is the position in the log). That disk becomes a new cluster of one node,
/// with all sessions and handshakes on it. Messages that the other nodes acknowledged after its last entry
/// are lost. All other disks of the old cluster are refused from then on, and their nodes stop when they meet
/// this one: run `quartet site rejoin` on them or empty them, and add their nodes again. Nodes with empty
/// disks ask cluster.seeds before they form a cluster, so the recovered node must be one of the seeds.
///
/// Exit codes: 0 recovered; 1 refused, or nothing was changed.
///
/// Examples:
///   quartet cluster recover --config /etc/quartet/quartet.toml
///   quartet cluster recover --config /etc/quartet/quartet.toml --accept-loss
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    config: ConfigFile,

    /// Recover, and accept that everything that is not on this disk is lost
    #[arg(long)]
    accept_loss: bool,

    #[command(flatten)]
    output: Output,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let config = Config::load(&arguments.config.path()?, Overrides::of_process(&[]))?.for_node().replica;
    ownership::check(&config.data_dir)?;
    let mut out = String::new();
    if !arguments.accept_loss {
        let remains = quartet_replica::summarise_disk(&config).await?;
        write!(out, "{}", describe(&remains))?;
        writeln!(
            out,
            "{WARNING}nothing was changed: compare this disk with the others that are left, and recover from the one with \
             the highest term and entry, with --accept-loss{WARNING:#}"
        )?;
        arguments.output.print(&json!({ "recovered": false, "disk": to_json(&remains) }), |_| out)?;
        return Ok(ExitCode::from(1));
    }
    let recovered = quartet_replica::recover(&config).await?;
    write!(out, "{}", describe(&recovered.disk))?;
    writeln!(out, "this is {} now, alone", recovered.identity)?;
    writeln!(
        out,
        "start this node; then, for every other node: run quartet site rejoin if it still has its disk, start it, and \
         quartet cluster add NAME HOST:PORT"
    )?;
    writeln!(out, "when the cluster is well, delete the old files in {}", recovered.aside.display())?;
    let answer = json!({
        "recovered": true,
        "disk": to_json(&recovered.disk),
        "cluster_id": format!("{:032x}", recovered.identity.cluster_id),
        "old_files": recovered.aside.display().to_string(),
    });
    arguments.output.print(&answer, |_| out)?;
    Ok(ExitCode::SUCCESS)
}

fn to_json(disk: &DiskSummary) -> serde_json::Value {
    json!({
        "cluster_id": format!("{:032x}", disk.identity.cluster_id),
        "term": disk.last.0,
        "index": disk.last.1.0,
        "age_milliseconds": disk.age.as_millis() as u64,
        "members": Vec::from_iter(disk.members.iter().map(|(node, name)| json!({ "node_id": node.0, "name": name }))),
        "sessions": disk.sessions,
        "queued_messages": disk.queued_messages,
        "damaged_messages": disk.lost.numbers.len(),
        "is_seed": disk.is_seed,
    })
}

fn describe(remains: &DiskSummary) -> String {
    let DiskSummary { identity, last: (term, index), age, members, sessions, queued_messages, is_seed, lost } =
        remains;
    let members: Vec<String> = members.iter().map(|(node, name)| format!("{name} ({})", node.0)).collect();
    let (age, damage) = (calendar::span(*age), damage(lost));
    let seeds = if *is_seed {
        ""
    } else {
        "seeds         do not name this node: before you recover, add it to cluster.seeds of every node\n"
    };
    format!(
        "disk of {identity}\n\
         last entry    {} of term {term}, written {age} ago\n\
         members       {}\n\
         state         {sessions} sessions, {queued_messages} queued messages\n\
         may be lost   messages that other nodes acknowledged after that entry, in the last {age}\n\
         {damage}{seeds}",
        index.0,
        members.join(", "),
    )
}

fn damage(lost: &LostMessages) -> String {
    if lost.numbers.is_empty() {
        return String::new();
    }
    let receivers = lost.receivers.iter().map(|(receiver, (count, places))| {
        format!(
            "              {count} of the {receiver}, at its places {} to {}\n",
            places.start(),
            places.end()
        )
    });
    format!(
        "damaged       {} queued messages cannot be read, and a recovery gives them up\n{}",
        lost.numbers.len(),
        String::from_iter(receivers)
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quartet_broker::{LogIndex, NodeId};

    use super::*;

    #[test]
    fn disk_summary_shows_last_entry_members_and_state_and_warns_if_not_a_seed() {
        let identity = "node 2 (b) of cluster 00000000000000000000000000000007";
        let mut remains = DiskSummary {
            identity: quartet_replica::Identity { cluster_id: 7, node_id: 2, name: "b".into() },
            last: (3, LogIndex(4711)),
            age: Duration::from_secs(90),
            members: vec![(NodeId(1), "a".into()), (NodeId(2), "b".into())],
            sessions: 5,
            queued_messages: 6,
            is_seed: true,
            lost: LostMessages::default(),
        };
        let said = describe(&remains);
        assert!(
            said.starts_with(&format!("disk of {identity}\nlast entry    4711 of term 3, written 1 min")),
            "{said}"
        );
        assert!(said.contains("members       a (1), b (2)\n"), "{said}");
        assert!(said.contains("state         5 sessions, 6 queued messages\n"), "{said}");
        assert!(!said.contains("seeds"), "{said}");
        remains.is_seed = false;
        assert!(describe(&remains).contains("\nseeds         do not name this node: "));
    }
}

//! `quartet backup restore`: creates the first node of a new cluster from a backup.

use std::fmt::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use quartet_configuration::{Config, Overrides};
use quartet_replica::RestoredCluster;
use serde_json::json;

use super::{describe, show};
use crate::commands::output::Output;
use crate::commands::ownership;

/// Create a new cluster from a backup, on a stopped node with an empty data directory
///
/// The other nodes in cluster.seeds are members too: start them with empty data directories, and they
/// copy the state. One that was restored too joins as well, if it has not served yet. Members of the backup
/// that are no seeds are left out, and named. The cluster that was backed up may still run elsewhere: the
/// two are separate clusters.
///
/// Exit codes: 0 restored; 1 refused, and nothing was changed.
///
/// Examples:
///   quartet backup restore monday.backup --config /etc/quartet/quartet.toml
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Backup to restore; - is standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Configuration file of the first node of the new cluster
    #[arg(long, value_name = "FILE")]
    config: PathBuf,

    #[command(flatten)]
    output: Output,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let config = Config::load(&arguments.config, Overrides::of_process(&[]))?.for_node().replica;
    ownership::check(&config.data_dir)?;
    let backup = show::open(&arguments.file)?;
    let RestoredCluster { identity, contents, awaited, left_out } =
        quartet_replica::restore(&config, backup).await?;
    let answer = json!({
        "backup": describe::to_json(&contents),
        "cluster_id": format!("{:032x}", identity.cluster_id),
        "awaited": awaited,
        "left_out": Vec::from_iter(left_out.iter().map(|member| &member.name)),
    });
    let mut out = String::new();
    write!(out, "{}", describe::text(&contents))?;
    writeln!(out, "this is {identity} now")?;
    match awaited.as_slice() {
        [] => writeln!(out, "start this node: it serves alone until other nodes are added")?,
        others => writeln!(
            out,
            "start this node, and {} with empty data directories: they copy the state and get a vote by themselves",
            others.join(" and ")
        )?,
    }
    for member in left_out {
        writeln!(
            out,
            "{} is left out, since it is not in cluster.seeds; to have it back, start it empty and run: {}",
            member.name,
            member.command()
        )?;
    }
    arguments.output.print(&answer, |_| out)?;
    Ok(ExitCode::SUCCESS)
}

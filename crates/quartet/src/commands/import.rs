//! `quartet import`: migrates from the files of Mosquitto or EMQX, or copies the retained messages of a running broker.

mod directory;
mod machine;
mod readers;
mod report;
mod retained;

use super::new_directory::{self, check_unused};

use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use anyhow::{Context, anyhow, bail, ensure};
use clap::{ArgGroup, Args};
use quartet_import::mosquitto::Placement;
use quartet_import::{Installation, Node, emqx, mosquitto};

use super::output::Output;
pub(super) use directory::{STATE, unwritable};
use machine::{Pipe, ThisMachine};

/// Migrate from another broker: its configuration, users, ACL, retained messages and sessions
///
/// FILE is a mosquitto.conf, or a backup of EMQX (emqx ctl data export). The command writes a checked
/// configuration with its files into a new directory, and says what became of each line. Stop Mosquitto
/// first, so that its database is complete. Nothing of the old broker is changed.
///
/// With --from, it copies the retained messages of any running broker to a running cluster. You can run it
/// again: messages that the cluster already has are not published again.
///
/// Exit codes: 0 done; 1 a file has an error, or messages are missing.
///
/// Examples:
///   quartet import /etc/mosquitto/mosquitto.conf
///   quartet import mosquitto.conf --node 10.0.0.1 --node 10.0.0.2 --node 10.0.0.3
///   quartet import emqx-export-2026-01-02.tar.gz
///   quartet import --from mqtt://old.example:1883
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, group = ArgGroup::new("source").args(["file", "from"]).required(true))]
pub(crate) struct Arguments {
    /// A mosquitto.conf, or a backup of EMQX
    #[arg(conflicts_with_all = retained::FLAGS)]
    file: Option<PathBuf>,

    /// Directory for the result; it must be new or empty
    #[arg(long, value_name = "DIR", default_value = "quartet-import", conflicts_with = "from")]
    into: PathBuf,

    /// Address or host name of a node's machine; give three for a cluster [default: one node, in the old broker's place]
    #[arg(long, value_name = "HOST", value_parser = super::cert::host, conflicts_with = "from")]
    node: Vec<String>,

    /// Data directory of each node [default: /var/lib/quartet; if a --node is a loopback address, data/ beside its configuration]
    #[arg(long, value_name = "DIR", conflicts_with = "from")]
    data_dir: Option<String>,

    /// Mosquitto's database [default: the one that its configuration names]
    #[arg(long, value_name = "FILE", conflicts_with = "from")]
    database: Option<PathBuf>,

    #[command(flatten)]
    output: Output,

    #[command(flatten)]
    retained: retained::Flags,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Some(file) = &arguments.file else {
        return retained::run(arguments.retained, arguments.output.json).await;
    };
    let nodes = nodes(&arguments.node)?;
    check_unused(&arguments.into)?;
    let installation = read(file, arguments.database.as_deref(), &nodes)?;
    let written = new_directory::fill(&arguments.into, || {
        directory::write(&arguments.into, installation, &nodes, arguments.data_dir.as_deref())
    })?;
    let text = report::text(&written);
    let saved = anstream::adapter::strip_str(&text).to_string();
    directory::write_file(&arguments.into.join(report::FILE), saved.as_bytes())?;
    match arguments.output.json {
        true => writeln!(anstream::stdout(), "{:#}", report::json(&written))?,
        false => write!(anstream::stdout(), "{text}")?,
    }
    ensure!(
        written.faults.is_empty(),
        "{}\nmend the old broker's files and import again into a new directory",
        written.faults.join("\n")
    );
    Ok(ExitCode::SUCCESS)
}

fn nodes(hosts: &[String]) -> anyhow::Result<Vec<Node>> {
    let node = |(number, host)| Node { name: format!("node-{number}"), host };
    if let Some(twice) = hosts.iter().find(|host| hosts.iter().filter(|other| other == host).nth(1).is_some())
    {
        bail!(
            "--node {twice} is given twice; each node needs its own address, on one machine such as 127.0.0.11 and 127.0.0.12"
        );
    }
    match hosts.len() {
        0 => Ok(vec![node((1, None))]),
        1 | 3 | 5 => Ok((1..).zip(hosts.iter().cloned().map(Some)).map(node).collect()),
        count => bail!(
            "--node is given {count} times; a cluster begins with 1, 3 or 5 nodes, and more can be added later"
        ),
    }
}

/// Reads an EMQX backup or a Mosquitto configuration. The file's first bytes tell which it is.
fn read(file: &Path, database: Option<&Path>, nodes: &[Node]) -> anyhow::Result<Installation> {
    let shown = file.display();
    ensure!(!file.is_dir(), "{shown}: it is a directory; name the mosquitto.conf in it");
    let mut start = Vec::new();
    let mut opened = machine::open(file).map_err(|why| anyhow!(why))?;
    (&mut opened).take(32).read_to_end(&mut start).with_context(|| shown.to_string())?;
    if emqx::is_backup(&start) {
        ensure!(
            database.is_none(),
            "{shown} is a backup of EMQX, and --database is for Mosquitto; leave it out"
        );
        let export = emqx::read(start.chain(opened), SystemTime::now());
        return Ok(export.with_context(|| shown.to_string())?.into());
    }
    ensure!(
        !mosquitto::is_database(&start),
        "{shown} is Mosquitto's database; import its configuration: quartet import mosquitto.conf --database {shown}"
    );
    let placement =
        if nodes.iter().all(Node::is_here) { Placement::ThisMachine } else { Placement::Elsewhere };
    // Make the path absolute, so that the importer can also search its parent directories.
    let path = std::path::absolute(file)?;
    let pipe = if path.is_file() { None } else { Some(Pipe { path: path.clone(), start, rest: opened }) };
    mosquitto::read(&path, database, placement, &ThisMachine { pipe }).map_err(|why| anyhow!(why))
}

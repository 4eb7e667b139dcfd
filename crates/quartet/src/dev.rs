//! `quartet dev`: runs a cluster on one machine. Each node is a process, and a load balancer offers one port for all of them.
//!
//! ```text
//!   clients ──► PORT  balancer ──► PORT+1  node-1 ─┐
//!                              ──► PORT+2  node-2 ─┼─ PORT+1001 … gRPC between the nodes
//!                              ──► PORT+3  node-3 ─┘
//! ```
//! MQTT over WebSocket has the same ports plus 6200. The probes and metrics of each node are 8000 above its MQTT port.
//!
//! Each node runs as `quartet server` with an ordinary configuration file, so a killed node can be restarted by hand from another terminal.
//! `quartet dev` then monitors that node, but is not its parent process. This is for trying things out, not for production.
//!
//! `kept.rs` runs a cluster that stays in its directory, and `temporary.rs` one for a single test run.

mod banner;
pub(crate) mod directory;
mod janitor;
mod kept;
mod node;
mod plan;
mod summary;
mod supervisor;
mod temporary;
mod view;

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use quartet_chaos::cluster::SiteLayout;
use quartet_edge::limits::open_files;

use crate::balancer::Balancer;
use crate::cluster_file::ClusterFile;
use crate::commands::output::Output;

/// Run a cluster on this machine, with one port for all clients
///
/// The nodes are real processes with their own disks. Clients connect to PORT, where a balancer passes
/// each connection to the next live node. The other ports:
///   PORT+1 …      MQTT of each node
///   PORT+1001 …   connections between the nodes
///   PORT+6200     MQTT over WebSocket: ws://127.0.0.1:8083/mqtt
///   PORT+6201 …   MQTT over WebSocket of each node
///   PORT+8000     the console: http://127.0.0.1:9883/console/
///   PORT+8001 …   console and metrics of each node
///
/// A killed node stays down until you start it again. Ctrl-C stops all nodes and keeps the data; the
/// next start with the same directory continues with it.
///
/// With --temporary the cluster is for one test run. It takes free ports, prints them as one line of JSON when it
/// is ready, and leaves nothing behind. It ends at a signal, with the process that has started it, or with COMMAND.
///
/// Examples:
///   quartet dev
///   quartet dev --nodes 5 --port 2883 --dir /tmp/five --respawn-after 5
///   quartet dev --temporary --apply cluster.toml -- pytest
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Number of nodes, 1 to 9 [default: as before in this directory, else 3; with --temporary 1]
    #[arg(long, value_name = "N")]
    nodes: Option<u16>,

    /// Spread a new cluster over sites. The layout rooms needs 3 or 5 nodes, and standby needs 4 or 6
    #[arg(long, value_name = "LAYOUT")]
    sites: Option<SiteLayout>,
    /// Port for clients, from which the nodes' ports are derived [default: as before in this directory, else 1883; with --temporary a free one]
    #[arg(short, long, value_name = "PORT")]
    port: Option<u16>,

    /// Directory for configuration, data, logs and process ids
    #[arg(long, value_name = "DIR", default_value = directory::DEFAULT)]
    dir: PathBuf,

    /// Restart a node this many seconds after it exits
    #[arg(long, value_name = "SECONDS", value_parser = quartet_units::parse_seconds::<u32>)]
    respawn_after: Option<u32>,

    /// Run `quartet apply` with this file before any client is served, and again whenever the file has changed. A temporary cluster
    /// reads it once
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,

    /// Make the cluster strict: it makes no guess about duplicates, and closes a denied MQTT 3.x client. The cluster stays strict at
    /// later starts
    #[arg(long)]
    strict: bool,

    /// Run a new cluster on free ports, and delete it at the end
    #[arg(long, conflicts_with = "dir")]
    temporary: bool,

    /// Accept clients at this address, such as 0.0.0.0 in a container. Everybody who reaches it may connect without a password
    #[arg(long, value_name = "IP", requires = "temporary")]
    listen: Option<IpAddr>,

    #[command(flatten)]
    output: Output,

    /// Remove this temporary cluster when standard input is closed
    #[arg(long, hide = true, exclusive = true)]
    clean_up: Option<PathBuf>,

    /// Run this command once the cluster is ready, with its addresses in the environment. Its exit code is that of `quartet dev`
    #[arg(last = true, value_name = "COMMAND", requires = "temporary")]
    command: Vec<OsString>,
}

impl Arguments {
    fn respawn_after(&self) -> Option<Duration> {
        self.respawn_after.map(|seconds| Duration::from_secs(seconds.into()))
    }
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    if let Some(dir) = &arguments.clean_up {
        return janitor::run(dir).await;
    }
    open_files::raise_limit();
    let file = arguments.apply.as_deref().map(ClusterFile::load).transpose()?;
    if arguments.temporary {
        temporary::run(&arguments, file).await
    } else {
        kept::run(&arguments, file).await
    }
}

/// Starts a balancer that passes the connections of `socket` on to `nodes`. It runs until the command ends.
fn start_balancer(
    socket: std::net::TcpListener,
    nodes: impl IntoIterator<Item = SocketAddr>,
) -> anyhow::Result<Arc<Balancer>> {
    socket.set_nonblocking(true).context("the balancer's socket")?;
    let socket = tokio::net::TcpListener::from_std(socket).context("the balancer's socket")?;
    let balancer = Arc::new(Balancer::new(nodes));
    tokio::spawn(Arc::clone(&balancer).run(socket));
    Ok(balancer)
}

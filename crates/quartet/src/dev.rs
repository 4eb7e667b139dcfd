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

mod banner;
pub(crate) mod directory;
mod plan;
mod supervisor;
mod view;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use quartet_chaos::cluster::SiteLayout;
use quartet_configuration::{Config, Overrides};
use quartet_edge::limits::open_files;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::balancer::Balancer;
use crate::cluster_file::ClusterFile;
use crate::commands::{apply, settings};
use directory::ClusterDirectory;
use plan::ClusterPlan;
use supervisor::{DevNode, Supervisor};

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
/// Examples:
///   quartet dev
///   quartet dev --nodes 5 --port 2883 --dir /tmp/five --respawn-after 5
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Number of nodes, 1 to 9 [default: as before in this directory, else 3]
    #[arg(long, value_name = "N")]
    nodes: Option<u16>,

    /// Spread a new cluster over sites. The layout rooms needs 3 or 5 nodes, and standby needs 4 or 6
    #[arg(long, value_name = "LAYOUT")]
    sites: Option<SiteLayout>,
    /// Port for clients, from which the nodes' ports are derived [default: as before in this directory, else 1883]
    #[arg(short, long, value_name = "PORT")]
    port: Option<u16>,

    /// Directory for configuration, data, logs and process ids
    #[arg(long, value_name = "DIR", default_value = directory::DEFAULT)]
    dir: PathBuf,

    /// Restart a node this many seconds after it exits
    #[arg(long, value_name = "SECONDS", value_parser = quartet_units::parse_seconds::<u32>)]
    respawn_after: Option<u32>,

    /// Run `quartet apply` with this file whenever the file has changed
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,

    /// Make the cluster strict: it makes no guess about duplicates, and closes a denied MQTT 3.x client. The cluster stays strict at
    /// later starts
    #[arg(long)]
    strict: bool,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    open_files::raise_limit();
    arguments.apply.as_deref().map(ClusterFile::load).transpose()?;
    let respawn_after = arguments.respawn_after.map(|seconds| Duration::from_secs(seconds.into()));
    let directory = ClusterDirectory::new(&arguments.dir);
    let _lock = directory.lock()?;
    let before = directory.plan()?;
    let nodes =
        arguments.nodes.or(arguments.sites.filter(|_| before.is_none()).map(|layout| layout.sizes()[0]));
    let plan = ClusterPlan::settle(nodes, arguments.port, before, &arguments.dir)?
        .with_sites(arguments.sites, before.is_none())?;
    if before.is_none() {
        // Check that the ports are free before writing the files that tie this directory to them.
        plan.claim_all(&|| plan.other_ports(false))?;
    }
    directory.prepare(plan, arguments.strict)?;
    directory.share_key(plan)?;
    let mut nodes = Vec::new();
    for number in 1..=plan.nodes {
        let file = directory.configuration(number);
        let config = Config::load(&file, Overrides::of_process(&[]))?;
        nodes.push(DevNode::new(number, &directory, &config)?);
    }
    let mut balancers = Vec::new();
    let mut serving = JoinSet::new();
    for (listener, addresses) in claim_ports(plan, &nodes)? {
        let balancer = Arc::new(Balancer::new(addresses));
        serving.spawn(Arc::clone(&balancer).run(listener));
        balancers.push(balancer);
    }
    // The console's balancer is optional: a cluster created before that port was introduced must still start if the port is taken.
    let console = TcpListener::bind(plan.console()).await.ok().map(|listener| {
        let consoles = nodes.iter().filter(|node| node.tokens.is_some()).filter_map(|node| node.http);
        serving.spawn(Arc::new(Balancer::new(consoles)).run(listener));
        plan.console()
    });
    banner::print(plan, &arguments.dir, respawn_after, console, &nodes)?;
    if arguments.strict && before.is_some() {
        tokio::spawn(settings::make_local_cluster_strict(arguments.dir.clone()));
    }
    if let Some(file) = arguments.apply {
        tokio::spawn(apply::follow::run(file, arguments.dir));
    }
    Supervisor::new(nodes, balancers, respawn_after)?.run().await?;
    Ok(ExitCode::SUCCESS)
}

/// Binds the balancers' ports, and returns each listener with the node addresses that it forwards to. Also checks that the nodes' ports are
/// free, because one error here is easier to read than the logs of three nodes.
fn claim_ports(plan: ClusterPlan, nodes: &[DevNode]) -> anyhow::Result<Vec<(TcpListener, Vec<SocketAddr>)>> {
    let advice = || plan.other_ports(true);
    // Skip the witness, which serves no clients. It is the last node, so the other nodes keep their indexes in the balancer.
    let brokers = || nodes.iter().filter(|node| !node.is_witness);
    let plain = plan::claim(plan.balancer(), "the balancer", &advice)?;
    let mut listeners = vec![(plain, brokers().map(|node| node.listener).collect())];
    if let Some(addresses) = brokers().map(|node| node.websocket).collect() {
        let framed = plan::claim(plan.websocket_balancer(), "the balancer, WebSocket", &advice)?;
        listeners.push((framed, addresses));
    }
    for DevNode { name, listener, websocket, cluster, http, .. } in nodes {
        plan::check_node(name, [Some(*listener), *websocket, Some(*cluster), *http], &advice)?;
    }
    let mut asynchronous = Vec::new();
    for (listener, addresses) in listeners {
        listener.set_nonblocking(true).context("the balancer's socket")?;
        asynchronous.push((TcpListener::from_std(listener).context("the balancer's socket")?, addresses));
    }
    Ok(asynchronous)
}

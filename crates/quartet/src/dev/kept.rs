//! A local cluster whose directory stays, with ports that are derived from one base port.

use std::convert::Infallible;
use std::net::{SocketAddr, TcpListener};
use std::process::ExitCode;

use super::directory::ClusterDirectory;
use super::node::{DevNode, FirstStart};
use super::plan::{self, ClusterPlan};
use super::summary::{Entrances, Summary};
use super::supervisor::{End, Supervisor};
use super::{Arguments, banner, start_balancer};
use crate::cluster_file::ClusterFile;
use crate::commands::apply::follow;
use crate::commands::settings;
use crate::commands::target::Target;

pub(super) async fn run(arguments: &Arguments, file: Option<ClusterFile>) -> anyhow::Result<ExitCode> {
    let directory = ClusterDirectory::new(&arguments.dir);
    let _lock = directory.lock()?;
    let before = directory.plan()?;
    let is_new = before.is_none() && directory.configurations()?.is_empty();
    let nodes =
        arguments.nodes.or(arguments.sites.filter(|_| before.is_none()).map(|layout| layout.sizes()[0]));
    let plan = ClusterPlan::settle(nodes, arguments.port, before, &arguments.dir)?
        .with_sites(arguments.sites, before.is_none())?;
    if before.is_none() {
        // Check that the ports are free before writing the files that tie this directory to them.
        plan.claim_all(&|| plan.other_ports(false))?;
    }
    directory.prepare(plan, arguments.strict)?;
    directory.share_key(plan.nodes)?;
    let nodes = DevNode::all_of(&directory, plan.nodes)?;
    let mut balancers = Vec::new();
    for (socket, addresses) in claim_ports(plan, &nodes)? {
        balancers.push(start_balancer(socket, addresses)?);
    }
    // The console's balancer is optional: a cluster created before that port was introduced must still start if the port is taken.
    let mut console = None;
    if let Ok(socket) = TcpListener::bind(plan.console()) {
        start_balancer(
            socket,
            nodes.iter().filter(|node| node.tokens.is_some()).filter_map(|node| node.http),
        )?;
        console = Some(plan.console());
    }
    arguments.output.say(&banner::text(plan, &arguments.dir, arguments.respawn_after(), console, &nodes)?)?;
    let websocket = (balancers.len() > 1).then(|| plan.websocket_balancer());
    let entrances = Entrances { mqtt: plan.balancer(), websocket, http: console };
    let makes_strict = arguments.strict && before.is_some();
    let first = FirstStart { is_new, holds_clients: makes_strict || file.is_some() };
    let mut supervisor =
        Supervisor::start(nodes, balancers, arguments.respawn_after(), first, arguments.output, None)?;
    let Err(end) = serve(&mut supervisor, arguments, file, makes_strict, entrances).await;
    supervisor.stop().await?;
    match end {
        End::Signal(_) | End::CallerGone => Ok(ExitCode::SUCCESS),
        End::Failed(error) => Err(error),
    }
}

async fn serve(
    supervisor: &mut Supervisor,
    arguments: &Arguments,
    file: Option<ClusterFile>,
    makes_strict: bool,
    entrances: Entrances,
) -> Result<Infallible, End> {
    let target = Target::local(arguments.dir.clone(), arguments.output);
    if makes_strict {
        supervisor.watch_until(settings::make_local_cluster_strict(&target)).await??;
    }
    if let Some(file) = file {
        let follower = supervisor.watch_until(follow::apply_first(file, "-".into(), target)).await??;
        tokio::spawn(follower.run());
    }
    supervisor.open_for_clients().await?;
    let summary = Summary::new(&arguments.dir, entrances, supervisor.nodes())?;
    arguments.output.print_line(&summary, |_| String::new()).map_err(anyhow::Error::from)?;
    supervisor.watch_until(std::future::pending()).await
}

/// Binds the balancers' ports, and returns each socket with the node addresses that it forwards to. Also checks that the nodes' ports are
/// free, because one error here is easier to read than the logs of three nodes.
fn claim_ports(plan: ClusterPlan, nodes: &[DevNode]) -> anyhow::Result<Vec<(TcpListener, Vec<SocketAddr>)>> {
    let advice = || plan.other_ports(true);
    // Skip the witness, which serves no clients. It is the last node, so the other nodes keep their indexes in the balancer.
    let brokers = || nodes.iter().filter(|node| !node.is_witness);
    let plain = plan::claim(plan.balancer(), "the balancer", &advice)?;
    let mut sockets = vec![(plain, brokers().map(|node| node.listener).collect())];
    if let Some(addresses) = brokers().map(|node| node.websocket).collect() {
        let framed = plan::claim(plan.websocket_balancer(), "the balancer, WebSocket", &advice)?;
        sockets.push((framed, addresses));
    }
    for DevNode { name, listener, websocket, cluster, http, .. } in nodes {
        plan::check_node(name, [Some(*listener), *websocket, Some(*cluster), *http], &advice)?;
    }
    Ok(sockets)
}

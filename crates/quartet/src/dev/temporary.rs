//! `quartet dev --temporary`: a cluster for one test run, on free ports, of which nothing stays.

use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use anyhow::Context;
use nix::sys::signal::Signal;
use quartet_admin::resources::{Kind, Resource};
use quartet_chaos::cluster::send_signal;
use tokio::net::TcpSocket;
use tokio::time::timeout;

use super::directory::ClusterDirectory;
use super::janitor::Janitor;
use super::node::{DevNode, FirstStart, isolated};
use super::plan::{self, ClusterPlan, NodePorts};
use super::summary::{Entrances, SECRETS, Summary};
use super::supervisor::{End, Supervisor};
use super::{Arguments, start_balancer};
use crate::cluster_file::ClusterFile;
use crate::commands::apply::follow;
use crate::commands::output::Output;
use crate::commands::table::escaped;
use crate::commands::target::Target;

/// How long COMMAND may take to end after a signal. The cluster stays up meanwhile, for its teardown.
const TEARDOWN: Duration = Duration::from_secs(10);

pub(super) async fn run(arguments: &Arguments, file: Option<ClusterFile>) -> anyhow::Result<ExitCode> {
    let nodes = arguments.nodes.or(arguments.sites.map(|layout| layout.sizes()[0])).unwrap_or(1);
    let port = arguments.port.filter(|port| *port != 0);
    let plan =
        ClusterPlan::settle(Some(nodes), port, None, Path::new(""))?.with_sites(arguments.sites, true)?;
    let ip = arguments.listen.unwrap_or(Ipv4Addr::LOCALHOST.into());
    let bind = |fixed: SocketAddr, purpose| {
        let address = SocketAddr::new(ip, if port.is_some() { fixed.port() } else { 0 });
        plan::claim(address, purpose, &|| "leave out --port, to get free ports".to_owned())
    };
    let mqtt = bind(plan.balancer(), "the balancer")?;
    let websocket = bind(plan.websocket_balancer(), "the balancer, WebSocket")?;
    let http = bind(plan.console(), "the balancer, HTTP")?;
    let entrances = Entrances {
        mqtt: reached_at(&mqtt)?,
        websocket: Some(reached_at(&websocket)?),
        http: Some(reached_at(&http)?),
    };
    let mut reservations = Vec::new();
    let mut ports = Vec::new();
    for _ in 0..plan.nodes {
        let mut reserve = || reserve_port(&mut reservations).context("no free port is found");
        ports.push(NodePorts {
            mqtt: reserve()?,
            websocket: reserve()?,
            cluster: reserve()?,
            http: reserve()?,
        });
    }

    let (janitor, dir) = Janitor::start()?;
    let directory = ClusterDirectory::new(&dir);
    let _lock = directory.lock()?;
    directory.prepare_nodes(&ports, plan.sites, arguments.strict)?;
    directory.share_own_key(plan.nodes)?;
    let nodes = DevNode::all_of(&directory, plan.nodes)?;
    let brokers = || nodes.iter().filter(|node| !node.is_witness);
    let balancers = vec![
        start_balancer(mqtt, brokers().map(|node| node.listener))?,
        start_balancer(websocket, brokers().filter_map(|node| node.websocket))?,
    ];
    start_balancer(http, brokers().filter_map(|node| node.http))?;
    let first = FirstStart { is_new: true, holds_clients: file.is_some() };
    let mut supervisor =
        Supervisor::start(nodes, balancers, arguments.respawn_after(), first, Output::JSON, Some(janitor))?;
    let ended = serve(&mut supervisor, &directory, entrances, file, &arguments.command).await;
    if let Some(janitor) = supervisor.kill().await {
        janitor.finish(&dir).await?;
    }
    match ended {
        Ok(code) => Ok(code),
        // A command that has not run must not pass for one that has succeeded.
        Err(End::Signal(signal)) if !arguments.command.is_empty() => Ok(code_of_signal(signal as i32)),
        Err(End::Signal(_)) => Ok(ExitCode::SUCCESS),
        Err(End::CallerGone) => {
            Output::JSON.say("the temporary cluster has ended with the process that started it").ok();
            Ok(ExitCode::SUCCESS)
        }
        Err(End::Failed(error)) => Err(error),
    }
}

async fn serve(
    supervisor: &mut Supervisor,
    directory: &ClusterDirectory,
    entrances: Entrances,
    file: Option<ClusterFile>,
    command: &[OsString],
) -> Result<ExitCode, End> {
    let dir = directory.root();
    if let Some(mut file) = file {
        pause_outside_links(&mut file).map_err(anyhow::Error::from)?;
        let target = Target::local(dir.to_owned(), Output::JSON);
        supervisor.watch_until(follow::apply_first(file, dir.join(SECRETS), target)).await??;
    }
    supervisor.open_for_clients().await?;
    let summary = Summary::new(dir, entrances, supervisor.nodes())?;
    let Some((program, words)) = command.split_first() else {
        Output::JSON.print_line(&summary, |_| String::new()).map_err(anyhow::Error::from)?;
        return supervisor.watch_until(std::future::pending()).await;
    };
    let mut child = match isolated(program).args(words).envs(summary.variables()).kill_on_drop(true).spawn() {
        Ok(child) => child,
        Err(error) => {
            writeln!(anstream::stderr(), "error: {} cannot be started: {error}", program.display()).ok();
            // As in a shell.
            return Ok(if error.kind() == ErrorKind::NotFound { 127 } else { 126 }.into());
        }
    };
    supervisor.note_command(child.id());
    let status = match supervisor.watch_until(child.wait()).await {
        Ok(status) => status,
        Err(end) => {
            let signal = if let End::Signal(signal) = end { signal } else { Signal::SIGTERM };
            // A terminal has sent its Ctrl-C to the command too, and a second one would cut its teardown short.
            if !(signal == Signal::SIGINT && std::io::stdin().is_terminal())
                && let Some(pid) = child.id()
            {
                send_signal(pid, signal);
            }
            if !matches!(supervisor.watch_until(timeout(TEARDOWN, child.wait())).await, Ok(Ok(_))) {
                child.kill().await.ok();
            }
            child.wait().await
        }
    };
    supervisor.note_command(None);
    Ok(exit_code(status.context("the command is lost")?))
}

/// The file may be that of a real cluster. Its bridge would take over that cluster's session, and its other links would write test data.
fn pause_outside_links(file: &mut ClusterFile) -> std::io::Result<()> {
    for entry in file.entries.iter_mut().filter(|entry| entry.kind == Kind::Link) {
        let Resource { name, value } = &mut entry.resource;
        if !value["to"].as_str().is_some_and(|url| url.starts_with("local:")) && value.is_object() {
            value["paused"] = true.into();
            Output::JSON.say(&format!(
                "the link {0} is paused, since it leads out of this cluster; quartet link resume {0} starts it",
                escaped(name)
            ))?;
        }
    }
    Ok(())
}

fn exit_code(status: ExitStatus) -> ExitCode {
    match status.code() {
        Some(code) => u8::try_from(code).unwrap_or(u8::MAX).into(),
        None => code_of_signal(status.signal().unwrap_or(0)),
    }
}

fn code_of_signal(signal: i32) -> ExitCode {
    u8::try_from(128 + signal).unwrap_or(u8::MAX).into()
}

/// The address at which programs of this machine reach a socket.
fn reached_at(socket: &TcpListener) -> std::io::Result<SocketAddr> {
    let mut address = socket.local_addr()?;
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => address.set_ip(Ipv6Addr::LOCALHOST.into()),
        IpAddr::V4(_) | IpAddr::V6(_) => {}
    }
    Ok(address)
}

/// Finds a free port, and keeps it by a socket that is bound but does not listen. The system then gives it to nobody else, also while its
/// node is down, and the node can still bind it. macOS allows that only beside a socket on all addresses.
fn reserve_port(reservations: &mut Vec<TcpSocket>) -> std::io::Result<SocketAddr> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::UNSPECIFIED, 0).into())?;
    let port = socket.local_addr()?.port();
    reservations.push(socket);
    Ok(plan::loopback(port))
}

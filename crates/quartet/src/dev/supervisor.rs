//! Starts the nodes, watches them, reports changes, and stops them.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use futures::future::{join_all, select_all};
use nix::sys::signal::Signal;
use quartet_admin::members::{Health, Member};
use quartet_admin::nodes::{GetNode, Node, Role};
use quartet_admin::{Address, Error};
use quartet_chaos::cluster::{STOP_TIMEOUT, ServerProcess, describe_exit, send_signal};
use quartet_configuration::Config;
use quartet_operators::admin::address;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::directory::ClusterDirectory;
use super::view::{ClusterView, NodeView};
use crate::balancer::{Balancer, BalancerCounts};

/// Pause between two checks of the nodes.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Timeout for a node's answer to a status check. The balancer tries unresponsive nodes last.
const ANSWER: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct DevNode {
    /// The node's number, from 1.
    pub(crate) number: u16,
    pub(crate) name: String,
    pub(crate) site: String,
    pub(crate) is_witness: bool,
    /// The node's MQTT address.
    pub(crate) listener: SocketAddr,
    /// The node's address for MQTT over WebSocket, if it has one.
    pub(crate) websocket: Option<SocketAddr>,
    /// The node's gRPC address.
    pub(crate) cluster: SocketAddr,
    /// The node's address for probes and metrics, if it has one.
    pub(crate) http: Option<SocketAddr>,
    /// The file with the node's API tokens, if the node serves the web console.
    pub(crate) tokens: Option<PathBuf>,
    /// The gRPC address, with the certificate to log in with.
    admin_address: Address,
    configuration: PathBuf,
    log: PathBuf,
    directory: ClusterDirectory,
    child: Option<ServerProcess>,
    /// When the node's process exited; `None` until it has, and after the supervisor restarts it.
    down_since: Option<Instant>,
    /// Whether the node has answered since its start.
    answered: bool,
    view: NodeView,
}

impl DevNode {
    /// A node that is not started yet.
    pub(crate) fn new(number: u16, directory: &ClusterDirectory, config: &Config) -> anyhow::Result<Self> {
        let unusable = SocketAddr::from(([127, 0, 0, 1], 0));
        let mut plain = config.listeners.iter().filter(|listener| listener.websocket.is_none());
        let mut framed = config.listeners.iter().filter(|listener| listener.websocket.is_some());
        Ok(Self {
            number,
            name: config.node.name.clone(),
            site: config.node.site.clone(),
            is_witness: config.listeners.is_empty(),
            listener: plain.next().map_or(unusable, |listener| listener.address),
            websocket: framed.next().map(|listener| listener.address),
            cluster: config.cluster.address,
            http: config.http.address,
            tokens: config.http.tokens.clone(),
            admin_address: address::of(config)?,
            configuration: directory.configuration(number),
            log: directory.log(number),
            directory: directory.clone(),
            child: None,
            down_since: None,
            answered: false,
            view: NodeView::Starting,
        })
    }

    fn start(&mut self) -> anyhow::Result<()> {
        let command =
            tokio::process::Command::new(std::env::current_exe().context("the path of this program")?);
        self.child = Some(ServerProcess::start(self.number.into(), command, &self.configuration, &self.log)?);
        self.down_since = None;
        self.answered = false;
        self.view = NodeView::Starting;
        Ok(())
    }

    /// Waits until the node's process exits, and records the exit status. Never returns if the node has no child process.
    async fn exit(&mut self) {
        let Some(child) = &mut self.child else { return std::future::pending().await };
        let status = child.exit().await;
        self.child = None;
        self.down_since = Some(Instant::now());
        let has_failed = status.as_ref().is_ok_and(|status| status.code().is_some_and(|code| code != 0));
        let mut how = status.map_or_else(|error| error.to_string(), describe_exit);
        if has_failed && let Some(line) = self.directory.last_log_line(self.number) {
            how = format!("{how} ({line}); its log is {}", self.log.display());
        }
        self.view = NodeView::Down { how };
    }

    /// Updates the node's state from the result of a status check.
    fn handle_answer(&mut self, answer: &Result<Node, Error>) {
        match answer {
            Ok(status) => {
                self.answered = true;
                let ours = self.child.as_ref().is_some_and(|child| child.pid() == status.process_id);
                self.view = match status.serving {
                    true => NodeView::Serving { by_hand: (!ours).then_some(status.process_id) },
                    false => NodeView::Unready { why: status.not_serving_reason.clone() },
                };
            }
            Err(_) if self.child.is_some() => {
                self.view = if self.answered { NodeView::Silent } else { NodeView::Starting };
            }
            Err(_) => {
                if !matches!(self.view, NodeView::Down { .. }) {
                    self.view = NodeView::Down { how: "the process started by hand is gone".to_owned() };
                    self.down_since = Some(Instant::now());
                }
            }
        }
    }

    fn due(&self, respawn_after: Option<Duration>) -> bool {
        let down = matches!(self.view, NodeView::Down { .. });
        down && respawn_after
            .is_some_and(|after| self.down_since.is_some_and(|since| since.elapsed() >= after))
    }
}

/// All nodes of a local cluster, and their balancers.
pub(crate) struct Supervisor {
    nodes: Vec<DevNode>,
    /// One balancer for MQTT, and one for MQTT over WebSocket.
    balancers: Vec<Arc<Balancer>>,
    respawn_after: Option<Duration>,
    scene: ClusterView,
    started: Instant,
}

/// The results of one round of status checks, in node order.
type Answers = Vec<Result<Node, Error>>;

impl Supervisor {
    pub(crate) fn new(
        nodes: Vec<DevNode>,
        balancers: Vec<Arc<Balancer>>,
        respawn_after: Option<Duration>,
    ) -> anyhow::Result<Self> {
        let mut nodes = nodes;
        for node in &mut nodes {
            node.start()?;
        }
        Ok(Self { nodes, balancers, respawn_after, scene: ClusterView::default(), started: Instant::now() })
    }

    /// Watches the nodes until a signal arrives, then stops them.
    pub(crate) async fn run(mut self) -> anyhow::Result<()> {
        let mut interrupt = signal(SignalKind::interrupt()).context("signals")?;
        let mut terminate = signal(SignalKind::terminate()).context("signals")?;
        let mut hang_up = signal(SignalKind::hangup()).context("signals")?;
        let addresses = Vec::from_iter(self.nodes.iter().map(|node| node.admin_address.clone()));
        let mut ticks = interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = interrupt.recv() => break,
                _ = terminate.recv() => break,
                _ = hang_up.recv() => break,
                () = self.next_exit() => {}
                answers = async { ticks.tick().await; ask_all(&addresses).await } => self.handle_answers(&answers)?,
            }
        }
        tokio::select! {
            done = self.stop() => return done,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        for child in self.nodes.iter().filter_map(|node| node.child.as_ref()) {
            send_signal(child.pid(), Signal::SIGKILL);
        }
        self.print("killed; nothing that was acknowledged is lost")
    }

    /// Waits until a process exits, and takes its node out of the balancers.
    async fn next_exit(&mut self) {
        let ((), index, _) = select_all(self.nodes.iter_mut().map(|node| Box::pin(node.exit()))).await;
        self.balancers.iter().for_each(|balancer| balancer.set_serving(index, false));
    }

    fn handle_answers(&mut self, answers: &Answers) -> anyhow::Result<()> {
        let mut members = Vec::new();
        for (index, (node, answer)) in self.nodes.iter_mut().zip(answers).enumerate() {
            node.handle_answer(answer);
            let serving = matches!(node.view, NodeView::Serving { .. });
            self.balancers.iter().for_each(|balancer| balancer.set_serving(index, serving));
            if node.due(self.respawn_after) {
                node.start()?;
            }
            members.push(Member {
                name: node.name.clone(),
                address: node.admin_address.clone(),
                voter: true,
                status: answer.clone(),
            });
        }
        quartet_admin::members::reconcile(&mut members);
        let scene = ClusterView {
            nodes: self.nodes.iter().map(|node| (node.name.clone(), node.view.clone())).collect(),
            leader: leader(answers),
            health: self.health(&members),
        };
        for line in scene.changes(&self.scene) {
            self.print(&line)?;
        }
        self.scene = scene;
        Ok(())
    }

    /// Returns the cluster's health as one sentence. It is empty until all nodes have served for the first time, to avoid false alarms
    /// during start-up.
    fn health(&self, members: &[Member]) -> String {
        let starting = self.nodes.iter().any(|node| node.view == NodeView::Starting);
        if self.scene.health.is_empty() && (starting || members.iter().any(|member| member.fault().is_some()))
        {
            return String::new();
        }
        Health::of(members).sentence()
    }

    fn print(&self, line: &str) -> anyhow::Result<()> {
        let mut out = anstream::stdout().lock();
        let seconds = self.started.elapsed().as_secs_f32();
        match writeln!(out, "{seconds:8.1} s  {line}").and_then(|()| out.flush()) {
            // Ignore a closed pipe: the nodes must stay supervised even if nobody reads the output.
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
            other => other.map_err(Into::into),
        }
    }

    /// Stops all nodes, including those started by hand: with SIGTERM, and with SIGKILL after `STOP_TIMEOUT`.
    async fn stop(&mut self) -> anyhow::Result<()> {
        let processes = join_all(self.nodes.iter().map(async |node| {
            let child = node.child.as_ref().map(|child| child.pid());
            let status = node.admin_address.ask_within(GetNode {}, ANSWER).await.ok();
            let answers = status.filter(|status| status.name == node.name).map(|status| status.process_id);
            [child, answers.filter(|pid| Some(*pid) != child)]
        }));
        let all: Vec<u32> = processes.await.into_iter().flatten().flatten().filter(|pid| *pid != 0).collect();
        self.print(&format!(
            "stopping {} (Ctrl-C again kills them)",
            quartet_units::words::count(all.len() as u64, "node")
        ))?;
        for pid in &all {
            send_signal(*pid, Signal::SIGTERM);
            // A process that was stopped (SIGSTOP) handles the signal only when it continues.
            send_signal(*pid, Signal::SIGCONT);
        }
        let gone = async {
            while all.iter().any(|pid| send_signal(*pid, None)) {
                // Reap exited children, which would otherwise still exist as zombies. The timeout polls for nodes that were started by
                // hand.
                let _exited = timeout(Duration::from_millis(20), self.next_exit()).await;
            }
        };
        if timeout(STOP_TIMEOUT, gone).await.is_err() {
            for pid in all.iter().filter(|pid| send_signal(**pid, None)) {
                send_signal(*pid, Signal::SIGKILL);
            }
            self.print(&format!(
                "some nodes did not stop within {} s and were killed",
                STOP_TIMEOUT.as_secs()
            ))?;
        }
        let sum = |of: fn(&BalancerCounts) -> &AtomicU64| -> u64 {
            self.balancers.iter().map(|balancer| of(&balancer.counts).load(Ordering::Relaxed)).sum()
        };
        self.print(&format!(
            "stopped; the balancer accepted {}, skipped a dead node {} times, and disconnected {} without a node",
            quartet_units::words::count(sum(|counts| &counts.accepted), "connection"),
            sum(|counts| &counts.skipped),
            sum(|counts| &counts.disconnected),
        ))
    }
}

async fn ask_all(nodes: &[Address]) -> Answers {
    join_all(nodes.iter().map(|node| node.ask_within(GetNode {}, ANSWER))).await
}

/// Returns the name and term of the leader. The highest term wins, because a deposed leader may still claim to lead.
fn leader(answers: &Answers) -> Option<(String, u64)> {
    let leading = answers.iter().flatten().filter(|status| status.role() == Role::Leader);
    leading.max_by_key(|status| status.term).map(|status| (status.name.clone(), status.term))
}

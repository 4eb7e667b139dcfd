//! Starts the nodes, watches them, reports changes, and stops them.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use futures::future::join_all;
use nix::sys::signal::Signal;
use quartet_admin::members::{Health, Member};
use quartet_admin::nodes::{GetNode, Node, Role};
use quartet_admin::{Address, Error};
use quartet_chaos::cluster::send_signal;
use quartet_node::configuration::Config;
use quartet_node::operation::admin::address;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::child::{self, Child, ChildExit};
use super::directory::ClusterDirectory;
use super::view::{ClusterView, NodeView};
use crate::balancer::{Balancer, BalancerCounts};

/// Pause between two checks of the nodes.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How long a node may take to answer. The balancer tries a node last that does not.
const ANSWER: Duration = Duration::from_secs(1);

/// How long nodes may take to stop in order before they are killed. It is longer than the limit that a node has for itself.
const STOP: Duration = Duration::from_secs(20);

/// Limit of ends of processes that wait to be handled. Each node has one process, which ends once between two checks.
const ENDS: usize = 16;

#[derive(Debug)]
pub(crate) struct DevNode {
    /// From 1.
    pub(crate) number: u16,
    pub(crate) name: String,
    /// Its MQTT address.
    pub(crate) listener: SocketAddr,
    /// Its address for MQTT over WebSocket, if it has one.
    pub(crate) websocket: Option<SocketAddr>,
    /// Its gRPC address.
    pub(crate) cluster: SocketAddr,
    /// Its address for probes and metrics, if it has one.
    pub(crate) http: Option<SocketAddr>,
    /// Its file of tokens, if it has a console.
    pub(crate) tokens: Option<PathBuf>,
    /// The gRPC address, with the certificate to log in with.
    admin_address: Address,
    configuration: PathBuf,
    log: PathBuf,
    directory: ClusterDirectory,
    child: Option<Child>,
    /// When its process ended.
    down_since: Option<Instant>,
    /// Whether it has answered since its start.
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

    fn start(&mut self, ended: &mpsc::Sender<ChildExit>) -> anyhow::Result<()> {
        self.child = Some(Child::start(self.number, &self.configuration, &self.log, ended.clone())?);
        self.down_since = None;
        self.answered = false;
        self.view = NodeView::Starting;
        Ok(())
    }

    /// Handles the end of a process.
    fn ended(&mut self, ended: ChildExit) {
        if self.child.as_ref().is_none_or(|child| child.pid != ended.pid) {
            return;
        }
        self.child = None;
        self.down_since = Some(Instant::now());
        let last_log_line =
            self.directory.last_log_line(self.number).filter(|_| ended.how.starts_with("exit code"));
        let how = match last_log_line {
            Some(words) => format!("{} ({words}); its log is {}", ended.how, self.log.display()),
            None => ended.how,
        };
        self.view = NodeView::Down { how };
    }

    /// Handles the answer of the node to a check, or its absence.
    fn handle_answer(&mut self, answer: &Result<Node, Error>) {
        match answer {
            Ok(status) => {
                self.answered = true;
                let ours = self.child.as_ref().is_some_and(|child| child.pid == status.process_id);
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
    /// One for MQTT, and one for MQTT over WebSocket.
    balancers: Vec<Arc<Balancer>>,
    respawn_after: Option<Duration>,
    ended: (mpsc::Sender<ChildExit>, mpsc::Receiver<ChildExit>),
    scene: ClusterView,
    started: Instant,
}

/// The answers of the nodes to one check, in their order.
type Answers = Vec<Result<Node, Error>>;

impl Supervisor {
    pub(crate) fn new(
        nodes: Vec<DevNode>,
        balancers: Vec<Arc<Balancer>>,
        respawn_after: Option<Duration>,
    ) -> anyhow::Result<Self> {
        let ended = mpsc::channel(ENDS);
        let mut nodes = nodes;
        for node in &mut nodes {
            node.start(&ended.0)?;
        }
        Ok(Self {
            nodes,
            balancers,
            respawn_after,
            ended,
            scene: ClusterView::default(),
            started: Instant::now(),
        })
    }

    /// Watches the nodes until a signal arrives, then stops them.
    pub(crate) async fn run(mut self) -> anyhow::Result<()> {
        let mut interrupt = signal(SignalKind::interrupt()).context("signals")?;
        let mut terminate = signal(SignalKind::terminate()).context("signals")?;
        let mut hang_up = signal(SignalKind::hangup()).context("signals")?;
        let mut ticks = interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = interrupt.recv() => break,
                _ = terminate.recv() => break,
                _ = hang_up.recv() => break,
                Some(ended) = self.ended.1.recv() => self.child_ended(ended),
                answers = async { ticks.tick().await; ask_all(&self.nodes).await } => self.handle_answers(&answers)?,
            }
        }
        tokio::select! {
            done = self.stop() => return done,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        for child in self.nodes.iter().filter_map(|node| node.child.as_ref()) {
            send_signal(child.pid, Signal::SIGKILL);
        }
        self.print("killed; nothing that was acknowledged is lost")
    }

    fn child_ended(&mut self, ended: ChildExit) {
        if let Some(index) = self.nodes.iter().position(|node| node.number == ended.number) {
            self.balancers.iter().for_each(|balancer| balancer.set_serving(index, false));
            self.nodes[index].ended(ended);
        }
    }

    fn handle_answers(&mut self, answers: &Answers) -> anyhow::Result<()> {
        let mut members = Vec::new();
        for (index, (node, answer)) in self.nodes.iter_mut().zip(answers).enumerate() {
            node.handle_answer(answer);
            let serving = matches!(node.view, NodeView::Serving { .. });
            self.balancers.iter().for_each(|balancer| balancer.set_serving(index, serving));
            if node.due(self.respawn_after) {
                node.start(&self.ended.0)?;
            }
            members.push(Member {
                name: node.name.clone(),
                address: node.admin_address.clone(),
                voter: true,
                status: answer.clone(),
            });
        }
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

    /// The health in one sentence. It is empty until all nodes have served for the first time, since it would only alarm people before.
    fn health(&self, members: &[Member]) -> String {
        let starting = self.nodes.iter().any(|node| node.view == NodeView::Starting);
        if self.scene.health.is_empty() && (starting || !members.iter().all(Member::serving)) {
            return String::new();
        }
        Health::of(members).sentence()
    }

    fn print(&self, line: &str) -> anyhow::Result<()> {
        let mut out = anstream::stdout().lock();
        let seconds = self.started.elapsed().as_secs_f32();
        match writeln!(out, "{seconds:8.1} s  {line}").and_then(|()| out.flush()) {
            // The nodes need their supervisor even if nobody reads its output.
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
            other => other.map_err(Into::into),
        }
    }

    /// Stops all nodes of this cluster, also those started by hand: in order, or by force if that takes too long.
    async fn stop(&mut self) -> anyhow::Result<()> {
        let processes = join_all(self.nodes.iter().map(async |node| {
            let child = node.child.as_ref().map(|child| child.pid);
            let status = node.admin_address.ask_within(GetNode {}, ANSWER).await.ok();
            let answers = status.filter(|status| status.name == node.name).map(|status| status.process_id);
            [child, answers.filter(|pid| Some(*pid) != child)]
        }));
        let all: Vec<u32> = processes.await.into_iter().flatten().flatten().filter(|pid| *pid != 0).collect();
        self.print(&format!(
            "stopping {} (Ctrl-C again kills them)",
            quartet_node::words::count(all.len() as u64, "node")
        ))?;
        for pid in &all {
            send_signal(*pid, Signal::SIGTERM);
            // A process that was stopped (SIGSTOP) handles the signal only when it continues.
            send_signal(*pid, Signal::SIGCONT);
        }
        let gone = async {
            while all.iter().any(|pid| child::exists(*pid)) {
                // An ended process exists until its parent has read its exit code. The task that waits for it does so.
                while let Ok(ended) = self.ended.1.try_recv() {
                    self.child_ended(ended);
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        if timeout(STOP, gone).await.is_err() {
            for pid in all.iter().filter(|pid| child::exists(**pid)) {
                send_signal(*pid, Signal::SIGKILL);
            }
            self.print(&format!("some nodes did not stop within {} s and were killed", STOP.as_secs()))?;
        }
        let sum = |of: fn(&BalancerCounts) -> &AtomicU64| -> u64 {
            self.balancers.iter().map(|balancer| of(&balancer.counts).load(Ordering::Relaxed)).sum()
        };
        self.print(&format!(
            "stopped; the balancer accepted {}, skipped a dead node {} times, and disconnected {} without a node",
            quartet_node::words::count(sum(|counts| &counts.accepted), "connection"),
            sum(|counts| &counts.skipped),
            sum(|counts| &counts.disconnected),
        ))
    }
}

async fn ask_all(nodes: &[DevNode]) -> Answers {
    join_all(nodes.iter().map(async |node| node.admin_address.ask_within(GetNode {}, ANSWER).await)).await
}

/// The leader of the highest term. A former leader may not know of its successor yet.
fn leader(answers: &Answers) -> Option<(String, u64)> {
    let leading = answers.iter().flatten().filter(|status| status.role() == Role::Leader);
    leading.max_by_key(|status| status.term).map(|status| (status.name.clone(), status.term))
}

//! Starts the nodes, watches them, reports changes, and stops them.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow};
use futures::future::{join_all, select_all};
use nix::sys::signal::Signal;
use nix::unistd::{Pid, getppid};
use quartet_admin::members::{Health, Member};
use quartet_admin::nodes::{GetNode, HELD_BY_DEV, Node, Role};
use quartet_admin::{Address, Error};
use quartet_chaos::cluster::{STOP_TIMEOUT, send_signal};
use tokio::signal::unix::{self, SignalKind};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::janitor::Janitor;
use super::node::{ANSWER, DevNode, FirstStart};
use super::view::{ClusterView, NodeView};
use crate::balancer::{Balancer, BalancerCounts};
use crate::commands::output::Output;

/// Pause between two checks of the nodes.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The pause while the caller waits for the cluster, which is usually ready within `PROMPT_TIME`.
const PROMPT_INTERVAL: Duration = Duration::from_millis(10);
const PROMPT_TIME: Duration = Duration::from_secs(3);

/// A temporary cluster fails if no node serves operators within this time, or if not all serve clients within this time after that.
const LONGEST_START: Duration = Duration::from_secs(60);

/// Why the cluster has to end.
pub(crate) enum End {
    Signal(Signal),
    /// The process that has started a temporary cluster has ended.
    CallerGone,
    Failed(anyhow::Error),
}

impl From<anyhow::Error> for End {
    fn from(error: anyhow::Error) -> Self {
        Self::Failed(error)
    }
}

/// The signals that end the command.
struct Signals([(Signal, unix::Signal); 3]);

impl Signals {
    fn listen() -> std::io::Result<Self> {
        let listen =
            |signal: Signal| unix::signal(SignalKind::from_raw(signal as i32)).map(|stream| (signal, stream));
        Ok(Self([listen(Signal::SIGINT)?, listen(Signal::SIGTERM)?, listen(Signal::SIGHUP)?]))
    }

    async fn next(&mut self) -> Signal {
        let (_, place, _) = select_all(self.0.iter_mut().map(|(_, stream)| Box::pin(stream.recv()))).await;
        self.0[place].0
    }
}

/// All nodes of a local cluster, and their balancers.
pub(crate) struct Supervisor {
    nodes: Vec<DevNode>,
    /// One balancer for MQTT, and one for MQTT over WebSocket.
    balancers: Vec<Arc<Balancer>>,
    respawn_after: Option<Duration>,
    holds_clients: bool,
    output: Output,
    /// Only a temporary cluster has one. Such a cluster also ends with its caller, and if it does not start.
    janitor: Option<Janitor>,
    /// The parent process, while the cluster ends with it.
    caller: Option<Pid>,
    signals: Signals,
    scene: ClusterView,
    /// Whether all nodes have served once.
    is_ready: watch::Sender<bool>,
    started: Instant,
    /// When the last step of the start began.
    waits_since: Instant,
}

/// The results of one round of status checks, in node order.
type Answers = Vec<Result<Node, Error>>;

impl Supervisor {
    pub(crate) fn start(
        nodes: Vec<DevNode>,
        balancers: Vec<Arc<Balancer>>,
        respawn_after: Option<Duration>,
        first: FirstStart,
        output: Output,
        janitor: Option<Janitor>,
    ) -> anyhow::Result<Self> {
        let mut supervisor = Self {
            nodes,
            balancers,
            respawn_after,
            holds_clients: first.holds_clients,
            output,
            caller: janitor.is_some().then(getppid),
            janitor,
            signals: Signals::listen().context("signals")?,
            scene: ClusterView::default(),
            is_ready: watch::Sender::new(false),
            started: Instant::now(),
            waits_since: Instant::now(),
        };
        for place in 0..supervisor.nodes.len() {
            supervisor.nodes[place].start(first)?;
            supervisor.note_processes();
        }
        Ok(supervisor)
    }

    pub(crate) fn nodes(&self) -> &[DevNode] {
        &self.nodes
    }

    /// Watches the nodes until `work` is done.
    pub(crate) async fn watch_until<T>(&mut self, work: impl Future<Output = T>) -> Result<T, End> {
        let addresses = Vec::from_iter(self.nodes.iter().map(|node| node.admin_address.clone()));
        let mut work = pin!(work);
        loop {
            let is_awaited = !*self.is_ready.borrow() && self.waits_since.elapsed() < PROMPT_TIME;
            let pause = if is_awaited { PROMPT_INTERVAL } else { CHECK_INTERVAL };
            tokio::select! {
                biased;
                signal = self.signals.next() => return Err(End::Signal(signal)),
                done = &mut work => return Ok(done),
                place = next_exit(&mut self.nodes) => self.handle_exit(place),
                answers = async { sleep(pause).await; ask_all(&addresses).await } => self.handle_answers(&answers)?,
            }
            if self.caller.take_if(|caller| *caller != getppid()).is_some() {
                return Err(End::CallerGone);
            }
            if self.janitor.is_some() && !*self.is_ready.borrow() {
                self.check_start()?;
            }
        }
    }

    /// Fails if a node has ended before the cluster was ready, or if the start takes too long.
    fn check_start(&self) -> anyhow::Result<()> {
        for node in &self.nodes {
            let why = match &node.view {
                NodeView::Down { how } => how.split("; its log is").next().unwrap_or(how),
                NodeView::Serving { .. } => continue,
                NodeView::Unready { why } if why == HELD_BY_DEV => continue,
                _ if self.waits_since.elapsed() < LONGEST_START => continue,
                NodeView::Unready { why } => why,
                NodeView::Starting | NodeView::Silent => "it does not answer",
            };
            return Err(anyhow!("the cluster has not started, because of {}: {why}", node.name));
        }
        Ok(())
    }

    /// Lets clients in if the nodes hold them back, and waits until all nodes serve.
    pub(crate) async fn open_for_clients(&mut self) -> Result<(), End> {
        if std::mem::take(&mut self.holds_clients) {
            for child in self.nodes.iter_mut().filter_map(|node| node.child.as_mut()) {
                child.release_clients().await;
            }
        }
        self.waits_since = Instant::now();
        let mut is_ready = self.is_ready.subscribe();
        self.watch_until(is_ready.wait_for(|is_ready| *is_ready)).await.map(drop)
    }

    /// Tells the janitor of a further process to end, or that it has ended.
    pub(crate) fn note_command(&mut self, pid: Option<u32>) {
        if let Some(janitor) = &mut self.janitor {
            janitor.note_command(pid);
        }
    }

    fn note_processes(&mut self) {
        if let Some(janitor) = &mut self.janitor {
            janitor.note_nodes(self.nodes.iter().filter_map(DevNode::pid).collect());
        }
    }

    /// Takes a node whose process has ended out of the balancers.
    fn handle_exit(&mut self, place: usize) {
        self.balancers.iter().for_each(|balancer| balancer.set_serving(place, false));
        self.note_processes();
    }

    fn handle_answers(&mut self, answers: &Answers) -> anyhow::Result<()> {
        let mut has_respawned = false;
        let mut members = Vec::new();
        for (index, (node, answer)) in self.nodes.iter_mut().zip(answers).enumerate() {
            node.handle_answer(answer);
            let serving = matches!(node.view, NodeView::Serving { .. });
            self.balancers.iter().for_each(|balancer| balancer.set_serving(index, serving));
            if node.due(self.respawn_after) {
                node.start(FirstStart { is_new: false, holds_clients: self.holds_clients })?;
                has_respawned = true;
            }
            members.push(Member {
                name: node.name.clone(),
                address: node.admin_address.clone(),
                voter: true,
                status: answer.clone(),
            });
        }
        if has_respawned {
            self.note_processes();
        }
        quartet_admin::members::reconcile(&mut members);
        let scene = ClusterView {
            nodes: self.nodes.iter().map(|node| (node.name.clone(), node.view.clone())).collect(),
            leader: leader(answers),
            health: self.health(&members),
        };
        // A test's output needs no word of an ordinary start.
        if self.janitor.is_none() || *self.is_ready.borrow() {
            for line in scene.changes(&self.scene) {
                self.print(&line)?;
            }
        }
        if !scene.health.is_empty() {
            self.is_ready.send_replace(true);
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
        let seconds = self.started.elapsed().as_secs_f32();
        match self.output.say(&format!("{seconds:8.1} s  {line}")) {
            // Ignore a closed pipe: the nodes must stay supervised even if nobody reads the output.
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
            other => other.map_err(Into::into),
        }
    }

    /// Kills the nodes that the supervisor has started, and returns the janitor, which does the rest.
    pub(crate) async fn kill(mut self) -> Option<Janitor> {
        for pid in self.nodes.iter().filter_map(DevNode::pid) {
            send_signal(pid, Signal::SIGKILL);
        }
        while self.nodes.iter().any(|node| node.pid().is_some()) {
            let place = next_exit(&mut self.nodes).await;
            self.handle_exit(place);
        }
        self.janitor
    }

    /// Stops all nodes, including those started by hand: with SIGTERM, and with SIGKILL after `STOP_TIMEOUT` or at a further signal.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        let mut all = Vec::from_iter(self.nodes.iter().filter_map(DevNode::pid));
        let without_child = self.nodes.iter().filter(|node| node.pid().is_none());
        all.extend(join_all(without_child.map(DevNode::ask_for_pid)).await.into_iter().flatten());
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
                let _exited = timeout(Duration::from_millis(20), next_exit(&mut self.nodes)).await;
            }
        };
        let failure = tokio::select! {
            ended = timeout(STOP_TIMEOUT, gone) => {
                ended.err().map(|_| format!("some nodes did not stop within {} s and were killed", STOP_TIMEOUT.as_secs()))
            }
            _ = self.signals.next() => Some("killed; nothing that was acknowledged is lost".to_owned()),
        };
        if let Some(failure) = failure {
            for pid in all.iter().filter(|pid| send_signal(**pid, None)) {
                send_signal(*pid, Signal::SIGKILL);
            }
            return self.print(&failure);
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

/// Waits until a process exits, and returns the place of its node.
async fn next_exit(nodes: &mut [DevNode]) -> usize {
    let ((), place, _) = select_all(nodes.iter_mut().map(|node| Box::pin(node.exit()))).await;
    place
}

async fn ask_all(nodes: &[Address]) -> Answers {
    join_all(nodes.iter().map(|node| node.ask_within(GetNode {}, ANSWER))).await
}

/// Returns the name and term of the leader. The highest term wins, because a deposed leader may still claim to lead.
fn leader(answers: &Answers) -> Option<(String, u64)> {
    let leading = answers.iter().flatten().filter(|status| status.role() == Role::Leader);
    leading.max_by_key(|status| status.term).map(|status| (status.name.clone(), status.term))
}

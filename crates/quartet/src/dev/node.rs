//! One node of a local cluster: its addresses, its process, and what is known of its state.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use quartet_admin::nodes::{GetNode, Node};
use quartet_admin::{Address, Error};
use quartet_chaos::cluster::{ServerProcess, describe_exit};
use quartet_configuration::{Config, Overrides};
use quartet_operators::admin::address;
use tokio::process::Command;
use tokio::time::Instant;

use super::directory::ClusterDirectory;
use super::janitor::is_temporary;
use super::view::NodeView;

/// Timeout for a node's answer to a status check. The balancer tries unresponsive nodes last.
pub(crate) const ANSWER: Duration = Duration::from_secs(1);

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
    pub(crate) admin_address: Address,
    configuration: PathBuf,
    log: PathBuf,
    directory: ClusterDirectory,
    pub(crate) child: Option<ServerProcess>,
    /// When the node's process exited; `None` until it has, and after the supervisor restarts it.
    down_since: Option<Instant>,
    /// Whether the node has answered since its start.
    answered: bool,
    pub(crate) view: NodeView,
}

impl DevNode {
    /// The first `count` nodes of a directory, none of them started yet.
    pub(crate) fn all_of(directory: &ClusterDirectory, count: u16) -> anyhow::Result<Vec<Self>> {
        let mut nodes = Vec::new();
        for number in 1..=count {
            // The same overrides as the node gets in `start`.
            let overrides = if is_temporary(directory.root()) {
                Overrides::default()
            } else {
                Overrides::of_process(&[])
            };
            let config = Config::load(&directory.configuration(number), overrides)?;
            nodes.push(Self::new(number, directory, &config)?);
        }
        Ok(nodes)
    }

    fn new(number: u16, directory: &ClusterDirectory, config: &Config) -> anyhow::Result<Self> {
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

    /// The process that the supervisor has started, while it runs.
    pub(crate) fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(ServerProcess::pid)
    }

    /// The process that answers as this node, whoever has started it.
    pub(crate) async fn ask_for_pid(&self) -> Option<u32> {
        let status = self.admin_address.ask_within(GetNode {}, ANSWER).await.ok()?;
        (status.name == self.name && status.process_id != 0).then_some(status.process_id)
    }

    /// The token that `quartet dev` has generated, and never any other.
    pub(crate) fn token(&self) -> Option<String> {
        let tokens = std::fs::read_to_string(self.tokens.as_ref()?).ok()?;
        tokens
            .lines()
            .find_map(|line| line.strip_prefix("dev ")?.split_whitespace().next())
            .map(str::to_owned)
    }

    pub(crate) fn start(&mut self, how: FirstStart) -> anyhow::Result<()> {
        let mut flags = Vec::new();
        if how.is_new {
            flags.push("--new-cluster");
        }
        if how.holds_clients {
            flags.push("--hold-clients");
        }
        let program = std::env::current_exe().context("the path of this program")?;
        let command =
            if is_temporary(self.directory.root()) { isolated(program) } else { Command::new(program) };
        self.child =
            Some(ServerProcess::start(self.number.into(), command, &flags, &self.configuration, &self.log)?);
        self.down_since = None;
        self.answered = false;
        self.view = NodeView::Starting;
        Ok(())
    }

    /// Waits until the node's process exits, and records the exit status. Never returns if the node has no child process.
    pub(crate) async fn exit(&mut self) {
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
    pub(crate) fn handle_answer(&mut self, answer: &Result<Node, Error>) {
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

    pub(crate) fn due(&self, respawn_after: Option<Duration>) -> bool {
        let down = matches!(self.view, NodeView::Down { .. });
        down && respawn_after
            .is_some_and(|after| self.down_since.is_some_and(|since| since.elapsed() >= after))
    }
}

/// What is special about the first start of the nodes.
#[derive(Clone, Copy)]
pub(crate) struct FirstStart {
    /// This command has just made their directories.
    pub(crate) is_new: bool,
    /// They serve no client until the supervisor releases them.
    pub(crate) holds_clients: bool,
}

/// A command without the variables that lead to the files or keys of another cluster.
pub(super) fn isolated(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    let logins = ["QUARTET_SHARED_KEY", "QUARTET_CERTIFICATE", "QUARTET_KEY", "QUARTET_AUTHORITY"];
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("QUARTET__") || logins.contains(&name)) {
            command.env_remove(name);
        }
    }
    command
}

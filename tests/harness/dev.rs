//! Starts and controls `quartet dev`, a local cluster behind a load balancer, for tests.

use std::fs::OpenOptions;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, Result, ensure};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::story::keep_log_tail;
use crate::{Finished, PortBlock, SOON, eventually, quartet, quartet_binary, until};

/// A `quartet dev` cluster under test. Its processes are killed when this value is dropped.
#[derive(Debug)]
pub struct Dev {
    directory: PathBuf,
    ports: PortBlock,
    log: PathBuf,
    child: Option<Child>,
    nodes: usize,
    more: Vec<String>,
    environment: Vec<(String, String)>,
}

impl Dev {
    /// Prepares a cluster of three in `directory` without starting it.
    ///
    /// # Errors
    ///
    /// No ports are free.
    pub fn prepare(directory: &Path, more: &[&str]) -> Result<Self> {
        let more = more.iter().map(|argument| (*argument).to_owned()).collect();
        let log = directory.with_extension("dev-log");
        Ok(Self {
            directory: directory.to_owned(),
            ports: PortBlock::take()?,
            log,
            child: None,
            nodes: 3,
            more,
            environment: Vec::new(),
        })
    }

    /// Sets a variable of the environment of its nodes, from the next start on.
    pub fn set(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Starts `quartet dev`, and waits with `quartet cluster wait` until the cluster serves.
    ///
    /// # Errors
    ///
    /// Fails if the cluster does not serve in time.
    pub async fn start(&mut self) -> Result<()> {
        self.spawn()?;
        self.serves().await
    }

    /// Starts `quartet dev` without waiting for the cluster to serve.
    ///
    /// # Errors
    ///
    /// Fails if `quartet dev` is already running.
    pub fn spawn(&mut self) -> Result<()> {
        ensure!(self.child.is_none(), "quartet dev runs already");
        let log = OpenOptions::new().create(true).append(true).open(&self.log)?;
        let child = Command::new(quartet_binary()?)
            .args([
                "dev",
                "--nodes",
                &self.nodes.to_string(),
                "--port",
                &self.ports.first().to_string(),
                "--dir",
            ])
            .arg(&self.directory)
            .args(&self.more)
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .context("starting quartet dev")?;
        self.child = Some(child);
        Ok(())
    }

    /// Waits with `quartet cluster wait` until every node serves.
    ///
    /// # Errors
    ///
    /// Fails if the nodes do not all serve within 80 seconds.
    pub async fn serves(&self) -> Result<()> {
        self.run(&["cluster", "wait", "--timeout", "80s"]).await?.expect_code(0).map(drop)
    }

    /// Runs `quartet` with the arguments `words` against this cluster.
    ///
    /// # Errors
    ///
    /// The command cannot be run.
    pub async fn run(&self, words: &[&str]) -> Result<Finished> {
        quartet([words, &["--dir", &self.directory.to_string_lossy()]].concat()).await
    }

    /// The node, counted from 1, that holds a client's connection.
    ///
    /// # Errors
    ///
    /// Fails if the client is not connected.
    pub async fn node_of(&self, client_id: &str) -> Result<u16> {
        let shown = self.run(&["session", "show", client_id, "--json"]).await?.expect_code(0)?.json()?;
        let name = shown["connection"]["node"].as_str().with_context(|| format!("not connected: {shown}"))?;
        let number = name.strip_prefix("node-").and_then(|number| number.parse().ok());
        number.with_context(|| format!("a node of quartet dev is called {name}"))
    }

    /// Waits until a client's session has this subscription.
    ///
    /// # Errors
    ///
    /// Fails if the subscription does not appear in time.
    pub async fn until_subscribed(&self, client_id: &str, filter: &str) -> Result<()> {
        until(&format!("{client_id} has subscribed to {filter}"), || async {
            Ok(self.run(&["session", "show", client_id]).await?.stdout.contains(filter))
        })
        .await
    }

    /// The balancer's address.
    pub fn address(&self) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), self.ports.first())
    }

    /// The balancer's address for MQTT over WebSocket.
    pub fn websocket_address(&self) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), self.ports.first() + 6200)
    }

    /// The balancer's WebSocket address for browsers.
    pub fn websocket_url(&self) -> String {
        format!("ws://{}/mqtt", self.websocket_address())
    }

    /// The direct MQTT address of a node, bypassing the balancer. Nodes are counted from 1, as on the command line.
    pub fn node_address(&self, node: u16) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), self.ports.first() + node)
    }

    /// A node's directory, counted from 1.
    pub fn node_directory(&self, node: u16) -> PathBuf {
        self.directory.join(format!("node-{node}"))
    }

    /// The number in a node's pid file.
    ///
    /// # Errors
    ///
    /// Fails if the pid file is missing or does not contain a number.
    pub fn node_pid(&self, node: u16) -> Result<i32> {
        let path = self.node_directory(node).join("pid");
        let text = std::fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
        text.trim().parse().with_context(|| format!("`{text}` in {}", path.display()))
    }

    /// `kill -9` of a node by its pid file, and waits until it is gone.
    ///
    /// # Errors
    ///
    /// There is no such process.
    pub async fn kill_node(&self, node: u16) -> Result<()> {
        let pid = self.node_pid(node)?;
        kill(Pid::from_raw(pid), Signal::SIGKILL)
            .with_context(|| format!("killing node {node}, process {pid}"))?;
        until("the killed node is gone", || async { Ok(gone(pid)) }).await
    }

    /// Simulates Ctrl-C by sending SIGINT to the `quartet dev` process only, and waits for it to exit.
    ///
    /// # Errors
    ///
    /// Fails if `quartet dev` does not exit in time.
    pub async fn interrupt(&mut self) -> Result<ExitStatus> {
        let child = self.child.as_mut().context("quartet dev does not run")?;
        kill(Pid::from_raw(i32::try_from(child.id())?), Signal::SIGINT)?;
        let child = std::sync::Mutex::new(child);
        let status = eventually("quartet dev ends on Ctrl-C", SOON, || async {
            let mut child = child.lock().map_err(|_| anyhow::anyhow!("a panic while waiting"))?;
            Ok(child.try_wait()?)
        })
        .await?;
        self.child = None;
        Ok(status)
    }

    /// Whether a process is a node of this cluster: the number in an old pid file may belong to another process now.
    fn runs(&self, pid: i32) -> bool {
        let command = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&command).contains(&*self.directory.to_string_lossy())
    }

    /// Everything that `quartet dev` has written to stdout and stderr.
    ///
    /// # Errors
    ///
    /// The file cannot be read.
    pub fn output(&self) -> Result<String> {
        Ok(String::from_utf8_lossy(&std::fs::read(&self.log)?).into_owned())
    }

    /// The cluster's directory, as passed to `--dir`.
    pub fn directory(&self) -> &Path {
        &self.directory
    }
}

/// Whether a process has exited. A zombie counts as exited.
fn gone(pid: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit(')').next().unwrap_or_default().trim_start().chars().next();
    kill(Pid::from_raw(pid), None) == Err(Errno::ESRCH) || state == Some('Z')
}

impl Drop for Dev {
    fn drop(&mut self) {
        keep_log_tail(format!("--- quartet dev said ---\n{}", self.output().unwrap_or_default()));
        let pids: Vec<i32> =
            (1..=3).filter_map(|node| self.node_pid(node).ok()).filter(|pid| self.runs(*pid)).collect();
        if let Some(mut child) = self.child.take() {
            // A test that fails half-way leaves nodes behind unless each is stopped here.
            drop(child.kill());
            drop(child.wait());
            for pid in pids {
                kill(Pid::from_raw(pid), Signal::SIGKILL).ok();
            }
        }
        drop(std::fs::remove_file(&self.log));
    }
}

//! A cluster of real `quartet server` processes on one loopback address.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::process_size::descriptors;
use crate::story::{keep_fault, keep_log_tail};
use crate::{
    Certificates, Client, Connect, Finished, Loopback, NodeProcess, SOON, Version, eventually, http, quartet,
    until,
};

/// The error context for a failure at startup. It makes clear that the failure came before any client traffic, so no message was lost.
const NOT_STARTED: &str = "the cluster did not start";

/// Options for a test cluster. The default is three nodes that admit anonymous clients.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// How many nodes form the cluster.
    pub nodes: usize,
    /// How many further nodes are prepared to be added. They are not started.
    pub joining: usize,
    /// User name and password of the harness; without them everybody may connect as anonymous.
    pub login: Option<(String, String)>,
    /// TOML lines at the end of each node's configuration.
    pub toml: String,
    /// Environment of each node.
    pub environment: Vec<(String, String)>,
    /// Whether nodes and commands use certificates.
    pub certificates: bool,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        let (toml, environment) = (String::new(), Vec::new());
        Self { nodes: 3, joining: 0, login: None, toml, environment, certificates: false }
    }
}

impl ClusterOptions {
    /// Options with long failure timeouts, for tests in which no node stays down. By default a node disconnects its clients after five
    /// seconds without a leader, and a busy disk can stall all nodes for that long.
    ///
    /// A client that does not read is given as long as a whole test may take. A subscriber of `#` gets the large messages of the tests
    /// beside it, and on a busy machine its own test may not come to read for longer than the default `write_timeout`.
    pub fn patient() -> Self {
        Self {
            toml: "no_leader_after = \"30s\"\nnode_down_after = \"60s\"".to_owned(),
            environment: vec![(
                "QUARTET__LIMITS__WRITE_TIMEOUT".to_owned(),
                format!("{}s", crate::LIMIT.as_secs()),
            )],
            ..Self::default()
        }
    }

    /// Options for nodes with so many threads for their peers, however many cores this machine has.
    pub fn with_peer_threads(threads: u16) -> Self {
        Self {
            environment: vec![("QUARTET__NODE__PEER_THREADS".to_owned(), threads.to_string())],
            ..Self::default()
        }
    }
}

/// One node in `quartet cluster status --json`.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The node's name in the configuration.
    pub name: String,
    /// The node's role, such as `leader` or `follower`.
    pub role: String,
    /// The node's complete JSON object in the status.
    pub all: Value,
}

/// A test cluster of `quartet server` processes, which are killed when this value is dropped.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<NodeProcess>,
    directory: TempDir,
    loopback: Loopback,
    login: Option<(String, String)>,
    certificates: Option<Certificates>,
}

/// The operator whose certificate the commands use.
const OPERATOR: &str = "tester";

/// The cluster shared by tests that do not disrupt it. It runs as long as any of those tests holds it.
static SHARED: Mutex<Weak<Cluster>> = Mutex::new(Weak::new());

impl Cluster {
    /// Starts three nodes with the default options, and waits until they accept clients.
    ///
    /// # Errors
    ///
    /// Fails if the nodes do not accept clients in time.
    pub async fn start() -> Result<Self> {
        Self::start_with(ClusterOptions::default()).await
    }

    /// Starts a cluster with these options, and waits until it accepts clients.
    ///
    /// # Errors
    ///
    /// Fails if the cluster does not accept clients in time.
    pub async fn start_with(options: ClusterOptions) -> Result<Self> {
        let mut cluster = Self::prepare(&options)?;
        for node in &mut cluster.nodes[..options.nodes] {
            node.start()?;
        }
        cluster.serves().await.context(NOT_STARTED)?;
        Ok(cluster)
    }

    /// A cluster with its configuration written and no node started.
    ///
    /// # Errors
    ///
    /// No address is free, or files cannot be written.
    pub fn prepare(options: &ClusterOptions) -> Result<Self> {
        let loopback = Loopback::take()?;
        let directory = tempfile::Builder::new().prefix("quartet-test-").tempdir()?;
        let certificates = options.certificates.then(|| Certificates::begin(&directory.path().join("certs")));
        let certificates = certificates.transpose()?;
        if let Some(certificates) = &certificates {
            certificates.cert(&["operator", OPERATOR])?;
        }
        let login = options.login.clone();
        let mut cluster = Self { nodes: Vec::new(), directory, loopback, login, certificates };
        for node in 0..options.nodes + options.joining {
            let own = cluster.node_directory(node);
            std::fs::create_dir_all(&own)?;
            let config = own.join("quartet.toml");
            std::fs::write(&config, cluster.config(node, options)?)?;
            let log = own.join("log");
            cluster.nodes.push(NodeProcess::new(&name(node), config, log, options.environment.clone()));
        }
        Ok(cluster)
    }

    fn config(&self, node: usize, options: &ClusterOptions) -> Result<String> {
        let seeds: Vec<String> = (0..options.nodes)
            .map(|seed| format!("\"{}={}\"", name(seed), self.peer_address(seed)))
            .collect();
        let mut toml = String::new();
        writeln!(toml, "[node]\nname = \"{}\"", name(node))?;
        writeln!(toml, "data_dir = \"{}\"", self.data_directory(node).display())?;
        for address in [self.address(node), self.websocket_address(node)] {
            let anonymous = if options.login.is_none() { "allow" } else { "deny" };
            writeln!(toml, "[[listener]]\naddress = \"{address}\"\nanonymous = \"{anonymous}\"")?;
        }
        writeln!(toml, "protocol = \"websocket\"")?;
        writeln!(toml, "[http]\naddress = \"{}\"", self.http_address(node))?;
        writeln!(toml, "[cluster]\naddress = \"{}\"", self.peer_address(node))?;
        if node < options.nodes {
            writeln!(toml, "seeds = [{}]", seeds.join(", "))?;
        } else {
            writeln!(toml, "join = true")?;
        }
        if let Some(certificates) = &self.certificates {
            certificates.cert(&["node", &name(node)])?;
            writeln!(toml, "{}", certificates.toml(&name(node)))?;
        }
        writeln!(toml, "{}", options.toml)?;
        Ok(toml)
    }

    /// Returns a cluster that concurrently running tests share. Only for tests that do not disrupt it.
    ///
    /// # Errors
    ///
    /// Fails if the cluster does not accept clients in time.
    pub async fn shared() -> Result<Arc<Self>> {
        let started = {
            let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
            match shared.upgrade() {
                Some(cluster) => cluster,
                None => {
                    let mut cluster = Self::prepare(&ClusterOptions::default())?;
                    cluster.nodes.iter_mut().try_for_each(NodeProcess::start)?;
                    let cluster = Arc::new(cluster);
                    *shared = Arc::downgrade(&cluster);
                    cluster
                }
            }
        };
        started.serves().await.context(NOT_STARTED)?;
        Ok(started)
    }

    /// A node's name.
    pub fn name(node: usize) -> String {
        name(node)
    }

    /// The CA of a cluster with certificates.
    ///
    /// # Errors
    ///
    /// The cluster has no certificates.
    pub fn certificates(&self) -> Result<&Certificates> {
        self.certificates.as_ref().context("a cluster without certificates")
    }

    /// Runs `quartet` with the arguments `words` against a node, using the operator's certificate if the cluster has certificates.
    ///
    /// # Errors
    ///
    /// The command cannot be run.
    pub async fn run(&self, node: usize, words: &[&str]) -> Result<Finished> {
        let mut words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
        words.extend(["--address".to_owned(), self.peer_address(node).to_string()]);
        words.extend(self.certificates.iter().flat_map(|certificates| certificates.flags(OPERATOR)));
        quartet(words).await
    }

    /// Runs `quartet cluster …` through the first running node.
    ///
    /// # Errors
    ///
    /// No node runs, or the command cannot be run.
    pub async fn command(&self, words: &[&str]) -> Result<Finished> {
        self.run(self.first_running()?, &[&["cluster"], words].concat()).await
    }

    /// Starts a joining node and adds it, as an operator does.
    ///
    /// # Errors
    ///
    /// Fails if the node does not become a voter that serves clients.
    pub async fn add(&mut self, node: usize) -> Result<Finished> {
        let asked = self.first_running()?;
        if !self.nodes[node].is_started() {
            self.nodes[node].start()?;
        }
        let at = self.peer_address(node).to_string();
        self.run(asked, &["cluster", "add", &name(node), &at, "--timeout", "60s"]).await?.expect_code(0)
    }

    /// The number of nodes in the cluster, whether or not they are running.
    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    /// The MQTT address of a node.
    pub fn address(&self, node: usize) -> SocketAddr {
        self.loopback.port(1884 + port_offset(node))
    }

    /// The MQTT addresses of all nodes, beginning with this one: the order in which a client tries them.
    pub fn addresses_from(&self, first: usize) -> Vec<SocketAddr> {
        (0..self.size()).map(|turn| self.address((first + turn) % self.size())).collect()
    }

    /// The WebSocket address of a node. Every client of this harness can use it.
    pub fn websocket_address(&self, node: usize) -> SocketAddr {
        self.loopback.port(8084 + port_offset(node))
    }

    /// The HTTP address of a node.
    pub fn http_address(&self, node: usize) -> SocketAddr {
        self.loopback.port(9884 + port_offset(node))
    }

    /// The address of a node's cluster port, which other nodes and operator commands connect to.
    pub fn peer_address(&self, node: usize) -> SocketAddr {
        self.loopback.port(2884 + port_offset(node))
    }

    /// A directory for other files of a test.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The directory with a node's configuration and log.
    pub fn node_directory(&self, node: usize) -> PathBuf {
        self.directory.path().join(name(node))
    }

    /// A node's data directory.
    pub fn data_directory(&self, node: usize) -> PathBuf {
        self.node_directory(node).join("data")
    }

    /// A node's process.
    pub fn node(&mut self, node: usize) -> &mut NodeProcess {
        &mut self.nodes[node]
    }

    /// What a node has logged.
    ///
    /// # Errors
    ///
    /// The log cannot be read.
    pub fn log(&self, node: usize) -> Result<String> {
        self.nodes[node].log()
    }

    /// Waits for a line of a node's log that has all these words, and returns the first.
    ///
    /// # Errors
    ///
    /// Fails if no matching line is logged in time.
    pub async fn logs(&self, node: usize, words: &[&str]) -> Result<String> {
        eventually(&format!("{} logs {words:?}", name(node)), SOON, || async {
            let has_all = |line: &&str| words.iter().all(|word| line.contains(word));
            Ok(self.log(node)?.lines().find(has_all).map(str::to_owned))
        })
        .await
    }

    /// The present value of a node's metric. `series` is its name, with its labels if it has any.
    ///
    /// # Errors
    ///
    /// The node does not answer, or has no such series.
    pub async fn metric(&self, node: usize, series: &str) -> Result<f64> {
        let metrics = http::get(self.http_address(node), "/metrics").await?.body;
        let value = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        Ok(value.with_context(|| format!("{} has no {series}", name(node)))?.parse()?)
    }

    /// Waits until a node's metric equals `wanted` exactly. The wait fails for a counter that has already passed that value.
    ///
    /// # Errors
    ///
    /// Fails if the metric does not reach `wanted` in time.
    pub async fn metric_becomes(&self, node: usize, series: &str, wanted: u32) -> Result<()> {
        until(&format!("{series} of {} is {wanted}", name(node)), || async {
            let value = self.metric(node, series).await?;
            ensure!(value == f64::from(wanted), "it is {value}");
            Ok(true)
        })
        .await
    }

    /// Returns the output of `quartet client show --json`. That command asks the node with the highest applied log index.
    ///
    /// # Errors
    ///
    /// There is no such session.
    pub async fn session(&self, client_id: &str) -> Result<Value> {
        self.run(self.first_running()?, &["session", "show", client_id, "--json"])
            .await?
            .expect_code(0)?
            .json()
    }

    /// Waits until the end of a client's connection is in the log. A node closes the socket before that, so a message
    /// through another node could still find the client connected.
    ///
    /// # Errors
    ///
    /// Fails if the client stays connected, or if its session no longer exists.
    pub async fn until_left(&self, client_id: &str) -> Result<()> {
        let what = format!("{client_id} has left");
        until(&what, || async { Ok(self.session(client_id).await?["connection"].is_null()) }).await
    }

    /// A node's process id.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running.
    pub fn pid(&self, node: usize) -> Result<u32> {
        self.nodes[node].pid()
    }

    /// Counts a node's open file descriptors, excluding the expected sockets to its peers. Those sockets are opened on first use, for
    /// example in an election, so their number varies.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running.
    pub fn descriptors(&self, node: usize) -> Result<usize> {
        /// The maximum number of sockets per peer: one each for control, log, snapshots and proposals, in both directions.
        const FOR_EACH_PEER: usize = 8;
        let ports: Vec<u16> = (0..self.size()).map(|node| self.peer_address(node).port()).collect();
        let (all, of_peers) = descriptors(self.pid(node)?, &ports)?;
        // The extra 1 is the cluster port's listening socket.
        Ok(all - of_peers.min(1 + FOR_EACH_PEER * (self.size() - 1)))
    }

    /// `kill -9` of one node.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running.
    pub fn kill(&mut self, node: usize) -> Result<()> {
        self.nodes[node].kill()
    }

    /// `kill -9` of all nodes that run, one right after the other.
    ///
    /// # Errors
    ///
    /// Fails if a process cannot be signalled or killed.
    pub fn kill_all(&mut self) -> Result<()> {
        // Send all signals before waiting for any process, so that no node sees the others die one by one.
        for node in self.nodes.iter().filter(|node| node.is_started()) {
            node.signal(Signal::SIGKILL)?;
        }
        for node in self.nodes.iter_mut().filter(|node| node.is_started()) {
            node.kill()?;
        }
        Ok(())
    }

    /// Appends TOML to a node's configuration. This is for lines that need the nodes' addresses, which are only known after `prepare`.
    ///
    /// # Errors
    ///
    /// The file cannot be written.
    pub fn configure(&self, node: usize, toml: &str) -> Result<()> {
        let mut file =
            std::fs::OpenOptions::new().append(true).open(self.node_directory(node).join("quartet.toml"))?;
        std::io::Write::write_all(&mut file, toml.as_bytes()).context("writing more configuration")
    }

    /// Starts a stopped node again, with its existing data.
    ///
    /// # Errors
    ///
    /// Fails if the node is already running.
    pub fn restart(&mut self, node: usize) -> Result<()> {
        self.nodes[node].start()
    }

    /// Starts all nodes again, and waits until they serve.
    ///
    /// # Errors
    ///
    /// Fails if a node is already running, or does not accept clients in time.
    pub async fn restart_all(&mut self) -> Result<()> {
        self.nodes.iter_mut().try_for_each(NodeProcess::start)?;
        self.serves().await
    }

    /// Waits until a node exits on its own with code 1, and returns the last `error:` line of its log.
    ///
    /// # Errors
    ///
    /// Fails if the node keeps running, exits with another code, or logs no error.
    pub async fn fails(&mut self, node: usize) -> Result<String> {
        let status = self.nodes[node].ended(SOON).await?;
        ensure!(status.code() == Some(1), "{} ended with {status}, not with exit code 1", name(node));
        let log = self.log(node)?;
        Ok(log.lines().rfind(|line| line.starts_with("error: ")).context("no line says why")?.to_owned())
    }

    /// Pauses a node with SIGSTOP. Its sockets stay open.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running.
    pub async fn pause(&self, node: usize) -> Result<()> {
        self.nodes[node].pause().await
    }

    /// Lets a paused node continue, with SIGCONT.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running.
    pub fn go_on(&self, node: usize) -> Result<()> {
        self.nodes[node].signal(Signal::SIGCONT)
    }

    /// Waits until every node that runs accepts clients.
    ///
    /// # Errors
    ///
    /// Fails if a running node does not accept clients in time.
    pub async fn serves(&self) -> Result<()> {
        for node in (0..self.size()).filter(|node| self.nodes[*node].is_started()) {
            self.node_serves(node).await?;
        }
        Ok(())
    }

    /// Waits until a node accepts clients, which needs a committed entry.
    ///
    /// # Errors
    ///
    /// Fails if the node does not accept a client in time.
    pub async fn node_serves(&self, node: usize) -> Result<()> {
        let mut connect = Connect::clean(Version::V5, format!("serves-{}", name(node)));
        if let Some((user, password)) = &self.login {
            connect = connect.with_login(user, password.as_str());
        }
        let client = Client::connect_within(self.address(node), &connect, SOON).await;
        client
            .with_context(|| format!("{} does not serve", name(node)))?
            .send(&crate::frame::disconnect())
            .await
    }

    /// Waits until `quartet cluster status` reports a healthy cluster: all nodes run and have caught up. Alarms about past rejections and
    /// drops, which stay visible for a minute, are ignored.
    ///
    /// # Errors
    ///
    /// Fails if the cluster does not become healthy in time.
    pub async fn healthy(&self) -> Result<()> {
        until("the cluster is healthy", || async {
            let asked = self.command(&["status", "--json"]).await?;
            let status = asked.json()?;
            let all = |list: &str, test: fn(&Value) -> bool| {
                status[list].as_array().is_some_and(|list| list.iter().all(test))
            };
            let only_past = status["health"] == "degraded"
                && all("nodes", |node| node["serving"] == true)
                && all("troubles", |alarm| alarm["ends_in_milliseconds"].is_u64());
            asked.expect_code(only_past.into()).map(|_| true)
        })
        .await
    }

    /// Address of the first running node, for commands.
    ///
    /// # Errors
    ///
    /// Fails if no node is running.
    pub fn any_peer(&self) -> Result<String> {
        Ok(self.peer_address(self.first_running()?).to_string())
    }

    fn first_running(&self) -> Result<usize> {
        self.nodes.iter().position(NodeProcess::is_started).context("no node runs")
    }

    /// The status of each node, as one node reports it.
    ///
    /// # Errors
    ///
    /// The node does not answer, or its answer has another form.
    pub async fn status_from(&self, node: usize) -> Result<Vec<NodeStatus>> {
        let whole = self.run(node, &["cluster", "status", "--json"]).await?.json()?;
        let nodes =
            whole.get("nodes").and_then(Value::as_array).with_context(|| format!("no `nodes` in {whole}"))?;
        nodes.iter().map(|node| node_status(node).with_context(|| format!("in {whole}"))).collect()
    }

    /// The leader on which the running nodes agree.
    ///
    /// # Errors
    ///
    /// There is no leader in time.
    pub async fn leader(&self) -> Result<usize> {
        eventually("a node leads", SOON, || async {
            let running = (0..self.size()).filter(|node| self.nodes[*node].is_started());
            let mut leaders = Vec::new();
            for asked in running {
                let status = self.status_from(asked).await?;
                let leader = status.iter().find(|node| node.role.eq_ignore_ascii_case("leader"));
                leaders.push(leader.map(|node| node.name.clone()));
            }
            leaders.dedup();
            match leaders.as_slice() {
                [Some(leader)] => Ok((0..self.size()).find(|node| name(*node) == *leader)),
                others => bail!("the nodes name as leaders: {others:?}"),
            }
        })
        .await
    }

    /// Waits until all running nodes have applied the same entries, have the same numbers of sessions and
    /// subscriptions, and all queues are empty: nothing may be left after everything was delivered.
    ///
    /// # Errors
    ///
    /// Fails if the nodes do not agree, with empty queues, in time. The error shows each node's numbers.
    pub async fn agrees_and_is_drained(&self) -> Result<()> {
        const KEYS: [&str; 4] = ["applied", "sessions", "subscriptions", "queued_messages"];
        let asked = self.first_running()?;
        eventually("all nodes hold the same and nothing waits", SOON, || async {
            let status = self.status_from(asked).await?;
            let answering = status.iter().filter(|node| node.role != "down");
            let mut numbers: Vec<_> =
                answering.map(|node| KEYS.map(|key| node.all.get(key).and_then(Value::as_u64))).collect();
            let all = numbers.clone();
            numbers.dedup();
            match numbers.as_slice() {
                [[Some(_), Some(_), Some(_), Some(0)]] => Ok(Some(())),
                _ => bail!("{KEYS:?} of each node: {all:?}"),
            }
        })
        .await
    }

    /// The indexes of all nodes except `node`, in ascending order.
    pub fn others(&self, node: usize) -> Vec<usize> {
        (0..self.size()).filter(|other| *other != node).collect()
    }

    /// Returns the numeric field `key` of a node's own entry in the cluster status.
    ///
    /// # Errors
    ///
    /// Fails if the node's status has no numeric field `key`.
    pub async fn status_number(&self, node: usize, key: &str) -> Result<u64> {
        let status = self.status_from(node).await?;
        let own =
            status.iter().find(|status| status.name == name(node)).context("it does not speak of itself")?;
        own.all.get(key).and_then(Value::as_u64).with_context(|| format!("no number `{key}` in {}", own.all))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let words: Vec<String> = self.nodes.iter().map(NodeProcess::log_tail).collect();
        keep_log_tail(words.join("\n"));
        self.nodes.iter().flat_map(NodeProcess::faults).for_each(keep_fault);
        for node in &mut self.nodes {
            if node.is_started() {
                // Ignore errors: the process may already have exited. SIGKILL also ends a paused process.
                drop(node.kill());
            }
        }
    }
}

/// The name of a node, counted from 0 here and from 1 in the configuration.
fn name(node: usize) -> String {
    format!("node-{}", node + 1)
}

fn port_offset(node: usize) -> u16 {
    u16::try_from(node).expect("fewer nodes than ports")
}

fn node_status(node: &Value) -> Result<NodeStatus> {
    let word = |keys: &[&str]| {
        let found = keys.iter().find_map(|key| node.get(*key).and_then(Value::as_str));
        found.map(str::to_owned).with_context(|| format!("none of {keys:?} in {node}"))
    };
    let status = NodeStatus { name: word(&["node", "name"])?, role: word(&["role"])?, all: node.clone() };
    ensure!(!status.name.is_empty(), "a node without a name in {node}");
    Ok(status)
}

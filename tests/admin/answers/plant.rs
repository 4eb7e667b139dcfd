//! The fixture of the golden-file tests: a small cluster with one of everything that operators can inspect, and the code that runs each
//! script step.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, SOON, Version, Will, eventually, frame, http,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;

use super::description::Description;
use super::steady;

const WRITER: &str = "Authorization: Bearer 0f1e2d3c4b5a69788796a5b4";
const READER: &str = "Authorization: Bearer 1f1e2d3c4b5a69788796a5b4";
const TOKENS: &str = "ops 0f1e2d3c4b5a69788796a5b4\nguest 1f1e2d3c4b5a69788796a5b4 read\n";

/// Headers sent with every request: an idempotency key for publishing, and the headers of a WebSocket upgrade.
const HEADERS: &str = "Idempotency-Key: 1\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\
    Sec-WebSocket-Protocol: mqtt";

/// The path of the `quartet` binary of the previous release.
pub(super) fn last_release() -> Result<PathBuf> {
    Ok(crate::upgrade::last_release()?.1)
}

/// The test cluster: two voters, and a third node that waits to be added. The client `alice` is connected to node-2 with a will and open
/// handshakes. The client `bob/ä` is offline and has queued messages.
pub(super) struct Plant {
    cluster: Cluster,
    description: Description,
    alice: Client,
    commands: PathBuf,
}

impl Plant {
    pub(super) async fn start(nodes: Option<PathBuf>, commands: PathBuf) -> Result<Self> {
        // The rule is named, because the same answers must come from releases with different defaults.
        let toml = "[http.api]\ntokens = \"tokens\"\n[sys]\ninterval = \"0s\"\n\
                    [settings]\nwhen_queue_full = \"drop-newest\"\n"
            .to_owned();
        // The last release knows no shared key, so its commands reach new nodes only with a certificate.
        let certificates = commands != quartet_tests::quartet_binary()?;
        let options =
            ClusterOptions { nodes: 2, joining: 1, toml, certificates, ..ClusterOptions::default() };
        let mut cluster = Cluster::prepare(&options)?;
        fs::write(cluster.directory().join("acl"), "default allow\ndeny everyone all secret/#\n")?;
        for node in 0..3 {
            fs::write(cluster.node_directory(node).join("tokens"), TOKENS)?;
            cluster.node(node).set_binary(nodes.clone());
            cluster.restart(node)?;
        }
        cluster.healthy().await?;
        cluster.command(&["upgrade"]).await?.expect_code(0)?;
        cluster.command(&["transfer-leader", "node-1"]).await?.expect_code(0)?;

        let mut bob = Client::connect(cluster.address(0), &Connect::kept(Version::V311, "bob/ä")).await?;
        bob.subscribe(1, &[("plant/#", 1)]).await?;
        bob.send(&frame::disconnect()).await?;
        bob.closed().await?;
        eventually("bob has left", SOON, || async {
            let told =
                http::request(cluster.http_address(0), "GET", "/api/v1/clients", &[WRITER], "").await?;
            Ok((told.status == 200 && !told.body.contains("bob")).then_some(()))
        })
        .await?;
        let will = Some(Will { delay: 30, retain: true, ..Will::new("gone/alice", "x", 1) });
        let connect = Connect { will, ..Connect::kept(Version::V5, "alice") };
        let mut alice = Client::connect(cluster.address(1), &connect).await?;
        // Subscribe at QoS 2 with Retain As Published and Subscription Identifier 9.
        alice.send(&frame::subscribe_with(Version::V5, 1, &[("plant/+", 0b1010)], &[0x0B, 9])).await?;
        alice.receive_suback(1).await?;
        alice.subscribe(2, &[("$share/crew/jobs/#", 1)]).await?;
        // The second message has a Message Expiry Interval and a Content Type.
        for (id, topic, properties) in
            [(7, "plant/a", &[][..]), (8, "plant/b", &[2, 0, 1, 0, 0, 3, 0, 1, b't'])]
        {
            alice
                .send(&frame::publish_with(Version::V5, topic, "21", 2, Some(id), false, true, properties))
                .await?;
            alice.receive_ack(AckKind::PubRec, id).await?;
        }
        let description = Description::of(cluster.http_address(0)).await?;
        Ok(Self { cluster, description, alice, commands })
    }

    /// Runs one step of a golden file and returns its normalized answer. In both, `HOST` stands for the cluster's address and `DIR` for its
    /// directory.
    pub(super) async fn take(&mut self, step: &str) -> Result<String> {
        let host = format!("{}:", self.cluster.address(0).ip());
        let directory = self.cluster.directory().display().to_string();
        let step = step.replace("HOST:", &host).replace("DIR", &directory);
        let (code, text) = match step.split_once(' ') {
            None | Some(("#", _)) => return Ok(String::new()),
            Some(("!", action)) => return self.act(action).await,
            Some(("$", words)) => self.run(words).await?,
            Some((method, rest)) => self.request(method, rest).await?,
        };
        let text = steady(&text.replace(&host, "HOST:").replace(&directory, "DIR"));
        Ok(format!("{code} {text}").trim_end().to_owned())
    }

    fn command(&self, words: &str) -> Result<Command> {
        let mut command = Command::new(&self.commands);
        command.args(words.split(' ')).args(["--address", &self.cluster.any_peer()?]);
        command
            .args(self.cluster.certificates().iter().flat_map(|certificates| certificates.flags("tester")));
        command.stdin(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }

    /// Runs a command. Returns its exit code, and its stdout or, if that is empty, its stderr. Node names in stderr are masked, because
    /// either node may answer.
    async fn run(&self, words: &str) -> Result<(String, String)> {
        let ended = self.command(words)?.output().await?;
        let error = String::from_utf8(ended.stderr)?.replace("node-1", "NODE").replace("node-2", "NODE");
        let text = if ended.stdout.is_empty() { error } else { String::from_utf8(ended.stdout)? };
        Ok((ended.status.code().context("a signal")?.to_string(), text))
    }

    /// Sends an HTTP request. Returns the status with the route-specific headers, and the body. Of a streaming response, only the first
    /// record is read.
    async fn request(&mut self, method: &str, rest: &str) -> Result<(String, String)> {
        let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
        let body = if body == "LARGE" { " ".repeat((1 << 20) + 1) } else { body.to_owned() };
        let upgrade = if path == "/mqtt" {
            "Connection: upgrade\r\nUpgrade: websocket\r\n"
        } else {
            "Connection: close\r\n"
        };
        let mut socket = BufReader::new(TcpStream::connect(self.cluster.http_address(0)).await?);
        let head =
            format!("{method} /api/v1{path} HTTP/1.1\r\nHost: plant\r\n{WRITER}\r\n{HEADERS}\r\n{upgrade}");
        socket.write_all(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes()).await?;
        let (mut head, mut body) = (String::new(), String::new());
        while socket.read_line(&mut head).await? > 2 {}
        let status = head.split(' ').nth(1).context("no status")?;
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        match header("content-type") {
            Some("application/json") => drop(socket.read_to_string(&mut body).await?),
            Some("application/x-ndjson") => {
                self.alice.publish("traced", "x", 1, 20).await?;
                while !body.starts_with('{') {
                    body.clear();
                    ensure!(socket.read_line(&mut body).await? > 0, "the trace has ended");
                }
            }
            _ => drop(
                tokio::io::copy(
                    &mut socket.take(if status == "101" { 0 } else { u64::MAX }),
                    &mut tokio::io::sink(),
                )
                .await?,
            ),
        }
        self.description.check(method, &format!("/api/v1{path}"), status, &body)?;
        let content = header("content-type").filter(|content| *content != "application/json");
        let cookie = header("set-cookie").and_then(|cookie| Some(cookie.split_once("; ")?.1));
        Ok((
            Vec::from_iter([Some(status), header("allow"), content, cookie].into_iter().flatten()).join(" "),
            body,
        ))
    }

    async fn act(&mut self, action: &str) -> Result<String> {
        let mut found = BTreeSet::new();
        match action {
            "node-3 loses its disk" => {
                self.cluster.kill(2)?;
                fs::remove_dir_all(self.cluster.data_directory(2))?;
                self.cluster.restart(2)?;
                let lives = || async { Ok(Some(http::get(self.cluster.http_address(2), "/livez").await?)) };
                eventually("it runs", SOON, lives).await?;
            }
            "all serve" => self.cluster.healthy().await?,
            "node-3 has ended" => drop(self.cluster.node(2).ended(SOON).await?),
            "node-1 gets other keys" => {
                self.cluster.configure(0, "[log]\nlevel = \"warn\"\nformat = \"json\"\n")?
            }
            "alice is traced" => {
                let mut trace =
                    self.command("trace alice")?.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
                // Wait for the first line on stderr, which says that the trace has started.
                let mut errors = BufReader::new(trace.stderr.take().context("piped")?).lines();
                errors.next_line().await?;
                self.alice.publish("traced", "x", 1, 20).await?;
                let line = BufReader::new(trace.stdout.take().context("piped")?).lines().next_line().await?;
                found.extend(line.as_deref().map(steady));
            }
            "each route needs a token, and each change a writer" => {
                for (method, route) in self.description.routes() {
                    let (node, path) = (self.cluster.http_address(0), route.replace(['{', '}'], ""));
                    let told = http::request(node, &method, &path, &[], "").await?;
                    ensure!(
                        told.status == 401 && told.has("www-authenticate", "Bearer"),
                        "{route}: {told:?}"
                    );
                    let changes =
                        route.ends_with("/backup") || (method != "GET" && !route.ends_with("/sign-in"));
                    let told = http::request(node, &method, &path, &[READER], "").await?;
                    ensure!((told.status == 403) == changes, "{method} {route} of a reader: {told:?}");
                }
            }
            "logged with the operator" => {
                for line in self.cluster.log(0)?.lines().filter(|line| line.contains("who=\"ops\"")) {
                    let Some((before, path)) = line.split_once(" /api/v1/") else { continue };
                    let (method, subject) = (before.rsplit(' ').next(), path.split(['/', '?', ' ']).next());
                    found.extend(method.zip(subject).map(|(method, subject)| format!("{method} /{subject}")));
                }
            }
            _ => bail!("there is no action {action:?}"),
        }
        Ok(Vec::from_iter(found).join(", "))
    }
}

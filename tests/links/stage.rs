//! The fixture of the link tests: a cluster with secrets and an HTTP API token, and helpers that manage its links as an operator would.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{
    Authority, Client, Cluster, ClusterOptions, Connect, Finished, Loopback, Publisher, SOON, Version,
    eventually, http, quartet, size, unique,
};
use serde_json::Value;
use tempfile::TempDir;

use crate::links::server::output;
use crate::restarts::{asking, id};

/// The password of all target servers. The nodes have it as the link secret named `right`.
pub(crate) const PASSWORD: &str = "sesame-7c1f09";
const TOKEN: &str = "0f1e2d3c4b5a69788796a5b4";

/// Runs a link test with a fresh `Stage`: a new cluster, and an address and a directory for the target server.
pub(crate) fn on_stage(test: impl AsyncFnOnce(Stage) -> Result<()>) -> Result<()> {
    // These limits are so low that links also read queued messages from disk, and that nodes restart from checkpoints.
    let toml = "[storage]\ncheckpoint_after = \"256 KiB\"\nmessage_memory = \"1 MiB\"\n[settings]\nqueued_in_memory = 64\n";
    on_stage_with(toml, test)
}

/// Like `on_stage`, but with `toml` as the nodes' additional configuration.
pub(crate) fn on_stage_with(toml: &str, test: impl AsyncFnOnce(Stage) -> Result<()>) -> Result<()> {
    // This timeout is only meant to stop a test that hangs. The Kafka test with all faults takes minutes on a busy machine.
    quartet_tests::story(Duration::from_secs(size(800, 2400)), async {
        test(Stage::start(toml).await?).await
    })
}

pub(crate) struct Stage {
    pub(crate) cluster: Cluster,
    /// The loopback address of the target server that links connect to.
    loopback: Loopback,
    /// The target server's files, including a certificate for its address. This is also the nodes' directory of link secrets.
    directory: TempDir,
}

impl Stage {
    async fn start(toml: &str) -> Result<Self> {
        let (loopback, directory) = (Loopback::take()?, tempfile::tempdir()?);
        let authority = Authority::new(directory.path()).await?;
        authority.issue("server", "/CN=target", &format!("IP:{}", loopback.port(0).ip())).await?;
        authority.issue("client", "/CN=app", "").await?;
        fs::write(directory.path().join("tokens"), format!("service {TOKEN}\n"))?;
        let files = directory.path().display();
        let options = ClusterOptions {
            toml: toml.to_owned(),
            environment: vec![
                ("QUARTET_SECRET_RIGHT".to_owned(), PASSWORD.to_owned()),
                ("QUARTET_SECRET_WRONG".to_owned(), "guessed".to_owned()),
                ("QUARTET__LINKS__SECRETS".to_owned(), files.to_string()),
                ("QUARTET__HTTP__API__TOKENS".to_owned(), format!("{files}/tokens")),
            ],
            ..ClusterOptions::default()
        };
        Ok(Self { cluster: Cluster::start_with(options).await?, loopback, directory })
    }

    /// The socket address for `port` on the target server's loopback address.
    pub(crate) fn port(&self, port: u16) -> SocketAddr {
        self.loopback.port(port)
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs `quartet` against the cluster, with `words` split at whitespace into arguments. `‹` and `›` quote an argument that contains
    /// spaces.
    pub(crate) async fn try_run(&self, words: &str) -> Result<Finished> {
        let pieces = words.split(['‹', '›']).enumerate();
        let words =
            pieces.flat_map(
                |(nth, piece)| if nth % 2 == 0 { piece.split_whitespace().collect() } else { vec![piece] },
            );
        quartet(words.chain(["--address", &self.cluster.any_peer()?])).await
    }

    /// Like `try_run`, but fails unless the command succeeds. Returns its stdout.
    pub(crate) async fn run(&self, words: &str) -> Result<String> {
        Ok(self.try_run(words).await?.expect_code(0)?.stdout)
    }

    /// Waits until the JSON status from `quartet link show` satisfies `holds`, and returns that status.
    pub(crate) async fn link_where(&self, name: &str, holds: impl Fn(&Value) -> bool) -> Result<Value> {
        eventually("the link gets there", SOON, || async {
            let link: Value = serde_json::from_str(&self.run(&format!("link show {name} --json")).await?)?;
            ensure!(holds(&link), "{link}");
            Ok(Some(link))
        })
        .await
    }

    /// Waits until a link is running and its queue is empty.
    pub(crate) async fn drained(&self, name: &str) -> Result<Value> {
        // Check twice, because the link's node may be one log entry behind the others.
        let is_drained = |link: &Value| link["state"] == "running" && link["waiting_messages"] == 0;
        self.link_where(name, is_drained).await?;
        self.link_where(name, is_drained).await
    }

    /// Waits until a link's queue is empty, and checks that its `refused` counter is exactly `count`.
    pub(crate) async fn refused(&self, name: &str, count: u64) -> Result<()> {
        self.link_where(name, |link| link["refused"].as_u64() >= Some(count)).await?;
        let link = self.drained(name).await?;
        ensure!(link["refused"] == count, "{link}");
        Ok(())
    }

    /// Returns all dead letters of a link: the messages that it has set aside as undeliverable.
    pub(crate) async fn set_aside(&self, name: &str) -> Result<Vec<Value>> {
        self.run(&format!("link refused {name} --all --json"))
            .await?
            .lines()
            .map(|line| Ok(serde_json::from_str(line)?))
            .collect()
    }

    /// Waits until a link is in the state `failing`, with an error that contains `words`.
    pub(crate) async fn fails(&self, name: &str, words: &str) -> Result<Value> {
        let says = |link: &Value| {
            link["state"] == "failing"
                && link["last_error"].as_str().is_some_and(|error| error.contains(words))
        };
        self.link_where(name, says).await
    }

    /// Publishes these payloads at QoS 2.
    pub(crate) async fn send(
        &self,
        topic: &str,
        payloads: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<()> {
        let mut publisher = Publisher::new(Connect::clean(Version::V5, unique("sender")));
        publisher.join(self.cluster.address(0)).await?;
        for payload in payloads {
            publisher.publish(topic, payload.as_ref().to_vec(), 2).await?;
            publisher.finish_down_to(50).await?;
        }
        publisher.finish_down_to(0).await
    }

    /// Publishes a message, and returns the `message-id` that a subscriber receives with it.
    pub(crate) async fn send_for_id(&self, topic: &str) -> Result<String> {
        let mut reader = Client::connect(self.cluster.address(1), &asking(&unique("reader"))).await?;
        reader.subscribe(1, &[(topic, 1)]).await?;
        self.send(topic, ["one"]).await?;
        id(&reader.take().await?)
    }

    /// Replaces `server.crt` with an outdated certificate, as a plain `openssl x509 -req` makes it: X.509 version 1, with the host only in
    /// the common name.
    pub(crate) async fn use_old_certificate(&self) -> Result<()> {
        let script = format!(
            "openssl req -new -x509 -nodes -subj /CN=old -keyout old.key -out old.crt && openssl req -new -nodes -subj /CN={} -keyout server.key |
             openssl x509 -req -CA old.crt -CAkey old.key -out server.crt",
            self.port(0).ip()
        );
        output(tokio::process::Command::new("sh").current_dir(self.file("")).args(["-c", &script]))
            .await
            .map(drop)
    }

    /// Adds or replaces a link, and waits until it runs.
    pub(crate) async fn add(&self, name: &str, flags: &str) -> Result<()> {
        self.run(&format!("link add {name} --replace {flags}")).await?;
        self.drained(name).await.map(drop)
    }

    /// Adds or replaces a link, and waits until it fails with an error that contains `words`.
    pub(crate) async fn add_failing(&self, name: &str, flags: &str, words: &str) -> Result<()> {
        self.run(&format!("link add {name} --replace {flags}")).await?;
        self.fails(name, words).await.map(drop)
    }

    pub(crate) async fn client(&self) -> Result<Client> {
        Client::connect(self.cluster.address(0), &Connect::clean(Version::V5, unique("client"))).await
    }

    /// A request to the API of the first node.
    pub(crate) async fn api(&self, method: &str, path: &str, body: &Value) -> Result<(u16, Value)> {
        api(self.cluster.http_address(0), method, path, &unique("key"), body).await
    }

    /// Publishes a message, given as JSON, through the HTTP API.
    pub(crate) async fn publish(&self, message: Value) -> Result<()> {
        let (status, answer) = self.api("POST", "publish", &message).await?;
        ensure!(status == 200, "{status}: {answer}");
        Ok(())
    }
}

/// Sends a request with the idempotency key `key` to a node's HTTP API. Returns the status code and the JSON body.
pub(crate) async fn api(
    node: SocketAddr,
    method: &str,
    path: &str,
    key: &str,
    body: &Value,
) -> Result<(u16, Value)> {
    let (token, key) = (format!("Authorization: Bearer {TOKEN}"), format!("Idempotency-Key: {key}"));
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let told = http::request(node, method, &format!("/api/v1/{path}"), &[&token, &key], &body).await?;
    Ok((told.status, serde_json::from_str(&told.body)?))
}

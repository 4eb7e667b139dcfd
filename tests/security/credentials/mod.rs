//! End-to-end authentication tests. The cluster accepts no anonymous clients, and each kind of credential is tried with right and wrong
//! values.
//!
//! The rules have unit tests in `crates/server/authentication/src` and `crates/core/connection`. These tests check that real clients can
//! log in on every node, that a session stays bound to its user, that credential files can change, and that password guessing harms no
//! other client.

mod guessing;
mod kinds;
mod neighbours;
pub(crate) mod scram;
pub(crate) mod tokens;
mod transports;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, Event, Packet, quartet_binary};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

const LIMIT: Duration = Duration::from_secs(240);

/// The time limit for one external command, or for a CONNACK.
const COMMAND: Duration = Duration::from_secs(60);

/// The secret that tokens are signed with.
pub(crate) const SECRET: &str = "a secret of this test, far longer than 32 bytes";

/// A cluster that requires authentication, and the directory with its password file and JWT key.
struct Known {
    cluster: Cluster,
    files: TempDir,
}

impl Known {
    /// Starts a cluster that accepts JWTs and four users with the password "secret": "harness" and "ann" (hashed by `quartet passwd`),
    /// "bob" (by `mosquitto_passwd`) and "eve" (for SCRAM).
    async fn start(nodes: usize) -> Result<Self> {
        let files = tempfile::Builder::new().prefix("quartet-users-").tempdir()?;
        let passwords = files.path().join("passwords");
        passwd(&[&passwords, Path::new("harness"), Path::new("--stdin")], "secret\n").await?;
        passwd(&[&passwords, Path::new("ann"), Path::new("--stdin")], "secret\n").await?;
        passwd(&[&passwords, Path::new("--batch"), Path::new("--scram")], "eve:secret\n").await?;
        let mut mosquitto = Command::new("mosquitto_passwd");
        run(mosquitto.arg("-b").arg(&passwords).args(["bob", "secret"]), "").await?;
        std::fs::write(files.path().join("key"), SECRET)?;
        let toml = format!(
            "[authentication.password_file]\npath = {passwords:?}\n[authentication.scram]\npath = {passwords:?}\n\
             [authentication.jwt]\nkey = {:?}\nalgorithms = [\"HS256\"]\nleeway = \"0s\"\npublish_claim = \"publish\"\n\
             subscribe_claim = \"subscribe\"\n",
            files.path().join("key")
        );
        let login = Some(("harness".to_owned(), "secret".to_owned()));
        let options = ClusterOptions { nodes, login, toml, ..ClusterOptions::default() };
        Ok(Self { cluster: Cluster::start_with(options).await?, files })
    }

    fn passwords(&self) -> PathBuf {
        self.files.path().join("passwords")
    }
}

/// Runs `quartet passwd` with these arguments, and gives it this input.
pub(crate) async fn passwd(arguments: &[&Path], input: &str) -> Result<Output> {
    run(Command::new(quartet_binary()?).arg("passwd").args(arguments), input).await
}

/// Runs a command with `input` on stdin, and returns its output whatever its exit status.
async fn end(command: &mut Command, input: &str) -> Result<Output> {
    let shown = format!("{:?}", command.as_std());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child =
        command.spawn().with_context(|| format!("{shown} cannot be started: is it installed?"))?;
    let mut stdin = child.stdin.take().context("no stdin")?;
    stdin.write_all(input.as_bytes()).await?;
    drop(stdin);
    let output = tokio::time::timeout(COMMAND, child.wait_with_output());
    Ok(output.await.with_context(|| format!("{shown} does not end"))??)
}

/// Runs a command with `input` on stdin, and fails unless it exits successfully.
async fn run(command: &mut Command, input: &str) -> Result<Output> {
    let output = end(command, input).await?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        bail!("{:?} ended with {}: {said}", command.as_std(), output.status);
    }
    Ok(output)
}

/// Runs a Python script from this directory that uses the paho MQTT client.
async fn paho(program: &str, arguments: &[String]) -> Result<()> {
    let here = quartet_tests::package();
    let setup = run(Command::new(here.join("clients/setup.sh")).arg("python"), "").await?;
    let python = String::from_utf8(setup.stdout)?;
    run(Command::new(python.trim()).arg(here.join("security/credentials").join(program)).args(arguments), "")
        .await?;
    Ok(())
}

/// Runs `signing.py` and returns its output. Python's library does the cryptography, so that the test cannot share a mistake with the node.
async fn signing(arguments: &[&str]) -> Result<String> {
    let program = quartet_tests::package().join("security/credentials/signing.py");
    let output = run(Command::new("python3").arg(program).args(arguments), "").await?;
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Sends `connect` on a new connection, and returns the reason code of the CONNACK.
pub(crate) async fn answer(address: SocketAddr, connect: &Connect) -> Result<u8> {
    answer_or_close(address, connect).await?.context("closed without a CONNACK")
}

/// Sends `connect` on a new connection. Returns the reason code of the CONNACK, or `None` if the node closes without one.
pub(crate) async fn answer_or_close(address: SocketAddr, connect: &Connect) -> Result<Option<u8>> {
    let mut client = Client::open(address, connect.version, &connect.client_id).await?;
    client.send(&connect.bytes()).await?;
    match client.next(COMMAND).await? {
        Event::Packet(Packet::ConnAck { code, .. }) => Ok(Some(code)),
        Event::Closed => Ok(None),
        Event::Packet(other) => bail!("expected CONNACK, got {other}"),
        Event::Quiet => bail!("no answer to CONNECT"),
    }
}

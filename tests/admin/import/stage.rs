//! The fixture of the import tests: a directory with the old broker's files, a Mosquitto process, and the Quartet nodes imported from them.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quartet_tests::{
    Finished, LIMIT, Loopback, SOON, eventually, keep_log_tail, quartet, quartet_binary, until,
};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

/// Runs a test with a fresh `Stage`: a temporary directory, and loopback addresses for Mosquitto and three nodes.
pub(crate) fn on_stage(test: impl AsyncFnOnce(&mut Stage) -> Result<()>) -> Result<()> {
    quartet_tests::story(LIMIT, async {
        let hosts = (0..4).map(|_| Loopback::take()).collect::<Result<_>>()?;
        let mut stage = Stage { directory: tempfile::tempdir()?, hosts, mosquitto: None, nodes: Vec::new() };
        let result = test(&mut stage).await;
        keep_log_tail(fs::read_to_string(stage.file("log")).unwrap_or_default());
        result
    })
}

pub(crate) struct Stage {
    directory: TempDir,
    /// Mosquitto's address, and those of the nodes.
    hosts: Vec<Loopback>,
    mosquitto: Option<Child>,
    pub(crate) nodes: Vec<Child>,
}

impl Stage {
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.file(name).display().to_string()
    }

    pub(crate) fn write(&self, name: &str, bytes: impl AsRef<[u8]>) -> Result<()> {
        fs::create_dir_all(self.file(name).parent().context("a directory")?)?;
        Ok(fs::write(self.file(name), bytes)?)
    }

    pub(crate) fn old(&self) -> SocketAddr {
        self.hosts[0].port(1883)
    }

    /// The MQTT address of node `number`, counted from 1.
    pub(crate) fn node(&self, number: usize) -> SocketAddr {
        self.hosts[number].port(1883)
    }

    fn spawn(&self, command: &mut Command) -> Result<Child> {
        let log = File::options().create(true).append(true).open(self.file("log"))?;
        Ok(command
            .current_dir(self.file(""))
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn()?)
    }

    /// Writes a `mosquitto.conf` with one listener followed by `lines`, and starts Mosquitto.
    pub(crate) async fn start_mosquitto(&mut self, lines: &str) -> Result<()> {
        let ip = self.old().ip();
        self.write(
            "mosquitto.conf",
            format!("user root\nconnection_messages false\nlistener 1883 {ip}\n{lines}"),
        )?;
        self.run_mosquitto(1883).await
    }

    /// Starts Mosquitto with the existing `mosquitto.conf`, and waits until it listens on `port`.
    pub(crate) async fn run_mosquitto(&mut self, port: u16) -> Result<()> {
        self.mosquitto =
            Some(self.spawn(Command::new("/usr/sbin/mosquitto").args(["-c", "mosquitto.conf"]))?);
        eventually("Mosquitto listens", SOON, || async {
            Ok(TcpStream::connect(self.hosts[0].port(port)).await.ok().map(drop))
        })
        .await
    }

    /// Stops Mosquitto gracefully, so that it writes its database.
    pub(crate) async fn stop_mosquitto(&mut self) -> Result<()> {
        let mut mosquitto = self.mosquitto.take().context("it does not run")?;
        kill(Pid::from_raw(mosquitto.id().context("it has ended")?.cast_signed()), Signal::SIGTERM)?;
        ensure!(mosquitto.wait().await?.success(), "Mosquitto has failed");
        Ok(())
    }

    /// Imports a file into the directory `new`, for this many nodes.
    pub(crate) async fn import(&self, file: &str, nodes: usize) -> Result<Finished> {
        let hosts = (1..=nodes).flat_map(|number| ["--node".to_owned(), self.node(number).ip().to_string()]);
        quartet(
            ["import".to_owned(), self.path(file), "--into".to_owned(), self.path("new")]
                .into_iter()
                .chain(hosts),
        )
        .await
    }

    /// Runs a shell script in the test's directory, and returns its stdout.
    pub(crate) async fn shell(&self, script: &str) -> Result<String> {
        let done = Command::new("sh").args(["-ec", script]).current_dir(self.file("")).output().await?;
        ensure!(done.status.success(), "{script}: {done:?}");
        Ok(String::from_utf8(done.stdout)?)
    }

    /// Starts node `number` (counted from 1) with the configuration that the import generated.
    pub(crate) fn start_node(&mut self, number: usize) -> Result<()> {
        let own = format!("new/node-{number}/quartet.toml");
        let node = self.spawn(Command::new(quartet_binary()?).args(["server", "--config", &own]))?;
        self.nodes.push(node);
        Ok(())
    }

    /// Restores the imported state, starts `count` nodes, and waits until all are voters.
    pub(crate) async fn start_nodes(&mut self, count: usize) -> Result<()> {
        let (config, state) = (self.path("new/node-1/quartet.toml"), self.path("new/node-1/state.backup"));
        if fs::exists(&state)? {
            quartet(["backup", "restore", &state, "--config", &config]).await?.expect_code(0)?;
        }
        (1..=count).try_for_each(|number| self.start_node(number))?;
        quartet(["cluster", "wait", "--config", &config]).await?.expect_code(0)?;
        until("all nodes vote", || async {
            let status = quartet(["status", "--config", &config]).await?.stdout;
            Ok(count == 1 || status.contains("tolerates the loss of 1 "))
        })
        .await
    }
}

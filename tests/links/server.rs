//! Runs the external server that a link connects to, such as PostgreSQL, Kafka or Mosquitto.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quartet_tests::{eventually, keep_log_tail, package};
use tokio::net::TcpStream;

use crate::links::faults::Target;
use crate::links::stage::{PASSWORD, Stage};

/// The timeout for a target server to start listening. Kafka's startup needs seconds of CPU time in one thread, which takes long on a busy
/// machine.
const START: Duration = Duration::from_secs(240);

pub(crate) struct Server {
    command: Command,
    child: Child,
    address: SocketAddr,
    log: PathBuf,
    /// The signal that [`Target::kill`] sends to the server.
    pub(crate) ends_by: Signal,
}

impl Server {
    /// Starts a server with the script `name` in `tests/links`, and waits until it listens on `port`.
    pub(crate) async fn script(stage: &Stage, name: &str, port: u16) -> Result<Self> {
        Self::script_with(stage, name, port, &[]).await
    }

    /// Like `script`, with additional environment variables.
    pub(crate) async fn script_with(
        stage: &Stage,
        name: &str,
        port: u16,
        variables: &[(&str, &str)],
    ) -> Result<Self> {
        let mut command = Command::new(package().join("links").join(name));
        command.envs(variables.iter().copied());
        command.arg(stage.file("")).arg(stage.port(port).ip().to_string());
        command.env("PGPASSWORD", PASSWORD).env("KAFKA_PASSWORD", PASSWORD);
        Self::start(stage, command, port).await
    }

    pub(crate) async fn start(stage: &Stage, mut command: Command, port: u16) -> Result<Self> {
        let log = stage.file("target.log");
        let output = File::create(&log)?;
        let child = command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).spawn()?;
        let server = Self { command, child, address: stage.port(port), log, ends_by: Signal::SIGKILL };
        server.listens().await.map(|()| server)
    }

    async fn listens(&self) -> Result<()> {
        eventually("the target listens", START, || async {
            Ok(Some(TcpStream::connect(self.address).await?))
        })
        .await
        .map(drop)
    }

    /// Signals the process and each of its children. Signalling the process group would miss PostgreSQL's children, which have their own
    /// groups.
    fn signal(&self, signal: Signal) -> Result<()> {
        let pid = Pid::from_raw(self.child.id().try_into()?);
        if signal == Signal::SIGKILL {
            // Pause the parent first, so that it cannot start another child.
            kill(pid, Signal::SIGSTOP)?;
        }
        let children = Command::new("pgrep").args(["-P", &pid.to_string()]).output()?.stdout;
        for child in String::from_utf8(children)?.lines() {
            kill(Pid::from_raw(child.parse()?), signal).ok();
        }
        Ok(kill(pid, signal)?)
    }
}

impl Target for Server {
    async fn kill(&mut self) -> Result<()> {
        self.signal(self.ends_by)?;
        Ok(self.child.wait().map(drop)?)
    }

    async fn restart(&mut self) -> Result<()> {
        self.child = self.command.spawn()?;
        self.listens().await
    }

    async fn set_stopped(&mut self, stopped: bool) -> Result<()> {
        self.signal(if stopped { Signal::SIGSTOP } else { Signal::SIGCONT })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) && self.signal(Signal::SIGKILL).is_ok() {
            self.child.wait().ok();
        }
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        keep_log_tail(format!("the target:\n{}", lines[lines.len().saturating_sub(15)..].join("\n")));
    }
}

/// The output of a program that must succeed.
pub(crate) async fn output(command: &mut tokio::process::Command) -> Result<String> {
    let output = command.kill_on_drop(true).output().await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

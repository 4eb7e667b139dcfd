//! One `quartet server` process of a local cluster. Both `quartet chaos` and `quartet dev` run their nodes with it.
//!
//! The server exits with this program, even if this program is killed: its standard input is a pipe from here, and it stops when the pipe
//! closes. The server has its own process group, so that Ctrl-C reaches only this program, which then stops the nodes gracefully. A server
//! that is suspended at that moment stays until someone resumes it.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::timeout;

use super::loop_disk::LoopDisk;
use crate::Error;

/// How long to wait for a node's graceful shutdown. The server's own shutdown timeout is shorter.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Everything needed to start a node's process: its binary, files and environment.
#[derive(Clone, Debug)]
pub(super) struct Program {
    /// The path of the `quartet` binary.
    pub(super) path: PathBuf,
    /// The path of the node's configuration file.
    pub(super) configuration: PathBuf,
    /// The file that the node's output is appended to.
    pub(super) log: PathBuf,
    /// The environment variables that name the control files of the node's simulated faults ([`Ailment`](super::Ailment)). Empty if the
    /// scenario has none.
    pub(super) environment: Vec<(&'static str, PathBuf)>,
    /// The node's disk image. `None` unless the scenario simulates power cuts.
    pub(super) disk: Option<LoopDisk>,
}

impl Program {
    /// Starts the node with this number. It is killed when the result is dropped.
    pub(super) fn start(&self, number: usize) -> Result<ServerProcess, Error> {
        let mut command = self
            .disk
            .as_ref()
            .map_or_else(|| Command::new(&self.path), |disk| disk.command(&self.path).into());
        command.envs(self.environment.clone()).kill_on_drop(true);
        ServerProcess::start(number, command, &[], &self.configuration, &self.log)
    }
}

/// A node's process.
#[derive(Debug)]
pub struct ServerProcess {
    /// The node's number, from 1.
    number: usize,
    child: Child,
    pid: u32,
    /// The child's standard input. It is held outside `child`, because `Child::wait` would close it, which stops the node.
    input: Option<ChildStdin>,
}

impl ServerProcess {
    /// Starts a node: adds the `server` arguments and `flags` to `command`, and spawns it. Its output is appended to `log`.
    ///
    /// # Errors
    /// The log cannot be written, or the program does not start.
    pub fn start(
        number: usize,
        command: Command,
        flags: &[&str],
        configuration: &Path,
        log: &Path,
    ) -> Result<Self, Error> {
        let mut command = as_server(command, configuration, log)
            .map_err(|cause| Error::File { path: log.to_owned(), cause })?;
        let failed = |said: String| Error::Node { node: number, said };
        let mut child = command
            .args(flags)
            .spawn()
            .map_err(|error| failed(format!("{}: {error}", command.as_std().get_program().display())))?;
        let pid = child.id().ok_or_else(|| failed("it ended at once".to_owned()))?;
        Ok(Self { number, input: child.stdin.take(), child, pid })
    }

    /// Waits until the process has exited. The wait may be cancelled and repeated.
    ///
    /// # Errors
    /// The operating system fails to wait for the process.
    pub async fn exit(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Tells a node that was started with `--hold-clients` to let them in.
    pub async fn release_clients(&mut self) {
        if let Some(input) = &mut self.input {
            // This fails only if the process has ended, which its owner learns anyway.
            tokio::io::AsyncWriteExt::write_all(input, b"\n").await.ok();
        }
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Sends SIGKILL and waits for the end.
    pub(super) async fn kill(mut self) -> Result<(), Error> {
        self.child.kill().await.map_err(|error| self.failed(format!("it cannot be killed: {error}")))
    }

    /// Sends SIGTERM and waits for the end.
    pub(super) async fn stop(mut self) -> Result<ExitStatus, Error> {
        self.signal(Signal::SIGTERM)?;
        match timeout(STOP_TIMEOUT, self.exit()).await {
            Ok(Ok(status)) => Ok(status),
            Ok(Err(error)) => Err(self.failed(error.to_string())),
            Err(_) => {
                Err(self.failed(format!("it does not stop within {} s of SIGTERM", STOP_TIMEOUT.as_secs())))
            }
        }
    }

    /// Sends a signal.
    pub(super) fn signal(&self, signal: Signal) -> Result<(), Error> {
        let gone = || self.failed(format!("{signal} cannot be sent: its process is gone"));
        send_signal(self.pid, signal).then_some(()).ok_or_else(gone)
    }

    /// The exit status if the process has ended by itself.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    fn failed(&self, said: String) -> Error {
        Error::Node { node: self.number, said }
    }
}

fn as_server(mut command: Command, configuration: &Path, log: &Path) -> io::Result<Command> {
    let log = OpenOptions::new().create(true).append(true).open(log)?;
    command.args(["server", "--config"]).arg(configuration).arg("--until-stdin-closes");
    command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log).process_group(0);
    Ok(command)
}

/// Sends a signal to a process, or with `None` only checks that it exists. Returns false if the process does not exist or cannot be
/// signalled.
pub fn send_signal(pid: u32, signal: impl Into<Option<Signal>>) -> bool {
    i32::try_from(pid).is_ok_and(|pid| kill(Pid::from_raw(pid), signal).is_ok())
}

/// The total size in bytes of all files below a directory. Files that disappear during the walk are skipped.
pub(super) fn bytes_below(directory: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(directory) else { return 0 };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(about) if about.is_dir() => bytes_below(&entry.path()),
            Ok(about) => about.len(),
            Err(_) => 0,
        })
        .sum()
}

/// How a process ended, in words.
pub fn describe_exit(status: ExitStatus) -> String {
    match (status.signal(), status.code()) {
        (Some(number), _) => match Signal::try_from(number) {
            Ok(signal) => format!("killed by {}", signal.as_str()),
            Err(_) => format!("killed by signal {number}"),
        },
        (None, Some(0)) => "stopped in order".to_owned(),
        (None, Some(code)) => format!("exit code {code}"),
        (None, None) => "ended".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describe_exit_names_the_signal_or_the_exit_code() {
        assert_eq!(describe_exit(ExitStatus::from_raw(9)), "killed by SIGKILL");
        assert_eq!(describe_exit(ExitStatus::from_raw(0)), "stopped in order");
        assert_eq!(describe_exit(ExitStatus::from_raw(1 << 8)), "exit code 1");
    }

    #[test]
    fn send_signal_without_a_signal_reports_whether_the_process_exists() {
        assert!(send_signal(std::process::id(), None));
        assert!(!send_signal(u32::MAX, None), "not even a process id");
    }
}

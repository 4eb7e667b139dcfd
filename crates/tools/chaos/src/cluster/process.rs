//! One `quartet server` process of a local cluster. Both `quartet chaos` and `quartet dev` run their nodes with it.
//!
//! It ends with this program even if that is killed: its standard input is a pipe from here, and it stops when the pipe
//! closes. It has a separate process group, so that Ctrl-C reaches only this program, which then stops the nodes in order.
//! A process that is suspended at that moment stays until an operator resumes it.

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

/// How long a stop in order may take. The server gives up earlier.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// The files of a node.
#[derive(Clone, Debug)]
pub(super) struct Program {
    /// The binary.
    pub(super) path: PathBuf,
    /// The node's configuration.
    pub(super) configuration: PathBuf,
    /// The file that its output is appended to.
    pub(super) log: PathBuf,
    /// The files of its [`Ailment`](super::Ailment)s, if it can have any.
    pub(super) environment: Vec<(&'static str, PathBuf)>,
    /// The node's own disk, if its power can be cut.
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
        ServerProcess::start(number, command, &self.configuration, &self.log)
    }
}

/// A node's process.
#[derive(Debug)]
pub struct ServerProcess {
    /// The node's number, from 1.
    number: usize,
    child: Child,
    pid: u32,
    /// Kept apart, since waiting for `child` would close its input, and so stop the node.
    _input: Option<ChildStdin>,
}

impl ServerProcess {
    /// Runs `command`, which names the program, as a server. Its output is appended to `log`.
    ///
    /// # Errors
    /// The log cannot be written, or the program does not start.
    pub fn start(number: usize, command: Command, configuration: &Path, log: &Path) -> Result<Self, Error> {
        let mut command = as_server(command, configuration, log)
            .map_err(|cause| Error::File { path: log.to_owned(), cause })?;
        let failed = |said: String| Error::Node { node: number, said };
        let mut child = command
            .spawn()
            .map_err(|error| failed(format!("{}: {error}", command.as_std().get_program().display())))?;
        let pid = child.id().ok_or_else(|| failed("it ended at once".to_owned()))?;
        Ok(Self { number, _input: child.stdin.take(), child, pid })
    }

    /// Waits until the process has exited. The wait may be cancelled and repeated.
    ///
    /// # Errors
    /// The system does not know the process.
    pub async fn exit(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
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

/// Sends a signal, or with `None` only asks. `false` if the process does not exist.
pub fn send_signal(pid: u32, signal: impl Into<Option<Signal>>) -> bool {
    i32::try_from(pid).is_ok_and(|pid| kill(Pid::from_raw(pid), signal).is_ok())
}

/// Bytes of all files below a directory. Files that disappear while it counts are left out.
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
    fn ends_are_described() {
        assert_eq!(describe_exit(ExitStatus::from_raw(9)), "killed by SIGKILL");
        assert_eq!(describe_exit(ExitStatus::from_raw(0)), "stopped in order");
        assert_eq!(describe_exit(ExitStatus::from_raw(1 << 8)), "exit code 1");
    }

    #[test]
    fn a_process_exists_or_not() {
        assert!(send_signal(std::process::id(), None));
        assert!(!send_signal(u32::MAX, None), "not even a process id");
    }
}

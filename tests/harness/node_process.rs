//! One `quartet server` process.

use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::{eventually, quartet_binary, until};

/// How many bytes from the end of a node's log a failing test prints.
const LAST_BYTES: usize = 6_000;

/// A node's process, and how to start it again.
#[derive(Debug)]
pub struct NodeProcess {
    name: String,
    config: PathBuf,
    log: PathBuf,
    environment: Vec<(String, String)>,
    binary: Option<PathBuf>,
    /// A wrapper command through which the node is started, such as `nsenter` with its arguments. Empty for none.
    starter: Vec<String>,
    child: Option<Child>,
}

impl NodeProcess {
    /// A node that is not started yet. Its output goes to `log`.
    pub fn new(name: &str, config: PathBuf, log: PathBuf, environment: Vec<(String, String)>) -> Self {
        let (binary, starter) = (None, Vec::new());
        Self { name: name.to_owned(), config, log, environment, binary, starter, child: None }
    }

    /// Makes future starts of the node go through a wrapper command such as `nsenter`.
    pub fn set_starter(&mut self, starter: Vec<String>) {
        self.starter = starter;
    }

    /// Additional environment variables for the next start.
    pub fn set_environment(&mut self, environment: Vec<(String, String)>) {
        self.environment = environment;
    }

    /// The binary for the next start; `None`: the one under test.
    pub fn set_binary(&mut self, binary: Option<PathBuf>) {
        self.binary = binary;
    }

    /// Starts or restarts the node's process.
    ///
    /// # Errors
    ///
    /// Fails if the node is already running or cannot be started.
    pub fn start(&mut self) -> Result<()> {
        ensure!(self.child.is_none(), "{} runs already", self.name);
        let log = OpenOptions::new().create(true).append(true).open(&self.log).context("opening its log")?;
        let binary = self.binary.clone().map_or_else(quartet_binary, Ok)?;
        let mut command = match self.starter.split_first() {
            Some((program, arguments)) => {
                let mut command = Command::new(program);
                command.args(arguments).arg(binary);
                command
            }
            None => Command::new(binary),
        };
        let child = command
            // Make the node verify each checkpoint that it writes by loading it again.
            .env("QUARTET_TEST_VERIFY_CHECKPOINTS", "1")
            .args([Path::new("server"), Path::new("--config"), &self.config])
            .envs(self.environment.iter().map(|(key, value)| (key, value)))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("starting {}", self.name))?;
        self.child = Some(child);
        Ok(())
    }

    /// The node's process id.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running.
    pub fn pid(&self) -> Result<u32> {
        Ok(self.child.as_ref().with_context(|| format!("{} does not run", self.name))?.id())
    }

    /// Whether the node has been started, and has not since been killed or waited for.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// `kill -9`, and waits until the process is gone.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running.
    pub fn kill(&mut self) -> Result<()> {
        let mut child = self.child.take().with_context(|| format!("{} does not run", self.name))?;
        child.kill()?;
        child.wait()?;
        Ok(())
    }

    /// Sends a signal.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let pid = Pid::from_raw(i32::try_from(self.pid()?)?);
        kill(pid, signal).with_context(|| format!("sending {signal} to {}", self.name))
    }

    /// Sends SIGSTOP and waits until every thread has stopped, because until then a thread may still read from clients.
    ///
    /// # Errors
    ///
    /// Fails if the node is not running, or if a thread does not stop in time.
    pub async fn pause(&self) -> Result<()> {
        self.signal(Signal::SIGSTOP)?;
        let tasks = format!("/proc/{}/task", self.pid()?);
        until("every thread stands still", || async {
            let mut still = true;
            for task in std::fs::read_dir(&tasks)? {
                let stat = std::fs::read_to_string(task?.path().join("stat")).unwrap_or_default();
                // The state is the first word after the name in parentheses.
                let state = stat.rsplit(')').next().unwrap_or_default().trim_start().chars().next();
                still &= matches!(state, None | Some('T' | 't'));
            }
            Ok(still)
        })
        .await
    }

    /// Waits until the process has ended by itself.
    ///
    /// # Errors
    ///
    /// Fails if the process is still running after `limit`.
    pub async fn ended(&mut self, limit: Duration) -> Result<ExitStatus> {
        let name = self.name.clone();
        let child =
            std::sync::Mutex::new(self.child.as_mut().with_context(|| format!("{name} does not run"))?);
        let status = eventually(&format!("{name} ends"), limit, || async {
            let mut child = child.lock().map_err(|_| anyhow::anyhow!("a panic while waiting"))?;
            Ok(child.try_wait()?)
        })
        .await?;
        self.child = None;
        Ok(status)
    }

    /// The node's complete log output.
    ///
    /// # Errors
    ///
    /// The log cannot be read.
    pub fn log(&self) -> Result<String> {
        let bytes = std::fs::read(&self.log).with_context(|| format!("reading {}", self.log.display()))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Empties the log, to separate later lines from earlier ones.
    ///
    /// # Errors
    ///
    /// The log cannot be written.
    pub fn clear_log(&self) -> Result<()> {
        File::create(&self.log).with_context(|| format!("emptying {}", self.log.display())).map(drop)
    }

    /// The log lines in which the node reports an internal inconsistency (counted in `quartet_faults_total`). The log is used because
    /// metrics are lost when a node is killed.
    pub fn faults(&self) -> Vec<String> {
        let log = self.log().unwrap_or_default();
        let lines = log.lines().filter(|line| line.contains("an account of this node was wrong"));
        lines.map(|line| format!("{}: {line}", self.name)).collect()
    }

    /// The end of the node's log, to print when a test fails.
    pub fn log_tail(&self) -> String {
        let log = self.log().unwrap_or_default();
        let mut start = log.len().saturating_sub(LAST_BYTES);
        while !log.is_char_boundary(start) {
            start += 1;
        }
        format!("--- the end of the log of {} ---\n{}", self.name, &log[start..])
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Ignore errors: the process may already have exited.
            drop(child.kill());
            drop(child.wait());
        }
    }
}

//! The process that removes a temporary cluster, however `quartet dev` ends.
//!
//! `quartet dev` holds the janitor's standard input, and writes a line there whenever its processes change. When the pipe closes, even by
//! SIGKILL, the janitor ends the processes of the last line and deletes the directory. It has a process group of its own, so a signal to
//! the caller's group does not reach it.

use std::fs;
use std::io::{BufRead, PipeWriter, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use nix::sys::signal::Signal;
use quartet_chaos::cluster::send_signal;
use serde::{Deserialize, Serialize};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use super::directory::ClusterDirectory;
use super::node::DevNode;

/// How the name of a temporary cluster's directory begins. Nothing else is ever deleted.
const PREFIX: &str = "quartet-temporary-";

/// How long killed nodes may take to vanish. In a container without an init process they stay as zombies.
const VANISHING: Duration = Duration::from_secs(2);

/// A directory without a lock counts as left over at this age. A younger one may just be getting its lock.
const LEFT_OVER_AFTER: Duration = Duration::from_secs(60);

/// The children of `quartet dev` that still run.
#[derive(Default, Serialize, Deserialize)]
struct Processes {
    nodes: Vec<u32>,
    command: Option<u32>,
}

/// The side of `quartet dev`.
pub(super) struct Janitor {
    process: Child,
    pipe: PipeWriter,
    processes: Processes,
}

impl Janitor {
    /// Starts the janitor, and only then makes the directory, which it returns.
    pub(super) fn start() -> anyhow::Result<(Self, PathBuf)> {
        let dir = std::path::absolute(
            std::env::temp_dir().join(format!("{PREFIX}{:016x}", rand::random::<u64>())),
        )?;
        let (input, pipe) = std::io::pipe()?;
        let mut command = Command::new(crate::system::this_program().context("the path of this program")?);
        command
            .args(["dev", "--clean-up"])
            .arg(&dir)
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let process = command.process_group(0).spawn().context("a process cannot be started")?;
        fs::DirBuilder::new().mode(0o700).create(&dir).with_context(|| {
            format!(
                "{}: the directory cannot be made; name a better place in the variable TMPDIR",
                dir.display()
            )
        })?;
        Ok((Self { process, pipe, processes: Processes::default() }, dir))
    }

    pub(super) fn note_nodes(&mut self, nodes: Vec<u32>) {
        self.processes.nodes = nodes;
        self.write_line();
    }

    pub(super) fn note_command(&mut self, command: Option<u32>) {
        self.processes.command = command;
        self.write_line();
    }

    fn write_line(&mut self) {
        // If the janitor was killed, `finish` still deletes the directory.
        self.pipe.write_all(format!("{}\n", serde_json::json!(self.processes)).as_bytes()).ok();
    }

    /// Has the janitor clean up now, and waits for it.
    pub(super) async fn finish(self, dir: &Path) -> anyhow::Result<()> {
        let Self { mut process, pipe, .. } = self;
        drop(pipe);
        process.wait().await.ok();
        if dir.exists() {
            fs::remove_dir_all(dir)
                .with_context(|| format!("{}: the directory cannot be deleted", dir.display()))?;
        }
        Ok(())
    }
}

/// `quartet dev --clean-up DIR`.
pub(super) async fn run(dir: &Path) -> anyhow::Result<ExitCode> {
    ensure!(is_temporary(dir), "{}: this is no temporary cluster", dir.display());
    if let Some(beside) = dir.parent().map(Path::to_owned) {
        std::thread::spawn(move || remove_left_over(&beside));
    }
    let last_line = std::io::stdin().lock().lines().map_while(Result::ok).last().unwrap_or_default();
    let Processes { mut nodes, command } = serde_json::from_str(&last_line).unwrap_or_default();
    if let Some(pid) = command {
        send_signal(pid, Signal::SIGTERM);
    }
    for pid in &nodes {
        send_signal(*pid, Signal::SIGKILL);
    }
    // A test may have restarted a node by hand.
    let directory = ClusterDirectory::new(dir);
    let count = directory.configurations().map_or(0, |files| files.len().try_into().unwrap_or(0));
    for node in DevNode::all_of(&directory, count).unwrap_or_default() {
        if let Some(pid) = node.ask_for_pid().await {
            send_signal(pid, Signal::SIGKILL);
            nodes.push(pid);
        }
    }
    let until = Instant::now() + VANISHING;
    while nodes.iter().any(|pid| send_signal(*pid, None)) && Instant::now() < until {
        sleep(Duration::from_millis(5)).await;
    }
    fs::remove_dir_all(dir)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn is_temporary(dir: &Path) -> bool {
    dir.file_name().and_then(|name| name.to_str()).is_some_and(|name| name.starts_with(PREFIX))
}

/// Deletes this account's temporary clusters whose janitors were killed too, as in a power cut.
fn remove_left_over(place: &Path) {
    for entry in fs::read_dir(place).into_iter().flatten().flatten() {
        let dir = entry.path();
        let is_old_and_own = |about: fs::Metadata| {
            let is_old = about.modified().is_ok_and(|at| at.elapsed().is_ok_and(|age| age > LEFT_OVER_AFTER));
            about.is_dir() && about.uid() == nix::unistd::geteuid().as_raw() && is_old
        };
        if is_temporary(&dir)
            && entry.metadata().is_ok_and(is_old_and_own)
            && let Ok(_lock) = ClusterDirectory::new(&dir).lock()
        {
            fs::remove_dir_all(&dir).ok();
        }
    }
}

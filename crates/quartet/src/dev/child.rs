//! The process of a node that `quartet dev` has started.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;

use anyhow::Context;
use nix::sys::signal::Signal;
use quartet_chaos::cluster::{send_signal, server_command};
use tokio::process::ChildStdin;
use tokio::sync::mpsc;

/// A running node process.
#[derive(Debug)]
pub(crate) struct Child {
    pub(crate) pid: u32,
    /// Kept open as long as the process is to run.
    _stdin: ChildStdin,
}

/// The end of a node process.
#[derive(Debug)]
pub(crate) struct ChildExit {
    /// The number of the node, from 1.
    pub(crate) number: u16,
    pub(crate) pid: u32,
    /// How it ended, in words.
    pub(crate) how: String,
}

impl Child {
    /// Starts `quartet server` for node `number`, and reports its end to `ended`.
    pub(crate) fn start(
        number: u16,
        configuration: &Path,
        log: &Path,
        ended: mpsc::Sender<ChildExit>,
    ) -> anyhow::Result<Self> {
        let program = std::env::current_exe().context("the path of this program")?;
        let mut child = server_command(&program, configuration, log)
            .with_context(|| format!("{}: it cannot be written", log.display()))?
            .spawn()
            .with_context(|| format!("{} cannot be started", program.display()))?;
        let pid = child.id().context("the node ended at once")?;
        let stdin = child.stdin.take().context("the node's standard input")?;
        tokio::spawn(async move {
            let how = match child.wait().await {
                Ok(status) => describe(status),
                Err(error) => error.to_string(),
            };
            // If this fails, the supervisor has ended, and so will this process.
            let _sent = ended.send(ChildExit { number, pid, how }).await;
        });
        Ok(Self { pid, _stdin: stdin })
    }
}

pub(crate) fn exists(pid: u32) -> bool {
    send_signal(pid, None)
}

/// How a process ended, in words.
fn describe(status: ExitStatus) -> String {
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
        assert_eq!(describe(ExitStatus::from_raw(9)), "killed by SIGKILL");
        assert_eq!(describe(ExitStatus::from_raw(0)), "stopped in order");
        assert_eq!(describe(ExitStatus::from_raw(1 << 8)), "exit code 1");
    }

    #[test]
    fn a_process_exists_or_not() {
        assert!(exists(std::process::id()));
        assert!(!exists(u32::MAX), "not even a process id");
    }
}

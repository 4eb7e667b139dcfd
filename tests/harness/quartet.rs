//! Locates the `quartet` binary under test, and runs short-lived commands with it.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// The timeout for one short-lived `quartet` command.
const LIMIT: Duration = Duration::from_secs(90);

/// Where the binary is: the one that cargo has built for this test, unless `QUARTET_BIN` names another.
///
/// # Errors
///
/// The test was started without cargo.
pub fn quartet_binary() -> Result<PathBuf> {
    let named = ["QUARTET_BIN", "CARGO_BIN_EXE_quartet"].into_iter().find_map(std::env::var_os);
    named.map(PathBuf::from).context("no program to test: run `cargo test`, or name one in QUARTET_BIN")
}

/// The exit code and output of a finished command.
#[derive(Debug)]
pub struct Finished {
    /// Exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// What the command wrote to stdout.
    pub stdout: String,
    /// What the command wrote to stderr.
    pub stderr: String,
}

impl Finished {
    /// Expects an exit code.
    ///
    /// # Errors
    ///
    /// Fails if the exit code differs. The error includes the command's output.
    pub fn expect_code(self, code: i32) -> Result<Self> {
        ensure!(self.code == Some(code), "expected exit code {code}: {self:?}");
        Ok(self)
    }
}

/// Runs `quartet` with these arguments to its end.
///
/// # Errors
///
/// Fails if the command cannot be started or does not exit in time.
pub async fn quartet(arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Result<Finished> {
    let mut command = Command::new(quartet_binary()?);
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    let shown = format!("{:?}", command.as_std());
    let output = tokio::time::timeout(LIMIT, command.output())
        .await
        .with_context(|| format!("{shown} did not end within {LIMIT:?}"))?
        .with_context(|| format!("starting {shown}"))?;
    Ok(Finished {
        code: output.status.code(),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}

//! The binary under test, and its short commands.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// The longest time for a short command.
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

/// A command that ended.
#[derive(Debug)]
pub struct Finished {
    /// Exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// What it wrote to stdout.
    pub stdout: String,
    /// What it wrote to stderr.
    pub stderr: String,
}

impl Finished {
    /// Expects an exit code.
    ///
    /// # Errors
    ///
    /// Another code, with the command's output.
    pub fn expect_code(self, code: i32) -> Result<Self> {
        ensure!(self.code == Some(code), "expected exit code {code}: {self:?}");
        Ok(self)
    }
}

/// Runs `quartet` with these arguments to its end.
///
/// # Errors
///
/// It cannot be started or does not end in time.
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

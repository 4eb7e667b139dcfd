//! Helpers that run the external tools which read the files in `deploy/`.

use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// The timeout for an external tool on a loaded machine. It is long because building a release compresses the binary twice.
const PATIENCE: Duration = Duration::from_secs(480);

/// The path of `tests/deploy`.
pub(crate) fn here() -> PathBuf {
    quartet_tests::package().join("deploy")
}

/// The path of `file` in the repository's `deploy/` directory.
pub(crate) fn deploy(file: &str) -> PathBuf {
    quartet_tests::package().join("../deploy").join(file)
}

/// Runs a program in the directory `at` and returns its stdout. Fails unless it exits successfully.
pub(crate) async fn content(program: impl AsRef<OsStr>, arguments: &[&str], at: &Path) -> Result<String> {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(at).stdin(Stdio::null()).kill_on_drop(true);
    // Keep Python from writing bytecode files into the source tree.
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    let shown = format!("{:?}", command.as_std());
    let output = tokio::time::timeout(PATIENCE, command.output())
        .await
        .with_context(|| format!("{shown} does not end"))?
        .with_context(|| format!("starting {shown}: scripts/setup.sh tests installs it"))?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{shown} is not content:\n{said}{errors}");
    Ok(said)
}

/// A background process that is killed when this value is dropped.
pub(crate) struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // Ignore errors: the process may already have exited.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Starts a program in the background in the directory `at`. Its output goes to the file `log` in that directory.
pub(crate) fn start(program: &str, arguments: &[&str], at: &Path) -> Result<Running> {
    let log = File::create(at.join("log"))?;
    let child = std::process::Command::new(program)
        .args(arguments)
        .current_dir(at)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .with_context(|| format!("starting {program}: scripts/setup.sh tests installs it"))?;
    Ok(Running(child))
}

/// Runs one of our checks in Python, with the tools that `setup.sh` has installed.
pub(crate) async fn python(program: &str, arguments: &[&str]) -> Result<String> {
    let tools = content(here().join("setup.sh"), &[], &here()).await?;
    let python = Path::new(tools.trim()).join("bin/python3");
    let program = here().join("manifests").join(program).display().to_string();
    let arguments: Vec<&str> = std::iter::once(program.as_str()).chain(arguments.iter().copied()).collect();
    content(python, &arguments, &here()).await
}

//! The programs that the files in `deploy/` are written for, and what they say of them.

use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// Longest that one of them may take on a loaded machine. A release compresses the program twice.
const PATIENCE: Duration = Duration::from_secs(480);

/// Where this directory is.
pub(crate) fn here() -> PathBuf {
    quartet_tests::package().join("deploy")
}

/// A file of `deploy/`.
pub(crate) fn deploy(file: &str) -> PathBuf {
    quartet_tests::package().join("../deploy").join(file)
}

/// Runs a program that has to be content; what it prints.
pub(crate) async fn content(program: impl AsRef<OsStr>, arguments: &[&str], at: &Path) -> Result<String> {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(at).stdin(Stdio::null()).kill_on_drop(true);
    // What Python compiles does not belong beside the sources.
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

/// A program that goes on, ended with this value.
pub(crate) struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // Already gone is as good.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Starts a program that goes on; what it says goes to the file `log` there.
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

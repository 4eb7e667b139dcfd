//! Runs the commands of one guide in its own Linux namespaces, which act as a fresh machine.
//!
//! ```text
//! this test ── unshare ──► set-up.sh: network, /etc, /var/lib, /tmp, ~ of its own; `quartet dev` runs
//!                             └► reader.sh, written here: each block as it stands, in one shell, in order
//! ```
//!
//! When the first process of the PID namespace exits, all other processes in it are killed.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::quartet_binary;
use tokio::process::Command;

use crate::guide::{Guide, How, exchanges, missing};

/// The timeout for running one guide on a loaded machine.
const LONGEST: Duration = Duration::from_secs(360);

/// Runs all commands of a guide in order, and checks their output.
///
/// # Errors
///
/// Fails if a command fails, times out, or does not print what the guide shows.
pub(crate) async fn play(guide: &Guide) -> Result<()> {
    let stage = tempfile::Builder::new().prefix("quartet-guide-").tempdir()?;
    let stage = stage.path();
    fs::create_dir(stage.join("guide"))?;
    fs::create_dir(stage.join("said"))?;
    let sessions = write(guide, stage)?;
    let log = stage.join("log");
    let root = quartet_tests::package().join("..").canonicalize()?;
    let said = File::create(&log)?;
    let mut machine = Command::new("unshare");
    machine
        .args([
            "--user",
            "--map-root-user",
            "--net",
            "--mount",
            "--pid",
            "--fork",
            "--mount-proc",
            "--kill-child",
        ])
        .arg("bash")
        .arg(root.join("tests/guides/machine/set-up.sh"))
        .args([stage, &root, &quartet_binary()?])
        .arg(installed(&root, "clients/setup.sh", &["python"]).await?)
        .arg(installed(&root, "clients/setup.sh", &["node"]).await?)
        .arg(installed(&root, "links/setup-kafka.sh", &[]).await?)
        .stdin(Stdio::null())
        .stdout(said.try_clone()?)
        .stderr(said)
        .kill_on_drop(true);
    // Install the Go and Java clients that the stand-in scripts `machine/go` and `machine/mvn` need, if the guide calls them.
    for (program, sort, variable) in [("go", "go", "GO_CLIENTS"), ("mvn", "java", "JAVA_CLIENTS")] {
        if guide.calls(program) {
            machine.env(variable, installed(&root, "clients/setup.sh", &[sort]).await?);
        }
    }
    let mut longest = LONGEST;
    if guide.calls("two_years.py") {
        // After each of its ten steps it starts 21 clients in turn, with TLS and passwords, beside steady traffic. That needs the
        // processor, where other guides mostly wait. On a busy machine it takes more of the time than all restarts.
        longest *= 2;
        machine.env("LAST_RELEASE", installed(&root, "upgrade/setup.sh", &[]).await?);
    }
    let mut machine = machine.spawn().context("starting unshare, of util-linux")?;
    let ended = tokio::time::timeout(longest, machine.wait()).await;
    let said = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    match ended {
        Err(_) => bail!("{} is not at its end after {longest:?}:\n{said}", guide.path),
        Ok(status) => ensure!(status?.success(), "{said}{}", refused(&said)),
    }
    for (line, place, expected) in sessions {
        let said = fs::read_to_string(stage.join(format!("said/{line}-{place}")))?;
        if let Some(missing) = missing(&expected, &said) {
            bail!("{}:{line}: not said: `{missing}`, but:\n{said}", guide.path);
        }
    }
    Ok(())
}

/// Runs a setup script under `tests/`, and returns the installation path that it prints. This must happen before the guide runs, because
/// the guide has no network access.
async fn installed(root: &Path, script: &str, sort: &[&str]) -> Result<String> {
    let mut setup = Command::new(root.join("tests").join(script));
    let setup = setup.args(sort).stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(setup.status.success(), "{}", String::from_utf8_lossy(&setup.stderr));
    Ok(String::from_utf8(setup.stdout)?.trim().to_owned())
}

/// Returns advice if the output `said` shows that this machine forbids user namespaces, and otherwise an empty string.
fn refused(said: &str) -> &'static str {
    let refused =
        said.contains("unshare failed") || said.contains("RTNETLINK") || said.contains("mount failed");
    if refused {
        "This machine gives its users no namespaces: allow them (sysctl -w kernel.apparmor_restrict_unprivileged_userns=0), or \
         run this test as root."
    } else {
        ""
    }
}

/// Writes `reader.sh`, the script that runs the guide's blocks. For each command with expected output, returns its block's line, its index
/// in the block, and that output.
fn write(guide: &Guide, stage: &Path) -> Result<Vec<(usize, usize, String)>> {
    let mut reader = format!("guide={}\n. /tmp/bin/reader.bash\n", guide.path);
    let mut sessions = Vec::new();
    let mut closing = String::new();
    for block in &guide.blocks {
        let line = block.line;
        // Pad each block with blank lines, so that line numbers in bash's errors match those of the guide.
        let typed =
            |name: &str, text: &str| fs::write(stage.join("guide").join(name), "\n".repeat(line - 1) + text);
        match &block.how {
            How::NotRun(_) => {}
            How::Typed => {
                typed(&line.to_string(), &block.text)?;
                writeln!(reader, ". /tmp/guide/{line}\nsettled {line}")?;
            }
            How::OwnTerminal(says) => {
                typed(&line.to_string(), &block.text)?;
                writeln!(reader, "terminal {line}")?;
                writeln!(closing, "closed {line} '{}'", says.replace('\'', r"'\''"))?;
            }
            How::File(path) => {
                fs::write(stage.join(format!("guide/{line}")), &block.text)?;
                writeln!(reader, "cp /tmp/guide/{line} {path}")?;
            }
            How::Session => {
                for (place, (command, expected)) in exchanges(&block.text).into_iter().enumerate() {
                    typed(&format!("{line}-{place}"), &command)?;
                    writeln!(reader, ". /tmp/guide/{line}-{place} >/tmp/said/{line}-{place} 2>&1 || true")?;
                    sessions.push((line, place, expected));
                }
            }
        }
    }
    reader += &closing;
    fs::write(stage.join("reader.sh"), reader)?;
    Ok(sessions)
}

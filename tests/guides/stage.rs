//! One guide, followed on a machine of its own.
//!
//! ```text
//! this test ── unshare ──► set-up.sh: network, /etc, /var/lib, /tmp, ~ of its own; `quartet dev` runs
//!                             └► reader.sh, written here: each block as it stands, in one shell, in order
//! ```
//!
//! When its first process ends, so does everything on it.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quartet_tests::quartet_binary;
use tokio::process::Command;

use crate::guide::{Guide, How, exchanges, missing};

/// Longest that one guide may take on a loaded machine.
const LONGEST: Duration = Duration::from_secs(360);

/// Follows a guide from its beginning to its end.
///
/// # Errors
///
/// A command fails, does not end, or does not say what the guide says.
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
    // For `machine/go` and `machine/mvn`.
    for (program, sort, variable) in [("go", "go", "GO_CLIENTS"), ("mvn", "java", "JAVA_CLIENTS")] {
        if guide.calls(program) {
            machine.env(variable, installed(&root, "clients/setup.sh", &[sort]).await?);
        }
    }
    if guide.calls("two_years.py") {
        machine.env("LAST_RELEASE", installed(&root, "upgrade/setup.sh", &[]).await?);
    }
    let mut machine = machine.spawn().context("starting unshare, of util-linux")?;
    let ended = tokio::time::timeout(LONGEST, machine.wait()).await;
    let said = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    match ended {
        Err(_) => bail!("{} is not at its end after {LONGEST:?}:\n{said}", guide.path),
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

/// Where a script of `tests/` has installed something, now if need be: the stage has no network.
async fn installed(root: &Path, script: &str, sort: &[&str]) -> Result<String> {
    let mut setup = Command::new(root.join("tests").join(script));
    let setup = setup.args(sort).stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(setup.status.success(), "{}", String::from_utf8_lossy(&setup.stderr));
    Ok(String::from_utf8(setup.stdout)?.trim().to_owned())
}

/// What to do where a machine does not let people have namespaces.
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

/// Writes what the reader types; returns the sessions: line, place in it, and what should be said.
fn write(guide: &Guide, stage: &Path) -> Result<Vec<(usize, usize, String)>> {
    let mut reader = format!("guide={}\n. /tmp/bin/reader.bash\n", guide.path);
    let mut sessions = Vec::new();
    let mut closing = String::new();
    for block in &guide.blocks {
        let line = block.line;
        // As far down as in the guide, so that what bash says of a line is true there.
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

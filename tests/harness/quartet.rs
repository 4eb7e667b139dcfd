//! The binary under test, and its short commands.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// The longest time for a short command.
const LIMIT: Duration = Duration::from_secs(90);

/// Where the binary is: `QUARTET_BIN`, or beside the test's own executable.
///
/// # Errors
///
/// It is not there, or it was not built from the present code.
pub fn quartet_binary() -> Result<PathBuf> {
    static FOUND: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let found = FOUND
        .get_or_init(|| find().map_err(|error| format!("{error:#}: run the tests with `make quick T=NAME`")));
    found.clone().map_err(anyhow::Error::msg)
}

fn find() -> Result<PathBuf> {
    let named = std::env::var_os("QUARTET_BIN").map(PathBuf::from);
    let program = match &named {
        Some(path) => path.clone(),
        None => std::env::current_exe()?.ancestors().nth(2).context("a test outside deps/")?.join("quartet"),
    };
    // A named program without cargo's list of sources is a release, or an installed one, and is meant.
    if named.is_none() || program.with_extension("d").exists() {
        check_is_present_code(&program, &crate::package().join("..").canonicalize()?)?;
    }
    Ok(program)
}

/// `cargo test` does not build the program, so it may be old, or of another clone. Cargo lists its sources beside it.
fn check_is_present_code(program: &Path, clone: &Path) -> Result<()> {
    let shown = program.display();
    let built = program.metadata().and_then(|file| file.modified()).with_context(|| format!("no {shown}"))?;
    let list =
        std::fs::read_to_string(program.with_extension("d")).with_context(|| format!("no {shown}.d"))?;
    // As in a Makefile: the program, a colon, and the sources, in whose names a space has a backslash.
    let list = list.split_once(": ").unwrap_or_default().1.trim_end().replace("\\ ", "\0");
    let sources: Vec<PathBuf> = list.split(' ').map(|path| path.replace('\0', " ").into()).collect();
    ensure!(sources.contains(&clone.join("crates/cli/src/main.rs")), "{shown} was built from another clone");
    for source in sources.iter().filter(|source| !source.is_dir()) {
        let changed = source.metadata().and_then(|file| file.modified());
        ensure!(changed.is_ok_and(|changed| changed <= built), "{shown} is older than {}", source.display());
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::{Duration, SystemTime};

    #[test]
    fn an_old_program_is_refused() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let clone = directory.path().join("my clone");
        let (program, source) = (directory.path().join("quartet"), clone.join("crates/cli/src/main.rs"));
        fs::create_dir_all(clone.join("crates/cli/src"))?;
        let file = File::create(&source)?;
        fs::write(&program, "")?;
        let listed = source.display().to_string().replace(' ', "\\ ");
        fs::write(program.with_extension("d"), format!("{}: {listed}\n", program.display()))?;
        let refusal =
            |clone| super::check_is_present_code(&program, clone).err().map(|error| error.to_string());

        assert_eq!(refusal(&clone), None);
        assert!(refusal(directory.path()).is_some_and(|why| why.contains("another clone")));
        file.set_modified(SystemTime::now() + Duration::from_secs(5))?;
        assert!(refusal(&clone).is_some_and(|why| why.contains("is older than")));
        Ok(())
    }
}

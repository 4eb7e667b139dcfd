//! Client libraries that `setup.sh` installs, and programs that use them.

use std::path::{Path, PathBuf};

use anyhow::Result;
use tokio::process::Command;

use crate::clients::run;

/// The directory that holds the test programs for client libraries.
pub(crate) fn here() -> PathBuf {
    quartet_tests::package().join("clients")
}

/// Installs the client libraries for `sort`, such as `python` or `node`, if needed. Returns the path that `setup.sh` prints for them.
pub(crate) async fn installed(sort: &str) -> Result<String> {
    let setup = run(Command::new(here().join("setup.sh")).arg(sort)).await?;
    Ok(String::from_utf8(setup.stdout)?.trim().to_owned())
}

/// Builds the command that runs a Python or Node.js test program. `place` is the path that `installed` returned for `sort`.
pub(crate) fn program(sort: &str, place: &str, program: &str) -> Command {
    let mut command = match sort {
        "python" => Command::new(place),
        _ => {
            let mut command = Command::new("node");
            command.env("NODE_PATH", place);
            command
        }
    };
    // Keep Python from writing bytecode files into the source tree.
    command.env("PYTHONDONTWRITEBYTECODE", "1").arg(here().join(program));
    command
}

/// A program in Go, Java or C that `setup.sh` has built at `place`.
pub(crate) fn compiled(sort: &str, place: &str, program: &str) -> Command {
    if sort != "java" {
        return Command::new(Path::new(place).join(program));
    }
    let mut command = Command::new("java");
    // The optimising compiler costs more than it saves in a short run.
    command.args(["-XX:TieredStopAtLevel=1", "-cp", &format!("{place}/*:{place}"), program]);
    command
}

//! What a newcomer meets: help, guessed commands, narrow terminals, closed pipes, mistakes in the configuration, the installed package.

mod configuration;
mod help;
mod large_files;
mod running;

use std::process::Stdio;

use anyhow::{Result, ensure};
use quartet_tests::{Finished, LIMIT, package, quartet_binary, story};
use tokio::process::Command;

async fn finish(command: &mut Command) -> Result<Finished> {
    Ok(command.stdin(Stdio::null()).kill_on_drop(true).output().await?.into())
}

/// Runs `quartet` in a pseudo-terminal that is `columns` wide, and types `keys` at its first prompt.
async fn at_terminal(columns: usize, keys: &str, words: &[&str]) -> Result<Finished> {
    let script = package().join("admin/first_hour/terminal.py");
    finish(
        Command::new("python3")
            .arg(script)
            .args([&columns.to_string(), keys])
            .arg(quartet_binary()?)
            .args(words),
    )
    .await
}

/// Starts `quartet` with stdout and stderr connected to a pipe whose read end is closed.
fn into_closed_pipe(words: &[&str]) -> Result<tokio::process::Child> {
    let (_, pipe) = std::io::pipe()?;
    let mut command = Command::new(quartet_binary()?);
    Ok(command
        .args(words)
        .stdin(Stdio::null())
        .stdout(pipe.try_clone()?)
        .stderr(pipe)
        .kill_on_drop(true)
        .spawn()?)
}

fn says(text: &str, parts: &[&str]) -> Result<()> {
    for part in parts {
        ensure!(text.contains(part), "{part:?} is not in:\n{text}");
    }
    Ok(())
}

fn fits(text: &str, columns: usize) -> Result<()> {
    for line in text.lines() {
        // Count `温` twice: it is the only double-width character that these tests use.
        ensure!(
            line.chars().count() + line.matches('温').count() <= columns,
            "{line:?} is wider than {columns} in:\n{text}"
        );
    }
    Ok(())
}

#[test]
fn commands_find_the_installed_node() -> Result<()> {
    story(LIMIT, async {
        let directory = tempfile::tempdir()?;
        let mut script = Command::new(package().join("admin/first_hour/installed.sh"));
        script.arg(quartet_binary()?).arg(package().join("../deploy/debian/quartet.toml"));
        finish(script.current_dir(&directory).env_remove("QUARTET_CONFIG")).await?.expect_code(0).map(drop)
    })
}

#[test]
fn ctrl_c_ends_a_password_prompt_and_restores_the_terminal() -> Result<()> {
    story(LIMIT, async {
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("passwords");
        for (keys, code) in [("\x03", 130), ("secr\x03", 130), ("\x04", 1)] {
            let shown = at_terminal(80, keys, &["passwd", &file.to_string_lossy(), "ann"])
                .await?
                .expect_code(code)?;
            ensure!(!shown.stdout.contains("secr") && !file.exists(), "{shown:?}");
        }
        Ok(())
    })
}

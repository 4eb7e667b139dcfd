//! Tests which arguments `make run` passes to `quartet dev`.

use anyhow::{Result, ensure};
use quartet_tests::{LIMIT, story};

use crate::deploy::tools::{content, deploy};

/// Runs `make run` without building, with `echo` in place of `quartet`, and returns the arguments that it passes. The environment has a
/// `PORT`, which must be ignored.
async fn run(words: &str) -> Result<String> {
    let command = format!("MAKEFLAGS= ARGS= PORT=80 make -s --old-file=build-quick QUICK=echo run {words}");
    content("sh", &["-c", &command], &deploy("..")).await
}

#[test]
fn make_run_forwards_its_flags_to_quartet_dev() -> Result<()> {
    story(LIMIT, async {
        for (words, expected) in [
            ("", "dev"),
            ("PORT=2883", "dev --port 2883"),
            ("ARGS='--port 2883'", "dev --port 2883"),
            ("-- --port 2883", "dev --port 2883"),
            ("-- --port=2883", "dev --port=2883"),
            ("-- --nodes 5 --respawn-after 5 --dir /tmp", "dev --nodes 5 --respawn-after 5 --dir /tmp"),
        ] {
            let said = run(words).await?;
            ensure!(said.trim() == expected, "make run {words}: {said}");
        }
        let said = run("-- --dir help").await;
        ensure!(said.as_ref().is_err_and(|error| error.to_string().contains("is also a target")), "{said:?}");
        Ok(())
    })
}

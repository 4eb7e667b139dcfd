//! Tests which arguments `make run` passes to `quartet dev`, and the scripts behind `make release`.

use anyhow::{Result, ensure};
use quartet_tests::{LIMIT, story};

use crate::deploy::tools::{content, deploy, here};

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

/// Cargo sets `CXX` to our wrapper, and conda sets it to another compiler.
#[test]
fn scripts_and_compiler_wrappers_of_the_release_build_a_small_project() -> Result<()> {
    story(LIMIT, async {
        for (compiler, pgo, expected) in
            [("scripts/cxx.sh", "PGO=yes", "7 profile-guided\n"), ("c++", "PGO=no", "7 plain\n")]
        {
            let directory = tempfile::tempdir()?;
            let compiler =
                format!("CXX={}", compiler.replace("scripts", &deploy("../scripts").display().to_string()));
            let script = here().join("small-release.sh").display().to_string();
            let said = content("env", &[&compiler, &script, ".", pgo], directory.path()).await?;
            ensure!(said == expected, "{pgo}: {said}");
        }
        Ok(())
    })
}

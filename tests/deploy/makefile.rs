//! Tests which arguments `make run` passes to `quartet dev`, and the C compiler that the builds call.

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

#[test]
fn c_compiler_wrapper_works_when_a_build_script_sets_cc_to_it() -> Result<()> {
    story(LIMIT, async {
        let command = "export CC=$PWD/scripts/cc.sh; timeout 60 \"$CC\" -dM -E -x c /dev/null";
        ensure!(content("sh", &["-c", command], &deploy("..")).await?.contains("__STDC__"));
        let rule = "--eval=probe: ; @CC=scripts/cc.sh scripts/cc.sh compiler";
        ensure!(
            content("make", &[rule, "probe", "CC=echo my"], &deploy("..")).await?.contains("my compiler")
        );
        Ok(())
    })
}

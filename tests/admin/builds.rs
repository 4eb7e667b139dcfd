//! Tests that the quick (non-release) build identifies itself as such, and that it and the release build can read each other's data.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use quartet_tests::{Connect, LIMIT, Subscriber, Version, quartet_binary, story, until};
use tokio::process::Command;

use crate::storage::backlog_operator::{SHORT_HEADS, leave, one_node, publish_many};

#[test]
fn version_and_bench_output_say_quick_build_only_for_a_non_release_binary() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node("").await?;
        let program = env!("CARGO_BIN_EXE_quartet");
        let expected = usize::from(!program.ends_with("/release/quartet"));
        let bench = format!(
            "bench --targets {} --duration 500ms --warm-up 100ms --clients 2 --processes 2",
            cluster.address(0)
        );
        for words in ["--version", &bench] {
            let ended = Command::new(program).args(words.split(' ')).kill_on_drop(true).output().await?;
            let said = String::from_utf8([ended.stdout, ended.stderr].concat())?;
            ensure!(
                ended.status.success() && said.matches("quick build").count() == expected,
                "{words}: {said}"
            );
        }
        Ok(())
    })
}

/// The quick and the release build may link different copies of RocksDB, so each must be able to open the other's files. `make test-long`
/// puts the release build's path in `QUARTET_BIN`.
#[test]
fn each_build_opens_the_data_of_the_other() -> Result<()> {
    story(LIMIT, async {
        let (quick, release) = (PathBuf::from(env!("CARGO_BIN_EXE_quartet")), quartet_binary()?);
        ensure!(release != quick, "this test needs the release build in QUARTET_BIN");
        let mut cluster =
            one_node(&format!("[storage]\ncheckpoint_after = \"64 KiB\"\n{SHORT_HEADS}")).await?;
        let away = Connect::kept(Version::V5, "away");
        leave(&cluster, &away, "t").await?;
        // Each start converts RocksDB's write-ahead log into table files, so each build reads both the log and the tables that the other
        // wrote.
        for next in [&quick, &release, &quick] {
            let before = cluster.metric(0, "quartet_checkpoint_index").await?;
            ensure!(publish_many(&cluster, "t", 500, 1000).await? == 0);
            until("a checkpoint is made", async || {
                Ok(cluster.metric(0, "quartet_checkpoint_index").await? > before)
            })
            .await?;
            cluster.kill(0)?;
            cluster.node(0).set_binary(Some(next.clone()));
            cluster.restart_all().await?;
        }
        let mut reader = Subscriber::new(away);
        reader.join(cluster.address(0)).await?;
        reader.drain(1500).await?;
        let came = reader.delivered().iter().map(|delivery| delivery.payload.trim_ascii());
        ensure!(
            came.eq((0..1500).map(|place| (place % 500 + 1).to_string().into_bytes())),
            "the queue has changed"
        );
        Ok(())
    })
}

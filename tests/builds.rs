//! The quick build says that it is one.

use anyhow::{Result, ensure};
use quartet_tests::{Cluster, ClusterOptions, LIMIT, story};
use tokio::process::Command;

#[test]
fn only_the_quick_build_says_so_in_its_version_and_in_a_benchmark() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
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

//! `make test` builds this program with planted bugs allowed in the core. Such a program must never serve.

use std::process::Command;

#[test]
fn only_a_build_with_planted_bugs_refuses_to_run_nodes() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    // Both would fail in any build, but later and for another reason.
    for words in [["server", "--config", "missing.toml"], ["dev", "--dir", "/dev/null/dev"]] {
        let ended =
            Command::new(env!("CARGO_BIN_EXE_quartet")).args(words).current_dir(&directory).output()?;
        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(1), "{words:?}: {said}");
        assert_eq!(said.contains("with planted bugs"), quartet_broker::WEAKENED, "{words:?}: {said}");
    }
    Ok(())
}

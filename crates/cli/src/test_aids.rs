//! What exists only for tests must not serve clients unnoticed: switches in the environment, and a build with planted bugs.

use anyhow::ensure;

/// What to do about the switches.
pub(crate) const REMEDY: &str = "outside a test, remove them from the node's environment and start it again";

/// The switches that are set, in words; `None` if there are none.
pub(crate) fn switches() -> Option<String> {
    let names = quartet_replica::test_switches();
    let harm = "switches for tests are set, which can slow a node down, stop it, or damage its state";
    (!names.is_empty()).then(|| format!("{harm}: {}", names.join(", ")))
}

/// Refuses a build whose core lets tests take its guards away. Call it before anything is written.
pub(crate) fn refuse_weakened_build() -> anyhow::Result<()> {
    ensure!(
        !quartet_broker::WEAKENED,
        "this program was built for tests, with planted bugs (the feature `weakened`), and does not run a node; use a released program, \
         or one from `make build`"
    );
    Ok(())
}

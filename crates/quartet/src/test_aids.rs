//! The switches for tests in the environment. A node must not serve clients with them unnoticed.

/// What to do about the switches.
pub(crate) const REMEDY: &str = "outside a test, remove them from the node's environment and start it again";

/// The switches that are set, in words; `None` if there are none.
pub(crate) fn switches() -> Option<String> {
    let names = quartet_replica::test_switches();
    let harm = "switches for tests are set, which can slow a node down, stop it, or damage its state";
    (!names.is_empty()).then(|| format!("{harm}: {}", names.join(", ")))
}

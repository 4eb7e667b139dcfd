//! Warns about environment variables that are meant only for tests, so that no node serves clients with them unnoticed.

/// The advice printed when test-only environment variables are set.
pub(crate) const REMEDY: &str = "outside a test, remove them from the node's environment and start it again";

/// Returns a warning that lists the test-only environment variables that are set, or `None` if there are none.
pub(crate) fn switches() -> Option<String> {
    let names = quartet_replica::test_switches();
    let harm = "switches for tests are set, which can slow a node down, stop it, or damage its state";
    (!names.is_empty()).then(|| format!("{harm}: {}", names.join(", ")))
}

//! Checks that openraft's debug assertions are enabled where they should be: in `scripts/test-simulation.sh`, and in `scripts/edit.sh`.
//!
//! Two tests of `snapshots.rs` trip a `debug_assert!` of openraft, and fail if it does not panic there.

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quartet_sim::HAS_DEBUG_ASSERTIONS;
use validit::{Valid, Validate};

/// Whether debug assertions are expected to be on. `scripts/test-simulation.sh` sets `QUARTET_SIM_ASSERTIONS`, so that its tests fail if
/// the build lacks them.
pub(crate) fn are_on() -> bool {
    HAS_DEBUG_ASSERTIONS || std::env::var_os("QUARTET_SIM_ASSERTIONS").is_some()
}

/// The message of the panic in `action`, if there is one.
pub(crate) fn panic_of(action: impl FnOnce()) -> Option<String> {
    let panic = catch_unwind(AssertUnwindSafe(action)).err()?;
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    Some(text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default())
}

/// openraft uses the crate `validit` to validate its whole state at each access.
#[test]
fn validit_panics_on_invalid_state_only_with_debug_assertions() {
    struct Broken(u8);

    impl Validate for Broken {
        fn validate(&self) -> Result<(), Box<dyn Error>> {
            Err("broken".into())
        }
    }

    let panic = panic_of(|| assert_eq!(Valid::new(Broken(1)).0, 1));
    assert_eq!(panic.as_deref(), are_on().then_some("invalid state: broken"));
}

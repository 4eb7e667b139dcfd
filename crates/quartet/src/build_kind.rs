//! Which build this program is. The quick build compiles in a fraction of the time, and is slower than a release build.

/// Whether this is the quick build, which compiles fast and is not fully optimised.
pub(crate) const IS_QUICK: bool = cfg!(quick_build);

/// What `--version` prints after the program's name. Scripts read its first word.
pub(crate) const VERSION: &str = match IS_QUICK {
    true => concat!(env!("CARGO_PKG_VERSION"), " (quick build, not fully optimised)"),
    // `scripts/rustc-for-pgo.sh` sets `cfg(pgo_build)`.
    false if cfg!(pgo_build) => concat!(env!("CARGO_PKG_VERSION"), " (profile-guided build)"),
    false => env!("CARGO_PKG_VERSION"),
};

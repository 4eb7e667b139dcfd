//! Records rates and durations together with their performance targets. The figures depend on the machine, so they never fail a test; `make
//! bench-bounds` checks them.
//!
//! A scenario is written once, as a test. The benchmark runs that test alone, with its full [`load`], and collects the figures that the
//! test passes to [`below`] and [`at_least`]. The profile `bounds` in `.config/nextest.toml` names these tests.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::tell;

/// The environment variable that names the file for the measurements. Only `make bench-bounds` sets it.
const FIGURES: &str = "QUARTET_BOUNDS";

/// Chooses the size of a test's load: `full` in the benchmark and in long runs (`QUARTET_LONG=1`), and otherwise `test`, which is just
/// enough for the assertions.
pub fn load<T>(test: T, full: T) -> T {
    if [FIGURES, "QUARTET_LONG"].iter().any(|name| std::env::var_os(name).is_some()) { full } else { test }
}

/// Records a time that should be shorter than `bound`.
///
/// # Errors
///
/// The benchmark's file cannot be written.
pub fn below(what: &str, time: Duration, bound: Duration) -> Result<()> {
    record(what, time < bound, &format!("{time:.2?}"), &format!("< {bound:?}"))
}

/// Records a rate or a share that should reach `bound`.
///
/// # Errors
///
/// The benchmark's file cannot be written.
pub fn at_least(what: &str, figure: f64, bound: f64) -> Result<()> {
    record(what, figure >= bound, &format!("{figure:.1}"), &format!(">= {bound:.0}"))
}

/// Records a count of events that only a slow machine should cause.
///
/// # Errors
///
/// The benchmark's file cannot be written.
pub fn none(what: &str, count: f64) -> Result<()> {
    record(what, count == 0.0, &count.to_string(), "= 0")
}

fn record(what: &str, is_kept: bool, figure: &str, bound: &str) -> Result<()> {
    let Some(path) = std::env::var_os(FIGURES) else {
        tell(format!("    {what}: {figure}"));
        return Ok(());
    };
    let verdict = if is_kept { "kept" } else { "MISSED" };
    let file = OpenOptions::new().create(true).append(true).open(&path);
    file.and_then(|mut file| writeln!(file, "{verdict:<6} {figure:>10} {bound:>9}  {what}"))
        .with_context(|| format!("writing a figure to {}, which {FIGURES} names", path.display()))
}

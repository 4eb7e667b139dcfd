//! A bound on a rate or a time is judged only by `make bench-bounds`. So its test must be in the profile `bounds`, or it can never fail.

use std::fs;

use anyhow::{Context, Result};

use super::{none, root, sources};

const FUNCTIONS: [&str; 3] = ["below", "at_least", "none"];

#[test]
fn each_module_that_records_a_figure_is_in_the_profile_of_bounds() -> Result<()> {
    let profiles = fs::read_to_string(root().join(".config/nextest.toml"))?;
    let (_, profile) = profiles.split_once("[profile.bounds]").context("there is no profile `bounds`")?;
    let words = Vec::from_iter(profile.split(|letter: char| !letter.is_alphanumeric() && letter != '_'));
    let mut faults = Vec::new();
    for (path, text) in sources(".rs")? {
        let records = FUNCTIONS.iter().any(|function| text.contains(&format!("speed::{function}(")));
        let module =
            path.trim_end_matches(".rs").trim_end_matches("/mod").rsplit('/').next().unwrap_or_default();
        if records && !words.contains(&module) {
            faults.push(format!("{path}: add its test to the profile `bounds` in .config/nextest.toml"));
        }
    }
    none(faults)
}

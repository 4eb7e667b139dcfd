//! Guards old logs: at each released cluster version, a script must have the effects and the state digests that it had in that release.
//!
//! `scripts/released.digests` has a line for each script: its path, a hash of its commands, and one digest for each released cluster
//! version. `REWRITE_SCRIPTS=1` records new scripts, changed commands and a new release. It never replaces a digest that differs.

use std::fs;

use quartet_broker::{NEWEST_CLUSTER_VERSION, Settings, text_digest};

use super::stage::Stage;
use super::{all_scripts, commands, first_cluster_version, rewrites};

const RECORD: &str = "scripts/released.digests";

/// The cluster version of the last release.
const LAST_RELEASED: u16 = NEWEST_CLUSTER_VERSION - 1;

#[test]
fn released_cluster_versions_apply_every_script_as_recorded() {
    let recorded = fs::read_to_string(RECORD).expect("the record");
    let (mut played, mut changed) = (String::new(), Vec::new());
    for path in all_scripts() {
        let script = fs::read_to_string(&path).expect("a script");
        let key = format!("{} {} ", path.display(), short_hash(&Vec::from_iter(commands(&script))));
        let digests = Vec::from_iter((1..=LAST_RELEASED).map(|released| digest(&script, released)));
        let before = recorded.lines().find_map(|line| line.strip_prefix(&key)).unwrap_or_default();
        for ((before, now), released) in before.split_whitespace().zip(&digests).zip(1..) {
            if before != now {
                changed.push(format!("{} at cluster version {released}", path.display()));
            }
        }
        played += &format!("{key}{}\n", digests.join(" "));
    }
    assert!(changed.is_empty(), "old logs have other effects now; add a Capability:\n{}", changed.join("\n"));
    if rewrites() {
        fs::write(RECORD, played).expect("the checkout can be written");
    } else {
        assert!(played == recorded, "{RECORD} is out of date: run this test with REWRITE_SCRIPTS=1");
    }
}

/// Hashes the output and the state's digest after each command, in a cluster that never gets beyond the cluster version `released`. The
/// script runs twice: with the settings that a new cluster got then, and with those that a cluster has kept since the first release.
fn digest(script: &str, released: u16) -> String {
    let mut seen = Vec::new();
    for settings in [Settings::defaults_at(released), Settings::default()] {
        let mut stage = Stage::new(first_cluster_version(script).min(released), settings).without_checks();
        for command in commands(script) {
            let output = match Vec::from_iter(command.split(' '))[..] {
                // These add nothing to the log.
                ["cluster" | "restart" | "show", ..] => continue,
                ["upgrade"] => stage.play(&format!("upgrade {released}")),
                ["upgrade", to] => {
                    stage.play(&format!("upgrade {}", released.min(to.parse().expect("a number"))))
                }
                // A round through all packet identifiers takes seconds, in each of a dozen runs.
                ["cycle", count, ..] if count.len() > 3 => stage.play(&command.replacen(count, "100", 1)),
                _ => stage.play(command),
            };
            // A command fails if it refers to something that this cluster version lacks.
            seen.extend(output.unwrap_or_default());
            seen.push(stage.digest().to_string());
        }
        seen.extend(stage.finish());
        seen.push(stage.digest().to_string());
    }
    short_hash(&seen)
}

/// 32 bits are enough to notice a change, and keep the record's lines short.
fn short_hash(lines: &[impl std::borrow::Borrow<str>]) -> String {
    format!("{:08x}", text_digest(&lines.join("\n")) >> 32)
}

//! Runs the golden scripts, which show the broker's behaviour in the terms of the MQTT standard.
//!
//! The first line of each file under `scripts/` names the rule that the file demonstrates. Commands are above `---`, and the expected
//! output is below it. [`line`] describes the commands. After each log entry, every invariant is checked, and the state must survive saving
//! and loading unchanged. A script begins as a new cluster does, unless its first command names an older cluster version.
//!
//! `REWRITE_SCRIPTS=1 cargo test --test broker scripts::` regenerates the expected output. Review the diff afterwards.

mod line;
mod released;
mod show;
mod stage;

use std::fs;
use std::path::{Path, PathBuf};

use quartet_broker::{NEWEST_CLUSTER_VERSION, Settings};
use stage::Stage;

#[test]
fn every_golden_script_produces_its_expected_output() {
    let scripts = all_scripts();
    assert!(scripts.len() >= 40, "found only {} scripts", scripts.len());
    let mut different = Vec::new();
    for path in &scripts {
        let written = fs::read_to_string(path).expect("a script");
        let played = play(path, &written);
        if played == written {
            continue;
        }
        if rewrites() {
            fs::write(path, &played).expect("the checkout can be written");
        } else {
            different.push(format!("{}:\n{}", path.display(), difference(&written, &played)));
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
}

/// Runs a script, and returns its text with the actual output in place of the expected output.
fn play(path: &Path, written: &str) -> String {
    let mut lines = written.lines();
    let first = lines.next().unwrap_or_default();
    assert!(
        first.starts_with("# [MQTT") || first.starts_with("# ("),
        "{}: the first line names the statement that is shown",
        path.display()
    );
    let cluster_version = first_cluster_version(written);
    let mut stage = Stage::new(cluster_version, Settings::defaults_at(cluster_version));
    let mut played = format!("{first}\n");
    let mut output: Vec<String> = Vec::new();
    let mut skipping = false;
    for line in lines.chain([""]) {
        if skipping {
            skipping = !line.is_empty();
            if !skipping {
                played.push('\n');
            }
            continue;
        }
        if line == "---" {
            output.extend(stage.finish());
            played.push_str("---\n");
            if output.is_empty() {
                output.push("(nothing)".into());
            }
            for printed in output.drain(..) {
                played.push_str(&printed);
                played.push('\n');
            }
            skipping = true;
            continue;
        }
        played.push_str(line);
        played.push('\n');
        if !line.is_empty() && !line.starts_with('#') {
            let printed = stage.play(line);
            output.extend(printed.unwrap_or_else(|error| panic!("{}: {line}: {error}", path.display())));
        }
    }
    assert!(output.is_empty(), "{}: commands after the last ---", path.display());
    played.trim_end().to_owned() + "\n"
}

fn rewrites() -> bool {
    std::env::var_os("REWRITE_SCRIPTS").is_some()
}

/// The lines of a script without its comments and its expected output.
fn commands(script: &str) -> impl Iterator<Item = &str> {
    let above_output = script.split("\n\n").flat_map(|block| block.lines().take_while(|line| *line != "---"));
    above_output.filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn first_cluster_version(script: &str) -> u16 {
    let named = commands(script).next().and_then(|first| first.strip_prefix("cluster "));
    named.map_or(NEWEST_CLUSTER_VERSION, |version| version.parse().expect("a cluster version"))
}

fn all_scripts() -> Vec<PathBuf> {
    let mut open = vec![PathBuf::from("scripts")];
    let mut scripts = Vec::new();
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(folder).expect("a folder of scripts") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|extension| extension == "txt") {
                scripts.push(path);
            }
        }
    }
    scripts.sort();
    scripts
}

/// Formats the first line that differs, with a few lines of context.
fn difference(written: &str, played: &str) -> String {
    let (written, played): (Vec<_>, Vec<_>) = (written.lines().collect(), played.lines().collect());
    let same = written.iter().zip(&played).take_while(|(one, other)| one == other);
    let at = same.count();
    let from = at.saturating_sub(6);
    let excerpt = |lines: &[&str]| lines[from.min(lines.len())..(at + 6).min(lines.len())].join("\n");
    format!("line {}, written:\n{}\n\nplayed:\n{}\n", at + 1, excerpt(&written), excerpt(&played))
}

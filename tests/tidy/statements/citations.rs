//! Which test cites which statement.
//!
//! A citation counts for the test in whose documentation or body it stands: a function marked as a test, a case of
//! `tests/mqtt/protocol`, or a golden script of the core. What helps tests, and what stands on top of a file, counts for none.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

/// Tests by statement, each as `path::name`, or the path of a script.
pub(crate) fn by_statement(root: &Path) -> Result<BTreeMap<String, BTreeSet<String>>> {
    let mut files = Vec::new();
    for directory in ["tests", "crates"] {
        collect(&root.join(directory), &mut files)?;
    }
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in files {
        let name = path.strip_prefix(root)?.to_string_lossy().into_owned();
        let text = fs::read_to_string(&path).with_context(|| format!("reading {name}"))?;
        let cited = if name.ends_with(".rs") { in_source(&name, &text) } else { in_script(&name, &text) };
        for (id, test) in cited {
            found.entry(id).or_default().insert(test);
        }
    }
    ensure!(!found.is_empty(), "no test cites anything");
    Ok(found)
}

fn collect(directory: &Path, found: &mut Vec<std::path::PathBuf>) -> Result<()> {
    for entry in fs::read_dir(directory).with_context(|| format!("reading {}", directory.display()))? {
        let path = entry?.path();
        let is = |ending: &str| path.extension().is_some_and(|extension| extension == ending);
        if path.is_dir() {
            collect(&path, found)?;
        } else if is("rs") || is("txt") && path.components().any(|part| part.as_os_str() == "scripts") {
            found.push(path);
        }
    }
    Ok(())
}

fn in_script(name: &str, text: &str) -> Vec<(String, String)> {
    text.lines().flat_map(ids).map(|id| (id, name.to_owned())).collect()
}

/// Walks the lines: what stands above a function belongs to it, and so does all up to the next one.
fn in_source(name: &str, text: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    // Of the comments and attributes that lead to the next function.
    let mut above: Vec<String> = Vec::new();
    let mut is_marked = false;
    let mut test: Option<String> = None;
    for line in text.lines() {
        let trimmed = line.trim_start();
        if trimmed.starts_with("//!") {
            continue;
        }
        if trimmed.starts_with("///") {
            above.extend(ids(line));
        } else if trimmed.starts_with("#[") {
            is_marked |=
                ["#[test]", "#[tokio::test", "#[test_case"].iter().any(|mark| trimmed.starts_with(mark));
        } else if let Some(function) = function(trimmed) {
            let is_case = trimmed.contains("stage: Stage");
            test = (is_marked || is_case).then(|| format!("{name}::{function}"));
            let cited = std::mem::take(&mut above).into_iter().chain(ids(line));
            if let Some(test) = &test {
                found.extend(cited.map(|id| (id, test.clone())));
            }
            is_marked = false;
        } else {
            // Documentation of something that is no function.
            if !trimmed.is_empty() && !trimmed.starts_with("//") {
                above.clear();
            }
            if let Some(test) = &test {
                found.extend(ids(line).map(|id| (id, test.clone())));
            }
        }
        // The end of an item at the left edge.
        if line == "}" {
            test = None;
        }
    }
    found
}

/// The name of the function that begins on this line.
fn function(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace();
    let rest = words
        .by_ref()
        .find(|word| !matches!(*word, "pub" | "pub(crate)" | "pub(super)" | "async" | "const"))?;
    if rest != "fn" {
        return None;
    }
    words.next()?.split(['(', '<']).next()
}

/// What stands in brackets and is an identifier.
fn ids(line: &str) -> impl Iterator<Item = String> {
    line.split('[').skip(1).filter_map(|rest| {
        let id = rest.split(']').next()?;
        let number = id.strip_prefix("MQTT-").or_else(|| id.strip_prefix("MQTT3-"))?;
        number.starts_with(|first: char| first.is_ascii_digit()).then(|| id.to_owned())
    })
}

#[test]
fn citations_go_to_their_test() {
    let text = "\
/// A list for @MQTT-1.1.1-1].
const LIST: u8 = 0;

/// Helps @MQTT-1.1.1-2].
fn helps() {}

/// Holds `@MQTT-1.1.1-3]`.
#[test]
fn holds() {
    // and @MQTT3-1.1.1-4]
}

/// A case of @MQTT-1.1.1-5].
async fn case(stage: Stage) -> Result<()> {
}
";
    // Put together here, so that these are no citations of this file.
    let text = text.replace('@', "[");
    let pair = |id: &str, test: &str| (id.to_owned(), test.to_owned());
    assert_eq!(
        in_source("f.rs", &text),
        [
            pair("MQTT-1.1.1-3", "f.rs::holds"),
            pair("MQTT3-1.1.1-4", "f.rs::holds"),
            pair("MQTT-1.1.1-5", "f.rs::case")
        ]
    );
}

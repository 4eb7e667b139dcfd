//! Finds which tests cite each normative statement of the MQTT standards.
//!
//! A citation belongs to the test in whose doc comment or body it appears. A test is a function with a test attribute, a case of
//! `tests/mqtt/protocol`, or a golden script of the core. Citations in helper functions and module headers are ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

/// Maps each cited MQTT statement id to the tests that cite it, given as `path::name` or as the path of a script.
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

/// Returns the (statement id, test) pairs of one Rust file. A citation belongs to a test if it is in that function's doc comment or body.
fn in_source(name: &str, text: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    // The statement ids cited in the doc comment of the upcoming function.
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
            // Any other code means that the pending doc comment did not belong to a function, so discard its citations.
            if !trimmed.is_empty() && !trimmed.starts_with("//") {
                above.clear();
            }
            if let Some(test) = &test {
                found.extend(ids(line).map(|id| (id, test.clone())));
            }
        }
        // An unindented `}` ends the current top-level item, and with it the test.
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

/// Returns the MQTT statement ids that `line` cites in square brackets.
fn ids(line: &str) -> impl Iterator<Item = String> {
    line.split('[').skip(1).filter_map(|rest| {
        let id = rest.split(']').next()?;
        let number = id.strip_prefix("MQTT-").or_else(|| id.strip_prefix("MQTT3-"))?;
        number.starts_with(|first: char| first.is_ascii_digit()).then(|| id.to_owned())
    })
}

#[test]
fn citations_are_attributed_to_tests_but_not_to_helpers_or_constants() {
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
    // The sample has `@` in place of the opening bracket, so that its made-up ids do not count as citations in this file.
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

//! Checks that each relative link in the documentation points to an existing file and heading.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// Checks every relative link in every Markdown document.
///
/// # Errors
///
/// Fails with a list of the broken links.
pub(crate) fn lead_somewhere() -> Result<()> {
    let root = quartet_tests::package().join("..");
    let mut documents = Vec::new();
    for directory in [
        "",
        "docs",
        "docs/examples",
        "deploy",
        "benches",
        "crates",
        "crates/testing/sim",
        "crates/testing/node-sim",
        "fuzz",
    ] {
        for entry in fs::read_dir(root.join(directory))? {
            documents.extend(Some(entry?.path()).filter(|path| is_document(path)));
        }
    }
    let mut astray = Vec::new();
    let mut seen = 0;
    for document in documents {
        let text = fs::read_to_string(&document)?;
        for target in targets(&text) {
            seen += 1;
            if !leads(&document, target)? {
                astray.push(format!("{}: {target}", document.display()));
            }
        }
    }
    ensure!(seen > 100, "only {seen} links were found");
    ensure!(astray.is_empty(), "links that lead nowhere:\n{}", astray.join("\n"));
    Ok(())
}

fn is_document(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "md")
}

/// Returns the targets of the Markdown links in `text`, except external URLs.
fn targets(text: &str) -> impl Iterator<Item = &str> {
    let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    links.filter(|target| !target.contains("://") && !target.contains(char::is_whitespace))
}

fn leads(document: &Path, target: &str) -> Result<bool> {
    let (file, heading) = target.split_once('#').unwrap_or((target, ""));
    let beside = document.parent().context("a document lies somewhere")?;
    let file: PathBuf = if file.is_empty() { document.to_owned() } else { beside.join(file) };
    if heading.is_empty() || !is_document(&file) {
        return Ok(file.exists());
    }
    let Ok(text) = fs::read_to_string(&file) else { return Ok(false) };
    Ok(text.lines().filter(|line| line.starts_with('#')).any(|line| anchor(line) == heading))
}

/// Converts a Markdown heading into its link anchor: letters and digits in lower case, with hyphens for spaces.
fn anchor(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = words.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

//! Every command of every guide, run as it stands.
//!
//! A guide is one test. It is followed from its beginning to its end in one shell, on a machine of its own ([`stage`]) that has what its
//! reader has: `quartet` in the path, the clone, three nodes started by `make run`. What cannot be had here is played by the programs in
//! `machine/`, or left out, by a mark in the guide's source that says why ([`guide`]); `left_out` lists those.
//!
//! That a wrong command is found is tested too ([`planted`]).

mod guide;
mod links;
mod planted;
mod stage;

use std::fs;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use libtest_mimic::{Arguments, Failed, Trial};
use quartet_tests::{LIMIT, story, tell};

use guide::Guide;

/// Guides that are followed at once: they wait most of their time.
const AT_ONCE: usize = 4;

/// It is followed on a real Kubernetes, by `tests/deploy/kubernetes`.
const ON_KUBERNETES: &str = "docs/kubernetes.md";

/// What follows `docs/production.md`.
const TWO_YEARS: &str = "```sh\nexport PATH=/tmp/bin/production:$PATH; machines\ntwo_years.py\n```\n";

/// Guides outside `docs/`.
const ELSEWHERE: &[&str] = &["README.md", "CONTRIBUTING.md", "deploy/README.md"];

fn main() -> Result<ExitCode> {
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(AT_ONCE);
    let guides = guides()?;
    let left_out: Vec<String> = guides.iter().flat_map(Guide::not_run).collect();
    let mut trials = planted::trials();
    trials.push(trial("links_lead_somewhere", links::lead_somewhere));
    trials.push(trial("alerts_have_their_sections", alerts_have_their_sections));
    trials.push(trial("two_years_in_production", || {
        story(LIMIT, stage::play(&Guide::read("two_years", TWO_YEARS)?))
    }));
    trials.push(Trial::test("left_out", move || {
        tell(format!("{} blocks of the guides are not run:\n  {}", left_out.len(), left_out.join("\n  ")));
        Ok(())
    }));
    let played = guides.into_iter().filter(|guide| guide.is_played() && guide.path != ON_KUBERNETES);
    trials.extend(played.map(|guide| {
        let name = guide.path.trim_end_matches(".md").replace('/', "::").to_lowercase();
        trial(name, move || story(LIMIT, stage::play(&guide)))
    }));
    Ok(libtest_mimic::run(&arguments, trials).exit_code())
}

/// Whoever is woken by an alert finds its section, and no section is of an alert that never comes.
fn alerts_have_their_sections() -> Result<()> {
    let root = quartet_tests::package().join("..");
    let rules = fs::read_to_string(root.join("deploy/prometheus/quartet.rules.yml"))?;
    let guide = fs::read_to_string(root.join("docs/operations.md"))?;
    let (_, guide) = guide.split_once("\n## Alerts\n").context("docs/operations.md has no `## Alerts`")?;
    let alerts: Vec<&str> = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    let sections: Vec<&str> = guide.lines().filter_map(|line| line.strip_prefix("### ")).collect();
    ensure!(
        !alerts.is_empty() && alerts == sections,
        "alerts: {alerts:?}\nsections of docs/operations.md: {sections:?}"
    );
    Ok(())
}

fn trial(name: impl Into<String>, run: impl FnOnce() -> Result<()> + Send + 'static) -> Trial {
    Trial::test(name, move || run().map_err(|error| Failed::from(format!("{error:#}"))))
}

fn guides() -> Result<Vec<Guide>> {
    let root = quartet_tests::package().join("..");
    let mut paths: Vec<String> = ELSEWHERE.iter().map(|&path| path.to_owned()).collect();
    for entry in fs::read_dir(root.join("docs"))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if Path::new(&name).extension().is_some_and(|ending| ending == "md") {
            paths.push(format!("docs/{name}"));
        }
    }
    ensure!(paths.len() > ELSEWHERE.len(), "there is no guide in docs/");
    paths.sort();
    paths
        .iter()
        .map(|path| {
            let source = fs::read_to_string(root.join(path)).with_context(|| format!("reading {path}"))?;
            Guide::read(path, &source)
        })
        .collect()
}

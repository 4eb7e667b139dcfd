//! Tests that no `QUARTET_TEST_*` environment variable (test switch) can be set unnoticed. The node and `quartet doctor` report each one,
//! and the binary has no unlisted switch.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Cluster, ClusterOptions, quartet_binary, story};
use serde_json::Value;
use tokio::process::Command;

const LIMIT: Duration = Duration::from_secs(120);

const SWITCHES: [&str; 7] = [
    "QUARTET_TEST_CLOCK_AHEAD",
    "QUARTET_TEST_DISK_ROOM",
    "QUARTET_TEST_DIVERGE_ON_TOPIC",
    "QUARTET_TEST_FAULT_ON_TOPIC",
    "QUARTET_TEST_PANIC_ON_TOPIC",
    "QUARTET_TEST_SYNC_DELAY",
    "QUARTET_TEST_VERIFY_CHECKPOINTS",
];

#[test]
fn node_warns_at_startup_about_test_switches_that_are_set() -> Result<()> {
    story(LIMIT, async {
        // The harness itself sets `QUARTET_TEST_VERIFY_CHECKPOINTS`, so the warning names two variables.
        let environment = vec![("QUARTET_TEST_SYNC_DELAY".to_owned(), "1".to_owned())];
        let options = ClusterOptions { nodes: 1, environment, ..ClusterOptions::default() };
        let log = Cluster::start_with(options).await?.log(0)?;
        let said = ": QUARTET_TEST_SYNC_DELAY, QUARTET_TEST_VERIFY_CHECKPOINTS; outside a test, remove them";
        ensure!(log.lines().any(|line| line.contains("WARN") && line.contains(said)), "{log}");
        Ok(())
    })
}

#[test]
fn doctor_reports_every_test_switch_that_is_set() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let config = cluster.node_directory(0).join("quartet.toml");
        let finding = async |value: &str| {
            let mut doctor = Command::new(quartet_binary()?);
            doctor.args(["doctor", "--json"]).arg(&config).envs(SWITCHES.map(|name| (name, value)));
            let findings: Vec<Value> = serde_json::from_slice(&doctor.output().await?.stdout)?;
            anyhow::Ok(findings.into_iter().find(|finding| finding["what"] == "environment"))
        };
        let said = finding("1").await?.context("no finding")?;
        let names_all = said["found"].as_str().is_some_and(|found| found.ends_with(&SWITCHES.join(", ")));
        ensure!(names_all && said["verdict"] == "poor", "{said}");
        ensure!(finding("").await?.is_none(), "an empty variable counts as set");
        Ok(())
    })
}

#[test]
fn binary_contains_no_unlisted_test_switch() -> Result<()> {
    story(LIMIT, async {
        let mut grep = Command::new("grep");
        grep.env("LC_ALL", "C").args(["-aoE", "QUARTET_TEST_[A-Z_]*"]).arg(quartet_binary()?);
        let found = String::from_utf8(grep.output().await?.stdout)?;
        ensure!(SWITCHES.iter().all(|name| found.contains(name)), "only these were found: {found}");
        // Compare by prefix, because string literals are stored back to back in the binary and a match may run into the next one.
        let is_listed =
            |rest: &str| SWITCHES.iter().any(|name| format!("QUARTET_TEST_{rest}").starts_with(name));
        ensure!(found.split("QUARTET_TEST_").skip(1).all(is_listed), "a switch is not on the list: {found}");
        Ok(())
    })
}

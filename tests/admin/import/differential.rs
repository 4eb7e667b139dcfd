//! Differential test: runs the same clients against Debian's Mosquitto with a random configuration, and against the Quartet node imported
//! from it.
//!
//! ```text
//!   seed ─► setup ─► Mosquitto ─────────────► rights, limits ─┐
//!             └────► import ─► node ────────► rights, limits ─┼─► judge: each difference is announced, none allows more
//!                       └────► report ────────────────────────┘
//! ```
//! Set `QUARTET_SEED` to run only that seed.

mod device;
mod dynamic_security;
mod judge;
mod limits;
mod mount_points;
mod rights;
mod setup;

use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Authority, quartet, size, tell};
use tokio::process::Command;

use crate::admin::import::stage::{Stage, on_stage};
use device::{Broker, CERTIFIED};
use judge::Report;
use setup::{PASSWORDS, Setup};

#[test]
fn every_difference_is_announced_and_none_allows_more() -> Result<()> {
    let seeds = match std::env::var("QUARTET_SEED") {
        Ok(seed) => vec![seed.parse()?],
        // A normal test run uses fixed seeds. The long run adds random seeds.
        Err(_) => (0..8).chain((0..size(0, 300)).map(|_| u64::from(rand::random::<u32>()))).collect(),
    };
    let mut agreed = 0;
    for seed in &seeds {
        on_stage(async |stage| compare(*seed, stage).await.map(|count| agreed += count)).with_context(
            || format!("seed {seed}; to replay it: QUARTET_SEED={seed} make quick T=differential"),
        )?;
    }
    tell(format!(
        "differential: in {} set-ups both brokers have allowed the same {agreed} things",
        seeds.len()
    ));
    ensure!(
        seeds.len() == 1 || agreed > 100 * seeds.len(),
        "the devices could do too little for a comparison"
    );
    Ok(())
}

/// Compares Mosquitto and the imported node for the configuration of `seed`. Returns the number of actions that both allow.
async fn compare(seed: u64, stage: &mut Stage) -> Result<usize> {
    let setup = Setup::new(seed, stage.old().ip(), &hashes(stage).await?);
    setup.files.iter().try_for_each(|(name, text)| stage.write(name, text))?;
    let compared = async {
        let authority = Authority::new(stage.file("")).await?;
        if setup.devices.iter().any(|device| device.is_tls) {
            authority.issue("server", "/CN=localhost", "DNS:localhost").await?;
            for name in CERTIFIED {
                authority.issue(name, &format!("/CN={name}"), "").await?;
            }
        }
        stage.run_mosquitto(setup.last_port).await?;
        let (file, into, host) =
            (stage.path("mosquitto.conf"), stage.path("new"), stage.node(1).ip().to_string());
        let said = quartet(["import", &file, "--into", &into, "--node", &host, "--json"])
            .await?
            .expect_code(0)?
            .stdout;
        let report = Report::new(&said, &fs::read_to_string(stage.file("new/node-1/quartet.toml"))?)?;
        stage.start_nodes(1).await?;
        let old = Broker::new(stage, stage.old().ip(), stage.node(2).ip(), &setup.devices).await?;
        let new = Broker::new(stage, stage.node(1).ip(), stage.node(3).ip(), &setup.devices).await?;
        let before = rights::probe(&old, &setup.devices, "first").await.context("at Mosquitto")?;
        let after = rights::probe(&new, &setup.devices, "first").await.context("at the node")?;
        let mut possible = before.clone();
        if !after.is_subset(&before) {
            let renamed: Vec<_> =
                setup.devices.iter().map(|device| report.as_the_node_sees(device)).collect();
            possible.extend(rights::probe(&old, &renamed, "second").await.context("at Mosquitto, renamed")?);
        }
        let mut faults = report.judge_rights(&setup.devices, &before, &possible, &after);
        let both: rights::Facts = before.intersection(&after).cloned().collect();
        if let Some(pair) = limits::Pair::find(&both, &setup.devices) {
            let before = pair.probe(&old).await.context("limits at Mosquitto")?;
            faults
                .extend(report.judge_limits(&before, &pair.probe(&new).await.context("limits at the node")?));
        }
        let shown = faults.iter().take(20).cloned().collect::<Vec<_>>().join("\n");
        ensure!(
            faults.is_empty(),
            "{} faults:\n{shown}\n{}",
            faults.len(),
            fs::read_to_string(stage.file("new/report.txt"))?
        );
        Ok(both.len())
    };
    compared.await.with_context(|| setup.to_string())
}

/// The hashes of [`PASSWORDS`], as Mosquitto makes them.
async fn hashes(stage: &Stage) -> Result<Vec<String>> {
    stage.write("hashes", PASSWORDS.map(|password| format!("{password}:{password}\n")).concat())?;
    ensure!(Command::new("mosquitto_passwd").arg("-U").arg(stage.file("hashes")).status().await?.success());
    let text = fs::read_to_string(stage.file("hashes"))?;
    Ok(text.lines().filter_map(|line| Some(line.split_once(':')?.1.to_owned())).collect())
}

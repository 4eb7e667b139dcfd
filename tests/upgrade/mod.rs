//! Tests a rolling upgrade from the last release to this one under QoS 2 load, and the rollback that is possible until the cluster version
//! is raised.
//!
//! ```text
//!   node-1   old ──► new ───────────────────────────┬─ `quartet cluster upgrade` ───────────────────────►
//!   node-2   old ────────► new ► old ► new ─────────┤
//!   node-3   old ──────────────────────────► new ───┴──────────────► old: stops ────► new ──────────────►
//! ```
//!
//! The file `last-release` names the last release, and `setup.sh` builds it. The module `stored` tests the data written by every earlier
//! release. No test runs an earlier program than the last release.

mod collectors;
mod faults_of_0_4;
mod floor;
mod handshakes;
mod heavy_load;
mod keys;
mod migration;
mod packets;
mod queues;
mod shared_key;
mod sparkplug;
mod stored;
mod stored_full_queues;
mod stored_since_0_4;
mod stored_since_0_6;
mod stored_since_0_7;
mod stored_tails;
mod tenants;
mod traveller;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{
    Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Load, Publisher, Reader, SOON, Version,
    eventually, package, story, tell, unique, until,
};
use tokio::time::Instant;
use traveller::Traveller;

/// The highest cluster versions that the last release and this one support.
const LAST: u64 = 8;
const NEWEST: u64 = 9;

/// Returns the version number of the last release, and the path of its binary.
pub(crate) fn last_release() -> Result<(String, PathBuf)> {
    let named = std::fs::read_to_string(package().join("upgrade/last-release"))?;
    let version = named.split_whitespace().next().context("`last-release` names no version")?;
    Ok((version.to_owned(), release(version)?))
}

/// The binary of a release. It is built now if `make test-all` has not done that.
pub(crate) fn release(version: &str) -> Result<PathBuf> {
    let built = std::process::Command::new(package().join("upgrade/setup.sh")).arg(version).output()?;
    ensure!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    Ok(String::from_utf8(built.stdout)?.trim().into())
}

/// Stops a node gracefully with SIGTERM, and waits for it to exit successfully.
async fn stop(cluster: &mut Cluster, node: usize) -> Result<()> {
    cluster.node(node).signal(Signal::SIGTERM)?;
    stopped(cluster, node).await
}

async fn stopped(cluster: &mut Cluster, node: usize) -> Result<()> {
    let status = cluster.node(node).ended(SOON).await?;
    ensure!(status.success(), "node {} ended with {status}", node + 1);
    Ok(())
}

/// Starts `node` on its existing data with `binary`, or with the binary under test if that is `None`.
fn start(cluster: &mut Cluster, node: usize, binary: Option<PathBuf>) -> Result<()> {
    cluster.node(node).set_binary(binary);
    cluster.restart(node)
}

/// Starts all nodes from the last release, and waits until they serve.
async fn start_all(cluster: &mut Cluster) -> Result<()> {
    let (_, old) = last_release()?;
    (0..cluster.size()).try_for_each(|node| start(cluster, node, Some(old.clone())))?;
    cluster.serves().await
}

/// Stops all nodes and restarts them with the binary under test, as an upgrade that skips a release must. Checks that the cluster version
/// is that of the last release.
async fn replace_all(cluster: &mut Cluster) -> Result<()> {
    let nodes = 0..cluster.size();
    nodes.clone().try_for_each(|node| cluster.node(node).signal(Signal::SIGTERM))?;
    for node in nodes.clone() {
        stopped(cluster, node).await?;
    }
    nodes.into_iter().try_for_each(|node| start(cluster, node, None))?;
    cluster.serves().await?;
    let after = cluster_version(cluster).await?;
    ensure!(after.iter().all(|one| *one == LAST), "the behaviour is {after:?}");
    Ok(())
}

/// A configuration with frequent checkpoints that keeps no log before them. A node that was briefly down then needs a snapshot, which tests
/// snapshots between releases.
const FORGETFUL: &str = "[storage]\ncheckpoint_after = \"64 KiB\"\nlog_kept = \"0 KiB\"\n";

/// Waits until the leader has purged the log entries that a node that has just stopped would need to catch up. The cluster must be under
/// load.
async fn forgotten(cluster: &Cluster) -> Result<()> {
    let leader = cluster.leader().await?;
    // Since 0.4.0, a leader keeps the log entries that a follower needs until that follower has been silent for 2 s.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let mut passed = cluster.status_number(leader, "applied").await? as f64;
    // The log is purged after each checkpoint, so the second checkpoint shows that the first purge is done.
    for _ in 0..2 {
        passed = eventually("another checkpoint is made", SOON, || async {
            let checkpoint = cluster.metric(leader, "quartet_checkpoint_index").await?;
            Ok((checkpoint > passed).then_some(checkpoint))
        })
        .await?;
    }
    Ok(())
}

/// Returns the cluster version (`behaviour` in the status) that each node reports.
async fn cluster_version(cluster: &Cluster) -> Result<Vec<u64>> {
    let status = cluster.status_from(0).await?;
    let said = status.iter().map(|node| node.all["behaviour"].as_u64());
    said.collect::<Option<_>>().context("a node says nothing of its behaviour")
}

/// Runs `quartet cluster upgrade`, and waits until all nodes have the newest cluster version.
async fn upgrade(cluster: &Cluster) -> Result<()> {
    cluster.command(&["upgrade"]).await?.expect_code(0)?;
    upgraded(cluster).await
}

async fn upgraded(cluster: &Cluster) -> Result<()> {
    until("all nodes have the newest behaviour", || async {
        Ok(cluster_version(cluster).await? == vec![NEWEST; cluster.size()])
    })
    .await
}

/// Sets `maximum_sessions`, to check that nodes of both releases can apply a settings command.
async fn set_sessions(cluster: &Cluster, most: usize) -> Result<()> {
    let assignment = format!("maximum_sessions={most}");
    cluster.run(0, &["settings", "set", &assignment]).await?.expect_code(0)?;
    expect_maximum_sessions(cluster, most).await
}

/// Checks that `maximum_sessions` is `most`, and that the cluster is healthy.
async fn expect_maximum_sessions(cluster: &Cluster, most: usize) -> Result<()> {
    let shown = cluster.run(0, &["settings", "show", "maximum_sessions", "--json"]).await?;
    ensure!(shown.stdout.contains(&format!("\"{most}\"")), "it is not {most}: {shown:?}");
    cluster.healthy().await
}

#[test]
fn rolling_upgrade_and_rollback_under_load_lose_and_duplicate_no_message() -> Result<()> {
    story(LIMIT, async {
        let (version, old) = last_release()?;
        let toml = FORGETFUL.to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { toml, ..ClusterOptions::default() })?;
        for node in 0..3 {
            start(&mut cluster, node, Some(old.clone()))?;
        }
        cluster.serves().await?;
        let topic = unique("upgrade");
        let (mut readers, mut loads) = (Vec::new(), Vec::new());
        for (node, version) in [Version::V5, Version::V311, Version::V5].into_iter().enumerate() {
            let reader = Connect::kept(version, unique("reader"));
            readers.push(Reader::start(cluster.addresses_from(node), reader, &topic, 2).await?);
        }
        for (node, version) in [Version::V311, Version::V5].into_iter().enumerate() {
            let publisher = Publisher::new(Connect::kept(version, unique("load")));
            loads.push(Load::start(cluster.addresses_from(node + 1), publisher, &topic, 2, 5));
        }
        let mut traveller = Traveller::begin(cluster.address(0)).await?;
        let begun = Instant::now();

        let mut kept_until = [begun; 3];
        // Upgrade node by node (`None` is the new binary). The second node is rolled back once and upgraded again.
        for (node, binary) in [(0, None), (1, None), (1, Some(&old)), (1, None), (2, None)] {
            for load in &mut loads {
                let count = load.count() + 50;
                load.acknowledged(count).await?;
            }
            if binary.is_some() {
                // Make an upgraded node the leader, so that the rolled-back node gets its snapshot from the newer release.
                cluster.command(&["transfer-leader", "node-1"]).await?.expect_code(0)?;
            }
            stop(&mut cluster, node).await?;
            tokio::time::sleep_until(kept_until[node]).await;
            forgotten(&cluster).await?;
            start(&mut cluster, node, binary.cloned())?;
            cluster.node_serves(node).await?;
            let sent = cluster.metric(node, "quartet_snapshots_installed_total").await?;
            ensure!(sent > 0.0, "node {} was not sent the state", node + 1);
            // A leader keeps its log for 30 s after sending a snapshot. `forgotten` sleeps for 5 s itself, so 26 s more are enough.
            kept_until[node] = Instant::now() + Duration::from_secs(26);
            cluster.healthy().await?;
            // Continue the open handshakes on the node whose binary was just replaced, and then on another node.
            traveller.visit(cluster.address(node)).await?;
            traveller.visit(cluster.address((node + 1) % 3)).await?;
            set_sessions(&cluster, 5000 + 10 * node + usize::from(binary.is_some())).await?;
            if node < 2 {
                let refused = cluster.command(&["upgrade"]).await?.expect_code(1)?;
                let who = format!("node-3 runs {version}");
                ensure!(refused.stderr.contains(&who), "nobody is named: {refused:?}");
            }
        }
        ensure!(cluster_version(&cluster).await? == [LAST; 3], "a newer behaviour is in force by itself");
        upgrade(&cluster).await?;
        let took = begun.elapsed();
        set_sessions(&cluster, 6000).await?;

        // A rollback is no longer possible: the old binary exits with advice, and the other nodes continue.
        stop(&mut cluster, 2).await?;
        start(&mut cluster, 2, Some(old))?;
        let status = cluster.node(2).ended(SOON).await?;
        let advice = format!(
            "this cluster has behaviour {NEWEST} and this release knows {LAST}: install the release that its peers run"
        );
        ensure!(!status.success() && cluster.log(2)?.contains(&advice), "{version} runs on, or says nothing");
        let term = cluster.status_number(0, "term").await?;
        for load in &mut loads {
            let count = load.count() + 500;
            load.acknowledged(count).await?;
        }
        ensure!(cluster.status_number(0, "term").await? == term, "it makes the others vote");
        start(&mut cluster, 2, None)?;
        cluster.healthy().await?;

        let mut messages = traveller.end(cluster.address(2)).await?;
        let mut reports = Vec::new();
        for load in loads {
            reports.push(load.stop().await?);
        }
        let mut last = Publisher::new(Connect::clean(Version::V5, unique("last")));
        last.join(cluster.address(2)).await?;
        last.publish(&topic, "the last", 2).await?;
        last.finish_down_to(0).await?;
        for reader in readers {
            let subscriber = reader.until("the last").await?;
            let history = History::of(subscriber.delivered());
            for report in &reports {
                history.judge(&report.name, Expected::ExactlyOnce(report.sent))?;
                messages += report.sent;
            }
        }
        let longest = reports.iter().map(|report| report.longest_gap).max().unwrap_or_default();
        tell(format!(
            "    three nodes upgraded, one of them twice, in {took:.1?}: 0 lost, 0 duplicated, 0 out of order of {messages} \
             deliveries; longest gap in acknowledgements {longest:.2?}"
        ));
        ensure!(longest < Duration::from_secs(10), "acknowledgements stopped for {longest:?}");
        Ok(())
    })
}

/// A cluster formed by both releases uses the older one's cluster version. Once the old node is replaced, the leader waits for
/// `upgrade_after` to allow a rollback, and then raises the version.
#[test]
fn mixed_release_cluster_forms_and_upgrades_itself_once_all_nodes_are_new() -> Result<()> {
    story(LIMIT, async {
        const AFTER: Duration = Duration::from_secs(3);
        let (_, old) = last_release()?;
        let toml = format!("{}[settings]\nmaximum_sessions = 1111\n", packets::NARROW);
        let mut cluster = Cluster::prepare(&ClusterOptions { toml, ..ClusterOptions::default() })?;
        let after = ("QUARTET__CLUSTER__UPGRADE_AFTER".to_owned(), format!("{}s", AFTER.as_secs()));
        for node in [0, 2] {
            cluster.node(node).set_environment(vec![after.clone()]);
        }
        for (node, binary) in [None, Some(old), None].into_iter().enumerate() {
            start(&mut cluster, node, binary)?;
        }
        cluster.serves().await?;
        ensure!(cluster_version(&cluster).await? == [LAST; 3], "one of them does not know more");
        expect_maximum_sessions(&cluster, 1111).await?;
        packets::large_packets_pass(cluster.address(0), cluster.address(1)).await?;
        cluster.node(1).set_environment(vec![after]);
        stop(&mut cluster, 1).await?;
        let begun = Instant::now();
        start(&mut cluster, 1, None)?;
        cluster.healthy().await?;
        upgraded(&cluster).await?;
        ensure!(begun.elapsed() > AFTER, "only {:?} were left to go back", begun.elapsed());
        expect_maximum_sessions(&cluster, 1111).await
    })
}

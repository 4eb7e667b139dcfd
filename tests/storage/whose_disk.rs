//! Tests disks that were emptied or set back while the cluster went on. They found no second cluster, and their votes erase nothing.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Cluster, ClusterOptions, LIMIT, quartet, story, until};
use serde_json::Value;
use tokio::time::timeout;

use super::damage::copy;
use super::ledger::Ledger;
use crate::replication::sites;

/// A cluster that has grown from one node to three. The first node is still its own only seed.
async fn grown() -> Result<Cluster> {
    let mut cluster =
        Cluster::start_with(ClusterOptions { nodes: 1, joining: 2, ..ClusterOptions::patient() }).await?;
    for node in [1, 2] {
        cluster.add(node).await?;
    }
    Ok(cluster)
}

fn empty(cluster: &mut Cluster, node: usize) -> Result<()> {
    cluster.kill(node)?;
    cluster.node(node).clear_log()?;
    Ok(fs::remove_dir_all(cluster.data_directory(node))?)
}

/// The alarm or notice of this kind in the status at `node`.
async fn finding(cluster: &Cluster, node: usize, list: &str, kind: &str) -> Result<Option<Value>> {
    let status = cluster.run(node, &["status", "--json"]).await?.json()?;
    Ok(status[list].as_array().into_iter().flatten().find(|found| found["kind"] == kind).cloned())
}

#[test]
fn only_seed_of_a_grown_cluster_waits_on_an_empty_disk_and_names_safer_seeds() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = grown().await?;
        let mut ledger = Ledger::open(&cluster, 1).await?;
        empty(&mut cluster, 0)?;
        cluster.restart(0)?;
        cluster.logs(0, &["no new cluster is formed", "quartet cluster replace node-1"]).await?;
        ledger.write(50).await?;
        cluster.run(1, &["cluster", "replace", "node-1", "--timeout", "60s"]).await?.expect_code(0)?;
        cluster.healthy().await?;
        ledger.judge(&cluster, 0).await?;

        let seeds = [0, 1, 2].map(|node| format!("{}={}", Cluster::name(node), cluster.peer_address(node)));
        let line = format!("seeds = {seeds:?}");
        cluster.logs(0, &[&line]).await?;
        let notice = finding(&cluster, 1, "notices", "seeds-too-few").await?.context("no notice")?;
        ensure!(notice["remedy"].as_str().is_some_and(|remedy| remedy.contains(&line)), "{notice}");
        let config = cluster.node_directory(0).join("quartet.toml");
        fs::write(
            &config,
            fs::read_to_string(&config)?.replace(&format!("seeds = {:?}", &seeds[..1]), &line),
        )?;
        cluster.kill(0)?;
        cluster.restart(0)?;
        cluster.healthy().await?;
        ensure!(finding(&cluster, 1, "notices", "seeds-too-few").await?.is_none(), "the notice stays");

        // With that line, it also waits when nobody can call it.
        empty(&mut cluster, 0)?;
        [1, 2].into_iter().try_for_each(|node| cluster.kill(node))?;
        cluster.restart(0)?;
        cluster.logs(0, &["waiting for seeds that do not answer"]).await.map(drop)
    })
}

#[test]
fn second_cluster_that_has_formed_unseen_is_an_alarm_on_both_sides() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = grown().await?;
        empty(&mut cluster, 0)?;
        [1, 2].into_iter().try_for_each(|node| cluster.kill(node))?;
        cluster.restart(0)?;
        cluster.node_serves(0).await?;
        cluster.restart(1)?;
        // A node with the wrong disk stops within this time.
        let stopped = timeout(Duration::from_secs(10), cluster.fails(1)).await;
        ensure!(stopped.is_err(), "the node with the good disk has given way: {stopped:?}");
        cluster.restart(2)?;
        for node in [0, 1] {
            until("the alarm is raised", async || {
                Ok(finding(&cluster, node, "troubles", "other-cluster").await?.is_some())
            })
            .await?;
        }
        Ok(())
    })
}

#[test]
fn backup_that_is_restored_on_each_seed_makes_one_cluster_and_names_who_is_left_out() -> Result<()> {
    story(LIMIT, async {
        let mut cluster =
            Cluster::start_with(ClusterOptions { joining: 1, ..ClusterOptions::patient() }).await?;
        cluster.add(3).await?;
        let mut ledger = Ledger::open(&cluster, 0).await?;
        ledger.write(50).await?;
        let backup = cluster.directory().join("backup").display().to_string();
        cluster.run(0, &["backup", "create", &backup]).await?.expect_code(0)?;
        (0..4).try_for_each(|node| empty(&mut cluster, node))?;
        let command = format!("quartet cluster add node-4 {}", cluster.peer_address(3));
        for node in 0..3 {
            let config = cluster.node_directory(node).join("quartet.toml").display().to_string();
            let restored =
                quartet(["backup", "restore", &backup, "--config", &config]).await?.expect_code(0)?;
            restored.says(&["node-4 is left out", &command])?;
        }
        (0..4).try_for_each(|node| cluster.restart(node))?;
        until("the seeds are one cluster", async || {
            Ok(cluster.run(0, &["status"]).await?.says(&["healthy: tolerates the loss of 1 node"]).is_ok())
        })
        .await?;
        let logs = (0..3).map(|node| cluster.log(node)).collect::<Result<Vec<_>>>()?;
        ensure!(logs.iter().filter(|log| log.contains("the restored data has never served")).count() == 2);
        let notice = finding(&cluster, 0, "notices", "members-left-out").await?.context("no notice")?;
        ensure!(notice["remedy"].as_str().is_some_and(|remedy| remedy.contains(&command)), "{notice}");
        cluster.add(3).await?;
        ensure!(finding(&cluster, 0, "notices", "members-left-out").await?.is_none(), "the notice stays");
        ledger.judge(&cluster, 1).await
    })
}

async fn take_snapshot(cluster: &mut Cluster, node: usize) -> Result<PathBuf> {
    let snapshot = cluster.directory().join("snapshot");
    cluster.pause(node).await?;
    copy(&cluster.data_directory(node), &snapshot)?;
    cluster.go_on(node)?;
    Ok(snapshot)
}

/// Takes a snapshot of the disk of `old` while it runs. Then `away` dies, and only `old` and `good` store further messages. At the end
/// `old` is down too, and its disk is the snapshot.
async fn set_back(cluster: &mut Cluster, [good, old, away]: [usize; 3], leader: usize) -> Result<Ledger> {
    let (mut ledger, snapshot) = (Ledger::open(cluster, good).await?, take_snapshot(cluster, old).await?);
    cluster.healthy().await?;
    cluster.command(&["transfer-leader", &Cluster::name(leader)]).await?.expect_code(0)?;
    cluster.kill(away)?;
    for _ in 0..5 {
        ledger.write(20).await?;
    }
    empty(cluster, old)?;
    fs::rename(snapshot, cluster.data_directory(old))?;
    Ok(ledger)
}

#[test]
fn disk_that_lacks_what_it_has_confirmed_to_the_leader_never_starts_again() -> Result<()> {
    story(LIMIT, async {
        let (mut cluster, roles @ [good, old, away]) =
            (Cluster::start_with(ClusterOptions::patient()).await?, [0, 1, 2]);
        let ledger = set_back(&mut cluster, roles, good).await?;
        cluster.restart(old)?;
        let line = cluster.fails(old).await?;
        ensure!(
            line.contains("has confirmed entries") && line.contains("quartet cluster replace node-2"),
            "{line}"
        );

        // The only node that knows better is gone.
        cluster.kill(good)?;
        [away, old].into_iter().try_for_each(|node| cluster.restart(node))?;
        ensure!(cluster.fails(old).await? == line, "another reason at the next start");
        cluster.restart(good)?;
        cluster.node_serves(away).await?;
        fs::remove_dir_all(cluster.data_directory(old))?;
        cluster.restart(old)?;
        cluster.run(good, &["cluster", "replace", "node-2", "--timeout", "60s"]).await?.expect_code(0)?;
        ledger.judge(&cluster, old).await
    })
}

/// No node knows what a leader has confirmed, so this disk is not marked as stale. It learns what is committed instead.
#[test]
fn leader_that_was_set_back_elects_no_node_that_lacks_committed_entries_also_after_a_restart() -> Result<()> {
    story(LIMIT, async {
        const WAITS: &[&str] = &["it lacks committed entries"];
        let (mut cluster, roles @ [good, old, away]) =
            (Cluster::start_with(ClusterOptions::patient()).await?, [0, 1, 2]);
        let ledger = set_back(&mut cluster, roles, old).await?;
        // The good node answers, but is too slow to stand for an election.
        cluster.kill(good)?;
        let slow = [("MINIMUM", "28s"), ("MAXIMUM", "29s")];
        let slow =
            slow.map(|(key, time)| (format!("QUARTET__CLUSTER__ELECTION_TIMEOUT_{key}"), time.to_owned()));
        cluster.node(good).set_environment(slow.into());
        [good, old].into_iter().try_for_each(|node| cluster.restart(node))?;
        cluster.logs(old, WAITS).await?;

        [good, old].into_iter().try_for_each(|node| cluster.kill(node))?;
        [old, away].into_iter().try_for_each(|node| cluster.restart(node))?;
        cluster.logs(away, WAITS).await?;
        // These are several election timeouts. An election in them would also fail the count at the end.
        let served = timeout(Duration::from_secs(4), cluster.node_serves(away)).await;
        ensure!(served.is_err(), "two nodes without the messages have elected a leader");
        finding(&cluster, away, "troubles", "entries-missing").await?.context("the status has no reason")?;

        cluster.node(good).set_environment(Vec::new());
        cluster.restart(good)?;
        cluster.healthy().await?;
        ledger.judge(&cluster, old).await
    })
}

#[test]
fn copy_from_before_the_cluster_has_grown_stops_when_the_members_call() -> Result<()> {
    story(LIMIT, async {
        let mut cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, joining: 2, ..ClusterOptions::patient() }).await?;
        let snapshot = take_snapshot(&mut cluster, 0).await?;
        for node in [1, 2] {
            cluster.add(node).await?;
        }
        let mut ledger = Ledger::open(&cluster, 1).await?;
        empty(&mut cluster, 0)?;
        for _ in 0..50 {
            ledger.write(1).await?;
        }
        fs::rename(snapshot, cluster.data_directory(0))?;
        cluster.restart(0)?;
        let line = cluster.fails(0).await?;
        ensure!(line.contains("has confirmed entries"), "{line}");
        ledger.judge(&cluster, 2).await
    })
}

/// The copy elects itself and commits in a later term than the good nodes have.
#[test]
fn copy_that_has_gone_on_alone_does_not_hold_up_the_good_majority() -> Result<()> {
    story(LIMIT, async {
        let mut cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, joining: 2, ..ClusterOptions::patient() }).await?;
        let snapshot = take_snapshot(&mut cluster, 0).await?;
        for node in [1, 2] {
            cluster.add(node).await?;
        }
        let mut ledger = Ledger::open(&cluster, 1).await?;
        ledger.write(50).await?;
        [1, 2].into_iter().try_for_each(|node| cluster.kill(node))?;
        empty(&mut cluster, 0)?;
        fs::rename(snapshot, cluster.data_directory(0))?;
        cluster.restart(0)?;
        cluster.node_serves(0).await?;
        [1, 2].into_iter().try_for_each(|node| cluster.restart(node))?;
        let line = cluster.fails(0).await?;
        ensure!(line.contains("has confirmed entries"), "{line}");
        cluster.node_serves(2).await?;
        ledger.judge(&cluster, 2).await
    })
}

/// Only node-1 votes when its snapshot is taken. The copy later grows a longer log than that of node-2, which has the ledger.
async fn only_voter_is_set_back(switches_over: bool) -> Result<()> {
    let mut cluster = sites::start(&[sites::EAST, sites::WEST]).await?;
    let snapshot = take_snapshot(&mut cluster, 0).await?;
    let ledger = Ledger::open(&cluster, 0).await?;
    sites::until_caught_up(&cluster, 1).await?;
    if switches_over {
        cluster.run(0, &["site", "promote", "west"]).await?.expect_code(0)?;
    }
    let length = cluster.metric(1, "quartet_raft_applied_index").await?;
    cluster.kill(1)?;
    empty(&mut cluster, 0)?;
    fs::rename(snapshot, cluster.data_directory(0))?;
    cluster.restart(0)?;
    cluster.node_serves(0).await?;
    let mut other = Ledger::open(&cluster, 0).await?;
    for _ in 0..length as u64 {
        other.write(1).await?;
    }
    cluster.restart(1)?;
    let line = cluster.fails(0).await?;
    ensure!(line.contains("has confirmed entries"), "{line}");
    if !switches_over {
        sites::promote_with_loss(&cluster, 1).await?;
    }
    cluster.node_serves(1).await?;
    ledger.judge(&cluster, 1).await
}

#[test]
fn only_voter_that_was_set_back_stops_and_its_standby_keeps_the_messages() -> Result<()> {
    story(LIMIT, only_voter_is_set_back(false))
}

#[test]
fn copy_from_before_a_switch_over_stops_and_the_new_main_site_goes_on() -> Result<()> {
    story(LIMIT, only_voter_is_set_back(true))
}

#[test]
fn one_caller_with_the_disk_of_an_earlier_cluster_stops_no_good_node() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start_with(ClusterOptions::patient()).await?;
        let foreign = take_snapshot(&mut cluster, 2).await?;
        (0..3).try_for_each(|node| empty(&mut cluster, node))?;
        (0..3).try_for_each(|node| cluster.restart(node))?;
        cluster.healthy().await?;
        let ledger = Ledger::open(&cluster, 0).await?;
        [0, 1].into_iter().try_for_each(|node| cluster.kill(node))?;
        empty(&mut cluster, 2)?;
        fs::rename(foreign, cluster.data_directory(2))?;
        [0, 2].into_iter().try_for_each(|node| cluster.restart(node))?;
        let stopped = timeout(Duration::from_secs(10), cluster.fails(0)).await;
        ensure!(stopped.is_err(), "the node with the good disk has given way: {stopped:?}");
        cluster.restart(1)?;
        cluster.fails(2).await?;
        cluster.node_serves(0).await?;
        ledger.judge(&cluster, 0).await
    })
}

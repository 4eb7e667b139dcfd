//! Tests the backlog budget (the disk space allowed for all queued messages). Shrinking free space never lowers it. An operator can lower
//! it, but is first told which messages that would delete.

use anyhow::{Result, ensure};
use quartet_tests::{Cluster, ClusterOptions, Connect, LIMIT, Version, story, until};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::security::users::Plant;
use crate::storage::backlog_operator::{SHORT_HEADS, backlog, leave, one_node, publish_many, run, says};

/// The expected budget for queued messages, in bytes: half of the smallest disk's free space above its reserve.
const BUDGET: u64 = 50_000_000;

/// Prepares three nodes without starting them. The returned file sets the simulated free bytes of node-3, whose disk is the smallest.
pub(crate) fn with_a_small_disk() -> Result<(Cluster, NamedTempFile)> {
    let (disk, toml) = (NamedTempFile::new()?, format!("[storage]\ndisk_reserve = \"1 MB\"\n{SHORT_HEADS}"));
    std::fs::write(&disk, "101000000")?;
    let mut cluster = Cluster::prepare(&ClusterOptions { toml, ..ClusterOptions::default() })?;
    cluster
        .node(2)
        .set_environment(vec![("QUARTET_TEST_DISK_ROOM".to_owned(), disk.path().display().to_string())]);
    Ok((cluster, disk))
}

async fn status_says(cluster: &Cluster, words: &str) -> Result<()> {
    until(words, async || Ok(cluster.command(&["status"]).await?.stdout.contains(words))).await
}

async fn waiting(cluster: &Cluster, client_id: &str) -> Result<Option<u64>> {
    Ok(cluster.session(client_id).await?["queue"]["messages"].as_u64())
}

pub(crate) async fn finds_its_budget(cluster: &Cluster) -> Result<()> {
    until(
        "the smallest disk gives the budget",
        async || Ok(backlog(cluster).await?["budget_bytes"] == BUDGET),
    )
    .await
}

/// Simulates node-3's disk filling up to just above its reserve, and checks that no queued message is deleted or dropped.
pub(crate) async fn fill_the_small_disk(cluster: &Cluster, disk: &NamedTempFile) -> Result<()> {
    for name in ["archive", "other"] {
        leave(cluster, &Connect::kept(Version::V5, name), name).await?;
    }
    ensure!(publish_many(cluster, "archive", 2000, 1000).await? == 0);
    std::fs::write(disk, "1100000")?;
    status_says(cluster, "less than the budget of").await?;
    says(cluster, "status", 1, &["node-3", "the disk cannot hold the budget", "backlog_budget=SIZE"]).await?;
    ensure!(publish_many(cluster, "other", 500, 100).await? == 0);
    nothing_is_lost(cluster, 500).await
}

/// Checks that the budget was not lowered, that the session `archive` still has its 2,000 messages, and that the session `other` has
/// `others`.
pub(crate) async fn nothing_is_lost(cluster: &Cluster, others: u64) -> Result<()> {
    let seen = backlog(cluster).await?;
    ensure!(seen["budget_bytes"].as_u64() >= Some(BUDGET), "{seen}");
    let all = [waiting(cluster, "archive").await?, waiting(cluster, "other").await?];
    ensure!(all == [Some(2000), Some(others)], "{all:?} wait");
    Ok(())
}

#[test]
fn disk_filling_up_neither_lowers_the_budget_nor_deletes_queued_messages() -> Result<()> {
    story(LIMIT, async {
        let (mut cluster, disk) = with_a_small_disk()?;
        cluster.restart_all().await?;
        finds_its_budget(&cluster).await?;
        fill_the_small_disk(&cluster, &disk).await?;

        std::fs::write(&disk, "0")?;
        status_says(&cluster, "the others go on without it").await?;
        // Kill a healthy node, so that the majority depends on the node whose disk is full.
        cluster.kill(1)?;
        cluster.logs(0, &["the cluster is short of disk"]).await?;
        cluster.restart(1)?;
        cluster.logs(0, &["the cluster has room on its disks again"]).await?;
        ensure!(publish_many(&cluster, "other", 500, 100).await? == 0);
        nothing_is_lost(&cluster, 1000).await?;

        std::fs::write(&disk, "90000000")?;
        status_says(&cluster, "healthy").await?;
        nothing_is_lost(&cluster, 1000).await
    })
}

#[test]
fn lowering_the_budget_needs_force_and_lists_the_messages_it_would_delete() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node(&format!("{SHORT_HEADS}when_queue_full = \"drop-newest\"\n")).await?;
        for name in ["archive", "other"] {
            leave(&cluster, &Connect::kept(Version::V5, name), name).await?;
        }
        run(&cluster, "stream add past --filter past --keep 7d", 0).await?;
        ensure!(publish_many(&cluster, "archive", 2000, 1000).await? == 0);
        run(&cluster, "settings set backlog_budget=8MiB", 0).await?;

        // `--force` is not needed to lower the budget if the queue's policy is `keep`, which deletes nothing. Nor is it needed to raise a
        // budget that remains too low.
        run(&cluster, "backlog limit --session archive --when-full keep", 0).await?;
        run(&cluster, "settings set backlog_budget=512KiB", 0).await?;
        run(&cluster, "backlog reset --session archive --force", 0).await?;
        run(&cluster, "settings set backlog_budget=1MiB", 0).await?;
        run(&cluster, "settings set backlog_budget=8MiB", 0).await?;

        ensure!(publish_many(&cluster, "past", 500, 1000).await? == 0);
        // A stream loses nothing to the budget, but makes its publishers wait.
        let told =
            ["up to 2000 messages of the session \"archive\"", "the stream \"past\" has no room", "--force"];
        says(&cluster, "settings set backlog_budget=1MiB", 1, &told).await?;
        publish_many(&cluster, "other", 10, 100).await?;
        ensure!(waiting(&cluster, "archive").await? == Some(2000), "the refused change has deleted messages");

        says(&cluster, "settings set backlog_budget=1MiB --force", 0, &["8 MiB -> 1 MiB"]).await?;
        publish_many(&cluster, "other", 10, 100).await?;
        ensure!(waiting(&cluster, "archive").await? < Some(1100), "the lower budget is not in force");
        let stream: Value = serde_json::from_str(&run(&cluster, "stream show past --json", 0).await?)?;
        ensure!(stream["messages"] == 500, "{stream}");
        Ok(())
    })
}

#[test]
fn lowering_the_budget_over_http_needs_force_if_it_would_delete_messages() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        plant.run("backlog limit --session archive --when-full drop-oldest").await?;
        leave(&plant.cluster, &Connect::kept(Version::V5, "archive"), "t").await?;
        ensure!(publish_many(&plant.cluster, "t", 2000, 1000).await? == 0);
        let lower = || json!({ "backlog_budget": "1MiB" });
        for request in ["PATCH settings", "PATCH settings?force=false"] {
            let refusal = plant.ask(0, request, lower(), 409).await?.to_string();
            ensure!(refusal.contains("up to 2000 messages") && refusal.contains("force=true"), "{refusal}");
        }
        plant.ask(0, "PATCH settings?force=true", lower(), 200).await?;
        ensure!(backlog(&plant.cluster).await?["budget_bytes"] == 1 << 20);
        Ok(())
    })
}

//! Tests a rolling upgrade that begins while the upgrade to the last release is not finished.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, Connect, LIMIT, Version, story, until};

use super::stored::SEVENTH;
use super::{LAST, cluster_version, last_release, start, start_all, stop};

/// Returns three nodes of the last release, whose cluster version is that of the release before.
async fn unfinished_upgrade() -> Result<Cluster> {
    let mut cluster = SEVENTH.unpack(3)?;
    fs::remove_dir_all(cluster.data_directory(0))?;
    let mut restore = tokio::process::Command::new(last_release()?.1);
    restore.args(["backup", "restore", "backup", "--config", "quartet.toml"]);
    let restored = restore.current_dir(cluster.node_directory(0)).output().await?;
    ensure!(restored.status.success(), "{restored:?}");
    start_all(&mut cluster).await?;
    // Their jobs have no workers, which the status would soon call a trouble.
    for queue in ["checkpoint", "tail"] {
        cluster.run(0, &["queue", "remove", queue, "--force"]).await?.expect_code(0)?;
    }
    cluster.healthy().await?;
    ensure!(cluster_version(&cluster).await? == [LAST - 1; 3]);
    Ok(cluster)
}

/// Replaces the program of the third node, and checks that it then only replicates.
async fn replace_a_follower(cluster: &mut Cluster) -> Result<()> {
    ensure!(cluster.leader().await? != 2);
    stop(cluster, 2).await?;
    start(cluster, 2, None)?;
    until("the status names the remedy", || async {
        let status = cluster.run(0, &["status"]).await?;
        Ok(status.stdout.contains("is not finished: run quartet cluster upgrade"))
    })
    .await?;
    let refused = Client::connect(cluster.address(2), &Connect::clean(Version::V5, "early")).await;
    ensure!(refused.is_err(), "a client is served by old rules");
    ensure!(cluster_version(cluster).await? == [LAST - 1; 3]);
    Ok(())
}

async fn passes_a_message(cluster: &Cluster) -> Result<()> {
    cluster.healthy().await?;
    ensure!(cluster_version(cluster).await? == [LAST; 3]);
    let mut reader = Client::connect(cluster.address(2), &Connect::clean(Version::V5, "reader")).await?;
    reader.subscribe(1, &[("floor", 2)]).await?;
    let mut writer = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "writer")).await?;
    writer.publish("floor", "served", 2, 1).await?;
    ensure!(reader.take().await?.payload == b"served");
    Ok(())
}

#[test]
fn follower_serves_nobody_until_the_old_leader_has_finished_the_upgrade_and_can_go_back() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = unfinished_upgrade().await?;
        replace_a_follower(&mut cluster).await?;
        stop(&mut cluster, 2).await?;
        start(&mut cluster, 2, Some(last_release()?.1))?;
        cluster.healthy().await?;

        replace_a_follower(&mut cluster).await?;
        cluster.command(&["upgrade"]).await?.expect_code(0)?;
        passes_a_message(&cluster).await
    })
}

#[test]
fn new_leader_finishes_the_upgrade_at_once() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = unfinished_upgrade().await?;
        replace_a_follower(&mut cluster).await?;
        stop(&mut cluster, 1).await?;
        start(&mut cluster, 1, None)?;
        cluster.logs(1, &["is not finished"]).await?;
        // One of the two new nodes takes over.
        cluster.kill(0)?;
        cluster.node_serves(2).await?;
        cluster.restart(0)?;
        passes_a_message(&cluster).await
    })
}

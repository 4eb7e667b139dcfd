//! Tests wrong wall clocks. The cluster's date follows a majority of the nodes' clocks, and only real downtime counts towards expiry.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, Connect, LIMIT, Version, frame, story, until};

fn set_three_days_ahead(cluster: &mut Cluster, node: usize) {
    cluster
        .node(node)
        .set_environment(vec![("QUARTET_TEST_CLOCK_AHEAD".to_owned(), (3 * 86_400).to_string())]);
}

async fn is_banned(cluster: &Cluster) -> Result<bool> {
    Ok(cluster.run(1, &["ban", "list"]).await?.stdout.contains("stranger"))
}

/// Leaves a session with a 12-hour expiry, kills and restarts all nodes, and returns whether the session still exists.
async fn session_outlives_a_restart(cluster: &mut Cluster) -> Result<bool> {
    let connect = Connect::kept(Version::V5, "device");
    Client::connect(cluster.address(1), &connect)
        .await?
        .send(&frame::disconnect_with_expiry(12 * 3600))
        .await?;
    cluster.until_left("device").await?;
    cluster.kill_all()?;
    cluster.restart_all().await?;
    Ok(Client::connect(cluster.address(1), &connect).await?.session_present())
}

#[test]
fn one_wrong_clock_expires_nothing_and_days_of_downtime_count_only_once() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        cluster.run(1, &["ban", "add", "--client-id", "stranger", "--until", "2d"]).await?.expect_code(0)?;
        set_three_days_ahead(&mut cluster, 0);
        ensure!(session_outlives_a_restart(&mut cluster).await?);
        until("the status names the clock", || async {
            Ok(cluster.command(&["status", "--json"]).await?.stdout.contains("wrong-clock"))
        })
        .await?;
        ensure!(is_banned(&cluster).await?);

        (1..3).for_each(|node| set_three_days_ahead(&mut cluster, node));
        ensure!(!session_outlives_a_restart(&mut cluster).await?);
        until("the ban has ended", || async { Ok(!is_banned(&cluster).await?) }).await?;
        ensure!(session_outlives_a_restart(&mut cluster).await?, "the weekend has counted again");
        Ok(())
    })
}

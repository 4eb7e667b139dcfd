//! A rolling upgrade that skips a release is refused with advice, and costs no message.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, story, until};

use super::{release, replace_all, start, start_all, stop};

const ADVICE: [&str; 2] = ["runs 0.3.0, which cannot run beside", "stop all nodes and replace the program"];

#[test]
fn a_new_node_refuses_peers_of_0_3_and_they_go_on_serving() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        start_all(&mut cluster, "0.3.0").await?;
        cluster.run(2, &["drain"]).await?.expect_code(1)?.says(&ADVICE)?;
        stop(&mut cluster, 2).await?;
        start(&mut cluster, 2, None)?;
        cluster.logs(2, &ADVICE).await?;
        until("the status says what to do", async || {
            let status = cluster.run(0, &["status"]).await?;
            Ok(ADVICE.iter().all(|words| status.stdout.contains(words)))
        })
        .await?;

        let connect = Connect::kept(Version::V5, "reader");
        Client::connect(cluster.address(0), &connect).await?.subscribe(1, &[("t", 1)]).await?;
        let mut writer = Client::connect(cluster.address(1), &Connect::clean(Version::V5, "writer")).await?;
        writer.publish("t", "meanwhile", 1, 1).await?;
        ensure!(cluster.status_from(0).await?[2].all["serving"] == false, "the new node serves");

        replace_all(&mut cluster).await?;
        ensure!(Client::connect(cluster.address(2), &connect).await?.take().await?.payload == b"meanwhile");
        cluster.healthy().await
    })
}

#[test]
fn no_cluster_forms_until_a_seed_of_0_3_is_replaced() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 2, ..ClusterOptions::default() })?;
        start(&mut cluster, 1, Some(release("0.3.0")?))?;
        start(&mut cluster, 0, None)?;
        cluster.logs(0, &["no cluster is formed: node-2 runs 0.3.0", "install the same release"]).await?;
        stop(&mut cluster, 1).await?;
        start(&mut cluster, 1, None)?;
        cluster.healthy().await
    })
}

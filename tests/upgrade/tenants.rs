//! Tests that tenants cannot claim names that clients of 0.5.0 already use.
//! The upgrade to version 9 cuts off no client that reads them from outside.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, story, until};

use super::stored::FIFTH;
use super::{release, replace_all, start, stop};

#[test]
fn tenant_cannot_claim_a_prefix_that_clients_of_0_5_use() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = FIFTH.run_in_last_release().await?;
        let run =
            async |cluster: &Cluster, words: &str| cluster.run(0, &Vec::from_iter(words.split(' '))).await;
        let plc = Connect::kept(Version::V5, "hall/plc");
        Client::connect(cluster.address(0), &plc).await?;
        replace_all(&mut cluster).await?;
        run(&cluster, "tenant add acme").await?.expect_code(0)?;
        run(&cluster, "tenant add hall").await?.expect_code(1)?.says(&["hall/plc"])?;
        ensure!(Client::connect(cluster.address(0), &plc).await?.session_present());
        Ok(())
    })
}

#[test]
fn tenants_of_0_8_stay_open_until_an_operator_ends_that() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::patient() })?;
        start(&mut cluster, 0, Some(release("0.8.0")?))?;
        cluster.healthy().await?;
        let run =
            async |cluster: &Cluster, words: &str| cluster.run(0, &Vec::from_iter(words.split(' '))).await;
        run(&cluster, "tenant add acme").await?.expect_code(0)?;
        let login = Connect::kept(Version::V5, "archive");
        Client::connect(cluster.address(0), &login).await?.subscribe(1, &[("+/pay", 1)]).await?;
        stop(&mut cluster, 0).await?;
        start(&mut cluster, 0, None)?;
        cluster.healthy().await?;
        cluster.command(&["upgrade"]).await?.expect_code(0)?.says(&["open_tenants is true"])?;
        until("an alarm names the client", || async {
            Ok(run(&cluster, "status").await?.stdout.contains("\"archive\""))
        })
        .await?;

        let mut archive = Client::connect(cluster.address(0), &login).await?;
        archive.publish("acme/pay", "open", 0, 0).await?;
        ensure!(archive.take().await?.payload == b"open");
        run(&cluster, "settings set open_tenants=false").await?.expect_code(0)?;
        ensure!(archive.publish("acme/pay", "closed", 1, 1).await.is_err());
        Ok(())
    })
}

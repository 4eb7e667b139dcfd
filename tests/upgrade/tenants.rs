//! Tests that tenants become available only with cluster version 6, and cannot claim names that clients of 0.5.0 already use.
//! The upgrade to version 9 cuts off no client that reads them from outside.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, story, until};

use super::{release, start, stop, upgrade};

#[test]
fn tenants_need_the_cluster_upgrade_and_cannot_claim_a_prefix_already_in_use() -> Result<()> {
    story(LIMIT, async {
        let (mut cluster, old) = (Cluster::prepare(&ClusterOptions::patient())?, release("0.5.0")?);
        (0..3).try_for_each(|node| start(&mut cluster, node, Some(old.clone())))?;
        cluster.healthy().await?;
        let run =
            async |cluster: &Cluster, words: &str| cluster.run(0, &Vec::from_iter(words.split(' '))).await;
        let (plc, rules) = (Connect::kept(Version::V5, "hall/plc"), cluster.directory().join("rules"));
        std::fs::write(&rules, "allow any-tenant all #\nallow anonymous all hall/#\n")?;
        let new = ["tenant add acme".to_owned(), format!("acl load {}", rules.display())];
        Client::connect(cluster.address(0), &plc).await?;
        for node in 0..3 {
            stop(&mut cluster, node).await?;
            start(&mut cluster, node, None)?;
            cluster.healthy().await?;
            // Every tenant command must fail until the upgrade. Otherwise an older node might add this user and ignore its tenant.
            for words in [
                &new[0],
                &new[1],
                "user add ann --tenant acme",
                "stream add acme:log --filter acme/# --keep 7d",
            ] {
                run(&cluster, words).await?.expect_code(1)?;
            }
        }
        upgrade(&cluster).await?;
        for words in &new {
            run(&cluster, words).await?.expect_code(0)?;
        }
        run(&cluster, "tenant add hall").await?.expect_code(1)?.says(&["hall/plc"])?;
        ensure!(Client::connect(cluster.address(1), &plc).await?.session_present());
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

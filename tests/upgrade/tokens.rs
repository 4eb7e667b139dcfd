//! Tests a JWT client that connects while a 0.5.0 node is still in the cluster. After the upgrade, its token's topic permissions must reach
//! the replicated state without a reconnect.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, story};

use super::{release, start, stop, upgrade};
use crate::security::credentials::SECRET;
use crate::security::credentials::tokens::token_for;

#[test]
fn shared_group_skips_a_member_whose_pre_upgrade_token_denies_the_topic() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        let key = cluster.directory().join("key");
        std::fs::write(&key, SECRET)?;
        let jwt = format!(
            "[authentication.jwt]\nkey = {key:?}\nalgorithms = [\"HS256\"]\npublish_claim = \"publish\"\nsubscribe_claim = \"subscribe\"\n"
        );
        for (node, binary) in [None, None, Some(release("0.5.0")?)].into_iter().enumerate() {
            cluster.configure(node, &jwt)?;
            start(&mut cluster, node, binary)?;
        }
        cluster.serves().await?;
        let (address, share) = (cluster.address(0), [("$share/billing/orders/#", 1)]);
        let connect = async |client_id: &str, topics: &str| {
            let token = token_for(600, &["#"], &[topics]).await?;
            Client::connect(address, &Connect::kept(Version::V5, client_id).with_login("any", token)).await
        };
        connect("old", "orders/#").await?.subscribe(1, &share).await?;
        let mut old = connect("old", "other/#").await?;
        let mut new = connect("new", "#").await?;
        new.subscribe(1, &share).await?;
        cluster.healthy().await?;

        stop(&mut cluster, 2).await?;
        start(&mut cluster, 2, None)?;
        cluster.healthy().await?;
        upgrade(&cluster).await?;
        let mut shop = connect("shop", "none").await?;
        for number in 1..=10 {
            shop.publish("orders/1", number.to_string(), 1, number).await?;
            let message = new.take().await?;
            ensure!(message.payload == number.to_string().as_bytes(), "{message} in place of {number}");
        }
        old.ping().await
    })
}

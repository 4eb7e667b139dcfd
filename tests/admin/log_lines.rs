//! A node's log names nodes, leaders and the requests of operators in plain words.

use anyhow::{Result, ensure};
use quartet_tests::{Cluster, ClusterOptions, LIMIT, http, story, until};
use serde_json::Value;

use crate::security::users::Plant;

#[test]
fn all_nodes_name_the_new_leader_and_a_restarted_member_says_that_it_loads() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let old = cluster.leader().await?;
        cluster.logs(old, &["(this node) is the leader now"]).await?;
        cluster.kill(old)?;
        let down = format!("{} has not answered for", Cluster::name(old));
        until("the leader names the dead node", || async {
            Ok(cluster.log(cluster.leader().await?)?.contains(&down))
        })
        .await?;

        cluster.restart(old)?;
        // Without a pause, since loading so little data is soon over.
        loop {
            let Ok(told) = http::get(cluster.http_address(old), "/readyz").await else { continue };
            ensure!(!told.body.contains("not yet part"), "{told:?}");
            if !told.body.contains("joined: loading its data") {
                break;
            }
        }
        cluster.node_serves(old).await?;
        let new = Cluster::name(cluster.leader().await?);
        for node in 0..3 {
            cluster.logs(node, &[&new, "is the leader now"]).await?;
            let log = cluster.log(node)?;
            let lines = Vec::from_iter(log.lines().map(|line| line.contains("no leader is heard")));
            ensure!(!lines.windows(2).any(|pair| pair == [true, true]), "a line is there twice: {log}");
        }
        Ok(())
    })
}

#[test]
fn a_request_of_an_operator_is_logged_in_words_and_so_is_its_refusal() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let cluster = &plant.cluster;
        plant.run("settings set events=true").await?;
        cluster.logs(0, &["operator request: change settings", "who="]).await?;
        plant.tries("queue remove nope").await?.expect_code(1)?;
        cluster.logs(0, &["request refused (not found): remove work queue, name \"nope\""]).await?;
        plant.ask(0, "DELETE streams/nope", Value::Null, 404).await?;
        cluster.logs(0, &["request refused (not found): DELETE /api/v1/streams/nope", "who=\"ops\""]).await?;
        ensure!(cluster.log(0)?.matches("request refused").count() == 2);
        Ok(())
    })
}

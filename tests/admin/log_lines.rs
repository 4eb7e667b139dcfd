//! A node's log names nodes, leaders and the requests of operators in plain words. Log lines and events say why a message was refused.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, http, story, until};
use serde_json::Value;

use crate::security::users::Plant;

#[test]
fn new_leader_and_returning_member_are_logged_and_that_member_never_reports_not_joined() -> Result<()> {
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
        // Poll without sleeping, because the node loads this little data very quickly.
        loop {
            let Ok(told) = http::get(cluster.http_address(old), "/readyz").await else { continue };
            ensure!(!told.body.contains("not yet part"), "{told:?}");
            if !told.body.contains("joined: loading its data") {
                break;
            }
        }
        cluster.node_serves(old).await?;
        cluster.logs((old + 1) % 3, &[&format!("{} is back in the cluster", Cluster::name(old))]).await?;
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
fn operator_requests_and_their_rejections_are_logged_in_plain_words() -> Result<()> {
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

#[test]
fn message_refused_for_a_limit_of_the_cluster_is_logged_with_its_topic() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        cluster.run(0, &["settings", "set", "maximum_retained_messages=1"]).await?.expect_code(0)?;
        let meter = Connect::clean(Version::V5, "meter").refused_when_full();
        let mut client = Client::connect(cluster.address(0), &meter).await?;
        let publish = |id, topic: &str, retain| {
            frame::publish_with(Version::V5, topic, "x", 1, Some(id), false, retain, &[])
        };
        client
            .send(
                &[publish(1, "first", true), publish(2, "second", true), publish(3, "third", false)].concat(),
            )
            .await?;
        cluster.logs(0, &["message refused", "topic=\"second\""]).await.map(drop)
    })
}

#[test]
fn refused_http_publish_is_an_event_with_the_reason_that_mqtt_would_have() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        plant.run("settings set events=true").await?;
        let mut listener = plant.connect(0, &Connect::kept(Version::V5, "listener")).await?;
        listener.subscribe(1, &[("$events/refused/#", 1)]).await?;
        // The login is `ann:wrong`.
        let login = "Authorization: Basic YW5uOndyb25n";
        http::request(plant.cluster.http_address(0), "POST", "/api/v1/publish", &[login], "{}").await?;
        let event: Value = serde_json::from_slice(&listener.receive_publish().await?.payload)?;
        ensure!(event["reason"] == "bad-credentials", "{event}");
        Ok(())
    })
}

//! What a client gets right after its SUBACK: the retained messages first, and every QoS 0 message that is published from then on.

use anyhow::{Result, ensure};
use quartet_node_sim::faults::{Fault, both_ways};
use quartet_node_sim::stage::{Stage, machine, on_stage};
use quartet_node_sim::world::network::Line;
use quartet_node_sim::world::now;
use quartet_tests::{Client, Connect, Version, frame};
use tokio::time::sleep;

use crate::SECOND;

async fn client(cluster: &Stage, node: usize, name: &str) -> Result<Client> {
    Client::connect(cluster.address(node), &Connect::clean(Version::V311, name)).await
}

/// Lets `node` hear of each commit 40 ms after the leader.
fn delay(cluster: &Stage, leader: usize, node: usize) {
    cluster
        .cluster()
        .inject(Fault::Lines(both_ways(&[machine(leader)], &[machine(node)]), Line::delayed(40)));
}

#[test]
fn qos_0_that_is_published_after_the_suback_arrives_through_a_node_that_lags() {
    on_stage(3, "", async |cluster| -> Result<()> {
        let [leader, near, far] = cluster.roles();
        let mut sender = client(cluster, far, "sender").await?;
        delay(cluster, leader, far);
        for node in [leader, near] {
            let mut reader = client(cluster, node, "reader").await?;
            for id in 1..=10 {
                let topic = format!("{node}/{id}");
                reader.subscribe(id, &[(&topic, 0)]).await?;
                sender.publish(&topic, "x", 0, 0).await?;
                ensure!(reader.take().await?.topic == topic);
            }
        }
        Ok(())
    })
}

#[test]
fn subscribes_that_are_sent_together_share_their_round_trip() {
    on_stage(1, "", async |cluster| -> Result<()> {
        let [leader, _, far] = cluster.roles();
        let mut reader = client(cluster, leader, "reader").await?;
        reader.subscribe(1, &[("first", 0)]).await?;
        delay(cluster, leader, far);
        for id in 1..=200 {
            reader.send(&frame::subscribe(Version::V311, id, &[(&id.to_string(), 0)])).await?;
            sleep(SECOND / 1000).await;
        }
        let sent = now();
        for id in 1..=200 {
            reader.receive_suback(id).await?;
        }
        ensure!(now() - sent < SECOND / 5, "{:?}", now() - sent);
        Ok(())
    })
}

#[test]
fn frozen_node_delays_only_the_first_suback_and_is_waited_for_again_when_it_is_back() {
    on_stage(2, "", async |cluster| -> Result<()> {
        let [leader, _, frozen] = cluster.roles();
        let (mut reader, mut sender) =
            (client(cluster, leader, "reader").await?, client(cluster, frozen, "sender").await?);
        cluster.pause(frozen);
        let mut waited = Vec::new();
        for id in 1..=10 {
            let begun = now();
            reader.subscribe(id, &[("t", 0)]).await?;
            waited.push(now() - begun);
        }
        ensure!(
            waited[0] < SECOND * 6 / 10 && waited[1..].iter().all(|wait| *wait < SECOND / 10),
            "{waited:?}"
        );
        cluster.go_on(frozen);
        sleep(SECOND).await;
        delay(cluster, leader, frozen);
        reader.subscribe(11, &[("again", 0)]).await?;
        sender.publish("again", "x", 0, 0).await?;
        ensure!(reader.take().await?.topic == "again");
        Ok(())
    })
}

#[test]
fn live_qos_0_of_every_node_follows_all_retained_messages() {
    const RETAINED: usize = 2000;
    on_stage(2, "", async |cluster| -> Result<()> {
        let [leader, here, there] = cluster.roles();
        let mut setter = client(cluster, leader, "setter").await?;
        for number in 0..RETAINED {
            let topic = format!("home/{number}");
            setter
                .send(&frame::publish_with(Version::V311, &topic, "old", 0, None, false, true, &[]))
                .await?;
        }
        setter.publish("done", "", 1, 1).await?;
        let mut senders = [client(cluster, here, "near").await?, client(cluster, there, "far").await?];
        let mut reader = client(cluster, here, "reader").await?;
        reader.subscribe(1, &[("home/#", 0)]).await?;
        for number in 0..20 {
            for (sender, topic) in senders.iter_mut().zip(["home/near", "home/far"]) {
                sender.publish(topic, number.to_string(), 0, 0).await?;
            }
        }
        for _ in 0..RETAINED {
            ensure!(reader.take().await?.retain, "a live message has overtaken");
        }
        let mut next = [0, 0];
        for _ in 0..40 {
            let live = reader.take().await?;
            let next = &mut next[usize::from(live.topic == "home/far")];
            ensure!(live.payload == next.to_string().as_bytes());
            *next += 1;
        }
        Ok(())
    })
}

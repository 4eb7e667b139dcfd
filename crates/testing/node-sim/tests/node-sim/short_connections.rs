//! A program connects, publishes and closes for each reading, with one client id, and never waits for CONNACK.

use anyhow::{Result, ensure};
use quartet_node_sim::faults::{Fault, both_ways};
use quartet_node_sim::stage::{Stage, machine, on_stage};
use quartet_node_sim::world::network::Line;
use quartet_node_sim::world::now;
use quartet_tests::{Client, Connect, Version, frame};
use tokio::time::sleep;

use crate::SECOND;

const DROPPED: &str = "quartet_messages_dropped_total";

async fn run(cluster: &Stage, node: usize, connect: &Connect, reading: u32) -> Result<()> {
    let mut client = Client::open(cluster.address(node), Version::V311, "meter").await?;
    let publish = frame::publish(Version::V311, "reading", reading.to_string(), 0, None, false);
    client.send(&[connect.bytes(), publish, frame::disconnect()].concat()).await
}

async fn reader(cluster: &Stage, node: usize) -> Result<Client> {
    let mut reader = Client::connect(cluster.address(node), &Connect::clean(Version::V311, "reader")).await?;
    reader.subscribe(1, &[("reading", 0)]).await?;
    Ok(reader)
}

async fn readings(reader: &mut Client, count: u32) -> Result<Vec<u32>> {
    let mut readings = Vec::new();
    for _ in 0..count {
        readings.push(std::str::from_utf8(&reader.take().await?.payload)?.parse()?);
    }
    Ok(readings)
}

#[test]
fn one_node_publishes_all_readings_in_order_whatever_the_session() {
    on_stage(3, "", async |cluster| -> Result<()> {
        let [leader, node, _] = cluster.roles();
        let mut reader = reader(cluster, leader).await?;
        for connect in [Connect::clean(Version::V311, "meter"), Connect::kept(Version::V311, "keeper")] {
            for reading in 0..100 {
                run(cluster, node, &connect, reading).await?;
                sleep(SECOND / 1000).await;
            }
            ensure!(readings(&mut reader, 100).await? == Vec::from_iter(0..100));
        }
        Ok(())
    })
}

#[test]
fn three_nodes_in_turn_publish_each_reading_once() {
    on_stage(5, "", async |cluster| -> Result<()> {
        let mut reader = reader(cluster, 0).await?;
        for (reading, node) in (0..90).zip((0..3).cycle()) {
            run(cluster, node, &Connect::clean(Version::V311, "meter"), reading).await?;
            sleep(SECOND / 500).await;
        }
        let mut arrived = readings(&mut reader, 90).await?;
        arrived.sort_unstable();
        ensure!(arrived == Vec::from_iter(0..90));
        reader.silence().await
    })
}

#[test]
fn stale_connection_takes_no_session_and_what_it_loses_is_counted() {
    on_stage(2, "", async |cluster| -> Result<()> {
        let [leader, frozen, _] = cluster.roles();
        let mut reader = reader(cluster, leader).await?;
        let connects = [Connect::clean(Version::V311, "meter"), Connect::kept(Version::V311, "keeper")];
        cluster.pause(frozen);
        let mut newer = Vec::new();
        for (connect, reading) in connects.iter().zip(1..) {
            run(cluster, frozen, connect, reading).await?;
            newer.push(Client::connect(cluster.address(leader), connect).await?);
        }
        cluster.go_on(frozen);
        ensure!(readings(&mut reader, 1).await? == [1]);
        reader.silence().await?;
        for client in &mut newer {
            client.publish("other", "", 1, 1).await?;
        }
        ensure!(cluster.metric(frozen, DROPPED) == 1);
        Ok(())
    })
}

#[test]
fn burst_that_is_faster_than_the_log_arrives_whole_and_in_order() {
    on_stage(1, "", async |cluster| -> Result<()> {
        let [leader, node, _] = cluster.roles();
        let mut reader = reader(cluster, leader).await?;
        cluster
            .cluster()
            .inject(Fault::Lines(both_ways(&[machine(leader)], &[machine(node)]), Line::delayed(20)));
        let begun = now();
        for reading in 0..1000 {
            run(cluster, node, &Connect::clean(Version::V311, "meter"), reading).await?;
            sleep(SECOND / 1000).await;
        }
        ensure!(readings(&mut reader, 1000).await? == Vec::from_iter(0..1000));
        ensure!(now() - begun < 5 * SECOND, "{:?}", now() - begun);
        Ok(())
    })
}

//! What a connection sends through the log waits for its direct QoS 0 messages. That wait must harm nobody.

use anyhow::{Result, ensure};
use quartet_node_sim::faults::{Fault, both_ways};
use quartet_node_sim::stage::{Stage, machine, on_stage};
use quartet_node_sim::world::network::Line;
use quartet_node_sim::world::now;
use quartet_tests::{Client, Connect, Version, Will, frame};
use tokio::time::sleep;

use crate::SECOND;

async fn client(cluster: &Stage, node: usize, name: &str, filter: &str) -> Result<Client> {
    let mut client = Client::connect(cluster.address(node), &Connect::clean(Version::V311, name)).await?;
    client.subscribe(1, &[(filter, 0)]).await?;
    Ok(client)
}

fn set_line(cluster: &Stage, a: usize, b: usize, line: Line) {
    cluster.cluster().inject(Fault::Lines(both_ways(&[machine(a)], &[machine(b)]), line));
}

/// A direct message to `topic`, and a retained one to `state`. In one write, both would go through the log.
async fn send_data_and_state(device: &mut Client, topic: &str) -> Result<()> {
    device.publish(topic, "x", 0, 0).await?;
    device.ping().await?;
    device.send(&frame::publish_with(Version::V311, "state", "x", 0, None, false, true, &[])).await
}

#[test]
fn data_before_a_retained_message_survives_a_short_cut() {
    on_stage(2, "", async |cluster| -> Result<()> {
        let [_, a, b] = cluster.roles();
        let (mut reader, mut device) =
            (client(cluster, b, "reader", "+").await?, client(cluster, a, "device", "none").await?);
        for line in [Line::GOOD, Line::CUT] {
            // If the cut swallowed a delayed ACK of the round before, a later one would restart TCP's timer, and so put off the resend.
            sleep(SECOND / 10).await;
            set_line(cluster, a, b, line);
            send_data_and_state(&mut device, "data").await?;
            if line == Line::CUT {
                sleep(SECOND * 11 / 10).await;
                cluster.cluster().heal();
            }
            ensure!([reader.take().await?.topic, reader.take().await?.topic] == ["data", "state"]);
        }
        Ok(())
    })
}

#[test]
fn client_waits_for_no_line_that_its_own_messages_have_not_taken() {
    on_stage(1, "", async |cluster| -> Result<()> {
        let [_, a, b] = cluster.roles();
        let _far = client(cluster, b, "far", "data").await?;
        let (mut other, mut device) =
            (client(cluster, a, "other", "local").await?, client(cluster, a, "device", "none").await?);
        set_line(cluster, a, b, Line::delayed(400));
        other.publish("data", "x", 0, 0).await?;
        other.ping().await?;
        let begun = now();
        send_data_and_state(&mut device, "local").await?;
        device.publish("order", "x", 1, 1).await?;
        ensure!(now() - begun < SECOND / 10);
        Ok(())
    })
}

/// After the cut, the first rounds meet a call that is only silent, and the later ones a broken one.
#[test]
fn disconnect_is_not_held_until_the_client_has_returned_beyond_a_cut() {
    on_stage(2, "", async |cluster| -> Result<()> {
        let [leader, a, b] = cluster.roles();
        let (_far, mut watcher) =
            (client(cluster, b, "far", "data/1").await?, client(cluster, leader, "watcher", "+").await?);
        let connect =
            Connect { will: Some(Will::new("will", "x", 0)), ..Connect::clean(Version::V311, "device") };
        for round in 0..50 {
            let mut device = Client::connect(cluster.address(a), &connect).await?;
            if round == 1 {
                set_line(cluster, a, b, Line::CUT);
            }
            send_data_and_state(&mut device, "data/1").await?;
            device.send(&frame::disconnect()).await?;
            sleep(SECOND / 20).await;
            let mut again = Client::connect(cluster.address(b), &connect).await?;
            again.send(&frame::disconnect()).await?;
            again.closed().await?;
            ensure!(watcher.take().await?.topic == "state");
        }
        Ok(())
    })
}

#[test]
fn frozen_follower_holds_a_client_once_and_no_longer_than_an_election() {
    on_stage(3, "", async |cluster| -> Result<()> {
        let [_, healthy, frozen] = cluster.roles();
        let (_logger, mut device) = (
            client(cluster, frozen, "logger", "#").await?,
            client(cluster, healthy, "device", "none").await?,
        );
        send_data_and_state(&mut device, "data").await?;
        cluster.pause(frozen);
        let begun = now();
        for id in 1..=5 {
            send_data_and_state(&mut device, "data").await?;
            device.publish("alarm", "x", 1, id).await?;
        }
        ensure!(now() - begun < SECOND * 16 / 10, "{:?}", now() - begun);
        cluster.go_on(frozen);
        Ok(())
    })
}

//! A client closes its connection before the CONNACK, while another connection has its session.

use anyhow::{Result, ensure};
use quartet_node_sim::faults::Fault;
use quartet_node_sim::stage::{Stage, machine, on_stage};
use quartet_node_sim::world::network::Line;
use quartet_tests::{Client, Connect, Version};
use tokio::time::sleep;

use crate::SECOND;

/// Sends a CONNECT to `node`, and gives up while what that node sends to `slow` is still on its way.
async fn give_up(cluster: &Stage, connect: &Connect, node: usize, slow: usize) -> Result<()> {
    cluster.cluster().inject(Fault::Lines(vec![(machine(node), machine(slow))], Line::delayed(300)));
    let mut client = Client::open(cluster.address(node), connect.version, &connect.client_id).await?;
    client.send(&connect.bytes()).await?;
    sleep(SECOND / 10).await;
    drop(client);
    sleep(3 * SECOND).await;
    Ok(())
}

#[test]
fn connect_that_is_given_up_while_it_waits_leaves_the_session_alone() {
    on_stage(3, "", async |cluster| -> Result<()> {
        let [_, home, other] = cluster.roles();
        let connect = Connect::kept(Version::V5, "device");
        let mut owner = Client::connect(cluster.address(home), &connect).await?;
        // The CONNECT waits for the last commands of the owner.
        give_up(cluster, &connect, other, home).await?;
        owner.silence().await
    });
}

/// This is the limit that docs/conformance.md states.
#[test]
fn connect_that_is_given_up_on_its_way_to_the_log_takes_over_and_the_session_stays() {
    on_stage(3, "", async |cluster| -> Result<()> {
        let [leader, home, _] = cluster.roles();
        let connect = Connect::kept(Version::V5, "device");
        let mut owner = Client::connect(cluster.address(home), &connect).await?;
        give_up(cluster, &connect, home, leader).await?;
        ensure!(owner.closed().await? == Some(0x8e));
        ensure!(Client::connect(cluster.address(home), &connect).await?.session_present());
        Ok(())
    });
}

//! Tests clients that disconnect and reconnect at once, to any node: everything that they sent is applied before the new CONNECT. Also
//! tests clients that connect while there is no leader: they wait, and get no error code.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use quartet_node_sim::faults::Fault;
use quartet_node_sim::stage::{Stage, machine, on_stage};
use quartet_node_sim::world::network::Line;
use quartet_tests::{BOTH, Client, Connect, Event, Packet, Version, Will, frame, unique};

/// The number of reconnects to the same node, and to another node. Each pair of nodes has three turns.
const TIMES: usize = 18;

/// Whether a client reconnects to the same node or to another.
#[derive(Clone, Copy, Debug)]
enum Back {
    ToTheSame,
    ToAnother,
}

impl Back {
    fn nodes(self, turn: usize) -> (usize, usize) {
        match self {
            Self::ToTheSame => (turn % 3, turn % 3),
            Self::ToAnother => (turn % 3, (turn + 1 + turn / 3 % 2) % 3),
        }
    }
}

/// Without the wait for the old connection, a CONNECT at another node would always overtake the last packets at this one.
fn delay_one_follower(cluster: &Stage) {
    let [leader, follower, _] = cluster.roles().map(machine);
    cluster.cluster().inject(Fault::Lines(vec![(follower, leader)], Line::delayed(20)));
}

/// Sends DISCONNECT and closes without waiting for an answer.
async fn leave(mut client: Client) -> Result<()> {
    client.send(&frame::disconnect()).await
}

/// [MQTT-3.14.4-3]: a normal DISCONNECT removes the will, however soon the client returns.
#[test]
fn disconnect_discards_the_will_even_if_the_client_reconnects_at_once() {
    on_stage(1, "", async |cluster| -> Result<()> {
        delay_one_follower(cluster);
        let topic = unique("goodbye");
        let mut watcher =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("watcher"))).await?;
        watcher.subscribe(1, &[(&format!("{topic}/#"), 1)]).await?;
        for back in [Back::ToTheSame, Back::ToAnother] {
            for turn in 0..TIMES {
                let version = BOTH[turn % 2];
                let (from, to) = back.nodes(turn);
                let will = Will::new(format!("{topic}/will"), "died", 0);
                let first = Connect { will: Some(will), ..Connect::clean(version, unique("leaves")) };
                leave(Client::connect(cluster.address(from), &first).await?).await?;
                let again = Connect { will: None, ..first };
                // The reconnect must succeed at the first attempt.
                Client::connect_once(cluster.address(to), &again).await?.ping().await?;
            }
        }
        let mut last =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("last"))).await?;
        last.publish(&format!("{topic}/last"), "that is all", 1, 1).await?;
        let heard = watcher.receive_publish().await?;
        ensure!(heard.payload == b"that is all", "a will of a client that said goodbye: {heard}");
        Ok(())
    })
}

/// An acknowledged message does not come again after the client's return.
#[test]
fn acknowledged_message_is_not_resent_after_an_immediate_reconnect() {
    on_stage(1, "", async |cluster| -> Result<()> {
        delay_one_follower(cluster);
        let mut publisher =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("sends"))).await?;
        for back in [Back::ToTheSame, Back::ToAnother] {
            for turn in 0..TIMES {
                let (from, to) = back.nodes(turn);
                let name = unique("takes");
                let connect = Connect::kept(BOTH[turn % 2], &name);
                let mut client = Client::connect(cluster.address(from), &connect).await?;
                client.subscribe(1, &[(&name, 1)]).await?;
                publisher.publish(&name, "once", 1, 1).await?;
                let publish = client.receive_publish().await?;
                client.finish(&publish).await?;
                leave(client).await?;
                let mut client = Client::connect_once(cluster.address(to), &connect).await?;
                ensure!(client.session_present(), "{name}: its session is gone");
                // Any resent message would directly follow the CONNACK, and so arrive before this PINGRESP.
                client.ping().await?;
                let more = client.next(Duration::from_millis(1)).await?;
                ensure!(more == Event::Quiet, "{name} got again what it had acknowledged: {more:?}");
            }
        }
        Ok(())
    })
}

/// Without a majority, a connecting client waits, and is accepted if the majority returns in time. It never gets an error code, because
/// many clients would then stop retrying.
#[test]
fn clients_wait_while_there_is_no_leader() {
    on_stage(1, "", async |cluster| -> Result<()> {
        for node in [1, 2] {
            cluster.kill(node);
        }
        let waits = async |version| {
            let connect = Connect::clean(version, unique("waits"));
            let mut client = Client::open(cluster.address(0), version, &connect.client_id).await?;
            client.send(&connect.bytes()).await?;
            let event = client.next(Duration::from_secs(30)).await?;
            ensure!(event == Event::Closed, "{version}: {event:?}");
            Ok(())
        };
        // The first round connects while the node still believes that it has a leader, and the second after it has noticed the loss.
        for _ in 0..2 {
            try_join_all(BOTH.map(&waits)).await?;
        }
        let connect = Connect::clean(Version::V5, unique("is served"));
        let mut client = Client::open(cluster.address(0), Version::V5, &connect.client_id).await?;
        client.send(&connect.bytes()).await?;
        cluster.cluster().heal();
        match client.next(Duration::from_secs(30)).await? {
            Event::Packet(Packet::ConnAck { code: 0, .. }) => client.ping().await,
            other => anyhow::bail!("in place of CONNACK: {other:?}"),
        }
    })
}

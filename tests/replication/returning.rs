//! Clients that disconnect and return at once, to the same node or another: everything they sent counts before their
//! return. And clients that a cluster cannot serve for a moment: they wait, and none gets an error.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use quartet_tests::{
    BOTH, Client, Cluster, Connect, Event, LIMIT, Packet, Version, Will, frame, story, unique,
};

/// Returns to each kind of node: more than enough where every third one failed.
const TIMES: usize = 60;

/// The node to which a client returns.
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

/// Sends DISCONNECT and closes without waiting for an answer.
async fn leave(mut client: Client) -> Result<()> {
    client.send(&frame::disconnect()).await
}

/// [MQTT-3.14.4-3]: a normal DISCONNECT removes the will, however soon the client returns.
#[test]
fn a_disconnect_counts_before_the_next_connect() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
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
                // Nobody has to try twice.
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
fn an_acknowledgement_comes_before_the_next_connect() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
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
                // What the session is owed comes right behind CONNACK.
                client.ping().await?;
                let more = client.next(Duration::from_millis(1)).await?;
                ensure!(more == Event::Quiet, "{name} got again what it had acknowledged: {more:?}");
            }
        }
        Ok(())
    })
}

/// Without a majority a client waits, and is served if the majority returns in time. It never gets an error, after
/// which many clients would not return.
#[test]
fn clients_wait_while_there_is_no_leader() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        for node in [1, 2] {
            cluster.kill(node)?;
        }
        let waits = async |version| {
            let connect = Connect::clean(version, unique("waits"));
            let mut client = Client::open(cluster.address(0), version, &connect.client_id).await?;
            client.send(&connect.bytes()).await?;
            let event = client.next(Duration::from_secs(30)).await?;
            ensure!(event == Event::Closed, "{version}: {event:?}");
            Ok(())
        };
        // The first clients come while the node still hears its leader, the others later.
        for _ in 0..2 {
            try_join_all(BOTH.map(&waits)).await?;
        }
        let connect = Connect::clean(Version::V5, unique("is served"));
        let mut client = Client::open(cluster.address(0), Version::V5, &connect.client_id).await?;
        client.send(&connect.bytes()).await?;
        for node in [1, 2] {
            cluster.restart(node)?;
        }
        match client.next(Duration::from_secs(30)).await? {
            Event::Packet(Packet::ConnAck { code: 0, .. }) => client.ping().await,
            // The cluster took longer than clients wait.
            Event::Closed => Client::connect(cluster.address(0), &connect).await?.ping().await,
            other => anyhow::bail!("in place of CONNACK: {other:?}"),
        }
    })
}

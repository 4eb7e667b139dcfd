//! Session expiry while all nodes are down, and while one is cut off from the others.
//!
//! To check whether a session exists without resuming it, the tests publish to a topic that only it subscribes to. Once the session has
//! expired, the PUBACK has 0x10 (No matching subscribers).

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_node_sim::stage::{Stage, on_stage};
use quartet_tests::{AckKind, Client, Connect, Version, Will, frame, unique};
use tokio::time::{Instant, sleep};

/// How long all nodes are down.
const DOWN: Duration = Duration::from_secs(6);

/// The test's timeout, by which the short sessions must have expired.
const LATEST: Duration = Duration::from_secs(90);

/// A session whose client has disconnected, with the time of the disconnect.
struct Left {
    connect: Connect,
    /// The instant just before the client reset its connection.
    since: Instant,
}

impl Left {
    /// Creates a session that subscribes to its own client id, and resets its connection. Waits until `watcher` gets its will, which shows
    /// that the cluster has noticed.
    async fn leave(
        cluster: &Stage,
        node: usize,
        expiry: u32,
        watcher: &mut Client,
        topic: &str,
    ) -> Result<Self> {
        let name = unique("left");
        let connect = Connect {
            session_expiry: Some(expiry),
            will: Some(Will::new(topic, name.clone(), 0)),
            ..Connect::kept(Version::V5, &name)
        };
        let mut client = Client::connect(cluster.address(node), &connect).await?;
        client.subscribe(1, &[(&name, 1)]).await?;
        let since = Instant::now();
        client.reset()?;
        let will = watcher.receive_publish().await?;
        ensure!(will.payload == name.as_bytes(), "{will} in place of the will of {name}");
        Ok(Self { connect, since })
    }

    async fn look_for_session(&self, asking: &mut Client) -> Result<bool> {
        let topic = &self.connect.client_id;
        asking.send(&frame::publish(Version::V5, topic, "are you there", 1, Some(1), false)).await?;
        Ok(asking.receive_ack(AckKind::PubAck, 1).await? != 0x10)
    }

    async fn is_present(&self, cluster: &Stage, node: usize) -> Result<bool> {
        let connect = Connect { will: None, ..self.connect.clone() };
        Ok(Client::connect(cluster.address(node), &connect).await?.session_present())
    }
}

/// Downtime of the whole cluster counts towards session expiry. A session whose expiry has passed is gone `[MQTT-4.1.0-2]`. Any other
/// survives `[MQTT-3.1.2-23]` with its remaining time, not with a fresh interval.
#[test]
fn session_expiry_keeps_running_while_all_nodes_are_down() {
    on_stage(1, "", async |cluster| -> Result<()> {
        let topic = unique("wills");
        let watcher = Connect::clean(Version::V5, unique("watcher"));
        let mut watching = Client::connect(cluster.address(0), &watcher).await?;
        watching.subscribe(1, &[(&topic, 0)]).await?;
        let short = Left::leave(cluster, 1, 4, &mut watching, &topic).await?;
        let middle = Left::leave(cluster, 2, 20, &mut watching, &topic).await?;
        let long = Left::leave(cluster, 1, 3600, &mut watching, &topic).await?;
        (0..3).for_each(|node| cluster.kill(node));
        sleep(DOWN).await;
        cluster.restart_all();
        let mut watching = Client::connect(cluster.address(0), &watcher).await?;
        watching.subscribe(1, &[(&topic, 0)]).await?;
        let mut asking =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, unique("asks"))).await?;
        ensure!(!short.is_present(cluster, 2).await?, "a session that ended while all were down came back");
        ensure!(long.look_for_session(&mut asking).await?, "a session that had an hour left is gone");
        ensure!(long.is_present(cluster, 0).await?, "a session that had an hour left is not found");
        // The 20 s session has at most 14 s left, so it must expire before a session that disconnects now with 16 s.
        let fresh = Left::leave(cluster, 2, 16, &mut watching, &topic).await?;
        let (fresh, middle) = (&fresh, &middle);
        let asking = &mut asking;
        let until = Instant::now() + LATEST;
        loop {
            let fresh_is_there = fresh.look_for_session(asking).await?;
            if !middle.look_for_session(asking).await? {
                break;
            }
            ensure!(fresh_is_there, "a session got a fresh expiry when the nodes came back");
            ensure!(Instant::now() < until, "a session with 20 s is still there after {LATEST:?}");
            sleep(Duration::from_millis(100)).await;
        }
        // Allow one second for clock steps, because restarted nodes take the downtime from the wall clock.
        let lived = middle.since.elapsed();
        ensure!(lived >= Duration::from_secs(19), "a session with 20 s ended after {lived:?}");
        Ok(())
    })
}

/// While a client's node is paused, the other nodes expire its session. When the node resumes, it closes the connection and does not revive
/// the session `[MQTT-4.1.0-2]`.
#[test]
fn session_that_expired_while_its_node_was_paused_stays_expired() {
    on_stage(1, "", async |cluster| -> Result<()> {
        let [other, owner, _] = cluster.roles();
        let name = unique("cut-off");
        let connect = Connect { session_expiry: Some(2), ..Connect::kept(Version::V5, &name) };
        let mut client = Client::connect(cluster.address(owner), &connect).await?;
        client.subscribe(1, &[(&name, 1)]).await?;
        cluster.pause(owner);
        let asks = Connect::clean(Version::V5, unique("asks"));
        let mut asking = Client::connect(cluster.address(other), &asks).await?;
        let left = Left { connect: connect.clone(), since: Instant::now() };
        let until = Instant::now() + LATEST;
        while left.look_for_session(&mut asking).await? {
            ensure!(Instant::now() < until, "the session outlives its node by {LATEST:?}");
            sleep(Duration::from_millis(100)).await;
        }
        cluster.go_on(owner);
        client.closed_within(LATEST).await?;
        cluster.restart_all();
        for node in [owner, other] {
            let connect = Connect { clean: false, session_expiry: None, ..connect.clone() };
            let mut client = Client::connect(cluster.address(node), &connect).await?;
            ensure!(!client.session_present(), "the session came back on node {node}");
            client.publish(&name, "nobody", 1, 1).await?;
            client.silence().await?;
            client.send(&frame::disconnect()).await?;
            client.closed().await?;
        }
        ensure!(cluster.status(owner).statistics.subscriptions == 0);
        Ok(())
    })
}

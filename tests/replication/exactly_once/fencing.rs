//! Tests fencing: a session belongs to one connection at a time. Packets from a replaced connection are ignored, however late its node
//! reads them. Clients that compete for a session cause no loss or duplication.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    AckKind, BOTH, Client, Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Publisher, SOON,
    Subscriber, Version, frame, is_lost, numbered, size, story, tell, unique,
};
use tokio::time::sleep;

/// A node is paused (SIGSTOP) with unread packets of a client in its socket. The client reconnects to another node, finishes its handshake
/// and starts a new one with the same identifier. When the first node resumes, it must apply neither the stale PUBREL, which would end the
/// new handshake, nor the stale PUBLISH.
#[test]
fn late_packets_from_a_taken_over_connection_are_ignored() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let leader = cluster.leader().await?;
        // Run once with a follower paused, and once with the leader paused.
        for stopped in [cluster.others(leader)[0], leader] {
            for version in BOTH {
                let other = cluster.others(stopped)[0];
                let watcher_node = cluster.others(stopped)[1];
                stop_take_over_go_on(&cluster, version, stopped, other, watcher_node).await.with_context(
                    || format!("{version}, node {} stopped, the leader was {}", stopped + 1, leader + 1),
                )?;
            }
        }
        Ok(())
    })
}

async fn stop_take_over_go_on(
    cluster: &Cluster,
    version: Version,
    stopped: usize,
    other: usize,
    watcher_node: usize,
) -> Result<()> {
    let topic = unique("fence");
    let mut watcher = Subscriber::new(Connect::kept(Version::V5, unique("watcher")));
    watcher.join(cluster.address(watcher_node)).await?;
    watcher.subscribe(&topic, 2).await?;

    // Open a QoS 2 handshake in each direction: the client reads the PUBREC for its message 1, and the PUBLISH of the message `in`.
    let name = unique("owner");
    let own_topic = unique("own");
    let connect = Connect::kept(version, &name);
    let mut old = Client::connect(cluster.address(stopped), &connect).await?;
    old.subscribe(9, &[(&own_topic, 2)]).await?;
    let mut feeder =
        Client::connect(cluster.address(other), &Connect::clean(version, unique("feeder"))).await?;
    feeder.publish(&own_topic, "in", 2, 1).await?;
    let id = old.receive_publish().await?.id.context("no identifier")?;
    old.send(&frame::publish(version, &topic, numbered("p", 1, 0), 2, Some(1), false)).await?;
    old.receive_ack(AckKind::PubRec, 1).await?;

    cluster.pause(stopped).await?;
    // These bytes wait in the socket of the paused process.
    let mut late = frame::pubrel(1);
    late.extend(frame::publish(version, &topic, "smuggled", 2, Some(2), false));
    late.extend(frame::publish(version, &topic, "smuggled too", 1, Some(3), false));
    late.extend(frame::pubrec(id));
    late.extend(frame::subscribe(version, 10, &[(&topic, 2)]));
    old.send(&late).await?;

    let mut new = Client::connect_within(cluster.address(other), &connect, SOON).await?;
    ensure!(new.session_present(), "the session is not found on the other node");
    let again = new.receive_publish().await?;
    ensure!((again.id, again.dup) == (Some(id), true), "{again} in place of message {id} again");
    new.send(&frame::pubrel(1)).await?;
    ensure!(new.receive_ack(AckKind::PubComp, 1).await? == 0, "PUBREL 1 was not answered with success");
    new.send(&frame::publish(version, &topic, numbered("p", 2, 0), 2, Some(1), false)).await?;
    new.receive_ack(AckKind::PubRec, 1).await?;

    cluster.go_on(stopped)?;
    // The old connection may get a DISCONNECT, or packets written before the pause, but no acknowledgement.
    let (_, packets) = closed_with_packets(&mut old).await?;
    let acknowledged = packets.iter().any(|packet| matches!(packet, quartet_tests::Packet::Ack { .. }));
    ensure!(!acknowledged, "the old connection was acknowledged: {packets:?}");

    // If the old connection's late PUBREL or PUBREC had been applied, these responses would be different.
    new.send(&frame::publish(version, &topic, numbered("p", 2, 0), 2, Some(1), true)).await?;
    new.receive_ack(AckKind::PubRec, 1).await?;
    new.send(&frame::pubrel(1)).await?;
    ensure!(
        new.receive_ack(AckKind::PubComp, 1).await? == 0,
        "the second PUBREL was not answered with success"
    );
    new.send(&frame::pubrec(id)).await?;
    ensure!(new.receive_ack(AckKind::PubRel, id).await? == 0, "the PUBREC was not answered with success");
    new.send(&frame::pubcomp(id)).await?;
    new.publish(&topic, numbered("p", 3, 0), 2, 1).await?;
    new.silence().await.context("the late SUBSCRIBE counted")?;

    watcher.drain(3).await?;
    History::of(watcher.delivered()).judge("p", Expected::ExactlyOnce(3))?;
    cluster.node_serves(stopped).await?;
    cluster.healthy().await
}

/// Reads until the broker closes the connection. Returns the DISCONNECT's reason code, if any, and all other packets.
async fn closed_with_packets(client: &mut Client) -> Result<(Option<u8>, Vec<quartet_tests::Packet>)> {
    let (mut code, mut packets) = (None, Vec::new());
    loop {
        match client.next(Duration::from_secs(30)).await? {
            quartet_tests::Event::Closed => return Ok((code, packets)),
            quartet_tests::Event::Packet(quartet_tests::Packet::Disconnect { code: last, .. }) => {
                code = Some(last)
            }
            quartet_tests::Event::Packet(packet) => packets.push(packet),
            quartet_tests::Event::Quiet => {
                return Err(client.fault("the old connection is not closed".to_owned()));
            }
        }
    }
}

/// A publisher and a subscriber repeatedly switch nodes in mid-handshake, and leave half-open sockets behind. Each message arrives exactly
/// once and in order.
#[test]
fn takeover_races_lose_and_repeat_nothing() -> Result<()> {
    story(LIMIT, async {
        let rounds = size(150, 2_000);
        // Turn off the rate limits on connects and takeovers per client id. They have their own tests.
        let toml = "[limits]\nconnects_per_second = 0\ntakeovers_per_second = 0".to_owned();
        let cluster = Cluster::start_with(ClusterOptions { toml, ..ClusterOptions::default() }).await?;
        let topic = unique("race");
        let last = numbered("p", 5 * rounds, 0);
        let addresses: Vec<_> = (0..3).map(|node| cluster.address(node)).collect();

        let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("s")));
        subscriber.join(addresses[0]).await?;
        subscriber.subscribe(&topic, 2).await?;
        let (nodes, wanted) = (addresses.clone(), last.clone());
        let hopping = tokio::spawn(async move {
            let mut hops = 0;
            let mut half_open = None;
            loop {
                for _ in 0..7 {
                    let done = subscriber.delivered().iter().any(|delivery| delivery.payload == wanted);
                    if done && subscriber.open_handshakes().is_empty() {
                        return Ok((subscriber, hops));
                    }
                    match subscriber.read_within(Duration::from_millis(200)).await {
                        Ok(Some(id)) => subscriber.answer(id).await?,
                        Ok(None) => {}
                        Err(error) if is_lost(&error) => break,
                        Err(error) => return Err(error),
                    }
                }
                hops += 1;
                // Keep the old socket open during the takeover, and close it only at the next switch of nodes.
                drop(half_open.take());
                half_open = subscriber.detach();
                subscriber.join(nodes[hops % 3]).await?;
            }
        });

        let mut publisher = Publisher::with_ids(Connect::kept(Version::V311, unique("p")), 8);
        publisher.join(addresses[1]).await?;
        let mut half_open = Vec::new();
        for round in 0..rounds {
            for number in 1..=5 {
                publisher.publish(&topic, numbered("p", 5 * round + number, 0), 2).await?;
            }
            // Answer only some of the PUBRECs, so that the reconnect finds handshakes at different steps.
            for _ in 0..round % 5 {
                publisher.turn().await?;
            }
            half_open.extend(publisher.detach());
            if half_open.len() > 2 {
                half_open.remove(0);
            }
            publisher.join(addresses[usize::try_from(round)? % 3]).await?;
            publisher.finish_down_to(usize::try_from(round % 3)?).await?;
        }
        publisher.finish_down_to(0).await?;
        let (subscriber, hops) = hopping.await??;
        History::of(subscriber.delivered()).judge("p", Expected::ExactlyOnce(5 * rounds))?;
        tell(format!(
            "    {rounds} takeovers of the publisher and {hops} of the subscriber, {} messages",
            5 * rounds
        ));
        Ok(())
    })
}

/// Two devices use one client identifier for a while: the session has one owner at a time, a watcher gets each
/// acknowledged message, and another client's traffic continues.
#[test]
fn two_devices_with_one_client_id_lose_no_acknowledged_message() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let topic = unique("twins");
        let mut watcher = Subscriber::new(Connect::kept(Version::V5, unique("watcher")));
        watcher.join(cluster.address(2)).await?;
        watcher.subscribe(&topic, 1).await?;
        let name = unique("twin");
        let mut devices = tokio::task::JoinSet::new();
        for (device, version) in BOTH.into_iter().enumerate() {
            let (address, topic, name) = (cluster.address(device), topic.clone(), name.clone());
            devices.spawn(async move {
                let connect = Connect::kept(version, &name);
                let mut acknowledged = Vec::new();
                for number in 0..40_u32 {
                    // The other device may take the session over at any time, even before CONNACK.
                    let Ok(mut client) = Client::connect_once(address, &connect).await else {
                        sleep(Duration::from_millis(20)).await;
                        continue;
                    };
                    let payload = format!("{device}/{number}");
                    if client.publish(&topic, &payload, 1, 1 + device as u16).await.is_ok() {
                        acknowledged.push(payload);
                    }
                }
                acknowledged
            });
        }
        let mut other =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("other"))).await?;
        for _ in 0..100 {
            other.publish("elsewhere", "x", 1, 1).await?;
        }
        let acknowledged: Vec<String> = devices.join_all().await.into_iter().flatten().collect();
        ensure!(!acknowledged.is_empty(), "neither device ever got a message through");
        other.publish(&topic, "last", 1, 2).await?;
        watcher.drain_to(b"last").await?;
        for payload in &acknowledged {
            let came = watcher.delivered().iter().any(|delivery| delivery.payload == payload.as_bytes());
            ensure!(came, "`{payload}` was acknowledged and lost");
        }
        tell(format!("    two devices with one name: {} of 80 messages acknowledged", acknowledged.len()));
        Ok(())
    })
}

//! QoS 0 between nodes: it does not pass the log, and reaches the subscribers of every node once and in order. Absent
//! sessions get it only if the cluster queues it. A burst arrives complete at a client that reads, and QoS 0 never
//! overtakes earlier messages through the log.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    BOTH, Client, Cluster, ClusterOptions, Connect, DEADLINE, Event, LIMIT, Version, Will, frame, numbered,
    parse_numbered, story, tell, unique,
};

/// Messages of one burst: few enough for the mailboxes, so that none is dropped on an idle machine.
const COUNT: u64 = 500;

/// Messages sent at once.
const BURST: u64 = 100_000;

/// Messages at QoS 0 and 1 in one write: so many in a row at QoS 0 that the broker stops reading once.
const WORDS: u64 = 1000;

/// Connections of a client that starts anew while a node is paused.
const LIVES: u64 = 6;

/// Messages of each publisher while a session is absent, and after its return; more than one step of a queue at QoS 0.
const AWAY: u64 = 200;
const BACK: u64 = 100;

#[test]
fn qos_0_reaches_the_subscribers_of_every_node_in_order() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("qos0");
        let mut subscribers = Vec::new();
        for node in 0..cluster.size() {
            for granted in [0, 2] {
                let connect = Connect::clean(BOTH[node % 2], unique("s"));
                let mut client = Client::connect(cluster.address(node), &connect).await?;
                client.subscribe(1, &[(&format!("{topic}/+"), granted)]).await?;
                // A second, overlapping subscription adds no copy of a better QoS.
                client.subscribe(2, &[("elsewhere", granted)]).await?;
                subscribers.push(client);
            }
        }
        for node in 0..cluster.size() {
            // The publisher's node may apply the subscription a moment after its SUBACK on another node (documented for
            // QoS 0). A PUBACK from that node shows that it has applied it. The QoS 1 message itself may arrive between
            // the others, because order holds within one QoS.
            let connect = Connect::clean(Version::V311, unique("p"));
            let mut publisher = Client::connect(cluster.address(node), &connect).await?;
            let name = format!("from-{node}");
            let own = format!("{topic}/{name}");
            publisher.publish(&own, "known", 1, 1).await?;
            for number in 1..=COUNT {
                publisher.publish(&own, numbered(&name, number, 0), 0, 0).await?;
            }
            for client in &mut subscribers {
                let mut came = Vec::new();
                let mut known = None;
                while came.len() < COUNT as usize || known.is_none() {
                    match client.next(DEADLINE).await? {
                        Event::Packet(quartet_tests::Packet::Publish(publish))
                            if publish.payload == b"known" =>
                        {
                            ensure!(known.is_none(), "twice: {publish}");
                            known = Some(publish.id);
                        }
                        Event::Packet(quartet_tests::Packet::Publish(publish)) => {
                            ensure!(publish.qos == 0 && !publish.dup && publish.id.is_none(), "{publish}");
                            came.extend(parse_numbered(&publish.payload).map(|(_, number)| number));
                        }
                        other => {
                            ensure!(false, "{} of {COUNT} messages came, then {other:?}", came.len());
                        }
                    }
                }
                let sent: Vec<u64> = (1..=COUNT).collect();
                ensure!(came == sent, "from node {node}: out of order, or twice");
                if let Some(id) = known.flatten() {
                    client.send(&frame::puback(id)).await?;
                }
            }
        }
        tell(format!("    {} messages at QoS 0 from every node to every node, none lost", 3 * COUNT));
        Ok(())
    })
}

/// An absent session gets no QoS 0 on its return; nor does one that has unsubscribed.
#[test]
fn qos_0_is_not_kept() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("not-kept");
        let kept = Connect::kept(Version::V5, unique("s"));
        let mut client = Client::connect(cluster.address(0), &kept).await?;
        client.subscribe(1, &[(&topic, 2)]).await?;
        client.send(&frame::disconnect()).await?;
        client.closed().await?;
        let mut publisher =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, unique("p"))).await?;
        publisher.publish(&topic, "lost to it", 0, 0).await?;
        publisher.publish(&topic, "kept for it", 1, 1).await?;
        let mut client = Client::connect(cluster.address(2), &kept).await?;
        let publish = client.receive_publish().await?;
        ensure!(publish.payload == b"kept for it", "{publish}");
        if let Some(id) = publish.id {
            client.send(&frame::puback(id)).await?;
        }
        client.silence_beside_the_log([&mut publisher], &topic).await
    })
}

/// If the cluster queues QoS 0, an absent session gets it on its return, and then direct messages: none is missed, and
/// each publisher's messages stay in order.
#[test]
fn queued_qos_0_reaches_returning_sessions() -> Result<()> {
    story(LIMIT, async {
        let toml = "[settings]\nqueue_qos0_messages = true\n".to_owned();
        let cluster = Cluster::start_with(ClusterOptions { toml, ..ClusterOptions::default() }).await?;
        let (topic, gone) = (unique("waits"), unique("gone"));
        let kept = Connect::kept(Version::V311, unique("s"));
        let leaving = Connect { will: Some(Will::new(&gone, "gone", 1)), ..kept.clone() };
        let mut client = Client::connect(cluster.address(0), &leaving).await?;
        client.subscribe(1, &[(&topic, 1)]).await?;
        let mut publishers = Vec::new();
        for node in 0..cluster.size() {
            let connect = Connect::clean(Version::V5, unique("p"));
            let mut publisher = Client::connect(cluster.address(node), &connect).await?;
            publisher.subscribe(1, &[(&gone, 0)]).await?;
            publishers.push(publisher);
        }
        client.reset()?;
        // Its will shows each publisher that its own node knows of the absence.
        for publisher in &mut publishers {
            publisher.receive_publish().await?;
        }
        for number in 1..=AWAY {
            for (node, publisher) in publishers.iter_mut().enumerate() {
                let payload = numbered(&node.to_string(), number, 0);
                publisher.send(&frame::publish(Version::V5, &topic, payload, 0, None, false)).await?;
            }
        }
        for publisher in &mut publishers {
            publisher.ping().await?;
        }
        let mut client = Client::connect(cluster.address(2), &kept).await?;
        for number in AWAY + 1..=AWAY + BACK {
            for (node, publisher) in publishers.iter_mut().enumerate() {
                let payload = numbered(&node.to_string(), number, 0);
                publisher.send(&frame::publish(Version::V5, &topic, payload, 0, None, false)).await?;
                // So that the messages cover the change from the queue to the direct way.
                publisher.ping().await?;
            }
        }
        let mut came = vec![Vec::new(); publishers.len()];
        while came.iter().any(|came| came.len() < (AWAY + BACK) as usize) {
            let publish = client.receive_publish().await?;
            ensure!(publish.qos == 0 && publish.id.is_none() && !publish.dup, "{publish}");
            let (node, number) = parse_numbered(&publish.payload).context("not one of ours")?;
            came[node.parse::<usize>()?].push(number);
        }
        for (node, came) in came.iter().enumerate() {
            ensure!(came.iter().copied().eq(1..=AWAY + BACK), "from node {node}: {came:?}");
        }
        client.silence_beside_the_log(&mut publishers, &topic).await
    })
}

/// A gateway sends everything at once. A fast subscriber misses nothing of it, on the publisher's node or another.
#[test]
fn a_burst_reaches_clients_that_read() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("burst");
        let mut subscribers = Vec::new();
        for node in 0..2 {
            let connect = Connect::clean(Version::V311, unique("s"));
            let mut client = Client::connect(cluster.address(node), &connect).await?;
            client.subscribe(1, &[(&topic, 0)]).await?;
            subscribers.push(client);
        }
        let connect = Connect::clean(Version::V311, unique("p"));
        let mut publisher = Client::connect(cluster.address(0), &connect).await?;
        // Its node knows both subscriptions by then.
        publisher.publish(&topic, "known", 1, 1).await?;
        let mut burst = Vec::new();
        for number in 1..=BURST {
            burst.extend(frame::publish(Version::V311, &topic, number.to_string(), 0, None, false));
        }
        let begun = Instant::now();
        let saying = tokio::spawn(async move {
            publisher.send(&burst).await?;
            anyhow::Ok(publisher)
        });
        let hearing = subscribers.into_iter().enumerate().map(|(node, mut client)| {
            tokio::spawn(async move {
                let mut next = 1;
                while next <= BURST {
                    let heard = client.receive_publish().await.with_context(|| {
                        format!("the subscriber of node {node} has heard {} of {BURST}", next - 1)
                    })?;
                    let payload = String::from_utf8_lossy(&heard.payload);
                    if payload != "known" {
                        ensure!(payload == next.to_string(), "node {node}: {payload} instead of {next}");
                        next += 1;
                    }
                }
                anyhow::Ok(begun.elapsed())
            })
        });
        for (node, heard) in hearing.collect::<Vec<_>>().into_iter().enumerate() {
            tell(format!(
                "    {BURST} messages at once: heard through node {node} after {:?}",
                heard.await??
            ));
        }
        saying.await??;
        Ok(())
    })
}

/// One write: SUBSCRIBE, then QoS 1 and 0 in turns, with or without DISCONNECT. Subscribers get it in this order, and
/// so does the client itself.
#[test]
fn qos_0_never_overtakes_earlier_packets() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let topic = unique("order");
        let mut listeners = Vec::new();
        for node in 0..2 {
            let connect = Connect::clean(Version::V311, unique("s"));
            let mut client = Client::connect(cluster.address(node), &connect).await?;
            client.subscribe(1, &[(&topic, 0)]).await?;
            listeners.push(client);
        }
        let connect = Connect::clean(Version::V311, unique("p"));
        let mut publisher = Client::connect(cluster.address(0), &connect).await?;
        // Its node knows both subscriptions by then.
        publisher.publish(&topic, "0", 1, 1).await?;
        let mut words = frame::subscribe(Version::V311, 2, &[(&topic, 0)]);
        for number in 1..=WORDS {
            let id = (number % 2 == 1).then(|| u16::try_from(number + 2)).transpose()?;
            let qos = u8::from(id.is_some());
            words.extend(frame::publish(Version::V311, &topic, number.to_string(), qos, id, false));
        }
        publisher.send(&words).await?;
        for (who, client) in listeners.iter_mut().chain([&mut publisher]).enumerate() {
            let first = u64::from(who == 2);
            for wanted in first..=WORDS {
                let heard = client.receive_publish().await?;
                ensure!(
                    heard.payload == wanted.to_string().as_bytes(),
                    "listener {who}: {heard} instead of {wanted}"
                );
            }
        }
        Ok(())
    })
}

/// QoS 0 of a new connection comes after the will of the connection before, also where the subscriber's node lags.
#[test]
fn qos_0_never_overtakes_the_will_before_it() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let leader = cluster.leader().await?;
        let others = cluster.others(leader);
        let (behind, other) = (others[0], others[1]);
        let mut host =
            Client::connect(cluster.address(behind), &Connect::clean(Version::V311, "host")).await?;
        host.subscribe(1, &[("edge/#", 1)]).await?;
        let connect = |life: u64| Connect {
            will: Some(Will::new("edge/death", life.to_string(), 1)),
            ..Connect::clean(Version::V311, "edge")
        };
        let mut edge = Client::connect(cluster.address(leader), &connect(0)).await?;
        edge.publish("edge/known", "", 1, 1).await?;
        host.take().await?;
        for life in 1..=LIVES {
            cluster.pause(behind).await?;
            let node = if life % 2 == 0 { leader } else { other };
            let mut newer = Client::connect(cluster.address(node), &connect(life)).await?;
            for word in ["birth", "data"] {
                newer.publish(&format!("edge/{word}"), life.to_string(), 0, 0).await?;
            }
            newer.ping().await?;
            cluster.go_on(behind)?;
            let mut heard = Vec::new();
            for _ in 0..3 {
                let publish = host.take().await?;
                heard.push(format!("{} {}", publish.topic, String::from_utf8_lossy(&publish.payload)));
            }
            let wanted = [
                format!("edge/death {}", life - 1),
                format!("edge/birth {life}"),
                format!("edge/data {life}"),
            ];
            ensure!(heard == wanted, "{heard:?}");
            edge = newer;
        }
        drop(edge);
        Ok(())
    })
}

/// A QoS 0 message goes directly, and the next one takes the log because it follows a QoS 1 message. A paused node gets both at once.
#[test]
fn a_message_through_the_log_does_not_overtake_a_direct_one() -> Result<()> {
    const ROUNDS: u64 = 20;
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let leader = cluster.leader().await?;
        let behind = cluster.others(leader)[0];
        let connect = |name| Connect::clean(Version::V311, unique(name));
        let mut subscriber = Client::connect(cluster.address(behind), &connect("s")).await?;
        subscriber.subscribe(1, &[("t", 0)]).await?;
        let mut publisher = Client::connect(cluster.address(leader), &connect("p")).await?;
        let mut came = Vec::new();
        for second in (1..=ROUNDS).map(|round| round * 2) {
            cluster.pause(behind).await?;
            publisher.publish("other", "", 1, 1).await?;
            publisher.publish("t", numbered("p", second - 1, 0), 0, 0).await?;
            let command = frame::publish(Version::V311, "other", "", 1, Some(2), false);
            let logged = frame::publish(Version::V311, "t", numbered("p", second, 0), 0, None, false);
            publisher.send(&[command, logged].concat()).await?;
            publisher.receive_ack(quartet_tests::AckKind::PubAck, 2).await?;
            publisher.publish("other", "", 1, 3).await?;
            cluster.go_on(behind)?;
            while came.last().is_none_or(|last| *last < second) {
                came.extend(
                    parse_numbered(&subscriber.receive_publish().await?.payload).map(|(_, number)| number),
                );
            }
        }
        subscriber.silence_beside_the_log([&mut publisher], "t").await?;
        ensure!(came.is_sorted(), "{came:?}");
        ensure!(came.len() as u64 > ROUNDS, "no direct message came: {came:?}");
        let dropped = u32::try_from(2 * ROUNDS - came.len() as u64)?;
        cluster.metric_becomes(behind, "quartet_qos0_dropped_total", dropped).await
    })
}

//! Tests QoS 0 across nodes. It bypasses the Raft log, and reaches the subscribers of every node once and in order. Offline sessions get it
//! only with `queue_qos0_messages`. A subscriber that keeps reading gets a whole burst, and QoS 0 never overtakes earlier messages that go
//! through the log.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    BOTH, Client, Cluster, ClusterOptions, Connect, DEADLINE, Event, LIMIT, Version, Will, frame, numbered,
    parse_numbered, story, tell, unique,
};

/// The number of messages sent from each node: few enough to fit the subscribers' buffers, so that none is dropped on an idle machine.
const COUNT: u64 = 500;

/// The number of QoS 0 messages that the burst test sends in one write.
const BURST: u64 = 100_000;

/// The number of alternating QoS 1 and QoS 0 messages in one write: enough that the broker pauses reading the socket once.
const WORDS: u64 = 1000;

/// The messages per publisher while the subscriber is offline (`AWAY`) and after it returns (`BACK`). That is more than a queue sends in
/// one batch at QoS 0.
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
                // A second subscription of the same client must not add a copy or raise the QoS.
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

/// By default, a QoS 0 message that is published while a session is offline is not delivered when its client returns.
#[test]
fn qos_0_is_not_queued_for_an_offline_session_by_default() -> Result<()> {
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

/// With `queue_qos0_messages`, a returning client gets its queued QoS 0 messages and then the live ones. None is missed, and each
/// publisher's messages stay in order.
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
        // Receiving the subscriber's will shows that each publisher's node knows that the subscriber is offline.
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
                // Pace the messages, so that they span the switch from queued to direct delivery.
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

/// A publisher sends 100,000 QoS 0 messages in one write. A fast subscriber gets all of them, on the publisher's node or on another.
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
        // After this PUBACK, the publisher's node has applied both subscriptions.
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

/// A client sends SUBSCRIBE and then alternating QoS 1 and QoS 0 messages in one write. All subscribers, including that client, get the
/// messages in the order sent.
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
        // After this PUBACK, the publisher's node has applied both subscriptions.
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

/// With threads for the peers, one thread delivers the direct messages while Raft's delivers those with RETAIN, which pass the log.
#[test]
fn direct_and_logged_qos_0_keep_their_order_on_separate_threads() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions::with_peer_threads(2)).await?;
        if cfg!(target_os = "linux") {
            let threads = std::fs::read_dir(format!("/proc/{}/task", cluster.pid(0)?))?;
            let names =
                threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("comm")).ok());
            ensure!(names.filter(|name| name == "peers\n").count() >= 2, "the key has no effect");
        }
        let mut subscriber = Client::connect(cluster.address(0), &Connect::clean(Version::V311, "s")).await?;
        subscriber.subscribe(1, &[("mixed/+", 0)]).await?;
        let mut publishers = Vec::new();
        for node in [1, 2] {
            let (name, mut packets) = (format!("from-{node}"), Vec::new());
            for number in 1..=WORDS {
                let (topic, retain) = (format!("mixed/{name}"), number % 7 == 0);
                packets.extend(frame::publish_with(
                    Version::V311,
                    &topic,
                    numbered(&name, number, 0),
                    0,
                    None,
                    false,
                    retain,
                    &[],
                ));
            }
            let mut publisher =
                Client::connect(cluster.address(node), &Connect::clean(Version::V311, name)).await?;
            publisher.send(&packets).await?;
            publishers.push(publisher);
        }
        let mut last = std::collections::BTreeMap::new();
        for _ in 0..2 * WORDS {
            let heard = subscriber.receive_publish().await?;
            let (name, number) = parse_numbered(&heard.payload).context("a numbered message")?;
            let before = last.insert(name.to_owned(), number).unwrap_or(0);
            ensure!(number == before + 1, "{heard} after number {before}");
        }
        Ok(())
    })
}

/// Messages that arrive together are routed together. Each must still reach just the subscribers of its own topic, in order.
#[test]
fn qos_0_messages_of_one_write_each_reach_their_own_subscribers_in_order() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let root = unique("mixed");
        let subscribed = async |node, filter: String| {
            let mut client =
                Client::connect(cluster.address(node), &Connect::clean(Version::V5, unique("s"))).await?;
            client.subscribe(1, &[(&filter, 0)]).await?;
            anyhow::Ok(client)
        };
        let mut plain = Vec::new();
        let mut members = Vec::new();
        for node in 0..2 {
            for level in ["+", "a", "b"] {
                plain.push((level, subscribed(node, format!("{root}/{level}")).await?));
            }
            members.push(subscribed(node, format!("$share/{root}/{root}/shared")).await?);
        }

        // The stretches of one topic have several lengths. A large payload ends a run, and RETAIN sends the rest through the log.
        let level_of = |number: u64| {
            ["a", "a", "a", "b", "c", "d", "shared", "shared", "a", "b", "b"][number as usize % 11]
        };
        let mut bytes = Vec::new();
        for number in 0..COUNT {
            let payload = numbered("p", number, if number % 97 == 96 { 20_000 } else { 0 });
            let topic = format!("{root}/{}", level_of(number));
            bytes.extend(frame::publish_with(
                Version::V5,
                &topic,
                payload,
                0,
                None,
                false,
                number == COUNT - 50,
                &[],
            ));
        }
        let mut publisher =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("p"))).await?;
        publisher.send(&bytes).await?;

        for (level, client) in &mut plain {
            for number in (0..COUNT).filter(|number| ["+", level_of(*number)].contains(level)) {
                let publish = client.receive_publish().await?;
                let is_it = parse_numbered(&publish.payload).is_some_and(|(_, came)| came == number);
                ensure!(
                    is_it && publish.topic.ends_with(level_of(number)),
                    "{level}: not {number}: {publish}"
                );
            }
            client.silence().await?;
        }
        let mut shared = Vec::new();
        for member in &mut members {
            let before = shared.len();
            member.catch_up().await?;
            while let Event::Packet(quartet_tests::Packet::Publish(publish)) =
                member.next(Duration::from_millis(200)).await?
            {
                shared.extend(parse_numbered(&publish.payload).map(|(_, number)| number));
            }
            ensure!(shared.len() - before > 30, "the members do not take turns: {shared:?}");
        }
        shared.sort_unstable();
        ensure!(
            shared.iter().copied().eq((0..COUNT).filter(|number| level_of(*number) == "shared")),
            "{shared:?}"
        );
        Ok(())
    })
}

//! Tests retained messages on a real cluster. All nodes return the same ones, also after deletions and after nodes are killed. A subscriber
//! gets thousands of them with a small Receive Maximum and at QoS 0.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, BOTH, Client, Cluster, Connect, LIMIT, Publish, Version, frame, story, tell, unique,
};

/// Publishes with RETAIN, and finishes the handshake.
async fn retain(client: &mut Client, topic: &str, payload: &str, qos: u8) -> Result<()> {
    let id = (qos > 0).then_some(7);
    let version = client.version();
    client.send(&frame::publish_with(version, topic, payload, qos, id, false, true, &[])).await?;
    match qos {
        // QoS 0 has no acknowledgement. The caller needs a later QoS 1 message to know that it was applied.
        0 => {}
        1 => {
            client.receive_ack(AckKind::PubAck, 7).await?;
        }
        _ => {
            client.receive_ack(AckKind::PubRec, 7).await?;
            client.send(&frame::pubrel(7)).await?;
            client.receive_ack(AckKind::PubComp, 7).await?;
        }
    }
    Ok(())
}

/// Subscribes to `root/#` on `node`, and returns the retained messages that arrive, by topic. A marker published after the SUBACK shows
/// when all have arrived.
async fn given(cluster: &Cluster, node: usize, root: &str) -> Result<BTreeMap<String, Publish>> {
    let mut client =
        Client::connect(cluster.address(node), &Connect::clean(Version::V5, unique("reader"))).await?;
    let marker = format!("{root}/~");
    let codes = client.subscribe(1, &[(&format!("{root}/#"), 1)]).await?;
    ensure!(codes == [1], "SUBACK {codes:02x?}");
    client.publish(&marker, "end", 1, 9).await?;
    let mut given = BTreeMap::new();
    loop {
        let publish = client.receive_publish().await?;
        if let Some(id) = publish.id {
            client.send(&frame::puback(id)).await?;
        }
        if publish.topic == marker {
            ensure!(!publish.retain, "a live message with RETAIN 1");
            return Ok(given);
        }
        ensure!(publish.retain, "{} came with RETAIN 0", publish.topic);
        let twice = given.insert(publish.topic.clone(), publish);
        ensure!(twice.is_none(), "{twice:?} came twice");
    }
}

/// Checks that `node` has exactly the `expected` retained messages, given as (topic below `root`, payload).
async fn finds(cluster: &Cluster, node: usize, root: &str, expected: &[(&str, &str)]) -> Result<()> {
    let given = given(cluster, node, root).await?;
    let found: Vec<(String, String)> = given
        .into_values()
        .map(|publish| (publish.topic, String::from_utf8_lossy(&publish.payload).into_owned()))
        .collect();
    let expected: Vec<(String, String)> =
        expected.iter().map(|(topic, payload)| (format!("{root}/{topic}"), (*payload).to_owned())).collect();
    ensure!(found == expected, "node {node} gives {found:?}, not {expected:?}");
    Ok(())
}

#[test]
fn all_nodes_return_the_same_retained_messages_after_kills_and_restarts() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let root = unique("house");
        for (version, qos) in [(BOTH[0], 1), (BOTH[1], 2)] {
            let mut publisher =
                Client::connect(cluster.address(0), &Connect::clean(version, unique("p"))).await?;
            retain(&mut publisher, &format!("{root}/kitchen"), "old", qos).await?;
            retain(&mut publisher, &format!("{root}/kitchen"), "new", qos).await?;
            retain(&mut publisher, &format!("{root}/hall/door"), "shut", qos).await?;
        }
        let whole = [("hall/door", "shut"), ("kitchen", "new")];
        for node in 0..3 {
            finds(&cluster, node, &root, &whole).await?;
        }
        tell("set through node 0, the same through all");

        cluster.kill(0)?;
        finds(&cluster, 1, &root, &whole).await?;
        let mut publisher =
            Client::connect(cluster.address(2), &Connect::clean(Version::V5, unique("p"))).await?;
        retain(&mut publisher, &format!("{root}/kitchen"), "", 1).await?;
        retain(&mut publisher, &format!("{root}/attic"), "dusty", 2).await?;
        let changed = [("attic", "dusty"), ("hall/door", "shut")];
        finds(&cluster, 1, &root, &changed).await?;
        tell("node 0 killed; deleted and set through node 2, seen through node 1");

        cluster.restart(0)?;
        cluster.healthy().await?;
        finds(&cluster, 0, &root, &changed).await?;
        cluster.kill_all()?;
        cluster.restart_all().await?;
        for node in 0..3 {
            finds(&cluster, node, &root, &changed).await?;
        }
        tell("all killed and started again: still the same");
        Ok(())
    })
}

/// [MQTT-3.3.4-9]: many messages respect the client's own window, and at QoS 0 none is dropped.
#[test]
fn thousands_of_retained_messages_all_arrive_once_at_qos_0_and_qos_1() -> Result<()> {
    story(LIMIT, async {
        const MANY: usize = 3000;
        let cluster = Cluster::shared().await?;
        let root = unique("many");
        let mut publisher =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("p"))).await?;
        for number in 0..MANY {
            let topic = format!("{root}/{number}/value");
            let packet = frame::publish_with(Version::V5, &topic, "x", 0, None, false, true, &[]);
            publisher.send(&packet).await?;
        }
        // The PUBACK of this last message shows that the QoS 0 messages before it have been retained too.
        retain(&mut publisher, &format!("{root}/last/value"), "x", 1).await?;

        for (node, qos, window) in [(1, 1_u8, Some(7)), (2, 0, None)] {
            let connect =
                Connect { receive_maximum: window, ..Connect::clean(Version::V5, unique("reader")) };
            let mut client = Client::connect(cluster.address(node), &connect).await?;
            let codes = client.subscribe(1, &[(&format!("{root}/+/value"), qos)]).await?;
            ensure!(codes == [qos], "SUBACK {codes:02x?}");
            let mut unanswered = Vec::new();
            let mut topics = std::collections::BTreeSet::new();
            while topics.len() <= MANY {
                let publish = client.receive_publish().await?;
                ensure!(publish.retain, "{} came with RETAIN 0", publish.topic);
                ensure!(topics.insert(publish.topic.clone()), "{} came twice", publish.topic);
                unanswered.extend(publish.id);
                if unanswered.len() == 7 {
                    // The first window is full, so nothing more may come.
                    client.silence().await?;
                }
                if topics.len() >= 7 {
                    for id in unanswered.drain(..) {
                        client.send(&frame::puback(id)).await?;
                    }
                }
            }
            client.silence().await?;
            tell(format!("{} at QoS {qos} through node {node}", topics.len()));
        }
        Ok(())
    })
}

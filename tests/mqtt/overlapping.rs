//! Overlapping subscriptions of one client, each with an identifier, as Node-RED makes them: each gets its own copy of
//! a message, through every node and at every QoS. Clusters that were formed before 0.3.0 keep sending one copy.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, Connect, LIMIT, PropertyValue, Version, Will, frame, story, unique};

const SUBSCRIPTION_IDENTIFIER: u8 = 0x0b;

/// The overlapping subscriptions, as (filter below the test's topic, Subscription Identifier, QoS).
const INPUTS: [(&str, Option<u8>, u8); 5] =
    [("power", Some(1), 1), ("#", Some(2), 2), ("+", Some(3), 0), ("+/#", None, 1), ("power/#", Some(2), 0)];

async fn subscribed(address: std::net::SocketAddr, connect: &Connect, topic: &str) -> Result<Client> {
    let mut client = Client::connect(address, connect).await?;
    for (id, (filter, identifier, qos)) in (1..).zip(INPUTS) {
        let property = identifier.map_or_else(Vec::new, |number| vec![SUBSCRIPTION_IDENTIFIER, number]);
        let filter = format!("{topic}/{filter}");
        client.send(&frame::subscribe_with(Version::V5, id, &[(&filter, qos)], &property)).await?;
        ensure!(client.receive_suback(id).await? == [qos]);
    }
    Ok(client)
}

/// Receives `count` copies of one message. Returns the Subscription Identifiers and the QoS of each copy, sorted.
async fn copies(client: &mut Client, payload: &str, count: usize) -> Result<Vec<(Vec<u32>, u8)>> {
    let mut copies = Vec::new();
    for _ in 0..count {
        let publish = client.take().await?;
        ensure!(publish.payload == payload.as_bytes(), "{publish} in place of {payload}");
        let identifiers = publish.properties.iter().filter(|property| property.id == SUBSCRIPTION_IDENTIFIER);
        let identifiers = identifiers.filter_map(|property| match property.value {
            PropertyValue::Number(number) => Some(number),
            _ => None,
        });
        copies.push((identifiers.collect(), publish.qos));
    }
    copies.sort();
    Ok(copies)
}

#[test]
fn overlapping_subscriptions_get_one_copy_per_subscription_identifier() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let topic = unique("plant");
        let connect = Connect::kept(Version::V5, unique("flows"));
        let mut flows = subscribed(cluster.address(0), &connect, &topic).await?;
        let power = format!("{topic}/power");
        for node in 0..cluster.size() {
            let will = Will::new(&power, "will", 1);
            let will = Connect { will: Some(will), ..Connect::clean(Version::V5, unique("meter")) };
            let mut meter = Client::connect(cluster.address(node), &will).await?;
            // Publish at QoS 2 first. It goes through the log, so this node knows the subscriptions before it routes QoS 0, which bypasses
            // the log.
            meter.publish(&power, "2", 2, 1).await?;
            let expected = [(vec![], 1), (vec![1], 1), (vec![2], 2), (vec![3], 0)];
            ensure!(copies(&mut flows, "2", 4).await? == expected, "QoS 2 through node {node}");
            meter.publish(&power, "0", 0, 0).await?;
            let once = [(vec![], 0), (vec![1], 0), (vec![2], 0), (vec![3], 0)];
            ensure!(copies(&mut flows, "0", 4).await? == once, "QoS 0 through node {node}");
            meter.publish(&power, "marker", 0, 0).await?;
            copies(&mut flows, "marker", 4).await?;
            meter.reset()?;
            let expected = [(vec![], 1), (vec![1], 1), (vec![2], 1), (vec![3], 0)];
            ensure!(copies(&mut flows, "will", 4).await? == expected, "a will through node {node}");
        }
        flows.silence().await?;

        // For an offline session, each copy is queued and counted as a separate message.
        flows.reset()?;
        cluster.until_left(&connect.client_id).await?;
        let mut meter =
            Client::connect(cluster.address(1), &Connect::clean(Version::V5, unique("p"))).await?;
        meter.publish(&power, "kept", 1, 1).await?;
        let shown = cluster.session(&connect.client_id).await?;
        ensure!(shown["queue"]["messages"] == 3, "not three copies wait: {shown}");
        let mut flows = Client::connect(cluster.address(2), &connect).await?;
        let expected = [(vec![], 1), (vec![1], 1), (vec![2], 1)];
        ensure!(copies(&mut flows, "kept", 3).await? == expected, "after a resume elsewhere");

        // With the setting off, as in clusters formed before it existed, the client gets one copy with all identifiers.
        cluster.run(2, &["settings", "set", "copy_for_each_identifier=false"]).await?.expect_code(0)?;
        let mut meter =
            Client::connect(cluster.address(2), &Connect::clean(Version::V5, unique("p"))).await?;
        for (qos, id) in [(2, 1), (0, 0)] {
            meter.publish(&power, "one", qos, id).await?;
            let one = copies(&mut flows, "one", 1).await?;
            ensure!(one == [(vec![1, 2, 3], qos)], "{one:?} at QoS {qos}");
        }
        flows.silence_beside_the_log([&mut meter], &power).await
    })
}

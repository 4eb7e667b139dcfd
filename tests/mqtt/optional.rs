//! Options of the standard that a configuration turns on: the payload format check, Response Information, and fewer
//! topic aliases than the client accepts.

use anyhow::{Result, bail, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, LIMIT, Packet, Version, Will, frame, story, unique,
};

const TOML: &str = "[limits]\npayload_format_check = true\nresponse_information = \"replies/{client_id}\"\n\
                    outbound_alias_maximum = 1\n";

/// The Payload Format Indicator 1 means UTF-8.
const IS_UTF8: [u8; 2] = [0x01, 1];

fn publish(topic: &str, payload: &[u8], qos: u8, id: u16) -> Vec<u8> {
    let id = (qos > 0).then_some(id);
    frame::publish_with(Version::V5, topic, payload, qos, id, false, false, &IS_UTF8)
}

#[test]
fn response_information_payload_format_check_and_alias_limit_can_be_configured() -> Result<()> {
    story(LIMIT, async {
        let options = ClusterOptions { toml: TOML.to_owned(), ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        for node in 0..3 {
            tells_where_to_reply(&cluster, node).await?;
        }
        refuses_what_is_not_utf8(&cluster).await?;
        sets_one_alias(&cluster).await
    })
}

/// CONNACK carries Response Information only if the client requests it and its id has no wildcard ([MQTT-3.1.2-28], section 4.10.1).
async fn tells_where_to_reply(cluster: &Cluster, node: usize) -> Result<()> {
    for (asks, id) in [(true, unique("asks")), (false, unique("silent")), (true, unique("wild/#"))] {
        let more_properties = vec![0x19, u8::from(asks)];
        let connect = Connect { more_properties, ..Connect::clean(Version::V5, &id) };
        let client = Client::connect(cluster.address(node), &connect).await?;
        let told = client.connack().and_then(|connack| connack.text(0x1a));
        let wanted = (asks && !id.contains('#')).then(|| format!("replies/{id}"));
        ensure!(told == wanted, "{id}: told {told:?}, expected {wanted:?}");
    }
    Ok(())
}

/// A payload that claims to be UTF-8 and is not is never delivered (sections 3.3.2.3.2 and 3.1.3.2.3). PUBACK or PUBREC carries 0x99, which
/// frees the packet identifier [MQTT-4.3.3-9]. QoS 0 gets no response, and such a will is rejected in CONNACK.
async fn refuses_what_is_not_utf8(cluster: &Cluster) -> Result<()> {
    let topic = unique("text");
    let mut subscriber =
        Client::connect(cluster.address(2), &Connect::clean(Version::V5, unique("reader"))).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher =
        Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("writer"))).await?;
    publisher.send(&publish(&topic, b"\xc3\x28", 0, 0)).await?;
    publisher.send(&publish(&topic, b"\xc3\x28", 1, 7)).await?;
    let code = publisher.receive_ack(AckKind::PubAck, 7).await?;
    ensure!(code == 0x99, "PUBACK 0x{code:02x}");
    publisher.send(&publish(&topic, b"\xc3\x28", 2, 7)).await?;
    let code = publisher.receive_ack(AckKind::PubRec, 7).await?;
    ensure!(code == 0x99, "PUBREC 0x{code:02x}");
    publisher.send(&publish(&topic, "Grüße".as_bytes(), 2, 7)).await?;
    let code = publisher.receive_ack(AckKind::PubRec, 7).await?;
    ensure!(code < 0x80, "PUBREC 0x{code:02x}");
    publisher.send(&frame::pubrel(7)).await?;
    publisher.receive_ack(AckKind::PubComp, 7).await?;
    // Without the Payload Format Indicator, any payload is accepted.
    publisher.publish(&topic, b"\xc3\x28", 1, 8).await?;
    let first = subscriber.receive_publish().await?;
    ensure!(first.payload == "Grüße".as_bytes(), "{first}");
    let second = subscriber.receive_publish().await?;
    ensure!(second.payload == b"\xc3\x28" && second.properties.is_empty(), "{second}");

    for (payload, wanted) in [(&b"\xc3\x28"[..], 0x99), (b"gone", 0)] {
        let will = Will { more_properties: IS_UTF8.to_vec(), ..Will::new(&topic, payload, 1) };
        let connect = Connect { will: Some(will), ..Connect::clean(Version::V5, unique("testator")) };
        let mut testator = Client::open(cluster.address(1), Version::V5, &connect.client_id).await?;
        testator.send(&connect.bytes()).await?;
        match testator.receive().await? {
            Packet::ConnAck { code, .. } if code == wanted => {}
            other => bail!("expected CONNACK 0x{wanted:02x}, got {other}"),
        }
    }
    Ok(())
}

/// [MQTT-3.1.2-26]: the client accepts ten aliases, and the server uses one.
async fn sets_one_alias(cluster: &Cluster) -> Result<()> {
    let topic = unique("alias");
    let more_properties = vec![0x22, 0, 10];
    let connect = Connect { more_properties, ..Connect::clean(Version::V5, unique("reader")) };
    let mut subscriber = Client::connect(cluster.address(1), &connect).await?;
    subscriber.subscribe(1, &[(&format!("{topic}/#"), 1)]).await?;
    let mut publisher =
        Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("writer"))).await?;
    let mut seen = Vec::new();
    for (id, name) in (1..).zip(["a", "b", "a", "b"]) {
        publisher.publish(&format!("{topic}/{name}"), name, 1, id).await?;
        let publish = subscriber.receive_publish().await?;
        ensure!(publish.payload == name.as_bytes(), "{publish}");
        let aliases = publish.properties.iter().filter(|property| property.id == 0x23).count();
        seen.push((publish.topic.is_empty(), aliases));
        subscriber.send(&frame::puback(publish.id.unwrap_or(0))).await?;
    }
    ensure!(seen == [(false, 1), (false, 0), (true, 1), (false, 0)], "{seen:?}");
    Ok(())
}

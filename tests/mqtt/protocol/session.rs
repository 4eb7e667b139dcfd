//! Tests which session state survives a reconnect, and that a clean start deletes it.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use quartet_tests::{AckKind, Client, Connect, Event, Packet, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: early_packets_wait_for_connack, a_kept_session_keeps_its_queue,
        a_kept_session_keeps_its_subscriptions, nothing_of_a_clean_session_comes_back,
        a_clean_start_ends_what_was_kept, retained_messages_outlive_their_session;
    V311: an_empty_identifier_needs_a_clean_session;
    V5: an_identifier_that_connects_too_often_is_slowed_down;
];

/// Messages queued for an offline persistent session arrive in order when its client reconnects `[MQTT-3.1.2-5]` `[MQTT3-3.1.2-5]`
/// `[MQTT-4.6.0-5]`.
async fn a_kept_session_keeps_its_queue(stage: Stage) -> Result<()> {
    let topic = unique("away");
    let connect = stage.kept("away");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    for id in 1..=10_u16 {
        publisher.publish(&topic, id.to_string(), 1 + (id % 2) as u8, id).await?;
    }
    stage.step([&mut publisher]).await?;
    let mut client = stage.connect(&connect).await?;
    ensure!(!client.lacks_session(), "the session is gone");
    for id in 1..=10_u16 {
        let publish = client.receive_publish().await?;
        ensure!(publish.payload == id.to_string().as_bytes(), "{publish:?} in place of {id}");
        ensure!(publish.qos == 1 + (id % 2) as u8, "{publish:?} at another QoS");
    }
    Ok(())
}

/// Packets that a client sends before its CONNACK are processed after it, in order, however the bytes are cut `[MQTT-3.2.0-1]`
/// `[MQTT3-3.2.0-1]`.
async fn early_packets_wait_for_connack(stage: Stage) -> Result<()> {
    let version = stage.version();
    stage.step([]).await?;
    for byte_by_byte in [false, true] {
        let name = unique("pipeline");
        let mut bytes = Connect::clean(version, &name).bytes();
        bytes.extend(frame::subscribe(version, 1, &[(&name, 1)]));
        bytes.extend(frame::publish(version, &name, "early", 1, Some(2), false));
        bytes.extend(frame::pingreq());
        let mut client = stage.open("pipeline").await?;
        let pieces = bytes.chunks(if byte_by_byte { 1 } else { bytes.len() });
        for piece in pieces {
            client.send(piece).await?;
        }
        let first = client.receive().await?;
        ensure!(matches!(first, Packet::ConnAck { code: 0, .. }), "{first} came first");
        ensure!(client.receive_suback(1).await? == [1], "not subscribed");
        ensure!(client.receive_ack(AckKind::PubAck, 2).await? == 0, "not published");
        ensure!(client.receive_publish().await?.payload == b"early", "not delivered");
        client.receive_where("PINGRESP", |packet| *packet == Packet::PingResp).await?;
    }
    Ok(())
}

/// A resumed session still has its subscriptions, without a new SUBSCRIBE `[MQTT-3.1.2-5]` `[MQTT-3.1.2-23]` `[MQTT-4.1.0-1]`
/// `[MQTT3-3.1.2-4]` `[MQTT3-4.1.0-1]`.
async fn a_kept_session_keeps_its_subscriptions(stage: Stage) -> Result<()> {
    let connect = stage.kept("subscriptions");
    let topic = connect.client_id.clone();
    let mut client = stage.connect(&connect).await?;
    for (id, qos) in [(1, 0), (2, 1), (3, 2)] {
        client.subscribe(id, &[(&format!("{topic}/{qos}/+"), qos)]).await?;
    }
    client.unsubscribe(4, &[&format!("{topic}/0/+")]).await?;
    stage.step([&mut client]).await?;
    client.reset()?;
    let mut client = stage.connect(&connect).await?;
    ensure!(!client.lacks_session(), "the session is gone");
    for (id, qos) in [(5, 0), (6, 1), (7, 2)] {
        client.publish(&format!("{topic}/{qos}/x"), "x", 2, id).await?;
    }
    for qos in [1, 2] {
        let publish = client.receive_publish().await?;
        let is_right = publish.topic == format!("{topic}/{qos}/x") && publish.qos == qos;
        ensure!(is_right, "{publish} for the subscription with QoS {qos}");
    }
    client.silence().await
}

/// Leaves a handshake open in each direction: the client's QoS 2 message 7 gets no PUBREL, and a message that it receives on `topic` gets
/// no PUBACK.
async fn leave_open(client: &mut Client, topic: &str) -> Result<()> {
    let open = format!("{topic}/open");
    client.send(&frame::publish(client.version(), &open, "open", 2, Some(7), false)).await?;
    client.receive_ack(AckKind::PubRec, 7).await?;
    client.publish(topic, "in flight", 1, 8).await?;
    client.receive_publish().await.map(drop)
}

/// A session that ends with its connection leaves no subscription, no message and no open handshake `[MQTT3-3.1.2-6]` `[MQTT-4.1.0-2]`
/// `[MQTT-3.1.2-6]`.
async fn nothing_of_a_clean_session_comes_back(stage: Stage) -> Result<()> {
    let clean = stage.clean("clean");
    let topic = clean.client_id.clone();
    stage.step([]).await?;
    let mut client = stage.connect(&clean).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    leave_open(&mut client, &topic).await?;
    client.reset()?;
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    publisher.publish(&topic, "missed", 2, 1).await?;
    let mut client = stage.connect(&Connect { clean: false, session_expiry: Some(600), ..clean }).await?;
    ensure!(!client.session_present(), "a clean session was kept");
    publisher.publish(&topic, "after", 2, 2).await?;
    client.send(&frame::pubrel(7)).await?;
    let code = client.receive_ack(AckKind::PubComp, 7).await?;
    ensure!(matches!(code, 0 | 0x92), "PUBREL of an old handshake was answered with {code:02x}");
    client.silence().await
}

/// A clean start discards all of a persistent session: its queue, handshakes in both directions, subscriptions and shared subscriptions
/// `[MQTT-3.1.2-4]` `[MQTT-3.1.4-4]` `[MQTT3-3.1.2-6]` `[MQTT3-3.1.4-3]`.
async fn a_clean_start_ends_what_was_kept(stage: Stage) -> Result<()> {
    let kept = stage.kept("dropped");
    let topic = kept.client_id.clone();
    let shared = format!("$share/{topic}/{topic}/shared");
    let mut client = stage.connect(&kept).await?;
    client.subscribe(1, &[(&topic, 2), (&shared, 1)]).await?;
    leave_open(&mut client, &topic).await?;
    client.reset()?;
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    for id in 1..=5 {
        publisher.publish(&topic, "queued", 1 + (id % 2) as u8, id).await?;
    }
    stage.step([&mut publisher]).await?;
    let mut client = stage.connect(&Connect { clean: true, ..kept.clone() }).await?;
    ensure!(!client.session_present(), "Session Present after a clean start");
    publisher.publish(&topic, "after", 2, 6).await?;
    publisher.publish(&format!("{topic}/shared"), "after", 1, 7).await?;
    client.send(&frame::pubrel(7)).await?;
    let code = client.receive_ack(AckKind::PubComp, 7).await?;
    ensure!(matches!(code, 0 | 0x92), "PUBREL of an old handshake was answered with {code:02x}");
    client.silence().await
}

/// Retained messages do not belong to the session of their publisher `[MQTT3-3.1.2-7]`.
async fn retained_messages_outlive_their_session(stage: Stage) -> Result<()> {
    let topic = unique("stays");
    let publisher = stage.kept("publisher");
    let mut client = stage.connect(&publisher).await?;
    let bytes = frame::publish_with(stage.version(), &topic, "kept", 1, Some(1), false, true, &[]);
    client.send(&bytes).await?;
    client.receive_ack(AckKind::PubAck, 1).await?;
    stage.step([&mut client]).await?;
    let mut ended = stage.connect(&Connect { clean: true, session_expiry: None, ..publisher }).await?;
    ended.send(&frame::disconnect()).await?;
    ended.closed().await?;
    let mut subscriber = stage.connect(&stage.clean("subscriber")).await?;
    subscriber.subscribe(1, &[(&topic, 1)]).await?;
    let publish = subscriber.receive_publish().await?;
    ensure!(publish.retain && publish.payload == b"kept", "{publish} in place of the retained message");
    // Delete the retained message, because other cases share this cluster.
    subscriber.send(&frame::publish_with(stage.version(), &topic, "", 0, None, false, true, &[])).await?;
    subscriber.ping().await
}

/// A client without an identifier is accepted with Clean Session, and refused with return code 2 without it; two such clients are different
/// `[MQTT3-3.1.3-7]` `[MQTT3-3.1.3-8]` `[MQTT3-3.1.3-9]` `[MQTT3-3.1.3-6]`.
async fn an_empty_identifier_needs_a_clean_session(stage: Stage) -> Result<()> {
    let nameless = Connect::clean(stage.version(), "");
    stage.step([]).await?;
    let mut first = stage.connect(&nameless).await?;
    let mut second = stage.connect(&nameless).await?;
    first.ping().await?;
    second.ping().await?;
    let mut refused = stage.open("no name, kept").await?;
    refused.send(&Connect::kept(stage.version(), "").bytes()).await?;
    let told = refused.closed().await?;
    ensure!(told == Some(2), "told {told:?}");
    Ok(())
}

/// Two clients that share a client id by mistake would take over from each other as fast as they can. Above a certain rate, CONNECTs with
/// that id are delayed; other ids are unaffected.
async fn an_identifier_that_connects_too_often_is_slowed_down(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    let connect = stage.clean("often");
    stage.step([]).await?;
    let (mut clients, mut waits) = (Vec::new(), false);
    for _ in 0..200 {
        clients.push(stage.open("often").await?);
    }
    for client in &mut clients {
        client.send(&connect.bytes()).await?;
    }
    for client in &mut clients {
        match client.next(Duration::from_millis(300)).await? {
            Event::Quiet => {
                waits = true;
                break;
            }
            // If another CONNECT was faster on another node, the connection is closed without a packet.
            Event::Packet(Packet::ConnAck { code: 0, .. }) | Event::Closed => {}
            Event::Packet(other) => bail!("in place of CONNACK: {other}"),
        }
    }
    ensure!(waits, "200 CONNECTs of one name at once were all taken");
    drop(clients);
    stage.connect(&stage.clean("other")).await?.ping().await?;
    stage.connect(&connect).await?.ping().await
}

//! QoS 2 without interruption: each step is answered every time, and the message is delivered once.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: a_message_is_passed_on_at_once, repeated_steps_are_answered_and_deliver_once,
        an_identifier_is_free_after_pubcomp, an_unknown_pubrel_is_answered, pubrels_may_come_in_another_order;
    BOTH: pubrel_has_its_flags;
    V5: a_refused_publish_leaves_its_identifier_free;
];

/// Connects and returns a QoS 2 subscriber, on a node that is not killed, and a publisher.
async fn pair(stage: &Stage, topic: &str) -> Result<(Client, Client)> {
    let mut subscriber = stage.connect_safely(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(topic, 2)]).await?;
    let publisher = stage.connect(&stage.kept("publisher")).await?;
    Ok((subscriber, publisher))
}

/// PUBREC answers PUBLISH, PUBCOMP answers PUBREL `[MQTT-4.3.3-8]` `[MQTT-4.3.3-11]` `[MQTT3-4.3.3-2]`, and the message is delivered once.
/// This broker forwards it at PUBLISH and does not wait for PUBREL.
async fn a_message_is_passed_on_at_once(stage: Stage) -> Result<()> {
    let topic = unique("at-once");
    let (mut subscriber, mut publisher) = pair(&stage, &topic).await?;
    stage.step([&mut publisher]).await?;
    publisher.send(&frame::publish(stage.version(), &topic, "once", 2, Some(1), false)).await?;
    ensure!(publisher.receive_ack(AckKind::PubRec, 1).await? == 0, "PUBLISH was refused");
    if stage.is_ours() {
        ensure!(subscriber.take().await?.payload == b"once", "not delivered before PUBREL");
    }
    publisher.send(&frame::pubrel(1)).await?;
    ensure!(publisher.receive_ack(AckKind::PubComp, 1).await? == 0, "PUBREL was not expected");
    publisher.publish(&topic, "marker", 2, 2).await?;
    if !stage.is_ours() {
        ensure!(subscriber.take().await?.payload == b"once", "not delivered");
    }
    ensure!(subscriber.take().await?.payload == b"marker", "delivered more than once");
    Ok(())
}

/// Until PUBREL, a repeated PUBLISH is answered each time and delivered once; a repeated PUBREL is answered too `[MQTT-4.3.3-10]`
/// `[MQTT3-4.3.3-2]`.
async fn repeated_steps_are_answered_and_deliver_once(stage: Stage) -> Result<()> {
    let topic = unique("repeat");
    let version = stage.version();
    let (mut subscriber, mut publisher) = pair(&stage, &topic).await?;
    publisher.send(&frame::publish(version, &topic, "once", 2, Some(3), false)).await?;
    publisher.receive_ack(AckKind::PubRec, 3).await?;
    stage.step([&mut publisher]).await?;
    for dup in [true, true, false, true, true, true, true, true, true, true] {
        publisher.send(&frame::publish(version, &topic, "once", 2, Some(3), dup)).await?;
        ensure!(publisher.receive_ack(AckKind::PubRec, 3).await? < 0x80, "refused");
    }
    publisher.send(&[frame::pubrel(3), frame::pubrel(3)].concat()).await?;
    ensure!(publisher.receive_ack(AckKind::PubComp, 3).await? == 0, "the first PUBREL");
    let second = publisher.receive_ack(AckKind::PubComp, 3).await?;
    ensure!(second == 0 || second == 0x92, "the second PUBREL was answered {second:#04x}");
    publisher.publish(&topic, "marker", 2, 4).await?;
    ensure!(subscriber.take().await?.payload == b"once", "not delivered");
    ensure!(subscriber.take().await?.payload == b"marker", "delivered more than once");
    Ok(())
}

/// After PUBCOMP the same identifier belongs to a new message, with DUP or without. Forwarded messages never have the publisher's DUP
/// `[MQTT-4.3.3-12]` `[MQTT3-4.3.3-2]` `[MQTT-3.3.1-3]` `[MQTT3-3.3.1-3]`.
async fn an_identifier_is_free_after_pubcomp(stage: Stage) -> Result<()> {
    let topic = unique("again");
    let (mut subscriber, mut publisher) = pair(&stage, &topic).await?;
    for (round, dup) in [false, false, true, true].into_iter().enumerate() {
        if round == 1 {
            stage.step([&mut publisher]).await?;
        }
        let payload = if round < 3 { "same" } else { "other" };
        publisher.send(&frame::publish(stage.version(), &topic, payload, 2, Some(7), dup)).await?;
        publisher.receive_ack(AckKind::PubRec, 7).await?;
        publisher.send(&frame::pubrel(7)).await?;
        ensure!(publisher.receive_ack(AckKind::PubComp, 7).await? == 0, "round {round}: PUBREL");
        let came = subscriber.take().await?;
        ensure!(came.payload == payload.as_bytes() && !came.dup, "round {round}: {came}");
    }
    Ok(())
}

/// A PUBREL with an identifier that is not held gets a PUBCOMP, in 5.0 with 0x92, and the connection stays `[MQTT-4.3.3-11]`
/// `[MQTT3-4.3.3-2]` `[MQTT-3.7.2-1]`.
async fn an_unknown_pubrel_is_answered(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("publisher")).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::pubrel(99)).await?;
    let code = client.receive_ack(AckKind::PubComp, 99).await?;
    let unknown = if stage.is_v5() { 0x92 } else { 0 };
    ensure!(code == unknown || !stage.is_ours(), "answered {code:#04x}");
    client.silence().await
}

/// If PUBRELs come in another order than their PUBLISHes, all handshakes finish, and subscribers get the messages in publishing order
/// `[MQTT-4.6.0-5]` `[MQTT3-4.6.0-6]`.
async fn pubrels_may_come_in_another_order(stage: Stage) -> Result<()> {
    let topic = unique("order");
    let (mut subscriber, mut publisher) = pair(&stage, &topic).await?;
    for id in 1..=10_u16 {
        let packet = frame::publish(stage.version(), &topic, id.to_string(), 2, Some(id), false);
        publisher.send(&packet).await?;
    }
    for id in 1..=10_u16 {
        let packet = publisher.receive().await?;
        ensure!(packet.is_ack(AckKind::PubRec, id, 0), "{packet} for {id}");
    }
    stage.step([&mut publisher]).await?;
    for id in [10, 1, 9, 2, 8, 3, 7, 4, 6, 5] {
        publisher.send(&frame::pubrel(id)).await?;
        ensure!(publisher.receive_ack(AckKind::PubComp, id).await? == 0, "PUBREL {id}");
    }
    let mut came = Vec::new();
    for _ in 1..=10 {
        came.push(String::from_utf8(subscriber.take().await?.payload)?);
    }
    if !stage.is_ours() {
        came.sort_by_key(|payload| payload.parse::<u16>().ok());
    }
    let sent: Vec<String> = (1..=10).map(|id| id.to_string()).collect();
    ensure!(came == sent, "came in the order {came:?}");
    Ok(())
}

/// A PUBREL with other flags than 2 is malformed (3.1 also allows DUP), ends the connection and releases nothing `[MQTT-3.6.1-1]`
/// `[MQTT3-3.6.1-1]`.
async fn pubrel_has_its_flags(stage: Stage) -> Result<()> {
    let topic = unique("flags");
    let connect = stage.kept("publisher");
    let mut publisher = stage.connect(&connect).await?;
    publisher.send(&frame::publish(stage.version(), &topic, "once", 2, Some(1), false)).await?;
    publisher.receive_ack(AckKind::PubRec, 1).await?;
    stage.step([&mut publisher]).await?;
    for flags in [0x00, 0x01, 0x03, 0x06, 0x0a] {
        publisher.send(&frame::packet(0x60 | flags, &[0, 1])).await?;
        stage.closes(&mut publisher, &[0x81]).await.with_context(|| format!("flags {flags:#x}"))?;
        publisher = stage.connect(&connect).await?;
        ensure!(!publisher.lacks_session(), "the session is gone");
    }
    publisher.send(&frame::pubrel(1)).await?;
    ensure!(publisher.receive_ack(AckKind::PubComp, 1).await? == 0, "it was released by a malformed PUBREL");
    Ok(())
}

/// After a PUBREC with an error the same identifier belongs to a new message, without PUBREL `[MQTT-4.3.3-9]`.
async fn a_refused_publish_leaves_its_identifier_free(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    let topic = unique("refused");
    let (mut subscriber, mut publisher) = pair(&stage, &topic).await?;
    // Clients may not publish to reserved topics.
    let refused = frame::publish(stage.version(), format!("$SYS/{topic}"), "refused", 2, Some(4), false);
    for round in 0..2 {
        publisher.send(&refused).await?;
        let code = publisher.receive_ack(AckKind::PubRec, 4).await?;
        ensure!(code == 0x90, "round {round}: {code:#04x}");
    }
    stage.step([&mut publisher]).await?;
    publisher.publish(&topic, "taken", 2, 4).await?;
    let came = subscriber.take().await?;
    ensure!(came.payload == b"taken" && !came.dup, "{came}");
    subscriber.silence().await
}

//! Tests QoS 1: PUBACK completes a delivery, and unacknowledged messages are resent after a reconnect.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, Event, frame, size, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;
use crate::watchers::Watchers;

pub(crate) const CASES: &[Case] = cases![
    ALL: an_identifier_is_free_after_puback, a_publish_without_its_puback_is_taken_again,
        messages_without_puback_come_again_in_order, a_puback_counts_once_and_for_its_own_message,
        nothing_comes_again_on_a_living_connection;
];

/// Sends a PUBLISH at QoS 1 and reads its PUBACK.
async fn publish(client: &mut Client, topic: &str, payload: &str, id: u16, dup: bool) -> Result<()> {
    client.send(&frame::publish(client.version(), topic, payload, 1, Some(id), dup)).await?;
    let code = client.receive_ack(AckKind::PubAck, id).await?;
    ensure!(code == 0 || code == 0x10, "PUBLISH {id} answered with {code:#04x}");
    Ok(())
}

/// After PUBACK the same identifier belongs to a new message, with DUP or without and whatever its payload. Forwarded messages never have
/// the publisher's DUP `[MQTT-4.3.2-5]` `[MQTT3-4.3.2-2]` `[MQTT-3.3.1-3]` `[MQTT3-3.3.1-3]`.
async fn an_identifier_is_free_after_puback(stage: Stage) -> Result<()> {
    let topic = unique("again");
    let mut subscriber = stage.connect_safely(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&topic, 1)]).await?;
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    for (round, dup) in [false, false, true, true].into_iter().enumerate() {
        if round == 1 {
            stage.step([&mut publisher]).await?;
        }
        let payload = if round < 3 { "same" } else { "other" };
        publish(&mut publisher, &topic, payload, 7, dup).await?;
        let came = subscriber.take().await?;
        let right = came.payload == payload.as_bytes() && !came.dup;
        ensure!(right, "round {round}: {came}");
    }
    Ok(())
}

/// A PUBLISH whose PUBACK was never read is sent again with DUP and answered; subscribers get it at least once `[MQTT-4.3.2-4]`
/// `[MQTT3-4.3.2-2]` `[MQTT-4.5.0-1]` `[MQTT3-4.5.0-1]`.
async fn a_publish_without_its_puback_is_taken_again(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("unanswered");
        let mut watchers = Watchers::of(&stage, &topic).await?;
        let connect = stage.kept("publisher");
        let mut publisher = stage.connect(&connect).await?;
        publisher.send(&frame::publish(stage.version(), &topic, "once", 1, Some(5), false)).await?;
        let mut publisher = stage.cut(*cut, publisher, &connect).await?;
        publish(&mut publisher, &topic, "once", 5, true).await?;
        let saw = watchers.saw(&stage).await?;
        let right = matches!(saw.len(), 1 | 2) && saw.iter().all(|payload| payload == "once");
        ensure!(right, "after {cut:?}: {saw:?}");
    }
    Ok(())
}

/// When a session is resumed, messages without PUBACK come again, with their identifiers, DUP and in the original order, before newer ones
/// `[MQTT-3.3.1-1]` `[MQTT3-3.3.1-1]` `[MQTT-4.3.2-3]` `[MQTT3-4.3.2-1]` `[MQTT-4.4.0-1]` `[MQTT3-4.4.0-1]` `[MQTT-4.6.0-5]`
/// `[MQTT3-4.6.0-6]`. Acknowledged ones do not, in whatever order they were acknowledged.
async fn messages_without_puback_come_again_in_order(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("unacknowledged");
        let connect = stage.kept("subscriber");
        let mut subscriber = stage.connect(&connect).await?;
        subscriber.subscribe(1, &[(&topic, 1)]).await?;
        let mut publisher = stage.connect_safely(&stage.kept("publisher")).await?;
        let mut first = Vec::new();
        for number in 1..=6_u16 {
            publish(&mut publisher, &topic, &number.to_string(), number, false).await?;
            first.push(subscriber.receive_publish().await?);
        }
        for place in [4, 0, 2] {
            subscriber.send(&frame::puback(first[place].id.context("no identifier")?)).await?;
        }
        // The SUBACK shows that the broker has processed the PUBACKs above.
        subscriber.subscribe(2, &[("fence", 0)]).await?;
        let mut subscriber = stage.cut(*cut, subscriber, &connect).await?;
        publish(&mut publisher, &topic, "7", 7, false).await?;
        for place in [1, 3, 5] {
            let again = subscriber.receive_publish().await?;
            let expected = quartet_tests::Publish { dup: true, ..first[place].clone() };
            ensure!(again == expected, "after {cut:?}: {again} in place of {expected}");
        }
        let new = subscriber.receive_publish().await?;
        ensure!(new.payload == b"7" && !new.dup, "after {cut:?}: {new}");
        let held = [1, 3, 5].map(|place| first[place].id);
        ensure!(!held.contains(&new.id), "after {cut:?}: {new} under an identifier in flight");
        subscriber.silence().await?;
    }
    Ok(())
}

/// A PUBACK with an unused identifier, or a second one for the same message, is ignored: the next message keeps its identifier until its
/// own PUBACK `[MQTT-4.3.2-3]` `[MQTT3-4.3.2-1]`.
async fn a_puback_counts_once_and_for_its_own_message(stage: Stage) -> Result<()> {
    let topic = unique("unknown");
    let connect = stage.kept("subscriber");
    let mut subscriber = stage.connect(&connect).await?;
    subscriber.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut subscriber]).await?;
    for id in [1, 2, 0xffff] {
        subscriber.send(&frame::puback(id)).await?;
    }
    let mut publisher = stage.connect_safely(&stage.kept("publisher")).await?;
    publish(&mut publisher, &topic, "first", 1, false).await?;
    let first = subscriber.take().await?;
    subscriber.send(&frame::puback(first.id.context("no identifier")?)).await?;
    publish(&mut publisher, &topic, "second", 1, false).await?;
    let second = subscriber.receive_publish().await?;
    ensure!(second.payload == b"second", "{second}");
    subscriber.subscribe(2, &[("fence", 0)]).await?;
    drop(subscriber);
    let mut subscriber = stage.connect(&connect).await?;
    let again = subscriber.receive_publish().await?;
    ensure!((again.id, again.dup) == (second.id, true), "{again} in place of {second}");
    subscriber.silence().await
}

/// On a live connection, the broker neither resends an unacknowledged PUBLISH or PUBREL nor forgets its handshake `[MQTT-4.4.0-1]`
/// `[MQTT3-4.4.0-1]` `[MQTT-4.1.0-1]` `[MQTT3-4.1.0-2]`.
async fn nothing_comes_again_on_a_living_connection(stage: Stage) -> Result<()> {
    let topic = unique("patience");
    let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    stage.step([&mut subscriber]).await?;
    let mut publisher = stage.connect_safely(&stage.kept("publisher")).await?;
    publisher.publish(&topic, "no PUBACK", 1, 1).await?;
    publisher.publish(&topic, "no PUBREC", 2, 2).await?;
    publisher.publish(&topic, "no PUBCOMP", 2, 3).await?;
    let mut ids = Vec::new();
    for _ in 0..3 {
        ids.push(subscriber.receive_publish().await?.id.context("no identifier")?);
    }
    subscriber.send(&frame::pubrec(ids[2])).await?;
    subscriber.receive_ack(AckKind::PubRel, ids[2]).await?;
    let patience = Duration::from_secs(size(3, 70));
    match subscriber.next(patience).await? {
        Event::Quiet => subscriber.silence().await?,
        other => return Err(subscriber.fault(format!("{other:?} came within {patience:?}"))),
    }
    subscriber.send(&frame::puback(ids[0])).await?;
    subscriber.send(&frame::pubrec(ids[1])).await?;
    ensure!(subscriber.receive_ack(AckKind::PubRel, ids[1]).await? == 0, "a message was forgotten");
    subscriber.send(&[frame::pubcomp(ids[1]), frame::pubcomp(ids[2])].concat()).await?;
    subscriber.silence().await
}

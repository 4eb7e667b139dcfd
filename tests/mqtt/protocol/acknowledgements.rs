//! Acknowledgements and packet identifiers: every valid form is accepted, wrong acknowledgements have no effect, and no identifier is used
//! twice at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Connect, Event, Packet, Version, frame, is_lost, size, unique};

use crate::case::{Case, cases};
use crate::stage::{Stage, Way};

pub(crate) const CASES: &[Case] = cases![
    ALL: a_wrong_acknowledgement_has_no_effect, identifiers_of_both_sides_are_independent,
        an_identifier_in_flight_is_not_reused, an_unknown_pubrec_is_answered;
    BEFORE_V5: acknowledgements_have_two_bytes;
    V5: every_form_of_acknowledgement_is_accepted, a_reason_code_of_another_packet_is_refused,
        a_refused_message_is_completed;
];

/// An acknowledgement of the wrong kind closes the connection or is ignored. Either way, the message is resent after a reconnect
/// `[MQTT-4.3.2-3]` `[MQTT-4.3.3-3]` `[MQTT3-4.3.2-1]` `[MQTT3-4.3.3-1]`.
async fn a_wrong_acknowledgement_has_no_effect(stage: Stage) -> Result<()> {
    for (granted, wrong) in [(2, 0x40), (1, 0x50), (2, 0x70), (1, 0x70)] {
        let topic = unique("misplaced");
        let connect = stage.kept("subscriber");
        let mut subscriber = stage.connect(&connect).await?;
        subscriber.subscribe(1, &[(&topic, granted)]).await?;
        stage.step([&mut subscriber]).await?;
        let mut publisher = stage.connect_safely(&stage.clean("publisher")).await?;
        publisher.publish(&topic, "owed", 2, 1).await?;
        let first = subscriber.receive_publish().await?;
        let id = first.id.context("no identifier")?;
        subscriber.send(&frame::packet(wrong, &id.to_be_bytes())).await?;
        if let Err(error) = subscriber.catch_up().await
            && !is_lost(&error)
        {
            return Err(error);
        }
        let mut answered = false;
        while let Event::Packet(packet) = subscriber.next(Duration::ZERO).await? {
            answered |= matches!(packet, Packet::Ack { .. });
        }
        if answered && wrong == 0x50 {
            // The unknown PUBREC was answered with PUBREL, as section 4.3.3 allows. Completing that exchange must not acknowledge the
            // message.
            subscriber.send_regardless(&frame::pubcomp(id)).await;
        }
        let mut subscriber = stage.connect(&connect).await?;
        let again = subscriber.receive_publish().await;
        let again =
            again.with_context(|| format!("a packet {wrong:02x} ended a handshake at QoS {granted}"))?;
        ensure!((again.id, again.dup) == (Some(id), true), "{again} in place of {first}");
    }
    Ok(())
}

/// A PUBREC with an unused identifier is answered with PUBREL, in 5.0 with 0x92 `[MQTT-3.6.2-1]`. Neither it nor a PUBCOMP ends the
/// connection.
async fn an_unknown_pubrec_is_answered(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    let mut client = stage.connect(&stage.kept("subscriber")).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::pubcomp(77)).await?;
    client.send(&frame::pubrec(77)).await?;
    let code = client.receive_ack(AckKind::PubRel, 77).await?;
    ensure!(code == if stage.is_v5() { 0x92 } else { 0 }, "answered {code:#04x}");
    client.send(&frame::pubcomp(77)).await?;
    client.silence().await
}

/// The client, the broker and a SUBSCRIBE use the same identifier at once: these uses are independent, and each answer has the identifier
/// of its packet `[MQTT-2.2.1-5]` `[MQTT-2.2.1-6]` `[MQTT3-2.3.1-6]` `[MQTT3-2.3.1-7]`.
async fn identifiers_of_both_sides_are_independent(stage: Stage) -> Result<()> {
    let topic = unique("both");
    let mut client = stage.connect(&stage.kept("client")).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    client.send(&frame::publish(stage.version(), &topic, "own", 2, Some(1), false)).await?;
    client.receive_ack(AckKind::PubRec, 1).await?;
    if !stage.is_ours() {
        // Some brokers forward a message only after PUBREL.
        return Ok(());
    }
    let first = client.receive_publish().await?.id.context("no identifier")?;
    client.send(&frame::pubrec(first)).await?;
    client.receive_ack(AckKind::PubRel, first).await?;
    stage.step([&mut client]).await?;
    if stage.way() == Way::Moved {
        // The session was resumed on another node, so the broker resends the PUBREL.
        client.receive_ack(AckKind::PubRel, first).await?;
    }
    client.send(&frame::subscribe(stage.version(), first, &[("elsewhere/too", 1)])).await?;
    ensure!(client.receive_suback(first).await? == [1], "SUBSCRIBE with an identifier in use");
    client.unsubscribe(first, &["elsewhere/too"]).await?;
    client.send(&frame::pubcomp(first)).await?;
    client.send(&frame::pubrel(1)).await?;
    ensure!(client.receive_ack(AckKind::PubComp, 1).await? == 0, "its own handshake");
    Ok(())
}

/// However late and in whatever order a client answers, no identifier is 0 or used for a second message before the first handshake is over
/// `[MQTT-2.2.1-4]` `[MQTT3-2.3.1-4]` `[MQTT-4.3.2-1]` `[MQTT-4.3.3-1]`.
async fn an_identifier_in_flight_is_not_reused(stage: Stage) -> Result<()> {
    let topic = unique("given");
    let count = u16::try_from(size(120, 60_000))?;
    let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    stage.step([&mut subscriber]).await?;
    let mut publisher = stage.connect_safely(&stage.kept("publisher")).await?;
    let mut held = BTreeMap::new();
    let (mut sent, mut came, mut seed) = (0, 0, 1_u32);
    while came < count {
        while sent < count && sent < came + 20 {
            sent += 1;
            let qos = 1 + (sent % 2) as u8;
            publisher.publish(&topic, sent.to_string(), qos, sent).await?;
        }
        let publish = subscriber.receive_publish().await?;
        let id = publish.id.context("no identifier")?;
        came += 1;
        if let Some(other) = held.insert(id, publish.clone()) {
            return Err(subscriber.fault(format!("{publish} though {other} is unfinished")));
        }
        while held.len() > 10 {
            // Pick the next message to acknowledge pseudo-randomly, in the same order in every run.
            seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let place = (seed >> 16) as usize % held.len();
            let id = held.keys().nth(place).copied().context("none is held")?;
            let publish = held.get(&id).context("not held")?;
            subscriber.finish(publish).await?;
            held.remove(&id);
        }
    }
    Ok(())
}

/// Before 5.0, the body of an acknowledgement is exactly two bytes. A longer body closes the connection.
async fn acknowledgements_have_two_bytes(stage: Stage) -> Result<()> {
    for first in [0x40, 0x50, 0x62, 0x70] {
        for end in [&[0][..], &[0, 0]] {
            let mut client = stage.connect(&stage.kept("client")).await?;
            stage.step([&mut client]).await?;
            client.send(&frame::packet(first, &[&[0, 1], end].concat())).await?;
            stage.closes(&mut client, &[]).await.with_context(|| format!("{first:02x} and {end:?}"))?;
        }
    }
    Ok(())
}

/// Acknowledgements are accepted in every valid form: with and without a reason code and properties.
async fn every_form_of_acknowledgement_is_accepted(stage: Stage) -> Result<()> {
    let topic = unique("forms");
    let mut subscriber = stage.connect_safely(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    stage.step([&mut publisher]).await?;
    let reason = [frame::text(0x1f, "fine"), frame::pair("k", "v"), frame::pair("k", "")].concat();
    let ends = [vec![], vec![0x00], vec![0x00, 0x00], [vec![0x00], frame::properties(&reason)].concat()];
    for (round, end) in ends.iter().enumerate() {
        let with = |first, id: u16| frame::packet(first, &[&id.to_be_bytes()[..], end].concat());
        publisher.send(&frame::publish(Version::V5, &topic, [], 2, Some(5), false)).await?;
        publisher.receive_ack(AckKind::PubRec, 5).await?;
        publisher.send(&with(0x62, 5)).await?;
        ensure!(publisher.receive_ack(AckKind::PubComp, 5).await? == 0, "form {round} of PUBREL");
        let id = subscriber.receive_publish().await?.id.context("no identifier")?;
        subscriber.send(&with(0x50, id)).await?;
        subscriber.receive_ack(AckKind::PubRel, id).await?;
        subscriber.send(&with(0x70, id)).await?;
        publisher.publish(&topic, [], 1, 6).await?;
        let id = subscriber.receive_publish().await?.id.context("no identifier")?;
        subscriber.send(&with(0x40, id)).await?;
    }
    subscriber.silence().await
}

/// A reason code that the packet may not carry ends the connection, for PUBACK, PUBREC, PUBREL and PUBCOMP `[MQTT-3.4.2-1]`
/// `[MQTT-3.5.2-1]` `[MQTT-3.6.2-1]` `[MQTT-3.7.2-1]`.
async fn a_reason_code_of_another_packet_is_refused(stage: Stage) -> Result<()> {
    for (first, code) in [(0x40, 0x01), (0x40, 0x92), (0x50, 0x01), (0x62, 0x10), (0x62, 0x80), (0x70, 0x87)]
    {
        let mut client = stage.connect(&stage.kept("client")).await?;
        stage.step([&mut client]).await?;
        client.send(&frame::packet(first, &[0, 1, code])).await?;
        let closed = stage.closes(&mut client, &[0x81, 0x82]).await;
        closed.with_context(|| format!("{first:02x} with {code:02x}"))?;
    }
    Ok(())
}

/// A message that the subscriber rejects (PUBACK or PUBREC with 0x80 or above) is complete: its in-flight slot is freed, it is never
/// resent, and no PUBREL follows `[MQTT-4.4.0-2]` `[MQTT-4.3.3-4]`.
async fn a_refused_message_is_completed(stage: Stage) -> Result<()> {
    for (qos, first, code) in [(1, 0x40, 0x80), (1, 0x40, 0x97), (2, 0x50, 0x83), (2, 0x50, 0x87)] {
        let topic = unique("refused");
        let connect = Connect { receive_maximum: Some(1), ..stage.kept("subscriber") };
        let mut subscriber = stage.connect(&connect).await?;
        subscriber.subscribe(1, &[(&topic, qos)]).await?;
        stage.step([&mut subscriber]).await?;
        let mut publisher = stage.connect_safely(&stage.clean("publisher")).await?;
        publisher.publish(&topic, "refused", 2, 1).await?;
        publisher.publish(&topic, "next", 2, 2).await?;
        let id = subscriber.receive_publish().await?.id.context("no identifier")?;
        let [high, low] = id.to_be_bytes();
        subscriber.send(&frame::packet(first, &[high, low, code])).await?;
        let next = subscriber.receive().await?;
        let came = matches!(&next, Packet::Publish(publish) if publish.payload == b"next" && !publish.dup);
        ensure!(came, "after refusing with {code:#04x}: {next}");
        let mut subscriber = stage.connect(&connect).await?;
        let publish = subscriber.take().await?;
        ensure!(publish.payload == b"next" && publish.dup, "after a reconnect: {publish}");
        subscriber.silence().await?;
    }
    Ok(())
}

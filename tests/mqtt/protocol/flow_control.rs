//! Flow control: no side gets more messages in flight than it accepts, and nothing else is delayed.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{
    AckKind, Client, Connect, DEADLINE, Event, Packet, Publish, Publisher, Version, frame, size, unique,
};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    V5: the_clients_receive_maximum_is_kept, a_released_message_holds_its_place, without_a_receive_maximum_many_messages_are_in_flight,
        nothing_else_waits_for_the_window, extra_acknowledgements_do_not_enlarge_the_window, a_resume_fills_the_window_first,
        a_client_beyond_the_brokers_receive_maximum_is_served;
    V311: a_client_that_never_answers_is_bounded;
    BOTH: a_slow_subscriber_delays_no_other_client, keep_alive_holds_for_a_client_that_does_not_read;
];

const RECEIVE_MAXIMUM: u8 = 0x21;

fn id(publish: &Publish) -> Result<u16> {
    publish.id.with_context(|| format!("{publish} has no identifier"))
}

/// Returns a subscriber with this Receive Maximum, and a publisher on a node that is not killed. Already calls `Stage::step`, where the
/// subscriber's node may be killed.
async fn pair(stage: &Stage, topic: &str, receive_maximum: Option<u16>, qos: u8) -> Result<(Client, Client)> {
    let connect = Connect { receive_maximum, ..stage.kept("subscriber") };
    let mut subscriber = stage.connect(&connect).await?;
    subscriber.subscribe(1, &[(topic, qos)]).await?;
    stage.step([&mut subscriber]).await?;
    let publisher = stage.connect_safely(&stage.kept("publisher")).await?;
    Ok((subscriber, publisher))
}

/// The number of unfinished messages never exceeds the client's Receive Maximum; a QoS 2 message counts until its PUBCOMP `[MQTT-3.3.4-9]`
/// `[MQTT-4.9.0-1]` `[MQTT-4.9.0-2]`. In the end all arrive, in order.
async fn the_clients_receive_maximum_is_kept(stage: Stage) -> Result<()> {
    const COUNT: u16 = 25;
    for (maximum, qos) in [(1, 2), (2, 1), (10, 2), (10, 1)] {
        let topic = unique("window");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, Some(maximum), qos).await?;
        for number in 1..=COUNT {
            publisher.publish(&topic, number.to_string(), qos, number).await?;
        }
        let mut held = Vec::new();
        while held.len() < usize::from(maximum) {
            held.push(subscriber.receive_publish().await?);
        }
        subscriber.silence().await.with_context(|| format!("over Receive Maximum {maximum}"))?;
        let mut came = vec![String::from_utf8(held[0].payload.clone())?];
        if qos == 2 {
            // PUBREC alone frees no in-flight slot; only PUBCOMP does.
            let id = id(&held[0])?;
            subscriber.send(&frame::pubrec(id)).await?;
            subscriber.receive_ack(AckKind::PubRel, id).await?;
            subscriber.silence().await.context("a place was freed by PUBREC")?;
            subscriber.send(&frame::pubcomp(id)).await?;
        } else {
            subscriber.finish(&held[0]).await?;
        }
        held.remove(0);
        while came.len() < usize::from(COUNT) {
            let publish = if held.is_empty() { subscriber.receive_publish().await? } else { held.remove(0) };
            subscriber.finish(&publish).await?;
            came.push(String::from_utf8(publish.payload)?);
        }
        let sent: Vec<String> = (1..=COUNT).map(|number| number.to_string()).collect();
        ensure!(came == sent, "Receive Maximum {maximum}, QoS {qos}: came {came:?}");
    }
    Ok(())
}

/// Messages that only await their PUBCOMP still count against Receive Maximum, even when a new message finds the queue empty
/// `[MQTT-3.3.4-9]` `[MQTT-4.9.0-2]`.
async fn a_released_message_holds_its_place(stage: Stage) -> Result<()> {
    let topic = unique("released");
    let (mut subscriber, mut publisher) = pair(&stage, &topic, Some(2), 2).await?;
    let mut released = Vec::new();
    for number in 1..=2 {
        publisher.publish(&topic, number.to_string(), 2, number).await?;
        let id = id(&subscriber.receive_publish().await?)?;
        subscriber.send(&frame::pubrec(id)).await?;
        subscriber.receive_ack(AckKind::PubRel, id).await?;
        released.push(id);
    }
    publisher.publish(&topic, "3", 2, 3).await?;
    subscriber.silence().await.context("a third message at Receive Maximum 2")?;
    subscriber.send(&frame::pubcomp(released[0])).await?;
    let third = subscriber.take().await?;
    ensure!(third.payload == b"3", "{third}");
    Ok(())
}

/// Without a Receive Maximum, or with 65,535, many messages are in flight at once.
async fn without_a_receive_maximum_many_messages_are_in_flight(stage: Stage) -> Result<()> {
    const COUNT: u16 = 60;
    for maximum in [Some(65_535), None] {
        let topic = unique("wide");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, maximum, 2).await?;
        for number in 1..=COUNT {
            publisher.publish(&topic, number.to_string(), 1 + (number % 2) as u8, number).await?;
        }
        for _ in 1..=COUNT {
            subscriber.receive_publish().await?;
        }
    }
    Ok(())
}

/// While the window is full, PINGREQ, SUBSCRIBE, UNSUBSCRIBE, PUBLISH and PUBREL of the client are answered, its PUBREC gets a PUBREL, and
/// QoS 0 messages arrive `[MQTT-4.9.0-3]` `[MQTT-3.3.4-10]`.
async fn nothing_else_waits_for_the_window(stage: Stage) -> Result<()> {
    let (topic, beside) = (unique("full"), unique("beside"));
    let (mut subscriber, mut publisher) = pair(&stage, &topic, Some(1), 2).await?;
    for number in 1..=3 {
        publisher.publish(&topic, "message", 2, number).await?;
    }
    let held = id(&subscriber.receive_publish().await?)?;
    subscriber.ping().await?;
    ensure!(subscriber.subscribe(2, &[(&beside, 0)]).await? == [0], "SUBSCRIBE");
    subscriber.publish(&beside, "at QoS 1", 1, 10).await.context("its own PUBLISH at QoS 1")?;
    subscriber.publish(&beside, "at QoS 2", 2, 11).await.context("its own PUBLISH at QoS 2")?;
    for payload in ["at QoS 1", "at QoS 2"] {
        let publish = subscriber.receive_publish().await?;
        ensure!(publish.payload == payload.as_bytes() && publish.qos == 0, "{publish}");
    }
    subscriber.unsubscribe(3, &[&beside]).await?;
    subscriber.send(&frame::pubrec(held)).await?;
    subscriber.receive_ack(AckKind::PubRel, held).await?;
    subscriber.silence().await.context("a second message at Receive Maximum 1")
}

/// Duplicate PUBACKs, and PUBACKs for unknown identifiers, do not let the broker exceed the client's Receive Maximum `[MQTT-4.9.0-1]`
/// `[MQTT-4.9.0-2]`.
async fn extra_acknowledgements_do_not_enlarge_the_window(stage: Stage) -> Result<()> {
    let topic = unique("surplus");
    let (mut subscriber, mut publisher) = pair(&stage, &topic, Some(2), 1).await?;
    publisher.publish(&topic, "first", 1, 1).await?;
    let first = subscriber.take().await?;
    for _ in 0..5 {
        subscriber.finish(&first).await?;
        subscriber.send(&frame::puback(4321)).await?;
    }
    for number in 1..=6 {
        publisher.publish(&topic, "message", 1, number).await?;
    }
    for _ in 0..2 {
        subscriber.receive_publish().await?;
    }
    subscriber.silence().await.context("over Receive Maximum 2")
}

/// After a reconnect, unacknowledged messages are resent first and count against Receive Maximum. Queued messages fill the remaining slots
/// `[MQTT-3.3.4-9]` `[MQTT-4.4.0-1]` `[MQTT-4.9.0-1]`.
async fn a_resume_fills_the_window_first(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("resume");
        let connect = Connect { receive_maximum: Some(5), ..stage.kept("subscriber") };
        let mut subscriber = stage.connect(&connect).await?;
        subscriber.subscribe(1, &[(&topic, 2)]).await?;
        let mut publisher = stage.connect_safely(&stage.kept("publisher")).await?;
        for number in 1..=3 {
            publisher.publish(&topic, "begun", 2, number).await?;
            subscriber.receive_publish().await?;
        }
        subscriber.send(&frame::disconnect()).await?;
        subscriber.closed_within(DEADLINE).await?;
        for number in 4..=10 {
            publisher.publish(&topic, "queued", 2, number).await?;
        }
        let mut subscriber = stage.cut(*cut, subscriber, &connect).await?;
        for place in 0..5 {
            let publish = subscriber.receive_publish().await?;
            // Messages published right after the DISCONNECT may have been sent to the old connection.
            let right = if place < 3 {
                publish.payload == b"begun" && publish.dup
            } else {
                publish.payload == b"queued"
            };
            ensure!(right, "after {cut:?}: {publish} at {place}");
        }
        subscriber.silence().await.with_context(|| format!("after {cut:?}, over Receive Maximum 5"))?;
    }
    Ok(())
}

/// Common libraries ignore the broker's Receive Maximum, so by default a client with more unreleased QoS 2 messages is not closed.
async fn a_client_beyond_the_brokers_receive_maximum_is_served(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    let mut client = stage.connect(&stage.kept("publisher")).await?;
    stage.step([&mut client]).await?;
    let maximum = client.connack().and_then(|connack| connack.connack_number(RECEIVE_MAXIMUM));
    // A Receive Maximum of 65,535 (the default) cannot be exceeded, because there are no more packet identifiers.
    let Some(maximum @ ..65_535) = maximum else { return Ok(()) };
    let maximum = u16::try_from(maximum)?;
    let topic = unique("flood");
    for id in 1..=maximum {
        client.send(&frame::publish(Version::V5, &topic, [], 2, Some(id), false)).await?;
    }
    for id in 1..=maximum {
        ensure!(
            client.receive_ack(AckKind::PubRec, id).await? < 0x80,
            "PUBLISH {id} of {maximum} was refused"
        );
    }
    // Resending a PUBLISH whose identifier is still unreleased does not count against Receive Maximum again.
    client.send(&frame::publish(Version::V5, &topic, [], 2, Some(1), true)).await?;
    client.receive_ack(AckKind::PubRec, 1).await?;
    client.send(&frame::publish(Version::V5, &topic, [], 2, Some(maximum + 1), false)).await?;
    client.receive_ack(AckKind::PubRec, maximum + 1).await.map(drop)
}

/// A 3.1.1 client, which has no Receive Maximum, never answers: the number of messages in flight to it is limited, its own packets are
/// answered, and other subscribers get everything.
async fn a_client_that_never_answers_is_bounded(stage: Stage) -> Result<()> {
    /// The number of messages to publish: more than this broker keeps in flight to one client.
    const COUNT: u16 = 1100;
    const IN_FLIGHT: usize = 1024;
    const WINDOW: usize = 100;
    let topic = unique("mute");
    let mut mute = stage.connect(&stage.kept("mute")).await?;
    mute.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut mute]).await?;
    let mut quick = stage.connect_safely(&stage.clean("quick")).await?;
    quick.subscribe(1, &[(&topic, 1)]).await?;
    let mut publisher = Publisher::new(stage.kept("publisher"));
    publisher.join(stage.safe_address()).await?;
    for number in 1..=COUNT {
        publisher.publish(&topic, number.to_string(), 1).await?;
        publisher.finish_down_to(WINDOW).await?;
    }
    publisher.finish_down_to(0).await?;
    for number in 1..=COUNT {
        let publish = quick.take().await?;
        ensure!(publish.payload == number.to_string().as_bytes(), "{publish} in place of {number}");
    }
    // Use a SUBACK as an end marker: it arrives after all messages that were in flight.
    mute.send(&frame::subscribe(Version::V311, 2, &[("elsewhere", 0)])).await?;
    let mut came = 0;
    loop {
        match mute.receive().await? {
            Packet::Publish(_) => came += 1,
            Packet::SubAck { .. } => break,
            other => return Err(mute.fault(format!("{other} was not awaited"))),
        }
    }
    ensure!(came <= IN_FLIGHT || !stage.is_ours(), "{came} on their way without an answer");
    ensure!(came >= 20, "only {came} on their way");
    mute.silence().await
}

/// A subscriber that stops reading delays neither the publisher nor other subscribers, and each unread message is sent once
/// `[MQTT-4.4.0-1]` `[MQTT3-4.4.0-1]`.
async fn a_slow_subscriber_delays_no_other_client(stage: Stage) -> Result<()> {
    const WINDOW: usize = 20;
    let count = size(300, 3000);
    let topic = unique("slow");
    let mut slow = stage.connect(&stage.kept("slow")).await?;
    slow.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut slow]).await?;
    let mut quick = stage.connect_safely(&stage.clean("quick")).await?;
    quick.subscribe(1, &[(&topic, 1)]).await?;
    let mut publisher = Publisher::new(stage.kept("publisher"));
    publisher.join(stage.safe_address()).await?;
    // Together, these payloads are more than the socket buffers hold.
    let payload = vec![b'x'; 20_000];
    // Publish in batches. One by one, a slow machine would take so long that the broker disconnects the subscriber that does not read.
    for _ in (0..count).step_by(WINDOW) {
        for _ in 0..WINDOW {
            publisher.publish(&topic, &payload, 1).await?;
        }
        publisher.finish_down_to(0).await?;
        for _ in 0..WINDOW {
            quick.take().await?;
        }
    }
    // The slow subscriber now starts to read. It must see each packet identifier only once.
    slow.catch_up().await?;
    let mut identifiers = Vec::new();
    while let Event::Packet(packet) = slow.next(Duration::ZERO).await? {
        if let Packet::Publish(publish) = packet {
            ensure!(!publish.dup, "sent again on a living connection: {publish}");
            identifiers.push(publish.id);
        }
    }
    let came = identifiers.len();
    ensure!(came > 20, "{came} came");
    identifiers.sort_unstable();
    identifiers.dedup();
    ensure!(identifiers.len() == came, "an identifier came twice without an acknowledgement");
    Ok(())
}

/// A subscriber that neither reads nor sends is disconnected after its keep alive, whatever waits for it `[MQTT-3.1.2-22]`
/// `[MQTT3-3.1.2-24]`.
async fn keep_alive_holds_for_a_client_that_does_not_read(stage: Stage) -> Result<()> {
    const COUNT: u16 = 300;
    let topic = unique("deaf");
    stage.step([]).await?;
    let connect = Connect { keep_alive: 5, ..stage.kept("deaf") };
    let mut deaf = stage.connect(&connect).await?;
    deaf.subscribe(1, &[(&topic, 1)]).await?;
    let mut publisher = Publisher::new(stage.kept("publisher"));
    publisher.join(stage.safe_address()).await?;
    let payload = vec![b'x'; 20_000];
    for _ in 0..COUNT {
        publisher.publish(&topic, &payload, 1).await?;
        publisher.finish_down_to(50).await?;
    }
    publisher.finish_down_to(0).await?;
    let gone = async {
        loop {
            if let Event::Closed = deaf.next(DEADLINE).await? {
                return anyhow::Ok(());
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), gone).await.context("still connected")?
}

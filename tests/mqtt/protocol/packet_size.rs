//! Maximum Packet Size, of the client and of the server: every byte counts, including the fixed header.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, Event, Packet, Version, Will, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    V5: a_message_over_the_maximum_is_dropped, queued_and_retained_messages_are_measured_too, a_will_is_measured_too,
        identifiers_count, aliases_count, a_group_skips_a_member_with_a_lower_maximum, refusals_keep_to_the_maximum,
        a_suback_that_does_not_fit_is_a_close;
    ALL: the_servers_maximum_is_kept;
];

/// The Maximum Packet Size, in bytes, that the test's subscribers announce in CONNECT.
const MAXIMUM: u32 = 200;

fn small(stage: &Stage, label: &str) -> Connect {
    Connect { maximum_packet_size: Some(MAXIMUM), ..stage.kept(label) }
}

/// A payload with which a PUBLISH at this QoS to `topic` has exactly `size` bytes.
fn payload(topic: &str, qos: u8, size: u32) -> Vec<u8> {
    let empty = frame::publish(Version::V5, topic, "", qos, (qos > 0).then_some(1), false).len();
    // If 128 bytes or more follow the header, the Remaining Length has another byte.
    let longer = usize::from(size > 129);
    vec![b'x'; usize::try_from(size).unwrap_or(usize::MAX) - empty - longer]
}

/// Receives the next PUBLISH and finishes its handshake.
async fn take(client: &mut Client) -> Result<quartet_tests::Publish> {
    let publish = client.receive_publish().await?;
    if let Some(id) = publish.id {
        let answer = if publish.qos == 1 { frame::puback(id) } else { frame::pubrec(id) };
        client.send(&answer).await?;
        if publish.qos == 2 {
            client.receive_ack(quartet_tests::AckKind::PubRel, id).await?;
            client.send(&frame::pubcomp(id)).await?;
        }
    }
    Ok(publish)
}

/// A PUBLISH of exactly the client's Maximum Packet Size arrives. One that is a byte larger is dropped as if it had been delivered: the
/// connection stays open, later messages arrive, and no in-flight slot leaks `[MQTT-3.1.2-24]` `[MQTT-3.1.2-25]`.
async fn a_message_over_the_maximum_is_dropped(stage: Stage) -> Result<()> {
    let topic = unique("size");
    let connect = Connect { receive_maximum: Some(1), ..small(&stage, "small") };
    let mut subscriber = stage.connect(&connect).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    stage.step([&mut subscriber]).await?;
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    // QoS 0 bypasses the log, so it is tested last, when the publisher's node is sure to know the subscription.
    for (id, qos) in [(2, 1), (3, 2), (1, 0)] {
        for round in 0..3 {
            publisher.publish(&topic, payload(&topic, qos, MAXIMUM + 1), qos, 10 + id).await?;
            publisher.publish(&topic, payload(&topic, qos, MAXIMUM), qos, id).await?;
            let publish = take(&mut subscriber).await?;
            ensure!(publish.payload.len() == payload(&topic, qos, MAXIMUM).len(), "round {round}: {publish}");
            let size = subscriber.last_size();
            ensure!(qos == 2 || size == usize::try_from(MAXIMUM)?, "{size} bytes where {MAXIMUM} were meant");
        }
    }
    subscriber.silence_beside_the_log([&mut publisher], &topic).await
}

/// Queued and retained messages are checked against Maximum Packet Size when they are sent, because a session may be resumed with a smaller
/// maximum `[MQTT-3.1.2-24]` `[MQTT-3.1.2-25]`.
async fn queued_and_retained_messages_are_measured_too(stage: Stage) -> Result<()> {
    let topic = unique("waits");
    let large = stage.kept("waits");
    let mut subscriber = stage.connect(&large).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    subscriber.send(&frame::disconnect()).await?;
    subscriber.closed().await?;
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    for (id, qos) in [(1, 1), (2, 2), (3, 1)] {
        publisher.publish(&topic, payload(&topic, qos, MAXIMUM + 1), qos, id).await?;
        publisher.publish(&topic, payload(&topic, qos, MAXIMUM), qos, 10 + id).await?;
    }
    stage.step([&mut publisher]).await?;
    let retained = format!("{topic}/retained");
    let kept = payload(&retained, 0, MAXIMUM + 1);
    publisher.send(&frame::publish_with(Version::V5, &retained, kept, 0, None, false, true, &[])).await?;
    publisher.catch_up().await?;
    let connect = Connect { maximum_packet_size: Some(MAXIMUM), receive_maximum: Some(1), ..large };
    let mut subscriber = stage.connect(&connect).await?;
    ensure!(subscriber.session_present(), "the session is gone");
    for qos in [1, 2, 1] {
        let publish = take(&mut subscriber).await?;
        ensure!(publish.payload == payload(&topic, qos, MAXIMUM), "{publish} of {}", publish.payload.len());
    }
    subscriber.subscribe(2, &[(&retained, 1)]).await?;
    subscriber.silence().await?;
    publisher.send(&frame::publish_with(Version::V5, &retained, "", 0, None, false, true, &[])).await?;
    publisher.ping().await
}

/// A will is not delivered to a subscriber whose Maximum Packet Size it exceeds `[MQTT-3.1.2-24]` `[MQTT-3.1.2-25]`.
async fn a_will_is_measured_too(stage: Stage) -> Result<()> {
    let topic = unique("will");
    let mut subscriber = stage.connect(&small(&stage, "small")).await?;
    let mut large = stage.connect_safely(&stage.clean("large")).await?;
    subscriber.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut subscriber]).await?;
    large.subscribe(1, &[(&topic, 1)]).await?;
    for size in [MAXIMUM + 1, MAXIMUM] {
        let will = Will::new(&topic, payload(&topic, 1, size), 1);
        let client = stage.connect(&Connect { will: Some(will), ..stage.clean("dies") }).await?;
        client.reset()?;
        let publish = take(&mut large).await?;
        ensure!(publish.payload == payload(&topic, 1, size), "{publish} is not the will");
    }
    let publish = take(&mut subscriber).await?;
    ensure!(publish.payload == payload(&topic, 1, MAXIMUM), "{publish} is not the will that fits");
    subscriber.silence().await
}

/// Properties that the server adds count towards the packet size: a Subscription Identifier can make a message too large `[MQTT-3.1.2-24]`.
async fn identifiers_count(stage: Stage) -> Result<()> {
    let topic = unique("identified");
    let mut subscriber = stage.connect(&small(&stage, "small")).await?;
    // The Subscription Identifier adds two bytes to each delivered PUBLISH.
    subscriber.send(&frame::subscribe_with(Version::V5, 1, &[(&topic, 1)], &[0x0b, 1])).await?;
    subscriber.receive_suback(1).await?;
    stage.step([&mut subscriber]).await?;
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    for (id, size) in [(1, MAXIMUM), (2, MAXIMUM - 1), (3, MAXIMUM - 2)] {
        publisher.publish(&topic, payload(&topic, 1, size), 1, id).await?;
    }
    let publish = take(&mut subscriber).await?;
    ensure!(publish.payload == payload(&topic, 1, MAXIMUM - 2), "{publish} of {}", publish.payload.len());
    ensure!(subscriber.last_size() == usize::try_from(MAXIMUM)?, "{} bytes", subscriber.last_size());
    subscriber.silence().await
}

/// The server omits its Topic Alias if that would make the PUBLISH exceed the client's Maximum Packet Size `[MQTT-3.1.2-24]`.
async fn aliases_count(stage: Stage) -> Result<()> {
    let topic = unique("aliased");
    let connect = Connect { more_properties: vec![0x22, 0, 5], ..small(&stage, "small") };
    let mut subscriber = stage.connect(&connect).await?;
    subscriber.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut subscriber]).await?;
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    // The alias takes three bytes, which fit in the second message but not in the first.
    for (id, size) in [(1, MAXIMUM), (2, MAXIMUM - 3), (3, MAXIMUM)] {
        publisher.publish(&topic, payload(&topic, 1, size), 1, id).await?;
        let publish = take(&mut subscriber).await?;
        ensure!(publish.payload == payload(&topic, 1, size), "{publish} of {}", publish.payload.len());
    }
    subscriber.silence().await
}

/// A member with a small Maximum Packet Size does not block a shared subscription. A message that is too large for it goes to another
/// member or is dropped (3.1.2.11.4), and later messages are delivered once.
async fn a_group_skips_a_member_with_a_lower_maximum(stage: Stage) -> Result<()> {
    let topic = unique("group");
    let filter = format!("$share/group/{topic}");
    let connect = Connect { receive_maximum: Some(1), ..small(&stage, "small") };
    let mut little = stage.connect(&connect).await?;
    let mut large = stage.connect(&stage.kept("large")).await?;
    little.subscribe(1, &[(&filter, 1)]).await?;
    large.subscribe(1, &[(&filter, 1)]).await?;
    stage.step([&mut little, &mut large]).await?;
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    for id in 1..=20 {
        publisher.publish(&topic, payload(&topic, 1, MAXIMUM + 1), 1, id).await?;
    }
    for id in 21..=40 {
        publisher.publish(&topic, id.to_string(), 1, id).await?;
    }
    let mut came = Vec::new();
    while came.len() < 20 {
        for client in [&mut little, &mut large] {
            let Event::Packet(packet) = client.next(quartet_tests::QUIET).await? else { continue };
            let Packet::Publish(publish) = packet else { continue };
            if let Some(id) = publish.id {
                client.send(&frame::puback(id)).await?;
            }
            if publish.payload.len() < 10 {
                came.push(String::from_utf8(publish.payload)?);
            }
        }
    }
    came.sort();
    came.dedup();
    ensure!(came.len() == 20, "some came twice: {came:?}");
    Ok(())
}

/// Error acknowledgements and DISCONNECT omit their Reason String if it would exceed the client's Maximum Packet Size `[MQTT-3.4.2-2]`
/// `[MQTT-3.4.2-3]` `[MQTT-3.5.2-2]` `[MQTT-3.5.2-3]` `[MQTT-3.7.2-2]` `[MQTT-3.7.2-3]` `[MQTT-3.9.2-1]` `[MQTT-3.9.2-2]` `[MQTT-3.11.2-1]`
/// `[MQTT-3.11.2-2]` `[MQTT-3.14.2-3]` `[MQTT-3.14.2-4]`. A client without a maximum gets Reason Strings.
async fn refusals_keep_to_the_maximum(stage: Stage) -> Result<()> {
    for maximum in [None, Some(30)] {
        let connect = Connect { maximum_packet_size: maximum, ..stage.kept("explain") };
        let mut client = stage.connect(&connect).await?;
        stage.step([&mut client]).await?;
        let mut bytes = frame::subscribe(Version::V5, 2, &[("a/#/b", 1), ("$share/g", 1)]);
        bytes.extend(frame::publish(Version::V5, "$SYS/not/yours", "x", 1, Some(3), false));
        bytes.extend(frame::publish(Version::V5, "$SYS/not/yours", "x", 2, Some(4), false));
        bytes.extend(frame::pubrel(9));
        bytes.extend(frame::unsubscribe(Version::V5, 5, &["nothing"]));
        client.send(&bytes).await?;
        let mut explained = 0;
        for _ in 0..5 {
            let answer = client.receive().await?;
            explained += usize::from(answer.text(0x1f).is_some());
            let code = match &answer {
                Packet::Ack { code, .. } => *code,
                Packet::SubAck { codes, .. } | Packet::UnsubAck { codes, .. } => codes[0],
                other => return Err(client.fault(format!("{other} in place of a refusal"))),
            };
            ensure!(matches!(code, 0x8f | 0x90 | 0x92 | 0x11), "{answer} was not refused");
        }
        ensure!(maximum.is_some() || explained > 0 || !stage.is_ours(), "nothing is explained");
        client.send(&frame::packet(0xe0, &[0x8e])).await?;
        ensure!(client.closed().await? == Some(0x82), "a server's reason was not refused");
    }
    Ok(())
}

/// If a mandatory packet such as SUBACK exceeds the client's Maximum Packet Size, the connection is closed `[MQTT-3.1.2-24]`.
async fn a_suback_that_does_not_fit_is_a_close(stage: Stage) -> Result<()> {
    let connect = small(&stage, "filters");
    let mut client = stage.connect(&connect).await?;
    stage.step([&mut client]).await?;
    let filters: Vec<String> = (0..300).map(|number| format!("f/{number}")).collect();
    let filters: Vec<(&str, u8)> = filters.iter().map(|filter| (filter.as_str(), 1)).collect();
    client.send(&frame::subscribe(Version::V5, 1, &filters)).await?;
    client.closed().await?;
    Ok(())
}

/// A packet over the server's maximum is refused by its header, before it is read: with 0x95 in 5.0, with a close in older versions. A
/// packet of exactly the maximum is accepted `[MQTT-3.2.2-15]` `[MQTT-4.13.2-1]`.
async fn the_servers_maximum_is_kept(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    const OURS: u32 = 10 << 20;
    let topic = unique("large");
    let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&topic, 1)]).await?;
    let mut client = stage.connect(&stage.kept("client")).await?;
    stage.step([&mut subscriber, &mut client]).await?;
    // Replicating a 10 MiB packet stalls all other cases on the shared cluster. Several at once would make them time out on a slow machine.
    static ONE_AT_A_TIME: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let _turn = ONE_AT_A_TIME.lock().await;
    let told = client.connack().and_then(|connack| connack.connack_number(0x27));
    ensure!(!stage.is_v5() || told == Some(OURS), "CONNACK tells {told:?}");
    let empty = frame::publish(stage.version(), &topic, "", 1, Some(1), false).len() + 3;
    let exact = vec![b'x'; usize::try_from(OURS)? - empty];
    let packet = frame::publish(stage.version(), &topic, &exact, 1, Some(1), false);
    ensure!(packet.len() == usize::try_from(OURS)?, "{} bytes were built", packet.len());
    client.send(&packet).await?;
    client.receive_ack(quartet_tests::AckKind::PubAck, 1).await?;
    ensure!(subscriber.receive_publish().await?.payload == exact, "the largest message was changed");
    // A packet that is one byte too large must be rejected from its fixed header alone, so only that is sent.
    let packet = frame::publish(stage.version(), &topic, [&exact[..], b"x"].concat(), 1, Some(2), false);
    client.send(&packet[..5]).await?;
    let told = client.closed().await?;
    ensure!(told == stage.is_v5().then_some(0x95), "told {told:02x?}");
    Ok(())
}

//! Tests the Message Expiry Interval: it counts down while a message waits, subscribers get the remaining time, and messages that expire
//! before they are sent are dropped.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, Connect, PropertyValue, Publish, Version, Will, frame, unique};
use tokio::time::sleep;

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    V5: a_message_that_does_not_wait_keeps_its_interval, the_remaining_interval_is_forwarded,
        expired_messages_are_dropped_and_others_arrive, without_an_interval_nothing_expires,
        an_interval_of_zero, messages_expire_for_3_1_1_clients_too,
        a_message_that_expires_in_a_full_window_frees_its_place, a_retained_message_expires,
        a_wills_interval_begins_when_it_is_published, a_handshake_that_was_begun_is_finished,
        an_expired_message_in_flight_is_sent_again;
];

const MESSAGE_EXPIRY: u8 = 0x02;

async fn publish(client: &mut Client, topic: &str, payload: &str, retain: bool, seconds: u32) -> Result<()> {
    let properties = frame::message_expiry(seconds);
    let packet =
        frame::publish_with(client.version(), topic, payload, 1, Some(5), false, retain, &properties);
    client.send(&packet).await?;
    ensure!(client.receive_ack(AckKind::PubAck, 5).await? < 0x80, "refused");
    Ok(())
}

/// Returns the Message Expiry Interval of a received PUBLISH, in seconds, if it has one.
fn remains(publish: &Publish) -> Option<u32> {
    publish.properties.iter().find(|property| property.id == MESSAGE_EXPIRY).and_then(|p| match p.value {
        PropertyValue::Number(number) => Some(number),
        PropertyValue::Bytes(_) | PropertyValue::Pair(..) => None,
    })
}

/// Waits until so many seconds have passed on the broker's clock, which a retained message shows by its interval. A sleep would not do: a
/// new leader counts on from the last entry that it has received, so on a busy machine an election sets that clock back.
async fn let_seconds_pass(stage: &Stage, seconds: u32) -> Result<()> {
    let topic = unique("clock");
    let mut client = stage.connect_safely(&stage.clean("clock")).await?;
    publish(&mut client, &topic, "x", true, 1000).await?;
    loop {
        sleep(Duration::from_millis(500)).await;
        client.subscribe(1, &[(&topic, 1)]).await?;
        let left = remains(&client.take().await?).context("the retained message has no interval")?;
        if left <= 1000 - seconds {
            return publish(&mut client, &topic, "", true, 1000).await;
        }
    }
}

/// A message that does not wait has its original interval `[MQTT-3.3.2-6]`.
async fn a_message_that_does_not_wait_keeps_its_interval(stage: Stage) -> Result<()> {
    let topic = unique("whole");
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publish(&mut publisher, &topic, "x", false, 1000).await?;
    let left = remains(&client.take().await?);
    // The tolerance is for busy machines.
    ensure!(left.is_some_and(|left| (900..=1000).contains(&left)), "{left:?} of 1000 s");
    Ok(())
}

/// A message that waited has its interval minus the wait, also after the death of a node `[MQTT-3.3.2-6]`.
async fn the_remaining_interval_is_forwarded(stage: Stage) -> Result<()> {
    let topic = unique("remains");
    let connect = stage.kept("s");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publish(&mut publisher, &topic, "x", false, 1000).await?;
    stage.step([&mut publisher]).await?;
    let_seconds_pass(&stage, 2).await?;
    let mut client = stage.connect(&connect).await?;
    let left = remains(&client.take().await?);
    ensure!(left.is_some_and(|left| (900..=998).contains(&left)), "{left:?} of 1000 s after 2 s");
    Ok(())
}

/// An expired message that was not sent is dropped, and those after it arrive `[MQTT-3.3.2-5]`.
async fn expired_messages_are_dropped_and_others_arrive(stage: Stage) -> Result<()> {
    let topic = unique("dropped");
    let connect = stage.kept("s");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for (payload, seconds) in [("first", 1000), ("expires", 1), ("last", 1000)] {
        publish(&mut publisher, &topic, payload, false, seconds).await?;
    }
    stage.step([&mut publisher]).await?;
    let_seconds_pass(&stage, 2).await?;
    let mut client = stage.connect(&connect).await?;
    for expected in ["first", "last"] {
        let publish = client.take().await?;
        ensure!(publish.payload == expected.as_bytes(), "{publish} in place of `{expected}`");
    }
    client.silence().await
}

/// A message without an interval is forwarded without one `[MQTT-3.3.2-6]`.
async fn without_an_interval_nothing_expires(stage: Stage) -> Result<()> {
    let topic = unique("for-ever");
    let connect = stage.kept("s");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    publisher.publish(&topic, "x", 1, 1).await?;
    stage.step([&mut publisher]).await?;
    sleep(Duration::from_secs(1)).await;
    let mut client = stage.connect(&connect).await?;
    let publish = client.take().await?;
    ensure!(remains(&publish).is_none(), "{publish} remains for {:?} s", remains(&publish));
    Ok(())
}

/// A message with an expiry interval of 0 is either delivered at once, with an interval of 0, or not at all.
async fn an_interval_of_zero(stage: Stage) -> Result<()> {
    let topic = unique("zero");
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publish(&mut publisher, &topic, "zero", false, 0).await?;
    publisher.publish(&topic, "marker", 1, 1).await?;
    let mut came = client.take().await?;
    if came.payload == b"zero" {
        ensure!(remains(&came) == Some(0), "{came} remains for {:?} s", remains(&came));
        came = client.take().await?;
    }
    ensure!(came.payload == b"marker", "{came}");
    Ok(())
}

/// Messages also expire for 3.1.1 clients, which get no interval `[MQTT-3.3.2-5]`.
async fn messages_expire_for_3_1_1_clients_too(stage: Stage) -> Result<()> {
    let topic = unique("older");
    let connect = Connect::kept(Version::V311, unique("s"));
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publish(&mut publisher, &topic, "expires", false, 1).await?;
    publish(&mut publisher, &topic, "stays", false, 1000).await?;
    stage.step([&mut publisher]).await?;
    let_seconds_pass(&stage, 2).await?;
    let mut client = stage.connect(&connect).await?;
    let publish = client.take().await?;
    ensure!(publish.payload == b"stays", "{publish}");
    client.silence().await
}

/// A message that expires while the in-flight window is full is dropped, and the next message gets the free slot `[MQTT-3.3.2-5]`.
async fn a_message_that_expires_in_a_full_window_frees_its_place(stage: Stage) -> Result<()> {
    let topic = unique("window");
    let connect = Connect { receive_maximum: Some(1), ..stage.kept("s") };
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    publish(&mut publisher, &topic, "fills", false, 1000).await?;
    let first = client.receive_publish().await?;
    ensure!(first.payload == b"fills", "{first} came first");
    publish(&mut publisher, &topic, "expires", false, 1).await?;
    publish(&mut publisher, &topic, "next", false, 1000).await?;
    stage.step([&mut client]).await?;
    let_seconds_pass(&stage, 2).await?;
    client.send(&frame::puback(first.id.context("no identifier")?)).await?;
    let mut next = client.receive_publish().await?;
    if next.dup && next.id == first.id {
        next = client.receive_publish().await?;
    }
    ensure!(next.payload == b"next", "{next}");
    client.finish(&next).await?;
    client.silence().await
}

/// A retained message is delivered with its remaining expiry interval, and is deleted when it expires `[MQTT-3.3.2-5]` `[MQTT-3.3.2-6]`.
async fn a_retained_message_expires(stage: Stage) -> Result<()> {
    let root = unique("retained");
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    for (name, seconds) in [("goes", 1), ("replaced", 1), ("stays", 1000)] {
        publish(&mut publisher, &format!("{root}/{name}"), "x", true, seconds).await?;
    }
    publish(&mut publisher, &format!("{root}/replaced"), "y", true, 1000).await?;
    stage.step([&mut publisher]).await?;
    let_seconds_pass(&stage, 2).await?;
    let mut reader = stage.connect(&stage.clean("reader")).await?;
    reader.subscribe(1, &[(&format!("{root}/#"), 1)]).await?;
    let mut topics = Vec::new();
    for _ in 0..2 {
        let publish = reader.take().await?;
        let left = remains(&publish);
        ensure!(left.is_some_and(|left| (900..=998).contains(&left)), "{publish} remains for {left:?} s");
        topics.push(publish.topic);
    }
    topics.sort();
    ensure!(topics == [format!("{root}/replaced"), format!("{root}/stays")], "{topics:?}");
    reader.silence().await
}

/// The interval of a will begins when it is published, not at CONNECT.
async fn a_wills_interval_begins_when_it_is_published(stage: Stage) -> Result<()> {
    let topic = unique("will");
    let mut watcher = stage.connect_safely(&stage.kept("watcher")).await?;
    watcher.subscribe(1, &[(&topic, 1)]).await?;
    let will = Will { more_properties: frame::message_expiry(1000), ..Will::new(&topic, "last", 1) };
    let mut client = stage.connect(&Connect { will: Some(will), ..stage.kept("s") }).await?;
    stage.step([]).await?;
    sleep(Duration::from_secs(2)).await;
    // Disconnect with the will. In the `moved` mode the send may fail: the client's node is already dead, which also publishes the will.
    client.send_regardless(&[0xe0, 1, 0x04]).await;
    let publish = watcher.take().await?;
    let left = remains(&publish);
    ensure!(publish.payload == b"last" && left.is_some_and(|left| left > 900 && left <= 1000), "{left:?}");
    Ok(())
}

/// A QoS 2 message that was sent finishes its handshake after it has expired, and so does one that its publisher has not released
/// `[MQTT-4.3.3-7]` `[MQTT-4.3.3-13]`.
async fn a_handshake_that_was_begun_is_finished(stage: Stage) -> Result<()> {
    let topic = unique("begun");
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    let packet =
        frame::publish_with(Version::V5, &topic, "x", 2, Some(5), false, false, &frame::message_expiry(1));
    publisher.send(&packet).await?;
    ensure!(publisher.receive_ack(AckKind::PubRec, 5).await? < 0x80, "refused");
    let first = client.receive_publish().await?.id.context("no identifier")?;
    stage.step([&mut publisher, &mut client]).await?;
    let_seconds_pass(&stage, 2).await?;
    publisher.send(&frame::pubrel(5)).await?;
    ensure!(publisher.receive_ack(AckKind::PubComp, 5).await? == 0, "the identifier was forgotten");
    client.send(&frame::pubrec(first)).await?;
    ensure!(client.receive_ack(AckKind::PubRel, first).await? == 0, "the handshake was given up");
    client.send(&frame::pubcomp(first)).await?;
    client.ping().await
}

/// A message whose handshake had begun is sent again on a resume after it has expired, with a remaining interval of 0. Otherwise its
/// identifier would stay in use forever, or be taken for another message's `[MQTT-4.4.0-1]` `[MQTT-4.3.3-7]`.
async fn an_expired_message_in_flight_is_sent_again(stage: Stage) -> Result<()> {
    let topic = unique("again");
    let connect = stage.kept("s");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    for qos in [1, 2] {
        let interval = frame::message_expiry(1);
        let packet = frame::publish_with(Version::V5, &topic, "x", qos, Some(5), false, false, &interval);
        publisher.send(&packet).await?;
        let kind = if qos == 1 { AckKind::PubAck } else { AckKind::PubRec };
        ensure!(publisher.receive_ack(kind, 5).await? < 0x80, "refused");
        let begun = client.receive_publish().await?;
        client.reset()?;
        let_seconds_pass(&stage, 2).await?;
        stage.step([]).await?;
        client = stage.connect(&connect).await?;
        let again = client.receive_publish().await?;
        ensure!(again.dup && again.id == begun.id && again.qos == qos, "{again} after {begun}");
        ensure!(remains(&again) == Some(0), "{:?} s are left of 1 after 2", remains(&again));
        client.finish(&again).await?;
    }
    Ok(())
}

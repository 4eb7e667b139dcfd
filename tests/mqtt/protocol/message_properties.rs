//! The application's properties of a PUBLISH: forwarded unaltered, however the message is delivered.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{
    AckKind, Client, Connect, DEADLINE, Property, PropertyValue, Publish, Version, frame, unique,
};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    V5: properties_pass_unaltered, a_response_topic_is_a_topic_name, a_subscription_identifier_from_a_client_is_refused,
        a_payload_format_is_passed_on_unchecked;
    ALL: the_other_version_gets_the_same_message;
];

/// The ids of the properties that occur at most once: Payload Format Indicator, Content Type, Response Topic and Correlation Data.
const ONCE: [u8; 4] = [0x01, 0x03, 0x08, 0x09];

/// Encodes every PUBLISH property that must be forwarded unaltered, including thirty User Properties with repeated and empty names and
/// values.
pub(crate) fn every_property() -> Vec<u8> {
    let binary: Vec<u8> = (0..=255).collect();
    let mut bytes = vec![0x01, 1];
    bytes.extend(frame::text(0x09, binary));
    for (key, value) in user_properties() {
        bytes.extend(frame::pair(&key, &value));
    }
    bytes.extend(frame::text(0x03, "text/plain; \u{e9}"));
    bytes.extend(frame::text(0x08, "answer/to/me"));
    bytes
}

fn user_properties() -> Vec<(String, String)> {
    let key = |n: usize| ["b", "", "a"][n % 3].to_owned();
    (0..30).map(|n| (key(n), if n % 4 == 0 { String::new() } else { (n / 8).to_string() })).collect()
}

/// Fails unless all of [`every_property`] arrived, with the User Properties in order.
pub(crate) fn judge(publish: &Publish) -> Result<()> {
    let of = |id| publish.properties.iter().find(|property| property.id == id).map(|p| p.value.clone());
    let bytes = |bytes: &[u8]| Some(PropertyValue::Bytes(bytes.to_vec()));
    let binary: Vec<u8> = (0..=255).collect();
    let expected = [
        Some(PropertyValue::Number(1)),
        bytes("text/plain; \u{e9}".as_bytes()),
        bytes(b"answer/to/me"),
        bytes(&binary),
    ];
    for (id, expected) in ONCE.into_iter().zip(expected) {
        ensure!(of(id) == expected, "{publish}: property {id:#04x} is {:?}", of(id));
    }
    let user: Vec<&PropertyValue> =
        publish.properties.iter().filter(|property| property.id == 0x26).map(|p| &p.value).collect();
    let expected: Vec<PropertyValue> =
        user_properties().into_iter().map(|(key, value)| PropertyValue::Pair(key, value)).collect();
    ensure!(user == expected.iter().collect::<Vec<_>>(), "{publish}: User Properties {user:?}");
    let all = ONCE.len() + expected.len();
    ensure!(publish.properties.len() == all, "{publish}: {:?}", publish.properties);
    Ok(())
}

/// Payload Format Indicator, Response Topic, Correlation Data, User Properties (in order) and Content Type arrive unaltered
/// `[MQTT-3.3.2-4]` `[MQTT-3.3.2-15]` `[MQTT-3.3.2-16]` `[MQTT-3.3.2-17]` `[MQTT-3.3.2-18]` `[MQTT-3.3.2-20]`: live, queued, sent again,
/// retained, and through a shared subscription.
async fn properties_pass_unaltered(stage: Stage) -> Result<()> {
    let topic = unique("properties");
    let payload: Vec<u8> = (0..=255).collect();
    let mut live = stage.connect_safely(&stage.kept("live")).await?;
    live.subscribe(1, &[(&topic, 0)]).await?;
    let mut shared = stage.connect_safely(&stage.kept("shared")).await?;
    shared.subscribe(1, &[(&format!("$share/group/{topic}"), 1)]).await?;
    let resumed = stage.kept("resumed");
    let mut client = stage.connect(&resumed).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    let away = stage.kept("away");
    let mut gone = stage.connect(&away).await?;
    gone.subscribe(1, &[(&topic, 2)]).await?;
    gone.send(&frame::disconnect()).await?;
    gone.closed_within(DEADLINE).await?;
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    publisher
        .send(&frame::publish_with(Version::V5, &topic, &payload, 1, Some(1), false, true, &every_property()))
        .await?;
    publisher.receive_ack(AckKind::PubAck, 1).await?;
    judge(&client.receive_publish().await?).context("before the step")?;
    stage.step([&mut publisher]).await?;
    drop(client);
    let mut late = stage.connect(&stage.kept("late")).await?;
    late.subscribe(1, &[(&topic, 1)]).await?;
    let again = stage.connect(&resumed).await?;
    let queued = stage.connect(&away).await?;
    let ways: [(&str, Client); 5] =
        [("live", live), ("shared", shared), ("sent again", again), ("queued", queued), ("retained", late)];
    for (way, mut client) in ways {
        let publish = client.take().await.context(way)?;
        ensure!(publish.payload == payload, "{way}: {publish}");
        ensure!(publish.retain == (way == "retained"), "{way}: {publish}");
        // A queued message may have DUP set too, if it was first sent to a connection that had just ended.
        ensure!(publish.dup == (way == "sent again") || way == "queued", "{way}: {publish}");
        judge(&publish).context(way)?;
    }
    Ok(())
}

/// A Response Topic with a wildcard or invalid UTF-8, or a Content Type with invalid UTF-8, ends the connection `[MQTT-3.3.2-14]`
/// `[MQTT-3.3.2-13]` `[MQTT-3.3.2-19]`. The message is not delivered.
async fn a_response_topic_is_a_topic_name(stage: Stage) -> Result<()> {
    let topic = unique("response");
    let mut watcher = stage.connect_safely(&stage.kept("watcher")).await?;
    watcher.subscribe(1, &[(&topic, 2)]).await?;
    let bad: [(u8, &[u8]); 6] = [
        (0x08, b"a/+"),
        (0x08, b"#"),
        (0x08, b"a/#/b"),
        (0x08, b"a\0b"),
        (0x08, b"a\xc0\x80"),
        (0x03, b"\xed\xa0\x80"),
    ];
    for (property, value) in bad {
        let mut client = stage.connect(&stage.kept("bad")).await?;
        stage.step([&mut client]).await?;
        let properties = frame::text(property, value);
        client
            .send(&frame::publish_with(Version::V5, &topic, "bad", 1, Some(1), false, false, &properties))
            .await?;
        let closed = stage.closes(&mut client, &[0x81, 0x82, 0x90]).await;
        closed.with_context(|| format!("after property {property:#04x} `{}`", value.escape_ascii()))?;
    }
    watcher.publish(&topic, "marker", 2, 1).await?;
    let publish = watcher.take().await?;
    ensure!(publish.payload == b"marker", "{publish} was passed on");
    Ok(())
}

/// A Subscription Identifier in a client's PUBLISH ends the connection `[MQTT-3.3.4-6]`.
async fn a_subscription_identifier_from_a_client_is_refused(stage: Stage) -> Result<()> {
    let topic = unique("identifier");
    let mut client = stage.connect(&stage.kept("client")).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::publish_with(Version::V5, &topic, "bad", 0, None, false, false, &[0x0b, 1])).await?;
    stage.closes(&mut client, &[0x82]).await
}

/// A payload that is not UTF-8 although its indicator says so is forwarded unaltered, unless the check is configured `[MQTT-3.3.2-4]`; so
/// is a payload with all byte values.
async fn a_payload_format_is_passed_on_unchecked(stage: Stage) -> Result<()> {
    let topic = unique("format");
    let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut subscriber]).await?;
    let payload: Vec<u8> = (0..=255).collect();
    for format in [0, 1] {
        let packet =
            frame::publish_with(Version::V5, &topic, &payload, 1, Some(1), false, false, &[0x01, format]);
        subscriber.send(&packet).await?;
        let publish = subscriber.take().await?;
        let expected = [Property { id: 0x01, value: PropertyValue::Number(u32::from(format)) }];
        ensure!(publish.properties == expected, "format {format}: {:?}", publish.properties);
        ensure!(publish.payload == payload, "format {format}: {publish}");
    }
    Ok(())
}

/// Payload and QoS are unchanged between clients of different MQTT versions. Clients before 5.0 get no properties, and their messages have
/// none.
async fn the_other_version_gets_the_same_message(stage: Stage) -> Result<()> {
    let topic = unique("versions");
    let version = stage.version();
    let other = if stage.is_v5() { Version::V311 } else { Version::V5 };
    let connect = Connect { version: other, ..stage.kept("subscriber") };
    let mut subscriber = stage.connect(&connect).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher = stage.connect_safely(&stage.kept("publisher")).await?;
    stage.step([&mut subscriber]).await?;
    for qos in [1, 2] {
        let packet =
            frame::publish_with(version, &topic, "payload", qos, Some(1), false, false, &every_property());
        publisher.send(&packet).await?;
        if qos == 2 {
            publisher.receive_ack(AckKind::PubRec, 1).await?;
            publisher.send(&frame::pubrel(1)).await?;
        }
        let publish = subscriber.take().await?;
        let came = (publish.payload.as_slice(), publish.qos, publish.properties.len());
        ensure!(came == (b"payload".as_slice(), qos, 0), "{publish} with {:?}", publish.properties);
    }
    Ok(())
}

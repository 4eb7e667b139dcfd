//! Topic aliases in both directions: they replace a topic on one connection, and have no other effect.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, Connect, PropertyValue, Publish, Version, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    V5: every_alias_up_to_the_maximum_works, an_alias_can_be_given_another_topic,
        aliases_beyond_the_limits_are_refused, an_alias_that_was_never_set, aliases_end_with_the_connection,
        an_alias_twice_is_a_protocol_error, messages_are_kept_under_their_topic,
        the_brokers_aliases_keep_to_the_clients_maximum, the_brokers_aliases_end_with_the_connection;
];

const TOPIC_ALIAS: u8 = 0x23;
const TOPIC_ALIAS_MAXIMUM: u8 = 0x22;

fn alias(number: u16) -> Vec<u8> {
    [&[TOPIC_ALIAS][..], &number.to_be_bytes()].concat()
}

/// The Topic Alias Maximum in CONNACK.
fn maximum(client: &Client) -> u16 {
    let number = client.connack().and_then(|connack| connack.connack_number(TOPIC_ALIAS_MAXIMUM));
    number.and_then(|number| u16::try_from(number).ok()).unwrap_or(0)
}

/// Publishes with an alias and reads the acknowledgement.
async fn publish(client: &mut Client, topic: &str, number: u16, payload: &str, qos: u8) -> Result<()> {
    let id = (qos > 0).then_some(3);
    let packet = frame::publish_with(Version::V5, topic, payload, qos, id, false, false, &alias(number));
    client.send(&packet).await?;
    match qos {
        0 => {}
        1 => ensure!(client.receive_ack(AckKind::PubAck, 3).await? < 0x80, "refused"),
        _ => {
            ensure!(client.receive_ack(AckKind::PubRec, 3).await? < 0x80, "refused");
            client.send(&frame::pubrel(3)).await?;
            client.receive_ack(AckKind::PubComp, 3).await?;
        }
    }
    Ok(())
}

/// Returns a publisher that has set no aliases yet, and a subscriber to `root/#`. Already calls `Stage::step`, where a node may be
/// killed.
async fn pair(stage: &Stage, root: &str) -> Result<(Client, Client)> {
    let mut watcher = stage.connect_safely(&stage.kept("watcher")).await?;
    watcher.subscribe(1, &[(&format!("{root}/#"), 2)]).await?;
    stage.step([]).await?;
    // Quartet offers aliases only to a clean session.
    Ok((stage.connect(&stage.clean("p")).await?, watcher))
}

/// Every alias from 1 to the maximum works, at every QoS `[MQTT-3.3.2-12]`.
async fn every_alias_up_to_the_maximum_works(stage: Stage) -> Result<()> {
    let root = unique("aliases");
    let (mut client, mut watcher) = pair(&stage, &root).await?;
    let maximum = maximum(&client);
    ensure!(maximum > 0 || !stage.is_ours(), "no aliases are offered");
    for number in 1..=maximum {
        publish(&mut client, &format!("{root}/{number}"), number, "set", 1).await?;
    }
    for qos in 0..=2 {
        for number in 1..=maximum {
            publish(&mut client, "", number, "used", qos).await?;
        }
    }
    // Order is only guaranteed within one QoS.
    let mut came = [const { Vec::new() }; 3];
    for _ in 0..4 * maximum {
        let publish = watcher.take().await?;
        came[usize::from(publish.qos)].push(publish.topic);
    }
    let once: Vec<String> = (1..=maximum).map(|number| format!("{root}/{number}")).collect();
    ensure!(came == [once.clone(), [once.clone(), once.clone()].concat(), once], "{came:?}");
    Ok(())
}

/// An alias stands for the last topic that it was sent with, even if that PUBLISH was a duplicate.
async fn an_alias_can_be_given_another_topic(stage: Stage) -> Result<()> {
    let root = unique("redefined");
    let (mut client, mut watcher) = pair(&stage, &root).await?;
    if maximum(&client) == 0 {
        return Ok(());
    }
    for name in ["a", "b"] {
        publish(&mut client, &format!("{root}/{name}"), 1, "set", 1).await?;
        publish(&mut client, "", 1, "used", 1).await?;
    }
    // A duplicate PUBLISH is not delivered, but sets the alias.
    for (topic, dup) in [("c", false), ("d", true)] {
        let topic = format!("{root}/{topic}");
        let packet = frame::publish_with(Version::V5, &topic, "once", 2, Some(9), dup, false, &alias(1));
        client.send(&packet).await?;
        client.receive_ack(AckKind::PubRec, 9).await?;
    }
    client.send(&frame::pubrel(9)).await?;
    client.receive_ack(AckKind::PubComp, 9).await?;
    publish(&mut client, "", 1, "used", 1).await?;
    for expected in ["a", "a", "b", "b", "c", "d"] {
        let publish = watcher.take().await?;
        ensure!(publish.topic == format!("{root}/{expected}"), "{publish} in place of {expected}");
    }
    Ok(())
}

/// Alias 0, and one above the maximum, close the connection with 0x94 `[MQTT-3.3.2-8]` `[MQTT-3.3.2-9]` `[MQTT-3.2.2-17]`.
async fn aliases_beyond_the_limits_are_refused(stage: Stage) -> Result<()> {
    let root = unique("beyond");
    let (client, mut watcher) = pair(&stage, &root).await?;
    for number in [0, maximum(&client) + 1, u16::MAX] {
        let mut client = stage.connect(&stage.clean("p")).await?;
        let packet = frame::publish_with(Version::V5, &root, "x", 1, Some(1), false, false, &alias(number));
        client.send(&packet).await?;
        let told = client.closed().await?;
        ensure!(told == Some(0x94) || !stage.is_ours(), "alias {number} was answered with {told:02x?}");
    }
    watcher.silence().await
}

/// An empty topic with an alias that was never set closes the connection.
async fn an_alias_that_was_never_set(stage: Stage) -> Result<()> {
    let (mut client, _watcher) = pair(&stage, &unique("never")).await?;
    client.send(&frame::publish_with(Version::V5, "", "x", 1, Some(1), false, false, &alias(1))).await?;
    let told = client.closed().await?;
    ensure!(matches!(told, Some(0x82 | 0x94)) || !stage.is_ours(), "{told:02x?}");
    Ok(())
}

/// Aliases are not valid on the client's next connection `[MQTT-3.3.2-7]`.
async fn aliases_end_with_the_connection(stage: Stage) -> Result<()> {
    let root = unique("ends");
    let connect = stage.clean("p");
    let mut client = stage.connect(&connect).await?;
    if maximum(&client) == 0 {
        return Ok(());
    }
    publish(&mut client, &format!("{root}/x"), 1, "set", 1).await?;
    client.reset()?;
    stage.step([]).await?;
    let mut client = stage.connect(&connect).await?;
    client.send(&frame::publish_with(Version::V5, "", "x", 1, Some(1), false, false, &alias(1))).await?;
    let told = client.closed().await?;
    ensure!(matches!(told, Some(0x82 | 0x94)) || !stage.is_ours(), "{told:02x?}");
    Ok(())
}

/// A PUBLISH with two Topic Alias properties, or with an alias for a topic that has a wildcard, closes the connection `[MQTT-3.3.2-2]`.
async fn an_alias_twice_is_a_protocol_error(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    let twice = [alias(1), alias(1)].concat();
    for (topic, properties, codes) in [("t", twice, [0x81, 0x82]), ("a/+", alias(1), [0x81, 0x90])] {
        let mut client = stage.connect(&stage.clean("p")).await?;
        client
            .send(&frame::publish_with(Version::V5, topic, "x", 0, None, false, false, &properties))
            .await?;
        let told = client.closed().await?;
        let is_right = told.is_some_and(|told| codes.contains(&told) || told == 0x82);
        ensure!(is_right || !stage.is_ours(), "{topic}: {told:02x?}");
    }
    Ok(())
}

/// Retained, queued and shared messages are stored with their topic, never with the alias.
async fn messages_are_kept_under_their_topic(stage: Stage) -> Result<()> {
    let root = unique("kept");
    let connect = stage.kept("away");
    let mut away = stage.connect(&connect).await?;
    let share = format!("$share/{}/{root}/#", unique("g"));
    away.subscribe(1, &[(&format!("{root}/#"), 1), (&share, 1)]).await?;
    away.send(&frame::disconnect()).await?;
    away.closed().await?;
    let (mut client, mut watcher) = pair(&stage, &root).await?;
    if maximum(&client) == 0 {
        return Ok(());
    }
    publish(&mut client, &format!("{root}/t"), 1, "set", 1).await?;
    let packet = frame::publish_with(Version::V5, "", "retained", 1, Some(4), false, true, &alias(1));
    client.send(&packet).await?;
    client.receive_ack(AckKind::PubAck, 4).await?;
    for _ in 0..2 {
        ensure!(watcher.take().await?.topic == format!("{root}/t"), "live");
    }
    let mut away = stage.connect(&connect).await?;
    for _ in 0..4 {
        let publish = away.take().await?;
        ensure!(publish.topic == format!("{root}/t"), "queued: {publish}");
        ensure!(
            publish.properties.iter().all(|property| property.id != TOPIC_ALIAS),
            "{publish} has an alias"
        );
    }
    let mut reader = stage.connect(&stage.clean("reader")).await?;
    reader.subscribe(1, &[(&format!("{root}/+"), 1)]).await?;
    let publish = reader.take().await?;
    ensure!(publish.topic == format!("{root}/t") && publish.payload == b"retained", "{publish}");
    Ok(())
}

/// The alias of a message, and whether its topic is empty.
fn seen(publish: &Publish) -> (Option<u16>, bool) {
    let number = publish.properties.iter().find(|property| property.id == TOPIC_ALIAS);
    let number = number.and_then(|property| match property.value {
        PropertyValue::Number(number) => u16::try_from(number).ok(),
        PropertyValue::Bytes(_) | PropertyValue::Pair(..) => None,
    });
    (number, publish.topic.is_empty())
}

/// Resolves the topic aliases that the broker sends on one connection, and fails if one is out of range or was never set.
struct Aliases {
    maximum: u16,
    topics: std::collections::BTreeMap<u16, String>,
}

impl Aliases {
    fn topic(&mut self, publish: &Publish) -> Result<String> {
        let (number, is_empty) = seen(publish);
        let Some(number) = number else {
            ensure!(!is_empty, "{publish} has neither topic nor alias");
            return Ok(publish.topic.clone());
        };
        ensure!((1..=self.maximum).contains(&number), "alias {number} of {}", self.maximum);
        if is_empty {
            return self
                .topics
                .get(&number)
                .cloned()
                .with_context(|| format!("alias {number} was never set"));
        }
        self.topics.insert(number, publish.topic.clone());
        Ok(publish.topic.clone())
    }
}

/// CONNECT with this Topic Alias Maximum.
fn taking(stage: &Stage, maximum: Option<u16>) -> Connect {
    let property = maximum.map(|maximum| [&[TOPIC_ALIAS_MAXIMUM][..], &maximum.to_be_bytes()].concat());
    Connect { more_properties: property.unwrap_or_default(), ..stage.kept("s") }
}

/// The broker's aliases are within the client's maximum, and an empty topic comes only after its alias was set `[MQTT-3.1.2-26]`
/// `[MQTT-3.1.2-27]` `[MQTT-3.3.2-11]` `[MQTT-3.3.2-8]`.
async fn the_brokers_aliases_keep_to_the_clients_maximum(stage: Stage) -> Result<()> {
    let mut subscribers = Vec::new();
    for maximum in [None, Some(0), Some(1), Some(5), Some(u16::MAX)] {
        let root = unique("outgoing");
        let mut client = stage.connect(&taking(&stage, maximum)).await?;
        client.subscribe(1, &[(&format!("{root}/#"), 2)]).await?;
        subscribers.push((client, root, maximum.unwrap_or(0)));
    }
    stage.step([]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for (client, root, maximum) in &mut subscribers {
        stage.step([client]).await?;
        let mut aliases = Aliases { maximum: *maximum, topics: std::collections::BTreeMap::new() };
        let mut saved = 0;
        // Publish at QoS 1 first. After the PUBACK, the publisher's node knows where the subscriber is connected, which it needs to route
        // QoS 0.
        for qos in [1, 0, 2] {
            for topic in 0..10 {
                let topic = format!("{root}/{topic}");
                publisher.publish(&topic, "x", qos, 1).await?;
                let publish = client.take().await?;
                saved += usize::from(publish.topic.is_empty());
                ensure!(aliases.topic(&publish)? == topic, "{publish} in place of {topic}");
            }
        }
        ensure!(saved > 0 || *maximum < 5 || !stage.is_ours(), "of 30 messages none was sent by its alias");
    }
    Ok(())
}

/// After a reconnect the broker uses no topic alias from the previous connection, not even in resent messages `[MQTT-3.3.2-7]`.
async fn the_brokers_aliases_end_with_the_connection(stage: Stage) -> Result<()> {
    let root = unique("resent");
    let connect = taking(&stage, Some(10));
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&format!("{root}/#"), 1)]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    for _ in 0..3 {
        publisher.publish(&format!("{root}/t"), "x", 1, 1).await?;
        client.receive_publish().await?;
    }
    stage.step([&mut client]).await?;
    client.reset()?;
    let mut client = stage.connect(&connect).await?;
    let mut aliases = Aliases { maximum: 10, topics: std::collections::BTreeMap::new() };
    for _ in 0..3 {
        let publish = client.take().await?;
        ensure!(publish.dup && aliases.topic(&publish)? == format!("{root}/t"), "{publish}");
    }
    Ok(())
}

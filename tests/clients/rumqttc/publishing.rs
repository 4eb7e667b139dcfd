//! Feature tests with the rumqttc client: PUBLISH properties, acknowledgements, and limits on size and messages in flight.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quartet_tests::unique;
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{PubAckReason, Publish, PublishProperties};
use rumqttc::v5::{ConnectionError, StateError};

use super::client::{Client, kept, options, seconds_pass};
use super::{Feature, feature};

/// At QoS 2, not retained.
const ONCE: (QoS, bool) = (QoS::ExactlyOnce, false);
/// At QoS 1, not retained.
const AT_LEAST_ONCE: (QoS, bool) = (QoS::AtLeastOnce, false);

pub(super) fn all(port: u16) -> Vec<Feature> {
    vec![
        feature("publish while offline", offline(port)),
        feature("large message", large(port)),
        feature("user properties", user_properties(port)),
        feature("content type and payload format", content_type(port)),
        feature("response topic and correlation data", request(port)),
        feature("message expiry", message_expiry(port)),
        feature("topic alias to the broker", alias_to_broker(port)),
        feature("topic alias from the broker", alias_from_broker(port)),
        feature("reason strings", reason_strings(port)),
        feature("reason codes of PUBACK and PUBREC", reasons(port)),
        feature("maximum packet size of the broker", broker_maximum(port)),
        feature("maximum packet size of the client", client_maximum(port)),
        feature("receive maximum of the broker", broker_window(port)),
        feature("receive maximum of the client", client_window(port)),
        feature("manual acknowledgement", manual(port)),
    ]
}

/// Checks that messages published before the connection is up are sent once it is.
async fn offline(port: u16) -> Result<()> {
    let topic = unique("offline");
    let subscriber = Client::new(port).await?;
    subscriber.subscribe(&topic).await?;
    let publisher = Client::start(options(port));
    for number in 0..5 {
        publisher.requests.publish(&topic, QoS::ExactlyOnce, false, number.to_string()).await?;
    }
    subscriber.payloads(5).await?;
    subscriber.only(&topic, &["0", "1", "2", "3", "4"]).await
}

/// Publishes one message, and returns it as a subscriber received it.
async fn one(
    port: u16,
    payload: &str,
    how: (QoS, bool),
    sent: PublishProperties,
) -> Result<(Publish, PublishProperties)> {
    let topic = unique("one");
    let (subscriber, publisher) = (Client::new(port).await?, Client::new(port).await?);
    subscriber.subscribe(&topic).await?;
    publisher.publish(&unique("fence"), "").await?;
    publisher.publish_with((&topic, payload), how, sent).await?;
    subscriber.first().await
}

async fn large(port: u16) -> Result<()> {
    let payload = "a megabyte of MQTT. ".repeat(50_000);
    for qos in [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce] {
        let (came, _) = one(port, &payload, (qos, false), PublishProperties::default()).await?;
        ensure!(came.payload == payload.as_bytes(), "not the same at {qos:?}");
    }
    Ok(())
}

async fn user_properties(port: u16) -> Result<()> {
    let pairs = [("a", "1"), ("b", "2"), ("a", "1"), ("a", "3"), ("", "")];
    let pairs: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let sent = PublishProperties { user_properties: pairs.clone(), ..PublishProperties::default() };
    let (_, came) = one(port, "", ONCE, sent).await?;
    ensure!(came.user_properties == pairs, "{:?}", came.user_properties);
    Ok(())
}

async fn content_type(port: u16) -> Result<()> {
    let sent = PublishProperties {
        content_type: Some("application/json".to_owned()),
        payload_format_indicator: Some(1),
        ..PublishProperties::default()
    };
    let (_, came) = one(port, "{}", ONCE, sent.clone()).await?;
    ensure!(came == sent, "{came:?}");
    Ok(())
}

async fn request(port: u16) -> Result<()> {
    let topic = unique("request");
    let (call, answer) = (format!("{topic}/call"), format!("{topic}/answer"));
    let (server, client) = (Client::new(port).await?, Client::new(port).await?);
    server.subscribe(&call).await?;
    client.subscribe(&answer).await?;
    let sent = PublishProperties {
        response_topic: Some(answer),
        correlation_data: Some(b"\0\xff1".to_vec().into()),
        ..PublishProperties::default()
    };
    client.publish_with((&call, "6*7"), ONCE, sent.clone()).await?;
    let (_, came) = server.first().await?;
    let back = PublishProperties { correlation_data: came.correlation_data, ..PublishProperties::default() };
    server.publish_with((&came.response_topic.unwrap_or_default(), "42"), ONCE, back).await?;
    let (message, properties) = client.first().await?;
    ensure!(message.payload == "42".as_bytes(), "{message:?}");
    ensure!(properties.correlation_data == sent.correlation_data, "{properties:?}");
    Ok(())
}

/// PUBLISH properties with a Message Expiry Interval of `seconds`.
fn expires(seconds: u32) -> PublishProperties {
    PublishProperties { message_expiry_interval: Some(seconds), ..PublishProperties::default() }
}

async fn message_expiry(port: u16) -> Result<()> {
    let (topic, name) = (unique("expiry"), unique("expiry"));
    let mut holding = kept(&name, port);
    holding.set_manual_acks(true).set_receive_maximum(Some(1));
    let subscriber = Client::connect(holding).await?;
    subscriber.subscribe_at_least_once(&topic).await?;
    let publisher = Client::new(port).await?;
    // With Receive Maximum 1, this unacknowledged message keeps later messages in the queue, where they can expire.
    publisher.publish(&topic, "first").await?;
    subscriber.first().await?;
    drop(subscriber);
    publisher.publish_with((&topic, "gone"), ONCE, expires(1)).await?;
    publisher.publish_with((&topic, "kept"), ONCE, expires(600)).await?;
    seconds_pass(port, 2).await?;
    let subscriber = Client::connect(kept(&name, port)).await?;
    subscriber.only(&topic, &["first", "kept"]).await?;
    let properties = subscriber.heard().publishes[1].properties.clone().unwrap_or_default();
    let remaining = properties.message_expiry_interval;
    ensure!(remaining.is_some_and(|seconds| (1..600).contains(&seconds)), "{remaining:?} remain of 600");
    Ok(())
}

async fn alias_to_broker(port: u16) -> Result<()> {
    let topic = unique("alias");
    let (subscriber, publisher) = (Client::new(port).await?, Client::new(port).await?);
    subscriber.subscribe(&format!("{topic}/#")).await?;
    let sent = [("/1", "1", 1), ("/2", "2", 2), ("", "3", 1), ("/4", "4", 1), ("", "5", 1), ("", "6", 2)];
    for (suffix, payload, alias) in sent {
        let properties = PublishProperties { topic_alias: Some(alias), ..PublishProperties::default() };
        let topic = if suffix.is_empty() { String::new() } else { format!("{topic}{suffix}") };
        publisher.publish_with((&topic, payload), ONCE, properties).await?;
    }
    subscriber.payloads(6).await?;
    let heard = subscriber.heard();
    let came: Vec<_> = heard.publishes.iter().map(|publish| &publish.topic[topic.len()..]).collect();
    let expected: [&[u8]; 6] = [b"/1", b"/2", b"/1", b"/4", b"/4", b"/2"];
    ensure!(came == expected, "{came:?}");
    Ok(())
}

/// Checks the topic aliases that the broker sends. rumqttc passes aliases on to the application, so the test resolves them itself.
async fn alias_from_broker(port: u16) -> Result<()> {
    let topic = unique("alias");
    let mut aliased = options(port);
    aliased.set_topic_alias_max(Some(2));
    let (subscriber, publisher) = (Client::connect(aliased).await?, Client::new(port).await?);
    subscriber.subscribe(&format!("{topic}/#")).await?;
    let suffixes = ["/1", "/2", "/1", "/3", "/3", "/2", "/1"];
    for suffix in suffixes {
        publisher.publish(&format!("{topic}{suffix}"), suffix).await?;
    }
    subscriber.payloads(suffixes.len()).await?;
    let (mut names, mut alone) = (BTreeMap::new(), 0);
    for (publish, suffix) in subscriber.heard().publishes.iter().zip(suffixes) {
        let alias = publish.properties.as_ref().and_then(|properties| properties.topic_alias);
        ensure!(alias.is_none_or(|alias| (1..=2).contains(&alias)), "{alias:?} is beyond the maximum");
        if publish.topic.is_empty() {
            alone += 1;
        } else {
            names.insert(alias, publish.topic.clone());
        }
        let name = names.get(&alias).map(|name| String::from_utf8_lossy(name).into_owned());
        ensure!(name == Some(format!("{topic}{suffix}")), "{name:?} and not {suffix}");
    }
    ensure!(alone > 0, "no alias came alone");
    Ok(())
}

async fn reason_strings(port: u16) -> Result<()> {
    for (wanted, told) in [(1, true), (0, false)] {
        let mut asking = options(port);
        asking.set_request_problem_info(Some(wanted));
        let client = Client::connect(asking).await?;
        client.publish_with(("$SYS/no", "1"), AT_LEAST_ONCE, PublishProperties::default()).await?;
        ensure!(
            client.heard().reason_strings == [told],
            "asked with {wanted}: {:?}",
            client.heard().reason_strings
        );
    }
    Ok(())
}

async fn reasons(port: u16) -> Result<()> {
    let topic = unique("reason");
    let client = Client::new(port).await?;
    client.publish_with((&topic, "1"), AT_LEAST_ONCE, PublishProperties::default()).await?;
    client.subscribe(&topic).await?;
    client.publish_with((&topic, "2"), AT_LEAST_ONCE, PublishProperties::default()).await?;
    client.publish_with(("$SYS/no", "3"), AT_LEAST_ONCE, PublishProperties::default()).await?;
    let expected =
        [PubAckReason::NoMatchingSubscribers, PubAckReason::Success, PubAckReason::TopicNameInvalid];
    ensure!(client.heard().pubacks == expected, "{:?}", client.heard().pubacks);
    client.requests.publish("$SYS/no", QoS::ExactlyOnce, false, "4").await?;
    client.until("PUBREC comes", |heard| !heard.pubrecs.is_empty()).await?;
    ensure!(client.heard().pubrecs == ["TopicNameInvalid"], "{:?}", client.heard().pubrecs);
    Ok(())
}

/// Checks that rumqttc learns the broker's Maximum Packet Size from CONNACK, and refuses to send a larger packet.
async fn broker_maximum(port: u16) -> Result<()> {
    let client = Client::new(port).await?;
    client.requests.publish(unique("large"), QoS::AtLeastOnce, false, vec![0; 10 << 20]).await?;
    client.until("it is refused", |heard| !heard.errors.is_empty()).await?;
    let heard = client.heard();
    let too_large = ConnectionError::MqttState(StateError::OutgoingPacketTooLarge { pkt_size: 0, max: 0 });
    let same = std::mem::discriminant(&heard.errors[0]) == std::mem::discriminant(&too_large);
    ensure!(same && heard.errors[0].to_string().contains("maximum packet size"), "{:?}", heard.errors);
    Ok(())
}

async fn client_maximum(port: u16) -> Result<()> {
    let topic = unique("size");
    let mut small = options(port);
    small.set_max_packet_size(Some(1000));
    let (subscriber, publisher) = (Client::connect(small).await?, Client::new(port).await?);
    subscriber.subscribe(&topic).await?;
    for payload in ["1", &"x".repeat(1000), "3"] {
        publisher.publish(&topic, payload).await?;
    }
    subscriber.only(&topic, &["1", "3"]).await
}

async fn broker_window(port: u16) -> Result<()> {
    let topic = unique("window");
    let (subscriber, publisher) = (Client::new(port).await?, Client::new(port).await?);
    subscriber.subscribe(&topic).await?;
    let numbers: Vec<String> = (0..2500).map(|number| number.to_string()).collect();
    for number in &numbers {
        publisher.requests.publish(&topic, QoS::ExactlyOnce, false, number.clone()).await?;
    }
    let numbers: Vec<&str> = numbers.iter().map(String::as_str).collect();
    subscriber.payloads(numbers.len()).await?;
    subscriber.only(&topic, &numbers).await?;
    ensure!(publisher.heard().errors.is_empty(), "{:?}", publisher.heard().errors);
    Ok(())
}

async fn client_window(port: u16) -> Result<()> {
    let topic = unique("receive");
    let mut few = options(port);
    few.set_manual_acks(true).set_receive_maximum(Some(3));
    let (subscriber, publisher) = (Client::connect(few).await?, Client::new(port).await?);
    subscriber.subscribe_at_least_once(&topic).await?;
    for number in 0..10 {
        publisher.publish(&topic, &number.to_string()).await?;
    }
    subscriber.payloads(3).await?;
    // The SUBACK serves as a barrier: if the broker had sent a fourth message, it would have arrived by then.
    subscriber.subscribe(&unique("fence")).await?;
    let came = subscriber.heard().payloads();
    ensure!(came == ["0", "1", "2"], "before anything is acknowledged {came:?} came");
    for number in 0..10 {
        subscriber.payloads(number + 1).await?;
        let publish = subscriber.heard().publishes[number].clone();
        subscriber.requests.ack(&publish).await?;
    }
    subscriber.only(&topic, &["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"]).await
}

async fn manual(port: u16) -> Result<()> {
    let (topic, name) = (unique("manual"), unique("manual"));
    let mut holding = kept(&name, port);
    holding.set_manual_acks(true);
    let (subscriber, publisher) = (Client::connect(holding).await?, Client::new(port).await?);
    subscriber.subscribe_at_least_once(&topic).await?;
    for payload in ["0", "1"] {
        publisher.publish(&topic, payload).await?;
    }
    subscriber.payloads(2).await?;
    let [first, second] = [0, 1].map(|place: usize| subscriber.heard().publishes[place].clone());
    subscriber.requests.ack(&first).await?;
    // Wait for a SUBACK, to be sure that the PUBACK has been sent before the client is dropped.
    subscriber.subscribe(&unique("fence")).await?;
    drop(subscriber);
    let subscriber = Client::connect(kept(&name, port)).await?;
    let (again, _) = subscriber.first().await?;
    let same = again.payload == second.payload && again.pkid == second.pkid && again.dup;
    ensure!(same, "{again:?} and not {second:?} with DUP");
    subscriber.only(&topic, &["1"]).await
}

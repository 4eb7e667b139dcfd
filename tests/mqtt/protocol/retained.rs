//! Retained messages: which are kept, which a new subscription gets, and the RETAIN flag.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, PropertyValue, Publish, Version, eventually, frame, unique};

use crate::case::{Case, cases};
use crate::message_properties::{every_property, judge};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: the_newest_of_each_topic_at_the_lower_qos, an_empty_payload_removes_it,
        without_retain_it_stays_as_it_is, an_established_subscription_sees_no_retain,
        subscribing_again_delivers_it_again, it_outlives_its_publishers_session,
        a_wildcard_is_not_given_dollar_topics, many_come_under_flow_control, two_publishers_leave_one_value;
    V5: retain_as_published, retain_handling, retain_handling_3_is_malformed,
        shared_subscriptions_get_no_retained_messages, it_comes_with_the_subscription_identifier,
        it_keeps_every_property;
];

const RETAIN_AS_PUBLISHED: u8 = 0x08;

/// Publishes with RETAIN and waits until the broker has processed it. QoS 0 has no acknowledgement, so a QoS 1 message is sent after it as
/// a barrier.
async fn retain(client: &mut Client, topic: &str, payload: &str, qos: u8, properties: &[u8]) -> Result<()> {
    let id = (qos > 0).then_some(7);
    let version = client.version();
    client.send(&frame::publish_with(version, topic, payload, qos, id, false, true, properties)).await?;
    match qos {
        0 => client.publish(&unique("behind"), "x", 1, 8).await?,
        1 => ensure!(client.receive_ack(AckKind::PubAck, 7).await? < 0x80, "refused"),
        _ => {
            ensure!(client.receive_ack(AckKind::PubRec, 7).await? < 0x80, "refused");
            client.send(&frame::pubrel(7)).await?;
            client.receive_ack(AckKind::PubComp, 7).await?;
        }
    }
    Ok(())
}

/// The retained messages that a new subscription gets, by topic.
async fn given(stage: &Stage, filter: &str, qos: u8) -> Result<BTreeMap<String, Publish>> {
    let mut client = stage.connect_safely(&stage.clean("reader")).await?;
    given_to(&mut client, filter, qos).await
}

/// Subscribes `client` to `filter`, and returns the retained messages that it gets, by topic. A marker message shows when all have arrived.
async fn given_to(client: &mut Client, filter: &str, options: u8) -> Result<BTreeMap<String, Publish>> {
    let marker = unique("marker");
    let codes = client.subscribe(1, &[(filter, options), (&marker, 1)]).await?;
    ensure!(codes == [options & 3, 1], "`{filter}`: SUBACK {codes:02x?}");
    client.publish(&marker, "end", 1, 9).await?;
    let mut given = BTreeMap::new();
    loop {
        let publish = client.take().await?;
        if publish.topic == marker {
            client.unsubscribe(2, &[&marker]).await?;
            return Ok(given);
        }
        ensure!(publish.retain, "{publish} came with RETAIN 0 [MQTT-3.3.1-9]");
        let twice = given.insert(publish.topic.clone(), publish);
        ensure!(twice.is_none(), "{twice:?} came twice");
    }
}

fn payloads(given: &BTreeMap<String, Publish>) -> Vec<String> {
    given.values().map(|publish| String::from_utf8_lossy(&publish.payload).into_owned()).collect()
}

/// A new subscription gets the newest message of each matching topic, with RETAIN 1 and at the lower QoS `[MQTT-3.3.1-5]` `[MQTT-3.3.1-9]`
/// `[MQTT3-3.3.1-5]` `[MQTT3-3.3.1-6]` `[MQTT3-3.3.1-7]` `[MQTT3-3.3.1-8]`.
async fn the_newest_of_each_topic_at_the_lower_qos(stage: Stage) -> Result<()> {
    let root = unique("newest");
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    for qos in 0..=2 {
        retain(&mut publisher, &format!("{root}/{qos}"), "old", 2, &[]).await?;
    }
    stage.step([&mut publisher]).await?;
    for qos in 0..=2 {
        retain(&mut publisher, &format!("{root}/{qos}"), "new", qos, &[]).await?;
    }
    for filter in [format!("{root}/+"), format!("{root}/#")] {
        for granted in 0..=2 {
            let given = given(&stage, &filter, granted).await?;
            ensure!(payloads(&given) == ["new", "new", "new"], "`{filter}` was given {given:?}");
            for (publish, published) in given.values().zip(0..) {
                ensure!(publish.qos == granted.min(published), "{publish}: {published} to {granted}");
            }
        }
    }
    ensure!(payloads(&given(&stage, &format!("{root}/1"), 1).await?) == ["new"], "the exact topic");
    Ok(())
}

/// RETAIN with an empty payload deletes the retained message, is delivered to existing subscriptions, and is not retained `[MQTT-3.3.1-6]`
/// `[MQTT-3.3.1-7]` `[MQTT3-3.3.1-10]` `[MQTT3-3.3.1-11]`.
async fn an_empty_payload_removes_it(stage: Stage) -> Result<()> {
    let root = unique("removed");
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    let mut live = stage.connect_safely(&stage.kept("live")).await?;
    for qos in 0..=2 {
        retain(&mut publisher, &format!("{root}/{qos}"), "there", 1, &[]).await?;
    }
    ensure!(given_to(&mut live, &format!("{root}/#"), 2).await?.len() == 3, "not there at first");
    stage.step([&mut publisher]).await?;
    for qos in 0..=2 {
        retain(&mut publisher, &format!("{root}/{qos}"), "", qos, &[]).await?;
        let publish = live.take().await?;
        ensure!(publish.payload.is_empty() && !publish.retain && publish.qos == qos, "{publish}");
    }
    let left = given(&stage, &format!("{root}/#"), 1).await?;
    ensure!(left.is_empty(), "still there: {left:?}");
    Ok(())
}

/// A message without RETAIN does not change the retained message `[MQTT-3.3.1-8]` `[MQTT3-3.3.1-12]`.
async fn without_retain_it_stays_as_it_is(stage: Stage) -> Result<()> {
    let topic = unique("stays");
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    retain(&mut publisher, &topic, "kept", 1, &[]).await?;
    stage.step([&mut publisher]).await?;
    for qos in 0..=2 {
        publisher.publish(&topic, "passing", qos, 1).await?;
        publisher.publish(&topic, "", qos, 1).await?;
    }
    ensure!(payloads(&given(&stage, &topic, 1).await?) == ["kept"], "it was changed");
    Ok(())
}

/// Existing subscriptions get a newly retained message with RETAIN 0, like any other message `[MQTT-3.3.1-12]` `[MQTT3-3.3.1-9]`.
async fn an_established_subscription_sees_no_retain(stage: Stage) -> Result<()> {
    let topic = unique("live");
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for qos in 0..=2 {
        retain(&mut publisher, &topic, "x", qos, &[]).await?;
        let publish = client.take().await?;
        ensure!(!publish.retain && publish.qos == qos, "{publish}");
    }
    Ok(())
}

/// Subscribing again with the same filter delivers retained messages again `[MQTT-3.8.4-4]` `[MQTT3-3.8.4-3]`.
async fn subscribing_again_delivers_it_again(stage: Stage) -> Result<()> {
    let topic = unique("again");
    let mut client = stage.connect(&stage.kept("s")).await?;
    retain(&mut client, &topic, "kept", 1, &[]).await?;
    ensure!(given_to(&mut client, &topic, 1).await?.len() == 1, "the first time");
    stage.step([&mut client]).await?;
    ensure!(given_to(&mut client, &topic, 2).await?.len() == 1, "the second time");
    Ok(())
}

/// Retained messages do not belong to their publisher's session `[MQTT3-3.1.2-7]`.
async fn it_outlives_its_publishers_session(stage: Stage) -> Result<()> {
    let topic = unique("outlives");
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    retain(&mut publisher, &topic, "kept", 1, &[]).await?;
    stage.step([&mut publisher]).await?;
    publisher.send(&frame::disconnect()).await?;
    publisher.closed().await?;
    ensure!(payloads(&given(&stage, &topic, 1).await?) == ["kept"], "it went with the session");
    Ok(())
}

/// A filter that begins with a wildcard gets no retained messages of topics that begin with `$` `[MQTT-4.7.2-1]` `[MQTT3-4.7.2-1]`.
async fn a_wildcard_is_not_given_dollar_topics(stage: Stage) -> Result<()> {
    let marker = unique("marker");
    let mut client = stage.connect(&stage.kept("reader")).await?;
    stage.step([&mut client]).await?;
    for filter in ["#", "+/broker/#", "+/+"] {
        client.subscribe(1, &[(filter, 0), (&marker, 1)]).await?;
        client.publish(&marker, "end", 1, 9).await?;
        loop {
            // Messages of other cases match the filter too.
            let publish = client.take().await?;
            ensure!(!publish.topic.starts_with('$'), "`{filter}` was given {publish}");
            if publish.topic == marker {
                break;
            }
        }
        client.unsubscribe(3, &[filter]).await?;
    }
    Ok(())
}

/// Many retained messages respect the client's Receive Maximum, and all arrive `[MQTT-3.3.4-9]` `[MQTT-4.9.0-2]`.
async fn many_come_under_flow_control(stage: Stage) -> Result<()> {
    const MANY: usize = 300;
    let root = unique("many");
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    for number in 0..=MANY as u16 {
        let topic = format!("{root}/{number}");
        let id = Some(number + 1);
        publisher.send(&frame::publish_with(stage.version(), &topic, "x", 1, id, false, true, &[])).await?;
    }
    for number in 0..=MANY as u16 {
        publisher.receive_ack(AckKind::PubAck, number + 1).await?;
    }
    let connect = Connect { receive_maximum: Some(3), ..stage.kept("reader") };
    let mut client = stage.connect(&connect).await?;
    client.send(&frame::subscribe(stage.version(), 1, &[(&format!("{root}/#"), 1)])).await?;
    client.receive_suback(1).await?;
    stage.step([&mut client]).await?;
    let mut topics = BTreeMap::new();
    while topics.len() <= MANY {
        let publish = client.take().await?;
        ensure!(publish.retain, "{publish} came with RETAIN 0");
        let before = topics.insert(publish.topic.clone(), publish.dup);
        // A message that was sent before the node died comes again, with DUP.
        ensure!(before.is_none() || publish.dup, "{publish} came twice");
    }
    client.silence().await
}

/// If two publishers overwrite one topic at the same time, every node keeps the same message.
async fn two_publishers_leave_one_value(stage: Stage) -> Result<()> {
    let topic = unique("race");
    let mut one = stage.connect(&stage.kept("one")).await?;
    let mut two = stage.connect(&stage.kept("two")).await?;
    stage.step([&mut one, &mut two]).await?;
    for round in 0..5 {
        let (of_one, of_two) = (format!("one {round}"), format!("two {round}"));
        let both = (retain(&mut one, &topic, &of_one, 1, &[]), retain(&mut two, &topic, &of_two, 2, &[]));
        tokio::try_join!(both.0, both.1)?;
        let first = payloads(&given(&stage, &topic, 1).await?);
        for _ in 0..2 {
            let other = payloads(&given(&stage, &topic, 1).await?);
            ensure!(other == first && first.len() == 1, "{first:?} and then {other:?}");
        }
    }
    Ok(())
}

/// With Retain As Published, live and queued messages keep their RETAIN flag; without the option the flag is 0. Retained messages sent to a
/// new subscription always have RETAIN 1 `[MQTT-3.3.1-12]` `[MQTT-3.3.1-13]`.
async fn retain_as_published(stage: Stage) -> Result<()> {
    let mut subscribers = Vec::new();
    for option in [0, RETAIN_AS_PUBLISHED] {
        let topic = unique("as-published");
        let connect = stage.kept("s");
        let mut client = stage.connect(&connect).await?;
        client.subscribe(1, &[(&topic, 2 | option)]).await?;
        subscribers.push((client, connect, topic, option > 0));
    }
    stage.step([]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for (mut client, connect, topic, as_published) in subscribers {
        stage.step([&mut client]).await?;
        retain(&mut publisher, &topic, "with", 1, &[]).await?;
        publisher.publish(&topic, "without", 1, 1).await?;
        for with in [true, false] {
            let publish = client.take().await?;
            ensure!(publish.retain == (with && as_published), "as published {as_published}: {publish}");
        }
        // Retain As Published also applies to messages that are queued while the client is offline.
        client.send(&frame::disconnect()).await?;
        client.closed().await?;
        retain(&mut publisher, &topic, "queued", 2, &[]).await?;
        let mut client = stage.connect(&connect).await?;
        let publish = client.take().await?;
        ensure!(publish.payload == b"queued" && publish.retain == as_published, "queued: {publish}");
        client.unsubscribe(4, &[&topic]).await?;
        let again = given_to(&mut client, &topic, 1).await?;
        ensure!(payloads(&again) == ["queued"], "given to a new subscription: {again:?}");
    }
    Ok(())
}

/// With Retain Handling 0 retained messages are always sent, with 1 only for a new subscription, with 2 never. After UNSUBSCRIBE a
/// subscription is new, after a resume it is not `[MQTT-3.3.1-9]` `[MQTT-3.3.1-10]` `[MQTT-3.3.1-11]`.
async fn retain_handling(stage: Stage) -> Result<()> {
    let topic = unique("handled");
    let mut client = stage.connect(&stage.kept("reader")).await?;
    retain(&mut client, &topic, "kept", 1, &[]).await?;
    for (handling, qos, expected) in [(2, 1, 0), (1, 1, 0), (0, 1, 1), (1, 2, 0), (0, 2, 1)] {
        let given = given_to(&mut client, &topic, handling << 4 | qos).await?;
        ensure!(given.len() == expected, "Retain Handling {handling} at QoS {qos}: {given:?}");
    }
    stage.step([&mut client]).await?;
    ensure!(given_to(&mut client, &topic, 0x10 | 1).await?.is_empty(), "1 after a resume");
    client.unsubscribe(3, &[&topic]).await?;
    ensure!(given_to(&mut client, &topic, 0x10 | 1).await?.len() == 1, "1 after UNSUBSCRIBE");
    client.unsubscribe(3, &[&topic]).await?;
    ensure!(given_to(&mut client, &topic, 0x20 | 1).await?.is_empty(), "2 after UNSUBSCRIBE");
    Ok(())
}

/// Retain Handling 3 is invalid and closes the connection `[MQTT-3.8.3-5]`.
async fn retain_handling_3_is_malformed(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("s")).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::subscribe(Version::V5, 1, &[("t", 0x30 | 1)])).await?;
    let told = client.closed().await?;
    ensure!(matches!(told, Some(0x81 | 0x82)) || !stage.is_ours(), "closed with {told:02x?}");
    Ok(())
}

/// A shared subscription gets no retained messages (4.8.2).
async fn shared_subscriptions_get_no_retained_messages(stage: Stage) -> Result<()> {
    let topic = unique("not-shared");
    let mut client = stage.connect(&stage.kept("s")).await?;
    retain(&mut client, &topic, "kept", 1, &[]).await?;
    stage.step([&mut client]).await?;
    let given = given_to(&mut client, &format!("$share/{}/{topic}", unique("g")), 1).await?;
    ensure!(given.is_empty(), "{given:?}");
    Ok(())
}

/// A retained message has the identifier of the subscription that gets it `[MQTT-3.3.4-3]`.
async fn it_comes_with_the_subscription_identifier(stage: Stage) -> Result<()> {
    let topic = unique("identified");
    let mut client = stage.connect(&stage.kept("s")).await?;
    retain(&mut client, &topic, "kept", 1, &[]).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::subscribe_with(Version::V5, 1, &[(&topic, 1)], &[0x0b, 77])).await?;
    client.receive_suback(1).await?;
    let publish = client.take().await?;
    let identifier = publish.properties.iter().find(|property| property.id == 0x0b).map(|p| &p.value);
    ensure!(publish.retain && identifier == Some(&PropertyValue::Number(77)), "{publish}: {identifier:?}");
    Ok(())
}

/// A retained message keeps its properties, with User Properties in order `[MQTT-3.3.2-4]` `[MQTT-3.3.2-15]` `[MQTT-3.3.2-16]`
/// `[MQTT-3.3.2-17]` `[MQTT-3.3.2-18]` `[MQTT-3.3.2-20]`.
async fn it_keeps_every_property(stage: Stage) -> Result<()> {
    let topic = unique("properties");
    let mut publisher = stage.connect(&stage.kept("p")).await?;
    retain(&mut publisher, &topic, "kept", 1, &every_property()).await?;
    stage.step([&mut publisher]).await?;
    let (stage, topic) = (&stage, &topic);
    let given = eventually("it is given", quartet_tests::DEADLINE, || async move {
        given(stage, topic, 1).await.map(|given| given.into_values().next())
    })
    .await?;
    judge(&given)
}

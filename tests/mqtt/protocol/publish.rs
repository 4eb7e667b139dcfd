//! PUBLISH: the answer for each QoS, forbidden contents, and unaltered topic names.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Version, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: each_qos_has_its_answer, a_malformed_publish_is_not_delivered, a_topic_name_is_no_filter,
        overlapping_filters_bring_the_highest_qos, the_smaller_qos_is_delivered, topic_names_are_compared_byte_by_byte,
        clients_may_not_publish_to_dollar_topics, payloads_of_many_sizes_arrive_whole;
];

/// QoS 0 is not answered, QoS 1 gets PUBACK, QoS 2 gets PUBREC and PUBCOMP, with or without subscribers, and with the identifier of the
/// PUBLISH. Subscribers get QoS 0 messages without identifier and DUP, and others with DUP 0 `[MQTT-3.3.4-1]` `[MQTT3-3.3.4-1]`
/// `[MQTT-2.2.1-5]` `[MQTT3-2.3.1-6]` `[MQTT-2.2.1-2]` `[MQTT3-2.3.1-5]` `[MQTT-4.3.1-1]` `[MQTT3-4.3.1-1]` `[MQTT-4.3.2-2]`
/// `[MQTT-4.3.3-2]`.
async fn each_qos_has_its_answer(stage: Stage) -> Result<()> {
    let version = stage.version();
    // The topic that must have no subscriber begins with `$`, because concurrent cases subscribe to `#`.
    let (heard, unheard) = (unique("heard"), unique(if stage.is_ours() { "$unheard" } else { "unheard" }));
    let mut subscriber = stage.connect_safely(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&heard, 2)]).await?;
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    stage.step([&mut publisher]).await?;
    for (topic, nobody) in [(&heard, 0x00), (&unheard, 0x10)] {
        publisher.send(&frame::publish(version, topic, "0", 0, None, false)).await?;
        publisher.silence().await.context("QoS 0")?;
        let mut answers = Vec::new();
        publisher.send(&frame::publish(version, topic, "1", 1, Some(21), false)).await?;
        answers.push(publisher.receive().await?);
        publisher.send(&frame::publish(version, topic, "2", 2, Some(0xfffe), false)).await?;
        answers.push(publisher.receive().await?);
        publisher.send(&frame::pubrel(0xfffe)).await?;
        answers.push(publisher.receive().await?);
        let asked = [(AckKind::PubAck, 21), (AckKind::PubRec, 0xfffe), (AckKind::PubComp, 0xfffe)];
        for (answer, (kind, id)) in answers.iter().zip(asked) {
            // A broker may or may not report that there are no subscribers.
            let code = if version.is_v5() && kind != AckKind::PubComp { nobody } else { 0 };
            let right = |code| answer.is_ack(kind, id, code);
            ensure!(
                right(code) || !stage.is_ours() && right(0),
                "{answer} in place of {kind} {id} {code:#x}"
            );
        }
    }
    for qos in [1, 2] {
        // The QoS 0 message may be missing, if the publisher's node did not know the subscription yet.
        let mut publish = subscriber.take().await?;
        if publish.qos == 0 {
            ensure!(publish.payload == b"0" && publish.id.is_none(), "{publish}");
            publish = subscriber.take().await?;
        }
        ensure!((publish.qos, publish.dup) == (qos, false), "{publish} in place of QoS {qos}");
        ensure!(publish.payload == qos.to_string().as_bytes(), "{publish} in place of {qos}");
    }
    Ok(())
}

/// QoS 3, DUP at QoS 0, identifier 0 and an empty topic name end the connection, and the message is not delivered `[MQTT-3.3.1-4]`
/// `[MQTT3-3.3.1-4]` `[MQTT-3.3.1-2]` `[MQTT3-3.3.1-2]` `[MQTT-2.2.1-3]` `[MQTT3-2.3.1-1]` `[MQTT-4.7.3-1]` `[MQTT3-4.7.3-1]`.
async fn a_malformed_publish_is_not_delivered(stage: Stage) -> Result<()> {
    let version = stage.version();
    let topic = unique("malformed");
    let mut watcher = stage.connect_safely(&stage.kept("watcher")).await?;
    watcher.subscribe(1, &[(&topic, 2)]).await?;
    let body = |topic: &str, id: Option<u16>| {
        let id = id.map(u16::to_be_bytes);
        let id: &[u8] = id.as_ref().map_or(&[], |id| id);
        let properties: &[u8] = if version.is_v5() { &[0] } else { &[] };
        [&frame::field(topic)[..], id, properties, b"bad"].concat()
    };
    let mut bad: Vec<Vec<u8>> = Vec::new();
    for first in [0x36, 0x37, 0x3e, 0x3f] {
        bad.push(frame::packet(first, &body(&topic, Some(1))));
    }
    // DUP at QoS 0 is malformed, except in MQTT 3.1, which ignores the flag.
    for first in [0x38, 0x39].into_iter().filter(|_| version != Version::V31) {
        bad.push(frame::packet(first, &body(&topic, None)));
    }
    for first in [0x32, 0x3a, 0x34, 0x3c] {
        bad.push(frame::packet(first, &body(&topic, Some(0))));
    }
    for (first, id) in [(0x30, None), (0x32, Some(1)), (0x34, Some(1))] {
        bad.push(frame::packet(first, &body("", id)));
    }
    for bytes in bad {
        let mut client = stage.connect(&stage.kept("bad")).await?;
        stage.step([&mut client]).await?;
        client.send(&bytes).await?;
        stage.closes(&mut client, &[0x81, 0x82]).await.with_context(|| format!("after {bytes:02x?}"))?;
    }
    watcher.publish(&topic, "marker", 2, 1).await?;
    let publish = watcher.take().await?;
    ensure!(publish.payload == b"marker", "{publish} was passed on");
    Ok(())
}

/// A wildcard in a topic name ends the connection, and the message is neither delivered nor retained `[MQTT-3.3.2-2]` `[MQTT3-3.3.2-2]`
/// `[MQTT-4.7.0-1]` `[MQTT3-4.7.1-1]`.
async fn a_topic_name_is_no_filter(stage: Stage) -> Result<()> {
    let version = stage.version();
    let base = unique("wildcard");
    let filter = format!("{base}/#");
    let mut watcher = stage.connect_safely(&stage.kept("watcher")).await?;
    watcher.subscribe(1, &[(&filter, 2)]).await?;
    for (end, qos, retain) in
        [("+", 0, true), ("#", 1, true), ("a/+/b", 2, true), ("a+", 2, false), ("b#", 1, false)]
    {
        let mut client = stage.connect(&stage.kept("bad")).await?;
        stage.step([&mut client]).await?;
        let topic = format!("{base}/{end}");
        let id = (qos > 0).then_some(1);
        client.send(&frame::publish_with(version, &topic, "bad", qos, id, false, retain, &[])).await?;
        stage.closes(&mut client, &[0x81, 0x82, 0x90]).await.with_context(|| format!("after `{topic}`"))?;
    }
    let mut late = stage.connect_safely(&stage.kept("late")).await?;
    late.subscribe(1, &[(&filter, 2)]).await?;
    watcher.publish(&format!("{base}/marker"), "marker", 2, 1).await?;
    for client in [&mut watcher, &mut late] {
        let publish = client.take().await?;
        ensure!(publish.payload == b"marker", "{publish} in place of the marker");
    }
    Ok(())
}

/// A client with overlapping filters gets a message at the highest QoS that they grant, in whatever order it subscribed `[MQTT-3.3.4-2]`
/// `[MQTT3-3.3.5-1]`. This broker sends a single copy.
async fn overlapping_filters_bring_the_highest_qos(stage: Stage) -> Result<()> {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let base = unique("overlap");
        let topic = format!("{base}/a");
        let (some, all) = (format!("{base}/+"), format!("{base}/#"));
        let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
        let filters = [(topic.as_str(), order[0]), (&some, order[1]), (&all, order[2])];
        ensure!(subscriber.subscribe(1, &filters).await? == order, "granted otherwise");
        stage.step([&mut subscriber]).await?;
        let mut publisher = stage.connect_safely(&stage.clean("publisher")).await?;
        publisher.publish(&topic, "message", 2, 1).await?;
        publisher.publish(&topic, "marker", 2, 2).await?;
        let mut copies = Vec::new();
        loop {
            let publish = subscriber.take().await?;
            if publish.payload == b"marker" {
                break;
            }
            copies.push(publish.qos);
        }
        ensure!(copies.iter().max() == Some(&2), "{order:?}: copies at {copies:?}");
        ensure!(copies.len() == 1 || !stage.is_ours(), "{order:?}: copies at {copies:?}");
    }
    Ok(())
}

/// A message is delivered at the lower of its published and the granted QoS, with its original topic name `[MQTT-3.8.4-8]`
/// `[MQTT3-3.8.4-6]` `[MQTT-3.3.2-3]` `[MQTT3-3.3.2-3]`.
async fn the_smaller_qos_is_delivered(stage: Stage) -> Result<()> {
    let topic = unique("smaller");
    for granted in [0, 1, 2] {
        let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
        subscriber.subscribe(1, &[(&topic, granted)]).await?;
        stage.step([&mut subscriber]).await?;
        // The subscriber publishes to itself, so that the node that routes the QoS 0 message already knows the subscription.
        for published in [0, 1, 2] {
            subscriber.publish(&topic, published.to_string(), published, 1).await?;
        }
        // Order is only guaranteed within one QoS.
        let mut came = Vec::new();
        for _ in 0..3 {
            let publish = subscriber.take().await?;
            ensure!(publish.topic == topic, "{publish} with another topic");
            came.push((String::from_utf8(publish.payload)?, publish.qos));
        }
        came.sort();
        let expected = [0, 1, 2].map(|published: u8| (published.to_string(), published.min(granted)));
        ensure!(came == expected, "granted {granted}: {came:?}");
    }
    Ok(())
}

/// Topic names that differ in case, in Unicode composition, in an empty level or in a space are different: nothing is normalised
/// `[MQTT-4.7.3-4]` `[MQTT3-4.7.3-4]`.
async fn topic_names_are_compared_byte_by_byte(stage: Stage) -> Result<()> {
    let version = stage.version();
    let base = unique("bytes");
    let ends = ["a", "A", "a/", "a//", "/a", "a/b", "a//b", " a", "\u{e9}", "e\u{301}", "\u{feff}a"];
    let marker = format!("{base}/marker");
    let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&marker, 1)]).await?;
    stage.step([&mut subscriber]).await?;
    let mut publisher = stage.connect_safely(&stage.kept("publisher")).await?;
    for wanted in ends {
        let filter = format!("{base}/{wanted}");
        subscriber.subscribe(2, &[(&filter, 1)]).await?;
        for (end, id) in ends.iter().zip(1..) {
            let topic = format!("{base}/{end}");
            publisher.send(&frame::publish(version, topic, [], 1, Some(id), false)).await?;
        }
        publisher.publish(&marker, "marker", 1, 99).await?;
        for topic in [&filter, &marker] {
            let publish = subscriber.take().await?;
            ensure!(publish.topic == *topic, "{publish} in place of `{topic}`");
        }
        subscriber.unsubscribe(3, &[&filter]).await?;
    }
    Ok(())
}

/// A client's message to a reserved topic under `$` is refused and not delivered to filters that begin with a wildcard. Before 5.0 a
/// message cannot be refused, so the connection ends `[MQTT-4.7.2-1]` `[MQTT3-4.7.2-1]` `[MQTT3-3.3.5-2]`.
async fn clients_may_not_publish_to_dollar_topics(stage: Stage) -> Result<()> {
    let version = stage.version();
    let name = unique("dollar");
    let filter = format!("+/{name}/#");
    let mut watcher = stage.connect_safely(&stage.kept("watcher")).await?;
    watcher.subscribe(1, &[(&filter, 2)]).await?;
    for root in ["$events", "$SYS", "$share", "$CONTROL"] {
        let topic = format!("{root}/{name}/x");
        let mut client = stage.connect(&stage.kept("client")).await?;
        stage.step([&mut client]).await?;
        client.send(&frame::publish(version, &topic, "bad", 0, None, false)).await?;
        if stage.is_ours() {
            client.ping().await.context("after QoS 0")?;
        }
        for (qos, kind) in [(1, AckKind::PubAck), (2, AckKind::PubRec)] {
            client.send_regardless(&frame::publish(version, &topic, "bad", qos, Some(1), false)).await;
            if version.is_v5() && stage.is_ours() {
                let code = client.receive_ack(kind, 1).await?;
                ensure!(code == 0x90, "`{topic}`: {kind} with {code:#x}");
            } else if stage.is_ours() {
                stage.closes(&mut client, &[]).await?;
                client = stage.connect(&stage.kept("client")).await?;
            }
        }
    }
    watcher.publish(&format!("plain/{name}/x"), "marker", 2, 1).await?;
    let publish = watcher.take().await?;
    ensure!(publish.payload == b"marker", "{publish} in place of the marker");
    Ok(())
}

/// Payloads of no bytes, one byte, and sizes around each length of the Remaining Length field arrive unaltered.
async fn payloads_of_many_sizes_arrive_whole(stage: Stage) -> Result<()> {
    let topic = unique("sizes");
    let mut subscriber = stage.connect_safely(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    stage.step([&mut publisher]).await?;
    for (round, size) in [0, 1, 100, 127, 128, 16_300, 16_384, 65_536, 300_000].into_iter().enumerate() {
        let payload: Vec<u8> = (0..size).map(|place| (place % 251) as u8).collect();
        publisher.publish(&topic, &payload, 1 + (round % 2) as u8, 1).await?;
        let publish = subscriber.take().await.with_context(|| format!("{size} bytes"))?;
        ensure!(publish.payload == payload, "{size} bytes came as {} others", publish.payload.len());
    }
    Ok(())
}

//! SUBSCRIBE and SUBACK: reason codes, replaced and overlapping subscriptions, and the options of 5.0.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{Client, PropertyValue, Publish, frame, unique};
use tokio::time::timeout;

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: each_filter_has_its_code_in_order, the_same_filter_twice_in_one_packet, the_lower_qos_counts,
        overlapping_filters_deliver_once_at_the_highest, replaced_under_load_nothing_is_lost_or_doubled,
        a_subscription_is_valid_on_every_node_at_once, many_filters_in_one_session;
    V5: no_local_holds_after_a_resume, identifiers_come_with_every_copy,
        each_identifier_of_overlapping_filters_has_a_copy;
];

const SUBSCRIPTION_IDENTIFIER: u8 = 0x0b;
const NO_LOCAL: u8 = 0x04;

/// SUBACK has the request's identifier and one code for each filter, in order `[MQTT-3.8.4-1]` `[MQTT-3.8.4-2]` `[MQTT-3.8.4-5]`
/// `[MQTT-3.8.4-6]` `[MQTT-3.8.4-7]` `[MQTT-3.9.3-1]` `[MQTT-2.2.1-6]` `[MQTT3-3.8.4-1]` `[MQTT3-3.8.4-2]` `[MQTT3-3.8.4-4]`
/// `[MQTT3-3.8.4-5]` `[MQTT3-3.9.3-1]` `[MQTT3-2.3.1-7]`.
async fn each_filter_has_its_code_in_order(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("many")).await?;
    stage.step([&mut client]).await?;
    for (id, count) in [(7, 1_u16), (0xfffe, 8), (1, 500)] {
        let root = unique("codes");
        let filters: Vec<(String, u8)> = (0..count).map(|n| (format!("{root}/{n}"), (n % 3) as u8)).collect();
        let filters: Vec<(&str, u8)> = filters.iter().map(|(filter, qos)| (filter.as_str(), *qos)).collect();
        let codes = client.subscribe(id, &filters).await?;
        let asked: Vec<u8> = filters.iter().map(|(_, qos)| *qos).collect();
        ensure!(codes == asked, "{count} filters got {codes:?}");
    }
    Ok(())
}

/// The same filter twice in one packet gets two codes, and the second replaces the first `[MQTT-3.8.4-3]` `[MQTT-3.8.4-5]`
/// `[MQTT3-3.8.4-3]` `[MQTT3-3.8.4-4]`.
async fn the_same_filter_twice_in_one_packet(stage: Stage) -> Result<()> {
    let topic = unique("twice");
    let mut client = stage.connect(&stage.kept("twice")).await?;
    let codes = client.subscribe(8, &[(&topic, 2), (&topic, 0)]).await?;
    ensure!(codes == [2, 0], "{codes:?}");
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publisher.publish(&topic, "once", 2, 1).await?;
    let publish = client.receive_publish().await?;
    ensure!(publish.qos == 0, "the last subscription asked for QoS 0: {publish}");
    client.silence().await
}

/// A message is delivered at the lower of the published and the granted QoS, and the requested QoS is granted `[MQTT-3.8.4-8]`
/// `[MQTT3-3.8.4-6]`.
async fn the_lower_qos_counts(stage: Stage) -> Result<()> {
    let mut subscribers = Vec::new();
    for granted in 0..=2_u8 {
        let topic = unique("lower");
        let mut client = stage.connect(&stage.kept("s")).await?;
        ensure!(client.subscribe(1, &[(&topic, granted)]).await? == [granted], "not granted as asked");
        subscribers.push((client, topic, granted));
    }
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    for (client, topic, granted) in &mut subscribers {
        stage.step([client]).await?;
        for published in [2, 1, 0] {
            publisher.publish(topic, "x", published, 1).await?;
            let publish = client.receive_publish().await?;
            ensure!(publish.qos == published.min(*granted), "{published} to {granted} came as {publish}");
        }
    }
    Ok(())
}

/// Overlapping filters of one client deliver one copy, at the highest granted QoS, in whatever order they were made `[MQTT-3.3.4-2]`
/// `[MQTT3-3.3.5-1]`.
async fn overlapping_filters_deliver_once_at_the_highest(stage: Stage) -> Result<()> {
    let mut clients = Vec::new();
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
        let root = unique("overlap");
        let mut client = stage.connect(&stage.kept("s")).await?;
        let filters = [format!("{root}/x"), format!("{root}/+"), format!("{root}/#")];
        for (id, (filter, qos)) in (1..).zip(filters.iter().zip(order)) {
            client.subscribe(id, &[(filter, qos)]).await?;
        }
        client.subscribe(9, &[(&format!("{root}-marker"), 1)]).await?;
        clients.push((client, root, order));
    }
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    for (client, root, order) in &mut clients {
        stage.step([client]).await?;
        publisher.publish(&format!("{root}/x"), "x", 2, 1).await?;
        publisher.publish(&format!("{root}-marker"), "marker", 1, 2).await?;
        let mut levels = Vec::new();
        loop {
            let publish = client.receive_publish().await?;
            if publish.payload == b"marker" {
                break;
            }
            levels.push(publish.qos);
        }
        // Some brokers send one copy for each filter; the standard allows both.
        let all = !stage.is_ours() && levels.len() == 3 && levels.contains(&2);
        ensure!(levels == [2] || all, "order {order:?}: copies at {levels:?}");
    }
    Ok(())
}

/// If a subscription is replaced while messages are published, none is lost or duplicated `[MQTT-3.8.4-3]` `[MQTT-3.8.4-4]`
/// `[MQTT3-3.8.4-3]`.
async fn replaced_under_load_nothing_is_lost_or_doubled(stage: Stage) -> Result<()> {
    const MESSAGES: u16 = 120;
    let topic = unique("replaced");
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    let load = async {
        for id in 1..=MESSAGES {
            publisher.publish(&topic, id.to_string(), 2, id).await?;
        }
        anyhow::Ok(())
    };
    let replacing = async {
        let mut came = Vec::new();
        let mut replaced = 0;
        while came.len() < usize::from(MESSAGES) {
            if came.len() % 10 == 5 {
                replaced += 1;
                let qos = if came.len() % 20 == 5 { 1 } else { 2 };
                client.send(&frame::subscribe(client.version(), 7, &[(&topic, qos)])).await?;
            }
            let publish = client.take().await?;
            came.push(String::from_utf8(publish.payload)?);
        }
        for _ in 0..replaced {
            client.receive_suback(7).await?;
        }
        client.silence().await?;
        anyhow::Ok(came)
    };
    let ((), came) = tokio::try_join!(load, replacing)?;
    let sent: Vec<String> = (1..=MESSAGES).map(|id| id.to_string()).collect();
    ensure!(came == sent, "came {came:?}");
    Ok(())
}

/// After SUBACK the subscription is valid on every node: messages that another node accepts later arrive `[MQTT-4.5.0-1]`
/// `[MQTT3-4.5.0-1]`.
async fn a_subscription_is_valid_on_every_node_at_once(stage: Stage) -> Result<()> {
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    let mut client = stage.connect(&stage.kept("s")).await?;
    stage.step([&mut client]).await?;
    for round in 1..=60_u16 {
        let topic = unique("at-once");
        client.subscribe(round, &[(&topic, 1)]).await?;
        publisher.publish(&topic, round.to_string(), 1, round).await?;
        let publish = client.receive_publish().await?;
        ensure!(publish.topic == topic, "{publish} in place of round {round}");
        client.send(&frame::puback(publish.id.context("QoS 1 without an identifier")?)).await?;
    }
    Ok(())
}

/// Thousands of filters in one session work, also after a resume, and in reasonable time.
async fn many_filters_in_one_session(stage: Stage) -> Result<()> {
    const FILTERS: u32 = 5_000;
    let root = unique("thousands");
    let mut client = stage.connect(&stage.kept("s")).await?;
    let subscribing = async {
        for (id, first) in (1_u16..).zip((0..FILTERS).step_by(500)) {
            let filters: Vec<String> = (first..first + 500).map(|n| format!("{root}/{n}/+")).collect();
            let filters: Vec<(&str, u8)> = filters.iter().map(|filter| (filter.as_str(), 1)).collect();
            ensure!(client.subscribe(id, &filters).await? == [1; 500], "not all granted");
        }
        Ok(())
    };
    timeout(Duration::from_secs(60), subscribing)
        .await
        .context("5,000 filters took more than a minute")??;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for n in [0, FILTERS / 2, FILTERS - 1] {
        publisher.publish(&format!("{root}/{n}/x"), "x", 1, 1).await?;
        let publish = client.take().await?;
        ensure!(publish.topic == format!("{root}/{n}/x"), "{publish}");
    }
    Ok(())
}

/// With No Local a client does not get its own messages, also after a resume, but gets those of others `[MQTT-3.8.3-3]`.
async fn no_local_holds_after_a_resume(stage: Stage) -> Result<()> {
    let (local, marker) = (unique("local"), unique("marker"));
    let connect = stage.kept("s");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&local, 1 | NO_LOCAL), (&marker, 1)]).await?;
    client.publish(&local, "own", 2, 10).await?;
    stage.step([&mut client]).await?;
    client.publish(&local, "own", 1, 10).await?;
    client.publish(&local, "own", 0, 0).await?;
    client.reset()?;
    let mut client = stage.connect(&connect).await?;
    client.publish(&local, "own", 1, 10).await?;
    let mut other = stage.connect(&stage.clean("p")).await?;
    other.publish(&local, "other's", 1, 1).await?;
    client.publish(&marker, "marker", 1, 11).await?;
    for expected in ["other's", "marker"] {
        let publish = client.take().await?;
        ensure!(publish.payload == expected.as_bytes(), "{publish} in place of {expected}");
    }
    Ok(())
}

fn identifiers(publish: &Publish) -> Vec<PropertyValue> {
    let all = publish.properties.iter().filter(|property| property.id == SUBSCRIPTION_IDENTIFIER);
    let mut all: Vec<PropertyValue> = all.map(|property| property.value.clone()).collect();
    all.sort_by_key(|value| format!("{value:?}"));
    all
}

/// Subscribes to one filter, with this Subscription Identifier or none.
async fn subscribe_as(client: &mut Client, id: u16, filter: &str, identifier: Option<usize>) -> Result<()> {
    let property = identifier.map(|number| [vec![SUBSCRIPTION_IDENTIFIER], frame::variable(number)].concat());
    let property = property.unwrap_or_default();
    client.send(&frame::subscribe_with(client.version(), id, &[(filter, 1)], &property)).await?;
    ensure!(client.receive_suback(id).await? == [1], "`{filter}` with {identifier:?} was not granted");
    Ok(())
}

/// Delivered messages carry the Subscription Identifier (tested with its smallest and largest value), also after a reconnect. Subscribing
/// again without an identifier removes it `[MQTT-3.3.4-3]` `[MQTT-3.8.4-3]`.
async fn identifiers_come_with_every_copy(stage: Stage) -> Result<()> {
    let connect = stage.kept("s");
    let mut client = stage.connect(&connect).await?;
    let (one, largest) = (unique("one"), unique("largest"));
    subscribe_as(&mut client, 1, &one, Some(1)).await?;
    subscribe_as(&mut client, 2, &largest, Some(268_435_455)).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for (topic, number) in [(&one, 1), (&largest, 268_435_455)] {
        publisher.publish(topic, "x", 1, 1).await?;
        let got = identifiers(&client.take().await?);
        ensure!(got == [PropertyValue::Number(number)], "{got:?} in place of {number}");
    }
    subscribe_as(&mut client, 3, &one, None).await?;
    client.reset()?;
    let mut client = stage.connect(&connect).await?;
    publisher.publish(&one, "x", 1, 1).await?;
    let got = identifiers(&client.take().await?);
    ensure!(got.is_empty(), "{got:?} of a subscription without an identifier");
    Ok(())
}

/// With overlapping filters there is a copy for each identifier, and one for all filters without identifier. No client gets the identifier
/// of another `[MQTT-3.3.4-3]` `[MQTT-3.3.4-4]`.
async fn each_identifier_of_overlapping_filters_has_a_copy(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    let root = unique("together");
    let mut client = stage.connect(&stage.kept("s")).await?;
    let mut other = stage.connect_safely(&stage.kept("other")).await?;
    subscribe_as(&mut client, 1, &format!("{root}/x"), Some(5)).await?;
    subscribe_as(&mut client, 2, &format!("{root}/+"), Some(6)).await?;
    subscribe_as(&mut client, 3, &format!("{root}/#"), None).await?;
    subscribe_as(&mut client, 4, &format!("+/{}", "x"), Some(7)).await?;
    subscribe_as(&mut other, 1, &format!("{root}/x"), Some(9)).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publisher.publish(&format!("{root}/x"), "x", 1, 1).await?;
    let mut copies = Vec::new();
    while copies.len() < 4 {
        let publish = client.take().await?;
        // Messages of other cases match `+/x` too.
        if publish.topic == format!("{root}/x") {
            copies.push(identifiers(&publish));
        }
    }
    let each = [5, 6, 7].map(|number| vec![PropertyValue::Number(number)]);
    ensure!(copies[0].is_empty() && copies[1..] == each, "{copies:?}");
    client.unsubscribe(5, &["+/x"]).await?;
    let got = identifiers(&other.take().await?);
    ensure!(got == [PropertyValue::Number(9)], "the other client got {got:?}");
    Ok(())
}

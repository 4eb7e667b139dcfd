//! Feature tests with the rumqttc client: subscriptions, subscription options and retained messages.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use quartet_tests::{SOON, eventually, unique};
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{
    Filter, PublishProperties, RetainForwardRule, SubscribeProperties, SubscribeReasonCode, UnsubAckReason,
};

use super::client::{Client, Heard};
use super::{Feature, feature};

pub(super) fn all(port: u16) -> Vec<Feature> {
    vec![
        feature("several filters in one SUBSCRIBE", several(port)),
        feature("reason codes of UNSUBACK", unsubscribe(port)),
        feature("subscription identifiers", identifiers(port)),
        feature("no local", no_local(port)),
        feature("shared subscription", shared(port)),
        feature("retained message", retained(port)),
        feature("$SYS", system(port)),
        feature("retain handling", handling(port)),
        feature("retain as published", as_published(port)),
    ]
}

async fn several(port: u16) -> Result<()> {
    let topic = unique("several");
    let client = Client::new(port).await?;
    let filters = [(format!("{topic}/+/a"), QoS::AtMostOnce), (format!("{topic}/#"), QoS::ExactlyOnce)];
    let more = [("$share//bad".to_owned(), QoS::AtLeastOnce), (format!("{topic}/b/a"), QoS::AtLeastOnce)];
    let filters = filters.into_iter().chain(more).map(|(filter, qos)| Filter::new(filter, qos)).collect();
    let granted = client.subscribe_to(filters, None).await?;
    let expected = [
        SubscribeReasonCode::Success(QoS::AtMostOnce),
        SubscribeReasonCode::Success(QoS::ExactlyOnce),
        SubscribeReasonCode::TopicFilterInvalid,
        SubscribeReasonCode::Success(QoS::AtLeastOnce),
    ];
    ensure!(granted == expected, "{granted:?}");
    Ok(())
}

async fn unsubscribe(port: u16) -> Result<()> {
    let topic = unique("unsubscribe");
    let client = Client::new(port).await?;
    for number in 1..=2 {
        client.subscribe(&format!("{topic}/{number}")).await?;
    }
    let first = client.unsubscribe(&format!("{topic}/1")).await?;
    let none = client.unsubscribe(&format!("{topic}/none")).await?;
    ensure!(
        [&first, &none] == [&UnsubAckReason::Success, &UnsubAckReason::NoSubscriptionExisted],
        "{first:?} {none:?}"
    );
    client.publish(&format!("{topic}/1"), "no").await?;
    client.only(&format!("{topic}/2"), &[]).await
}

async fn identifiers(port: u16) -> Result<()> {
    let topic = unique("identifier");
    let client = Client::new(port).await?;
    for (suffix, id) in [("#", 1), ("a", 268_435_455)] {
        let properties = SubscribeProperties { id: Some(id), user_properties: Vec::new() };
        let filter = Filter::new(format!("{topic}/{suffix}"), QoS::ExactlyOnce);
        client.subscribe_to(vec![filter], Some(properties)).await?;
    }
    for (suffix, payload) in [("b", "1"), ("a", "2"), ("c", "3")] {
        client.publish(&format!("{topic}/{suffix}"), payload).await?;
    }
    client.until("all came", |heard| heard.payloads().last().is_some_and(|last| last == "3")).await?;
    let heard = client.heard();
    let mut came: Vec<(&[u8], usize)> = Vec::new();
    for publish in &heard.publishes {
        let of = publish.properties.iter().flat_map(|properties| &properties.subscription_identifiers);
        came.extend(of.map(|id| (publish.payload.as_ref(), *id)));
    }
    came.sort_unstable();
    let expected: [(&[u8], usize); 4] = [(b"1", 1), (b"2", 1), (b"2", 268_435_455), (b"3", 1)];
    ensure!(came == expected, "{came:?}");
    Ok(())
}

async fn no_local(port: u16) -> Result<()> {
    let topic = unique("local");
    let client = Client::new(port).await?;
    let mut filter = Filter::new(&topic, QoS::ExactlyOnce);
    filter.nolocal = true;
    client.subscribe_to(vec![filter], None).await?;
    client.publish(&topic, "own").await?;
    client.only(&topic, &[]).await
}

async fn shared(port: u16) -> Result<()> {
    let topic = unique("shared");
    let members = [Client::new(port).await?, Client::new(port).await?];
    for member in &members {
        member.subscribe(&format!("$share/group/{topic}")).await?;
    }
    let publisher = Client::new(port).await?;
    let mut numbers: Vec<String> = (10..70).map(|number| number.to_string()).collect();
    for number in &numbers {
        publisher.publish(&topic, number).await?;
    }
    let came = || members.iter().flat_map(|member| member.heard().payloads()).collect::<Vec<_>>();
    let all = || async { Ok((came().len() >= numbers.len()).then_some(())) };
    eventually("all came to somebody", SOON, all).await?;
    let mut came = came();
    came.sort_unstable();
    numbers.sort_unstable();
    ensure!(came == numbers, "not each once: {came:?}");
    ensure!(members.iter().all(|member| !member.heard().publishes.is_empty()), "a member got nothing");
    Ok(())
}

async fn retained(port: u16) -> Result<()> {
    let topic = unique("retained");
    let (publisher, subscriber, late) =
        (Client::new(port).await?, Client::new(port).await?, Client::new(port).await?);
    let levels = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce];
    for qos in levels {
        for payload in ["old", "new"] {
            let topic = format!("{topic}/{}", qos as u8);
            publisher.publish_with((&topic, payload), (qos, true), PublishProperties::default()).await?;
        }
    }
    publisher.publish(&unique("fence"), "").await?;
    subscriber.subscribe(&format!("{topic}/#")).await?;
    subscriber.payloads(3).await?;
    let new = subscriber
        .heard()
        .publishes
        .iter()
        .all(|publish| publish.retain && publish.payload == "new".as_bytes());
    ensure!(new, "{:?}", subscriber.heard().publishes);
    for qos in levels {
        publisher.retain(&format!("{topic}/{}", qos as u8), "").await?;
    }
    late.subscribe(&format!("{topic}/#")).await?;
    late.only(&topic, &[]).await
}

async fn system(port: u16) -> Result<()> {
    let (version, uptime) = ("$SYS/broker/version", "$SYS/broker/uptime");
    let (watcher, late) = (Client::new(port).await?, Client::new(port).await?);
    let told = |heard: &Heard, topic: &str| -> BTreeSet<Vec<u8>> {
        let of = heard.publishes.iter().filter(|publish| publish.topic == topic.as_bytes());
        of.map(|publish| publish.payload.to_vec()).collect()
    };
    watcher.subscribe(version).await?;
    watcher.subscribe(uptime).await?;
    watcher
        .until("the broker goes on telling its uptime", |heard| {
            told(heard, uptime).len() > 1 && !told(heard, version).is_empty()
        })
        .await?;
    late.subscribe(version).await?;
    let (came, _) = late.first().await?;
    ensure!(came.retain, "not retained");
    let expected = told(&watcher.heard(), version);
    ensure!(expected == BTreeSet::from([came.payload.to_vec()]), "{came:?} and not {expected:?}");
    Ok(())
}

async fn handling(port: u16) -> Result<()> {
    let topic = unique("handling");
    let client = Client::new(port).await?;
    client.retain(&topic, "kept").await?;
    let rules = [
        (RetainForwardRule::Never, 1, vec![]),
        (RetainForwardRule::OnNewSubscribe, 2, vec!["kept"]),
        (RetainForwardRule::OnEverySubscribe, 2, vec!["kept", "kept"]),
    ];
    for (rule, times, expected) in rules {
        client.heard().publishes.clear();
        for _ in 0..times {
            let mut filter = Filter::new(&topic, QoS::ExactlyOnce);
            filter.retain_forward_rule = rule.clone();
            client.subscribe_to(vec![filter], None).await?;
        }
        client.only(&topic, &expected).await?;
        client.unsubscribe(&topic).await?;
    }
    client.retain(&topic, "").await
}

async fn as_published(port: u16) -> Result<()> {
    let topic = unique("published");
    let (kept, cleared) = (Client::new(port).await?, Client::new(port).await?);
    let mut filter = Filter::new(&topic, QoS::ExactlyOnce);
    filter.preserve_retain = true;
    kept.subscribe_to(vec![filter], None).await?;
    cleared.subscribe(&topic).await?;
    kept.retain(&topic, "1").await?;
    let flags = [kept.first().await?.0.retain, cleared.first().await?.0.retain];
    ensure!(flags == [true, false], "{flags:?}");
    kept.retain(&topic, "").await
}

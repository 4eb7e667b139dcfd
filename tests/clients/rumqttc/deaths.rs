//! Feature tests with the rumqttc client while every node is killed in turn. The session state must be available on whichever node the
//! client reconnects to.

use std::future::Future;

use anyhow::{Context, Result, ensure};
use quartet_tests::{SOON, eventually, unique};
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{Filter, PublishProperties, SubscribeProperties};

use super::client::{Client, delay, kept, named, options, will};
use super::{Feature, Middle, across_deaths};

/// At QoS 2, not retained.
const ONCE: (QoS, bool) = (QoS::ExactlyOnce, false);

pub(super) fn all(port: u16, middle: &Middle) -> Vec<Feature> {
    /// Calls a feature test with its own clone of `middle`, the barrier at which it waits while the nodes are killed.
    fn with<F: Future<Output = Result<()>>>(
        port: u16,
        middle: &Middle,
        work: impl Fn(u16, Middle) -> F,
    ) -> F {
        work(port, middle.clone())
    }
    vec![
        across_deaths("subscription with its options", with(port, middle, subscription)),
        across_deaths("retained message", with(port, middle, retained)),
        across_deaths("queued messages", with(port, middle, queued)),
        across_deaths("manual acknowledgement", with(port, middle, manual)),
        across_deaths("receive maximum of the client", with(port, middle, window)),
        across_deaths("will", with(port, middle, gone)),
        across_deaths("will delay", with(port, middle, delayed)),
        across_deaths("shared subscription", with(port, middle, shared)),
        across_deaths("topic alias to the broker", with(port, middle, alias)),
        across_deaths("assigned client identifier", with(port, middle, assigned)),
        across_deaths("response topic and correlation data", with(port, middle, request)),
        across_deaths("publish while offline", with(port, middle, offline)),
    ]
}

/// Connects a client with a persistent session, which it resumes when it reconnects.
async fn returning(port: u16) -> Result<Client> {
    Client::connect(kept(&unique("rumqttc"), port)).await
}

async fn subscription(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("options");
    let (client, other) = (returning(port).await?, returning(port).await?);
    let mut filter = Filter::new(&topic, QoS::AtLeastOnce);
    filter.nolocal = true;
    filter.preserve_retain = true;
    let properties = SubscribeProperties { id: Some(7), user_properties: Vec::new() };
    client.subscribe_to(vec![filter], Some(properties)).await?;
    client.subscribe_at_least_once(&format!("{topic}/not")).await?;
    client.unsubscribe(&format!("{topic}/not")).await?;
    middle.reached().await?;
    client.back().await?;
    other.back().await?;
    client.publish(&topic, "own").await?;
    other.publish(&format!("{topic}/not"), "no longer").await?;
    other.retain(&topic, "of another").await?;
    client.only(&topic, &["of another"]).await?;
    let (came, properties) = client.first().await?;
    ensure!(came.retain && properties.subscription_identifiers == [7], "{came:?}");
    other.retain(&topic, "").await
}

async fn retained(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("retained");
    let publisher = returning(port).await?;
    for payload in ["old", "new"] {
        let properties =
            PublishProperties { content_type: Some(payload.to_owned()), ..PublishProperties::default() };
        publisher
            .publish_with((&format!("{topic}/kept"), payload), (QoS::ExactlyOnce, true), properties)
            .await?;
    }
    for payload in ["old", ""] {
        publisher.retain(&format!("{topic}/gone"), payload).await?;
    }
    middle.reached().await?;
    publisher.back().await?;
    let late = Client::new(port).await?;
    late.subscribe(&format!("{topic}/#")).await?;
    late.only(&format!("{topic}/kept"), &["new"]).await?;
    let (came, properties) = late.first().await?;
    ensure!(came.retain && properties.content_type.as_deref() == Some("new"), "{came:?}");
    publisher.retain(&format!("{topic}/kept"), "").await
}

async fn queued(port: u16, middle: Middle) -> Result<()> {
    let (topic, name, large) = (unique("queued"), unique("queued"), "x".repeat(500_000));
    let mut holding = kept(&name, port);
    holding.set_manual_acks(true).set_receive_maximum(Some(1));
    let subscriber = Client::connect(holding).await?;
    subscriber.subscribe_at_least_once(&topic).await?;
    let publisher = Client::new(port).await?;
    // With Receive Maximum 1, this unacknowledged message keeps all later messages in the queue.
    publisher.publish(&topic, "0").await?;
    subscriber.first().await?;
    drop(subscriber);
    let expires = |seconds| PublishProperties {
        message_expiry_interval: Some(seconds),
        user_properties: vec![("k".to_owned(), "1".to_owned()), ("k".to_owned(), "2".to_owned())],
        ..PublishProperties::default()
    };
    publisher.publish_with((&topic, "expired"), ONCE, expires(1)).await?;
    publisher.publish_with((&topic, "1"), ONCE, expires(600)).await?;
    publisher.publish(&topic, &large).await?;
    middle.reached().await?;
    let subscriber = Client::connect(kept(&name, port)).await?;
    subscriber.only(&topic, &["0", "1", &large]).await?;
    let came = subscriber.heard().publishes[1].properties.clone().context("no properties")?;
    ensure!(came.user_properties == expires(0).user_properties, "{came:?}");
    let expiry = came.message_expiry_interval;
    ensure!(expiry.is_some_and(|seconds| (1..600).contains(&seconds)), "{expiry:?}");
    Ok(())
}

async fn manual(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("manual");
    let mut holding = kept(&unique("manual"), port);
    holding.set_manual_acks(true);
    let subscriber = Client::connect(holding).await?;
    subscriber.subscribe_at_least_once(&topic).await?;
    Client::new(port).await?.publish(&topic, "0").await?;
    subscriber.first().await?;
    middle.reached().await?;
    subscriber.back().await?;
    subscriber.payloads(2).await?;
    let (first, again) = {
        let heard = subscriber.heard();
        (heard.publishes[0].clone(), heard.publishes[heard.publishes.len() - 1].clone())
    };
    ensure!(
        again.payload == "0".as_bytes() && again.dup && again.pkid == first.pkid,
        "{again:?} and not {first:?}"
    );
    subscriber.requests.ack(&again).await?;
    Client::new(port).await?.publish(&topic, "last").await?;
    subscriber
        .until("the next one comes", |heard| heard.payloads().last().is_some_and(|last| last == "last"))
        .await
}

async fn window(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("window");
    let mut few = kept(&unique("window"), port);
    few.set_manual_acks(true).set_receive_maximum(Some(3));
    let subscriber = Client::connect(few).await?;
    subscriber.subscribe_at_least_once(&topic).await?;
    let publisher = Client::new(port).await?;
    for number in 0..10 {
        publisher.publish(&topic, &number.to_string()).await?;
    }
    subscriber.payloads(3).await?;
    middle.reached().await?;
    subscriber.back().await?;
    subscriber.payloads(6).await?;
    // The SUBACK serves as a barrier: if the broker had sent a fourth message, it would have arrived by then.
    subscriber.subscribe_at_least_once(&unique("fence")).await?;
    let mut came = subscriber.heard().payloads();
    came.sort_unstable();
    came.dedup();
    ensure!(came == ["0", "1", "2"], "before anything is acknowledged {came:?} came");
    Ok(())
}

async fn watcher(port: u16, topic: &str) -> Result<Client> {
    let watcher = returning(port).await?;
    watcher.subscribe_at_least_once(topic).await?;
    Ok(watcher)
}

async fn gone(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("will");
    let watcher = watcher(port, &topic).await?;
    let mut mortal = options(port);
    let properties =
        rumqttc::v5::mqttbytes::v5::LastWillProperties { content_type: Some("text".to_owned()), ..delay(0) };
    mortal.set_last_will(will(&topic, "gone", false, Some(properties)));
    let client = Client::connect(mortal).await?;
    middle.reached().await?;
    watcher.back().await?;
    // The client reconnects automatically. It may have lost several connections, and each loss may publish the will.
    client.until("it is back", |heard| heard.connacks.len() > 1).await?;
    let (_, came) = watcher.first().await?;
    ensure!(came.content_type.as_deref() == Some("text"), "{came:?}");
    let (lost, wills) = (client.heard().connacks.len() - 1, watcher.heard().payloads());
    ensure!(
        wills.len() <= lost && wills.iter().all(|will| will == "gone"),
        "{wills:?}, {lost} connections lost"
    );
    Ok(())
}

async fn delayed(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("will");
    let watcher = watcher(port, &topic).await?;
    let mut options = kept(&unique("will"), port);
    options.set_last_will(will(&topic, "gone", false, Some(delay(600))));
    let client = Client::connect(options).await?;
    middle.reached().await?;
    watcher.back().await?;
    client.back().await?;
    watcher.only(&topic, &[]).await
}

async fn shared(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("shared");
    let members = [returning(port).await?, returning(port).await?];
    let publisher = returning(port).await?;
    for member in &members {
        member.subscribe_at_least_once(&format!("$share/group/{topic}")).await?;
    }
    for number in 10..30 {
        publisher.publish(&topic, &number.to_string()).await?;
    }
    middle.reached().await?;
    for client in members.iter().chain([&publisher]) {
        client.back().await?;
    }
    for number in 30..50 {
        publisher.publish(&topic, &number.to_string()).await?;
    }
    let expected: Vec<String> = (10..50).map(|number| number.to_string()).collect();
    let came = || {
        let mut came: Vec<_> = members.iter().flat_map(|member| member.heard().payloads()).collect();
        came.sort_unstable();
        came.dedup();
        came
    };
    let all = || async { Ok((came().len() >= expected.len()).then_some(())) };
    eventually("all came to somebody", SOON, all).await?;
    ensure!(came() == expected, "{:?}", came());
    Ok(())
}

async fn alias(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("alias");
    // Only a clean session is offered aliases.
    let (subscriber, publisher) = (returning(port).await?, Client::connect(options(port)).await?);
    subscriber.subscribe_at_least_once(&format!("{topic}/#")).await?;
    let aliased = || PublishProperties { topic_alias: Some(1), ..PublishProperties::default() };
    publisher.publish_with((&format!("{topic}/1"), "1"), ONCE, aliased()).await?;
    publisher.publish_with(("", "2"), ONCE, aliased()).await?;
    subscriber.payloads(2).await?;
    middle.reached().await?;
    subscriber.back().await?;
    publisher.until("it is back", |heard| heard.connacks.len() > 1).await?;
    // Aliases end with their connection [MQTT-3.3.2-7].
    publisher.publish_with((&format!("{topic}/2"), "3"), ONCE, aliased()).await?;
    publisher.publish_with(("", "4"), ONCE, aliased()).await?;
    subscriber.until("all came", |heard| heard.payloads().last().is_some_and(|last| last == "4")).await?;
    let heard = subscriber.heard();
    let mut came: Vec<_> =
        heard.publishes.iter().map(|publish| (&publish.topic[topic.len()..], &publish.payload[..])).collect();
    came.sort_unstable();
    came.dedup();
    let expected: [(&[u8], &[u8]); 4] = [(b"/1", b"1"), (b"/1", b"2"), (b"/2", b"3"), (b"/2", b"4")];
    ensure!(came == expected, "{came:?}");
    Ok(())
}

async fn assigned(port: u16, middle: Middle) -> Result<()> {
    let mut unnamed = named("", port);
    unnamed.set_session_expiry_interval(Some(600));
    let client = Client::connect(unnamed).await?;
    let properties = client.heard().connacks[0].properties.clone().context("no properties")?;
    let id = properties.assigned_client_identifier.context("no identifier")?;
    client.subscribe_at_least_once(&id).await?;
    // Drop the client, which would otherwise reconnect with an empty client id and be assigned a new one.
    drop(client);
    middle.reached().await?;
    let again = Client::connect(kept(&id, port)).await?;
    ensure!(again.heard().connacks[0].session_present, "its session is gone");
    again.only(&id, &[]).await
}

async fn request(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("request");
    let (call, answer) = (format!("{topic}/call"), format!("{topic}/answer"));
    let (server, client) = (returning(port).await?, returning(port).await?);
    server.subscribe_at_least_once(&call).await?;
    client.subscribe_at_least_once(&answer).await?;
    let sent = PublishProperties {
        response_topic: Some(answer.clone()),
        correlation_data: Some(b"\0\xff".to_vec().into()),
        ..PublishProperties::default()
    };
    client.publish_with((&call, "6*7"), ONCE, sent.clone()).await?;
    let (_, came) = server.first().await?;
    middle.reached().await?;
    server.back().await?;
    client.back().await?;
    let back = PublishProperties { correlation_data: came.correlation_data, ..PublishProperties::default() };
    server.publish_with((&came.response_topic.unwrap_or_default(), "42"), ONCE, back).await?;
    client.only(&answer, &["42"]).await?;
    let (_, properties) = client.first().await?;
    ensure!(properties.correlation_data == sent.correlation_data, "{properties:?}");
    Ok(())
}

/// Checks that messages published while disconnected are sent after the reconnection.
async fn offline(port: u16, middle: Middle) -> Result<()> {
    let topic = unique("offline");
    let (subscriber, publisher) = (returning(port).await?, returning(port).await?);
    subscriber.subscribe_at_least_once(&topic).await?;
    let publishing = async {
        publisher.until("its connection is lost", |heard| !heard.errors.is_empty()).await?;
        for number in 0..10 {
            publisher.requests.publish(&topic, QoS::ExactlyOnce, false, number.to_string()).await?;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(middle.reached(), publishing)?;
    subscriber.back().await?;
    publisher.back().await?;
    let expected: Vec<String> = (0..10).map(|number| number.to_string()).collect();
    let came = || {
        let mut came = subscriber.heard().payloads();
        came.sort_unstable();
        came.dedup();
        came
    };
    let all = || async { Ok((came().len() >= expected.len()).then_some(())) };
    eventually("all came", SOON, all).await?;
    ensure!(came() == expected, "{:?}", came());
    Ok(())
}

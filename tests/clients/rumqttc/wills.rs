//! Feature tests with the rumqttc client: will messages.

use anyhow::{Result, ensure};
use quartet_tests::unique;
use rumqttc::v5::mqttbytes::v5::LastWillProperties;

use super::client::{Client, delay, kept, options, will};
use super::{Feature, feature};

pub(super) fn all(port: u16) -> Vec<Feature> {
    vec![
        feature("will", gone(port)),
        feature("retained will", retained(port)),
        feature("will delay", delayed(port)),
        feature("will properties", properties(port)),
    ]
}

async fn watcher(port: u16, topic: &str) -> Result<Client> {
    let watcher = Client::new(port).await?;
    watcher.subscribe(topic).await?;
    Ok(watcher)
}

async fn gone(port: u16) -> Result<()> {
    let topic = unique("will");
    let watcher = watcher(port, &topic).await?;
    let mut mortal = options(port);
    mortal.set_last_will(will(&topic, "gone", false, None));
    drop(Client::connect(mortal).await?);
    watcher.first().await?;
    let mut polite = options(port);
    polite.set_last_will(will(&topic, "said goodbye", false, None));
    Client::connect(polite).await?.stop().await?;
    watcher.only(&topic, &["gone"]).await
}

async fn retained(port: u16) -> Result<()> {
    let topic = unique("will");
    let watcher = watcher(port, &topic).await?;
    let mut mortal = options(port);
    mortal.set_last_will(will(&topic, "gone", true, None));
    drop(Client::connect(mortal).await?);
    watcher.first().await?;
    let late = self::watcher(port, &topic).await?;
    let (came, _) = late.first().await?;
    ensure!(came.retain && came.payload == "gone".as_bytes(), "{came:?}");
    late.retain(&topic, "").await
}

async fn delayed(port: u16) -> Result<()> {
    let (topic, name) = (unique("will"), unique("will"));
    let watcher = watcher(port, &topic).await?;
    let mut returning = kept(&name, port);
    returning.set_last_will(will(&topic, "never", false, Some(delay(600))));
    drop(Client::connect(returning.clone()).await?);
    let client = Client::connect(returning).await?;
    ensure!(client.heard().connacks[0].session_present, "its session is gone");
    watcher.only(&topic, &[]).await?;
    watcher.heard().publishes.clear();
    let mut mortal = kept(&unique("will"), port);
    mortal.set_last_will(will(&topic, "late", false, Some(delay(1))));
    drop(Client::connect(mortal).await?);
    let (came, _) = watcher.first().await?;
    ensure!(came.payload == "late".as_bytes(), "{came:?}");
    Ok(())
}

async fn properties(port: u16) -> Result<()> {
    let topic = unique("will");
    let watcher = watcher(port, &topic).await?;
    let pairs = vec![("k".to_owned(), "1".to_owned()), ("k".to_owned(), "2".to_owned())];
    let more = LastWillProperties {
        delay_interval: None,
        payload_format_indicator: Some(1),
        message_expiry_interval: Some(600),
        content_type: Some("text".to_owned()),
        response_topic: Some("r".to_owned()),
        correlation_data: Some(b"c".to_vec().into()),
        user_properties: pairs.clone(),
    };
    let mut mortal = options(port);
    mortal.set_last_will(will(&topic, "gone", false, Some(more)));
    drop(Client::connect(mortal).await?);
    let (_, came) = watcher.first().await?;
    ensure!(came.user_properties == pairs, "{came:?}");
    ensure!(came.content_type.as_deref() == Some("text"), "{came:?}");
    ensure!(came.response_topic.as_deref() == Some("r"), "{came:?}");
    ensure!(came.correlation_data.as_deref() == Some(b"c"), "{came:?}");
    ensure!(came.payload_format_indicator == Some(1), "{came:?}");
    let expiry = came.message_expiry_interval;
    ensure!(expiry.is_some_and(|seconds| (1..=600).contains(&seconds)), "{expiry:?}");
    Ok(())
}

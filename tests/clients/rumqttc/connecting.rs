//! Feature tests with the rumqttc client: sessions, connecting and disconnecting.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::unique;
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{ConnectReturnCode, DisconnectReasonCode, PublishProperties};
use rumqttc::v5::{ConnectionError, StateError};

use super::client::{Client, kept, named, options, seconds_pass};
use super::{Feature, feature};

pub(super) fn all(port: u16) -> Vec<Feature> {
    vec![
        feature("MQTT 5.0", every_qos(port)),
        feature("clean start and session present", session_present(port)),
        feature("session expiry", session_expiry(port)),
        feature("assigned client identifier", assigned(port)),
        feature("server keep alive", server_keep_alive(port)),
        feature("keep alive", keep_alive(port)),
        feature("user name and password", login(port)),
        feature("refused CONNECT", refused(port)),
        feature("session taken over", taken_over(port)),
        feature("reconnect by itself", returns(port)),
    ]
}

/// Checks that the messages of each QoS arrive exactly once and in order.
async fn every_qos(port: u16) -> Result<()> {
    let topic = unique("qos");
    let (subscriber, publisher) = (Client::new(port).await?, Client::new(port).await?);
    subscriber.subscribe(&format!("{topic}/#")).await?;
    // QoS 0 bypasses the Raft log. Completing this QoS 2 publish first ensures that the publisher's node has applied the subscription.
    publisher.publish(&unique("fence"), "").await?;
    let levels = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce];
    for number in 0..20 {
        for qos in levels {
            publisher
                .requests
                .publish(format!("{topic}/{}", qos as u8), qos, false, number.to_string())
                .await?;
        }
    }
    subscriber.payloads(60).await?;
    let expected: Vec<String> = (0..20).map(|number| number.to_string()).collect();
    for qos in levels {
        let came = subscriber.heard();
        let came = came.publishes.iter().filter(|publish| publish.qos == qos);
        let came: Vec<_> =
            came.map(|publish| String::from_utf8_lossy(&publish.payload).into_owned()).collect();
        ensure!(came == expected, "at {qos:?}: {came:?}");
    }
    subscriber.heard().publishes.clear();
    subscriber.only(&topic, &[]).await
}

async fn session_present(port: u16) -> Result<()> {
    let name = unique("session");
    for (clean, present) in [(true, false), (false, true), (true, false)] {
        let mut options = kept(&name, port);
        options.set_clean_start(clean);
        let client = Client::connect(options).await?;
        ensure!(client.heard().connacks[0].session_present == present, "clean start {clean}: not {present}");
        client.stop().await?;
    }
    Ok(())
}

async fn session_expiry(port: u16) -> Result<()> {
    let name = unique("expiry");
    let mut mortal = named(&name, port);
    mortal.set_session_expiry_interval(Some(1));
    drop(Client::connect(mortal).await?);
    seconds_pass(port, 3).await?;
    for present in [false, true] {
        let client = Client::connect(kept(&name, port)).await?;
        ensure!(client.heard().connacks[0].session_present == present, "not {present}");
    }
    Ok(())
}

async fn assigned(port: u16) -> Result<()> {
    let client = Client::connect(named("", port)).await?;
    let properties = client.heard().connacks[0].properties.clone().context("no properties")?;
    let id = properties.assigned_client_identifier.context("no identifier")?;
    ensure!(id.len() > 8, "`{id}` is not of its own");
    Ok(())
}

async fn server_keep_alive(port: u16) -> Result<()> {
    let mut long = options(port);
    long.set_keep_alive(Duration::from_secs(3000));
    let client = Client::connect(long).await?;
    let told = client.heard().connacks[0].properties.clone().context("no properties")?.server_keep_alive;
    ensure!(told == Some(40), "told {told:?}");
    Ok(())
}

async fn keep_alive(port: u16) -> Result<()> {
    let mut short = options(port);
    short.set_keep_alive(Duration::from_secs(8));
    let client = Client::connect(short).await?;
    client.until("two pings are answered", |heard| heard.pings >= 2).await?;
    ensure!(client.heard().errors.is_empty(), "lost");
    Ok(())
}

async fn login(port: u16) -> Result<()> {
    let mut options = options(port);
    options.set_credentials("somebody", "secret");
    Client::connect(options).await?.subscribe(&unique("login")).await
}

async fn refused(port: u16) -> Result<()> {
    let mut options = options(port);
    options.set_authentication_method(Some("SCRAM-SHA-1".to_owned()));
    let client = Client::start(options);
    client.until("CONNECT is refused", |heard| !heard.errors.is_empty()).await?;
    let heard = client.heard();
    let reason = ConnectReturnCode::BadAuthenticationMethod;
    let expected = matches!(&heard.errors[0], ConnectionError::ConnectionRefused(found) if *found == reason);
    ensure!(expected, "{:?}", heard.errors);
    Ok(())
}

async fn taken_over(port: u16) -> Result<()> {
    let name = unique("twice");
    let first = Client::connect(named(&name, port)).await?;
    let second = Client::connect(named(&name, port)).await?;
    first.until("the first connection ends", |heard| !heard.errors.is_empty()).await?;
    let expected = matches!(
        &first.heard().errors[0],
        ConnectionError::MqttState(StateError::ServerDisconnect {
            reason_code: DisconnectReasonCode::SessionTakenOver,
            ..
        })
    );
    ensure!(expected, "{:?}", first.heard().errors);
    // Drop the first client, which would otherwise reconnect and take the session back.
    drop(first);
    drop(second);
    Ok(())
}

/// Checks that rumqttc reconnects and resumes its session when polling continues. A topic alias that is too large ends the first
/// connection.
async fn returns(port: u16) -> Result<()> {
    let topic = unique("returns");
    let client = Client::connect(kept(&unique("returns"), port)).await?;
    client.subscribe_at_least_once(&topic).await?;
    let properties = PublishProperties { topic_alias: Some(u16::MAX), ..PublishProperties::default() };
    client
        .requests
        .publish_with_properties(&topic, QoS::AtMostOnce, false, "refused by itself", properties)
        .await?;
    client.back().await?;
    client.only(&topic, &[]).await
}

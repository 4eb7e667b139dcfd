//! Feature tests with rumqttc's MQTT 3.1.1 client, alone and together with an MQTT 5.0 client.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{SOON, unique};
use rumqttc::{AsyncClient, Event, Incoming, MqttOptions, QoS};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::client::{self, Client};
use super::{Feature, feature};

/// The number of messages sent at each QoS.
const TIMES: u32 = 20;
/// The capacity of the channels for rumqttc's requests and for received packets.
const REQUESTS: usize = 100;

pub(super) fn all(port: u16) -> Vec<Feature> {
    vec![feature("MQTT 3.1.1", every_qos(port)), feature("versions mixed", mixed(port))]
}

/// An MQTT 3.1.1 client, with a channel of the packets that it receives.
struct Old {
    requests: AsyncClient,
    heard: mpsc::Receiver<Incoming>,
}

impl Old {
    fn connect(options: MqttOptions) -> Self {
        let (requests, mut events) = AsyncClient::new(options, REQUESTS);
        let (telling, heard) = mpsc::channel(REQUESTS);
        tokio::spawn(async move {
            // This task ends when the connection is lost or the channel's receiver is dropped.
            while let Ok(event) = events.poll().await {
                if let Event::Incoming(packet) = event
                    && telling.send(packet).await.is_err()
                {
                    return;
                }
            }
        });
        Self { requests, heard }
    }

    fn new(port: u16) -> Self {
        let mut options = MqttOptions::new(unique("rumqttc"), "127.0.0.1", port);
        options.set_keep_alive(Duration::from_secs(30));
        Self::connect(options)
    }

    /// Skips packets until `wanted` returns `Some` for one, and returns that value.
    async fn next<T>(&mut self, wanted: impl Fn(Incoming) -> Option<T>) -> Result<T> {
        loop {
            let packet = timeout(SOON, self.heard.recv()).await?;
            match packet.map(&wanted) {
                Some(Some(found)) => return Ok(found),
                Some(None) => {}
                None => anyhow::bail!("the connection ended"),
            }
        }
    }

    async fn subscribe(&mut self, filter: &str) -> Result<()> {
        self.requests.subscribe(filter, QoS::ExactlyOnce).await?;
        self.next(|packet| matches!(packet, Incoming::SubAck(_)).then_some(())).await
    }

    /// The next message: its topic and payload, and its QoS.
    async fn message(&mut self) -> Result<(String, String, QoS)> {
        let publish = self.next(|packet| match packet {
            Incoming::Publish(publish) => Some(publish),
            _ => None,
        });
        let publish = publish.await?;
        Ok((publish.topic, String::from_utf8(publish.payload.to_vec())?, publish.qos))
    }
}

/// Checks that messages of each QoS between two MQTT 3.1.1 clients arrive exactly once and in order.
async fn every_qos(port: u16) -> Result<()> {
    let topic = unique("qos");
    let (mut subscriber, mut publisher) = (Old::new(port), Old::new(port));
    subscriber.subscribe(&format!("{topic}/#")).await?;
    // QoS 0 bypasses the Raft log. Waiting for this SUBACK ensures that the publisher's node has applied the subscriber's subscription.
    publisher.subscribe(&unique("fence")).await?;
    let levels = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce];
    for number in 0..TIMES {
        for qos in levels {
            let topic = format!("{topic}/{}", qos as u8);
            publisher.requests.publish(topic, qos, false, number.to_string()).await?;
        }
    }
    let mut came: [Vec<String>; 3] = Default::default();
    for _ in 0..3 * TIMES {
        let (from, payload, qos) = subscriber.message().await?;
        ensure!(from == format!("{topic}/{}", qos as u8), "{from} at {qos:?}");
        came[qos as usize].push(payload);
    }
    let expected: Vec<String> = (0..TIMES).map(|number| number.to_string()).collect();
    for (qos, came) in came.iter().enumerate() {
        ensure!(*came == expected, "at QoS {qos}: {came:?}");
    }
    publisher.requests.publish(&topic, QoS::ExactlyOnce, false, "last").await?;
    ensure!(subscriber.message().await?.1 == "last", "something came twice");
    Ok(())
}

/// Checks messages in both directions between MQTT 3.1.1 and 5.0 clients, and that a 5.0 client can resume a 3.1.1 session.
async fn mixed(port: u16) -> Result<()> {
    let (topic, name) = (unique("mixed"), unique("mixed"));
    let mut options = MqttOptions::new(&name, "127.0.0.1", port);
    options.set_clean_session(false).set_keep_alive(Duration::from_secs(30));
    let mut old = Old::connect(options);
    old.subscribe(&topic).await?;
    let new = Client::new(port).await?;
    new.subscribe(&format!("{topic}/new")).await?;
    new.publish(&topic, "from 5.0").await?;
    ensure!(old.message().await?.1 == "from 5.0", "another message");
    old.requests.publish(format!("{topic}/new"), QoS::ExactlyOnce, false, "from 3.1.1").await?;
    ensure!(new.payloads(1).await? == ["from 3.1.1"], "another message");
    // Let the handshakes complete before the MQTT 5.0 client resumes this session.
    old.next(|packet| matches!(packet, Incoming::PubComp(_)).then_some(())).await?;
    old.requests.disconnect().await?;
    let resumed = Client::connect(client::kept(&name, port)).await?;
    ensure!(resumed.heard().connacks[0].session_present, "no session is present");
    new.publish(&topic, "to the session").await?;
    ensure!(resumed.payloads(1).await? == ["to the session"], "another message");
    Ok(())
}

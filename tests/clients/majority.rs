//! Tests clients with default settings in two situations that can make them give up:
//!
//! - A loss of majority: two of three nodes die, and come again after a while. At a CONNACK with an error MQTT.js stays away for ever, and
//!   `mosquitto_sub` ends: whoever tries to connect in the meantime must not get one.
//! - A control character in a topic: `mosquitto_sub` drops its connection at it. Nobody may send it one.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Client, Connect, Dev, Expected, History, LIMIT, Publisher, QUIET, Reader, Version, eventually, frame,
    numbered, story, tell, unique,
};
use tokio::process::Command;

use crate::clients::beside::Beside;
use crate::clients::installed::{installed, program};

/// How many seconds killed nodes stay down. That is long enough for clients that retry every second to fail many times, and for a CONNECT
/// that the broker holds back to time out.
const AWAY: &str = "15";

/// The timeout for a client to reconnect once the majority is back. It is longer than MQTT.js waits for a CONNACK.
const BACK: Duration = Duration::from_secs(45);

/// Publishes a message repeatedly until `client` prints `words`. A client with a clean session only receives what is published after it has
/// resubscribed.
async fn until_heard(dev: &Dev, topic: &str, payload: &str, client: &Beside, words: &str) -> Result<()> {
    let mut publisher = Publisher::new(Connect::clean(Version::V311, unique("orders")));
    publisher.join(dev.address()).await?;
    let publisher = tokio::sync::Mutex::new(publisher);
    eventually(&format!("{words:?} is heard"), BACK, || async {
        let mut publisher = publisher.lock().await;
        publisher.publish(topic, payload, 1).await?;
        publisher.finish_down_to(0).await?;
        Ok((client.times(words) > 0).then_some(()))
    })
    .await
    .with_context(|| format!("it said {:#?}", client.said()))
}

/// Tries to publish to a topic that ends in a carriage return, as topics read from files with Windows line endings do. The broker's
/// response is tested elsewhere.
async fn control_character(dev: &Dev, below: &str) -> Result<()> {
    for version in quartet_tests::BOTH {
        for qos in 0..=2 {
            let mut client =
                Client::connect(dev.address(), &Connect::clean(version, unique("windows"))).await?;
            let topic = format!("{below}/speed\r");
            let id = (qos > 0).then_some(1);
            client.send(&frame::publish(version, topic, "21.5", qos, id, false)).await?;
            // Wait for any reaction: a rejection, a closed connection or an acknowledgement.
            client.next(QUIET).await?;
        }
    }
    Ok(())
}

/// Starts `mosquitto_sub` with default settings, except for a fixed client id, by which the test finds its node.
fn mosquitto_sub(dev: &Dev, version: &str, name: &str, topic: &str) -> Result<Beside> {
    let port = dev.address().port().to_string();
    let mut command = Command::new("stdbuf");
    command.args(["-oL", "mosquitto_sub", "-d", "-p", &port, "-V", version, "-i", name, "-t", topic]);
    Beside::start(format!("mosquitto_sub, {version}"), &mut command)
}

#[test]
fn defaults_over_a_loss_of_majority() -> Result<()> {
    story(LIMIT, async {
        let modules = installed("node").await?;
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", AWAY])?;
        dev.start().await?;
        let port = dev.address().port().to_string();
        let topic = unique("majority");
        let reader = Connect::kept(Version::V5, unique("reader"));
        let reader = Reader::start(vec![dev.address()], reader, &format!("{topic}/+/+"), 2).await?;

        let mut gateways = Vec::new();
        for version in ["311", "5"] {
            let (own, name) = (format!("{topic}/{version}"), unique("gateway"));
            let mut command = program("node", &modules, "through_mqttjs_defaults.cjs");
            let gateway = Beside::start(
                format!("MQTT.js, {version}"),
                command.args([&port, version, own.as_str(), name.as_str()]),
            )?;
            gateway.says("subscribed", 1).await?;
            gateways.push((gateway, own, name));
        }
        let mut subscribers = Vec::new();
        for version in ["mqttv311", "mqttv5"] {
            let (own, name) = (format!("{topic}/{version}/screen"), unique("screen"));
            let subscriber = mosquitto_sub(&dev, version, &name, &format!("{own}/#"))?;
            subscriber.says("Subscribed", 1).await?;
            control_character(&dev, &own).await?;
            let own = format!("{own}/words");
            until_heard(&dev, &own, "after a control character", &subscriber, "after a control character")
                .await?;
            let connects = subscriber.times("received CONNACK");
            ensure!(connects == 1, "{version}: {connects} connections: {:#?}", subscriber.said());
            subscribers.push((subscriber, own, name));
        }

        // First kill the node of one `mosquitto_sub`, then two nodes at once. In the reverse order the last kill would come while MQTT.js
        // resends its stored messages, from which it does not recover.
        dev.kill_node(dev.node_of(&subscribers[0].2).await?).await?;
        for (subscriber, own, _) in &subscribers {
            until_heard(&dev, own, "after a death", subscriber, "after a death").await?;
        }
        dev.serves().await?;
        let before: Vec<usize> = gateways.iter().map(|(gateway, ..)| gateway.times("closed")).collect();
        dev.kill_node(1).await?;
        dev.kill_node(2).await?;
        let mut connections = Vec::new();
        for ((gateway, ..), before) in gateways.iter().zip(before) {
            gateway.says("closed", before + 1).await?;
            connections.push(gateway.times("connected"));
        }
        dev.serves().await?;

        for (subscriber, own, _) in &mut subscribers {
            until_heard(&dev, own, "after a majority", subscriber, "after a majority").await?;
            subscriber.runs()?;
        }

        let mut sent = Vec::new();
        for ((gateway, own, name), before) in gateways.iter().zip(connections) {
            // MQTT.js first resends its stored messages, one round trip at a time. Only then does it print `connected` and subscribe.
            gateway.says("connected", before + 1).await?;
            until_heard(&dev, &format!("{own}/orders"), "stop", gateway, "order stop").await?;
            gateway.says("sent ", 1).await?;
            let said = gateway.said();
            let failed: Vec<_> = said.iter().filter(|line| line.starts_with("failed")).collect();
            ensure!(failed.is_empty(), "messages of MQTT.js failed: {failed:#?}");
            let count = said.iter().find_map(|line| line.strip_prefix("sent ")).context("no count")?;
            sent.push((name, count.parse::<u64>()?));
        }

        let last = numbered(&unique("last"), 1, 0);
        let mut publisher = Publisher::new(Connect::kept(Version::V311, unique("last")));
        publisher.join(dev.address()).await?;
        publisher.publish(&format!("{topic}/last/2"), &last, 2).await?;
        publisher.finish_down_to(0).await?;
        let history = History::of(reader.until(last).await?.delivered());
        for (name, count) in sent {
            // MQTT.js uses a clean session by default, so unacknowledged messages may arrive twice. None may be lost.
            for qos in [1, 2] {
                history.judge(&format!("{name}-{qos}"), Expected::AtLeastOnce(count))?;
            }
            tell(format_args!(
                "    MQTT.js with its defaults: {count} messages at QoS 1 and as many at QoS 2"
            ));
        }
        Ok(())
    })
}

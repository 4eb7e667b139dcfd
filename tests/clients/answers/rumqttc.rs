//! The test program for the rumqttc client library. As in rumqttc's documentation, it keeps polling the event loop after an error.

use std::time::Duration;

use quartet_tests::numbered;

use super::COUNT;
use crate::clients::beside::Say;

/// The pause between a lost connection and the next attempt.
const PAUSE: Duration = Duration::from_millis(500);

/// The capacity of the channel for requests to rumqttc's event loop.
const REQUESTS: usize = 10;

/// Generates the test program for one MQTT version. rumqttc has identically named types for 3.1.1 and 5.0 in two modules.
macro_rules! client {
    ($version:ident, $($module:ident)::+, $qos:path) => {
        mod $version {
            use $($module)::+::{AsyncClient, Event, Incoming, MqttOptions};
            use $qos as QoS;

            use super::*;

            pub(super) async fn run(options: MqttOptions, role: &str, name: &str, topic: &str, say: Say) {
                let (client, mut events) = AsyncClient::new(options, REQUESTS);
                let mut next = 1;
                let request = if role == "publish" {
                    client.publish(topic, QoS::ExactlyOnce, false, numbered(name, next, 0)).await
                } else {
                    client.subscribe(topic, QoS::ExactlyOnce).await
                };
                request.expect("there is room for a request");
                loop {
                    match events.poll().await {
                        Ok(Event::Incoming(Incoming::SubAck(_))) => say.line("ready"),
                        Ok(Event::Incoming(Incoming::Publish(publish))) => {
                            say.line(String::from_utf8_lossy(&publish.payload));
                        }
                        Ok(Event::Incoming(Incoming::PubComp(_))) if next == COUNT => say.line("done"),
                        Ok(Event::Incoming(Incoming::PubComp(_))) => {
                            next += 1;
                            let payload = numbered(name, next, 0);
                            let request = client.publish(topic, QoS::ExactlyOnce, false, payload).await;
                            request.expect("there is room for a request");
                        }
                        Ok(_) => {}
                        Err(error) => {
                            say.line(format!("error: {error}"));
                            tokio::time::sleep(PAUSE).await;
                        }
                    }
                }
            }
        }
    };
}

client!(v311, rumqttc, ::rumqttc::QoS);
client!(v5, rumqttc::v5, ::rumqttc::v5::mqttbytes::QoS);

/// Runs the rumqttc test program with the given MQTT version and role. Never returns.
pub(super) async fn run(version: &str, role: &str, port: u16, name: &str, topic: &str, say: Say) {
    if version == "5" {
        let mut options = ::rumqttc::v5::MqttOptions::new(name, "127.0.0.1", port);
        options.set_clean_start(false).set_session_expiry_interval(Some(600));
        v5::run(options, role, name, topic, say).await;
    } else {
        let mut options = ::rumqttc::MqttOptions::new(name, "127.0.0.1", port);
        options.set_clean_session(false);
        v311::run(options, role, name, topic, say).await;
    }
}

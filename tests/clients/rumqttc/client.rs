//! A test wrapper for rumqttc's MQTT 5.0 client. It polls the event loop in a task, records what arrives, and offers waits with a timeout.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{unique, until};
use rumqttc::v5::mqttbytes::QoS;
use rumqttc::v5::mqttbytes::v5::{
    ConnAck, Filter, LastWill, LastWillProperties, Packet, PubAckReason, Publish, PublishProperties,
    SubscribeProperties, SubscribeReasonCode, UnsubAckReason,
};
use rumqttc::v5::{AsyncClient, ConnectionError, Event, EventLoop, MqttOptions};
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// The pause between a lost connection and the next attempt.
const PAUSE: Duration = Duration::from_millis(300);
/// The capacity of the channel for requests to rumqttc's event loop.
const REQUESTS: usize = 20;
/// The client's maximum packet size in bytes, above any packet that it receives in these tests. rumqttc's default is only 10 KiB.
const LARGEST: u32 = 2 << 20;

/// The packets and errors that a client's event loop has reported so far.
#[derive(Default)]
pub(super) struct Heard {
    pub(super) connacks: Vec<ConnAck>,
    pub(super) publishes: Vec<Publish>,
    pub(super) subacks: Vec<Vec<SubscribeReasonCode>>,
    pub(super) unsubacks: Vec<Vec<UnsubAckReason>>,
    pub(super) pubacks: Vec<PubAckReason>,
    /// Whether each PUBACK came with a reason string.
    pub(super) reason_strings: Vec<bool>,
    pub(super) pubrecs: Vec<String>,
    pub(super) completed: usize,
    pub(super) pings: usize,
    pub(super) errors: Vec<ConnectionError>,
}

impl Heard {
    fn take(&mut self, packet: Packet) {
        match packet {
            Packet::ConnAck(connack) => self.connacks.push(connack),
            Packet::Publish(publish) => self.publishes.push(publish),
            Packet::SubAck(suback) => self.subacks.push(suback.return_codes),
            Packet::UnsubAck(unsuback) => self.unsubacks.push(unsuback.reasons),
            Packet::PubAck(puback) => {
                self.completed += 1;
                let string = puback.properties.and_then(|properties| properties.reason_string);
                self.reason_strings.push(string.is_some());
                self.pubacks.push(puback.reason);
            }
            Packet::PubRec(pubrec) => self.pubrecs.push(format!("{:?}", pubrec.reason)),
            Packet::PubComp(_) => self.completed += 1,
            Packet::PingResp(_) => self.pings += 1,
            _ => {}
        }
    }

    /// The payloads that came, as text.
    pub(super) fn payloads(&self) -> Vec<String> {
        self.publishes.iter().map(|publish| String::from_utf8_lossy(&publish.payload).into_owned()).collect()
    }
}

/// A client whose event loop is polled until it is dropped: then its socket closes without DISCONNECT.
pub(super) struct Client {
    pub(super) name: String,
    pub(super) requests: AsyncClient,
    port: u16,
    heard: Arc<Mutex<Heard>>,
    polling: JoinHandle<()>,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.polling.abort();
    }
}

/// Connection options with a new, unique client id.
pub(super) fn options(port: u16) -> MqttOptions {
    named(&unique("rumqttc"), port)
}

/// Connection options with the client id `name`.
pub(super) fn named(name: &str, port: u16) -> MqttOptions {
    let mut options = MqttOptions::new(name, "127.0.0.1", port);
    options
        .set_keep_alive(Duration::from_secs(30))
        .set_max_packet_size(Some(LARGEST))
        .set_connection_timeout(20);
    options
}

/// Connection options for a persistent session with the client id `name`.
pub(super) fn kept(name: &str, port: u16) -> MqttOptions {
    let mut options = named(name, port);
    options.set_clean_start(false).set_session_expiry_interval(Some(600));
    options
}

/// A will at QoS 2.
pub(super) fn will(
    topic: &str,
    payload: &str,
    retain: bool,
    properties: Option<LastWillProperties>,
) -> LastWill {
    LastWill::new(topic, payload, QoS::ExactlyOnce, retain, properties)
}

/// Will properties that only set the Will Delay Interval.
pub(super) fn delay(seconds: u32) -> LastWillProperties {
    LastWillProperties {
        delay_interval: Some(seconds),
        payload_format_indicator: None,
        message_expiry_interval: None,
        content_type: None,
        response_topic: None,
        correlation_data: None,
        user_properties: Vec::new(),
    }
}

async fn poll(mut events: EventLoop, heard: Arc<Mutex<Heard>>) {
    loop {
        match events.poll().await {
            Ok(Event::Incoming(packet)) => lock(&heard).take(packet),
            Ok(Event::Outgoing(_)) => {}
            Err(ConnectionError::RequestsDone) => return,
            Err(error) => {
                lock(&heard).errors.push(error);
                sleep(PAUSE).await;
            }
        }
    }
}

fn lock(heard: &Mutex<Heard>) -> MutexGuard<'_, Heard> {
    heard.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Client {
    /// Starts the client's event loop, without waiting for CONNACK.
    pub(super) fn start(options: MqttOptions) -> Self {
        let (name, port) = (options.client_id(), options.broker_address().1);
        let (requests, events) = AsyncClient::new(options, REQUESTS);
        let heard = Arc::new(Mutex::new(Heard::default()));
        let polling = tokio::spawn(poll(events, Arc::clone(&heard)));
        Self { name, requests, port, heard, polling }
    }

    pub(super) async fn connect(options: MqttOptions) -> Result<Self> {
        let client = Self::start(options);
        client.until("CONNACK comes", |heard| !heard.connacks.is_empty()).await?;
        Ok(client)
    }

    /// A client with a new id and a clean session.
    pub(super) async fn new(port: u16) -> Result<Self> {
        Self::connect(options(port)).await
    }

    /// The packets and errors that the client has received so far.
    pub(super) fn heard(&self) -> MutexGuard<'_, Heard> {
        lock(&self.heard)
    }

    /// Waits until `condition` holds for the packets and errors received. `what` describes the wait in the timeout error.
    pub(super) async fn until(&self, what: &str, condition: impl Fn(&Heard) -> bool) -> Result<()> {
        let waiting = until(what, || async { Ok(condition(&self.heard())) });
        waiting.await.with_context(|| {
            let heard = self.heard();
            format!("{}: {} messages came, errors {:?}", self.name, heard.publishes.len(), heard.errors)
        })
    }

    /// Waits until the client has reconnected, and checks that every reconnection found its session present.
    pub(super) async fn back(&self) -> Result<()> {
        self.until("it is back", |heard| heard.connacks.len() > 1).await?;
        let present = self.heard().connacks[1..].iter().all(|connack| connack.session_present);
        ensure!(present, "{}: its session is gone", self.name);
        Ok(())
    }

    /// Subscribes, and returns the reason codes of the SUBACK.
    pub(super) async fn subscribe_to(
        &self,
        filters: Vec<Filter>,
        properties: Option<SubscribeProperties>,
    ) -> Result<Vec<SubscribeReasonCode>> {
        let count = self.heard().subacks.len();
        match properties {
            Some(properties) => self.requests.subscribe_many_with_properties(filters, properties).await?,
            None => self.requests.subscribe_many(filters).await?,
        }
        self.until("SUBACK comes", |heard| heard.subacks.len() > count).await?;
        Ok(self.heard().subacks[count].clone())
    }

    /// Subscribes at QoS 2.
    pub(super) async fn subscribe(&self, filter: &str) -> Result<()> {
        self.subscribe_to(vec![Filter::new(filter, QoS::ExactlyOnce)], None).await.map(drop)
    }

    /// Subscribes at QoS 1.
    pub(super) async fn subscribe_at_least_once(&self, filter: &str) -> Result<()> {
        self.subscribe_to(vec![Filter::new(filter, QoS::AtLeastOnce)], None).await.map(drop)
    }

    /// Unsubscribes, and returns the reason code of the UNSUBACK.
    pub(super) async fn unsubscribe(&self, filter: &str) -> Result<UnsubAckReason> {
        let count = self.heard().unsubacks.len();
        self.requests.unsubscribe(filter).await?;
        self.until("UNSUBACK comes", |heard| heard.unsubacks.len() > count).await?;
        self.heard().unsubacks[count].first().cloned().context("an empty UNSUBACK")
    }

    /// Publishes and waits until the handshake is complete.
    pub(super) async fn publish_with(
        &self,
        (topic, payload): (&str, &str),
        (qos, retain): (QoS, bool),
        properties: PublishProperties,
    ) -> Result<()> {
        let count = self.heard().completed;
        self.requests.publish_with_properties(topic, qos, retain, payload.to_owned(), properties).await?;
        if qos != QoS::AtMostOnce {
            self.until("PUBLISH is acknowledged", |heard| heard.completed > count).await?;
        }
        Ok(())
    }

    /// Publishes at QoS 2.
    pub(super) async fn publish(&self, topic: &str, payload: &str) -> Result<()> {
        self.publish_with((topic, payload), (QoS::ExactlyOnce, false), PublishProperties::default()).await
    }

    /// Publishes a retained message at QoS 2.
    pub(super) async fn retain(&self, topic: &str, payload: &str) -> Result<()> {
        self.publish_with((topic, payload), (QoS::ExactlyOnce, true), PublishProperties::default()).await
    }

    /// Waits until at least `count` messages have arrived in total, and returns all their payloads.
    pub(super) async fn payloads(&self, count: usize) -> Result<Vec<String>> {
        self.until(&format!("{count} messages come"), |heard| heard.publishes.len() >= count).await?;
        Ok(self.heard().payloads())
    }

    /// Waits for the first message, and returns it with its properties.
    pub(super) async fn first(&self) -> Result<(Publish, PublishProperties)> {
        self.payloads(1).await?;
        let first = self.heard().publishes[0].clone();
        let properties = first.properties.clone().unwrap_or_default();
        Ok((first, properties))
    }

    /// Checks that exactly the `expected` payloads have arrived, in order. To rule out further messages, it publishes a marker to `topic`,
    /// which must arrive next.
    pub(super) async fn only(&self, topic: &str, expected: &[&str]) -> Result<()> {
        Self::new(self.port).await?.publish(topic, "fence").await?;
        let came = self.payloads(expected.len() + 1).await?;
        let expected: Vec<&str> = expected.iter().copied().chain(["fence"]).collect();
        ensure!(came == expected, "{came:?} came and not {expected:?}");
        Ok(())
    }

    /// Sends DISCONNECT, and waits until the broker has closed the connection.
    pub(super) async fn stop(self) -> Result<()> {
        self.requests.disconnect().await?;
        self.until("the connection ends", |heard| !heard.errors.is_empty()).await
    }
}

/// Waits until `seconds` have passed on the broker's clock. It abandons a session with that expiry interval, and waits for the will that
/// its expiry triggers.
pub(super) async fn seconds_pass(port: u16, seconds: u32) -> Result<()> {
    let topic = unique("seconds");
    let watcher = Client::new(port).await?;
    watcher.subscribe(&topic).await?;
    let mut mortal = options(port);
    mortal.set_session_expiry_interval(Some(seconds));
    mortal.set_last_will(will(&topic, "over", false, Some(delay(600))));
    drop(Client::connect(mortal).await?);
    watcher.first().await.map(drop)
}

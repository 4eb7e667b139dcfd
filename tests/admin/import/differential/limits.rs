//! Probes broker behaviour other than access rights: size limits, queue limits, duplicate deliveries, keep alive, and rejection codes.

use anyhow::{Context, Result};
use quartet_tests::{AckKind, Client, Connect, Packet, frame, is_lost};

use super::device::{Broker, Device, arrived, leave};
use super::rights::{Facts, What};

/// The result of one probe: its name, its outcome, and phrases of the report notes that would excuse a difference.
pub(super) type Finding = (&'static str, String, &'static [&'static str]);

/// A publisher, a subscriber, and a topic on which both brokers deliver messages between the two.
pub(super) struct Pair<'a> {
    from: &'a Device,
    to: &'a Device,
    topic: &'a str,
}

impl<'a> Pair<'a> {
    pub(super) fn find(facts: &'a Facts, devices: &'a [Device]) -> Option<Self> {
        // Skip devices under a mount point, because publisher and subscriber must use the same name for the topic.
        let mut unmounted =
            facts.iter().filter(|fact| !devices[fact.from].is_mounted && !devices[fact.to].is_mounted);
        let fact = unmounted.find(|fact| fact.what == What::Delivered && fact.from != fact.to)?;
        Some(Self { from: &devices[fact.from], to: &devices[fact.to], topic: &fact.topic })
    }

    pub(super) async fn probe(&self, broker: &Broker) -> Result<Vec<Finding>> {
        let Self { from, to, topic } = *self;
        let mut found: Vec<Finding> = Vec::new();
        let lasting = Connect { clean: false, session_expiry: Some(60), ..to.connect() };
        let mut receiver = broker.enter(to, &lasting).await?;
        found.push((
            "the granted QoS",
            format!("{:?}", receiver.subscribe(1, &[(topic, 2)]).await?),
            &["max_qos"],
        ));
        arrived(&mut receiver).await?;
        for size in [1900, 2200, 9000] {
            self.publish(broker, topic, &vec![0; size], 1).await?;
            let outcome = format!("{size} bytes: {}", arrived(&mut receiver).await?.len());
            found.push(("a large message", outcome, &["message_size_limit", "max_queued_bytes"]));
        }
        leave(receiver).await?;

        let mut sender = broker.enter(from, &from.connect()).await?;
        sender.publish(topic, "at QoS 0", 0, 0).await?;
        leave(sender).await?;
        self.publish(broker, topic, &[0; 150], 40).await?;
        let mut receiver = broker.enter(to, &lasting).await?;
        let queued = arrived(&mut receiver).await?;
        found.push((
            "the queue",
            format!("{} messages", queued.len()),
            &["max_queued_bytes", "share one limit"],
        ));

        let wider = format!("{}/#", topic.split('/').next().context("a level")?);
        receiver.subscribe(2, &[(&wider, 1)]).await?;
        arrived(&mut receiver).await?;
        self.publish(broker, topic, b"twice?", 1).await?;
        found.push(("copies", arrived(&mut receiver).await?.len().to_string(), &["subscriptions overlap"]));
        leave(receiver).await?;

        let kept = self.publish(broker, "$SYS/mine", b"x", 1).await?;
        found.push(("a PUBLISH under $SYS", format!("{kept:?}"), &["topics that begin with $"]));
        let long = Connect { keep_alive: 600, ..from.connect() };
        let stranger = Connect { client_id: to.id.to_owned(), clean: false, ..from.connect() };
        let wrong = Connect { password: from.password.map(|_| "wrong".into()), ..from.connect() };
        let tries: [(_, _, &'static [&'static str]); 4] = [
            ("a long keep alive", long, &["max_keepalive"]),
            ("another's session", stranger.clone(), &["belongs to its user"]),
            ("another's client id", Connect { clean: true, ..stranger }, &["another user has a session"]),
            ("a wrong password", wrong, &["a wrong password", "here too"]),
        ];
        for (what, connect, words) in tries {
            let outcome = match broker.admit(from, &connect).await? {
                Ok((client, answer)) => {
                    leave(client).await?;
                    format!("accepted with {:?}", server_keep_alive(&answer))
                }
                Err(code) => format!("refused with {code:?}"),
            };
            found.push((what, outcome, words));
        }
        Ok(found)
    }

    /// Publishes `count` messages at QoS 1 on a new connection. Returns whether all were accepted, or `None` if the broker closed the
    /// connection.
    async fn publish(
        &self,
        broker: &Broker,
        topic: &str,
        payload: &[u8],
        count: u16,
    ) -> Result<Option<bool>> {
        let mut client = broker.enter(self.from, &self.from.connect()).await?;
        let all = async |client: &mut Client| {
            let mut accepted = true;
            for id in 1..=count {
                client.send(&frame::publish(client.version(), topic, payload, 1, Some(id), false)).await?;
                accepted &= client.receive_ack(AckKind::PubAck, id).await? < 0x80;
            }
            anyhow::Ok(accepted)
        };
        match all(&mut client).await {
            Ok(accepted) => leave(client).await.map(|()| Some(accepted)),
            Err(error) if is_lost(&error) => Ok(None),
            // Mosquitto rejects a large payload with reason code 0x95, which the standard does not allow in PUBACK.
            Err(error) if format!("{error:#}").contains("PUBACK with reason code 0x95") => Ok(Some(false)),
            Err(error) => Err(error),
        }
    }
}

fn server_keep_alive(connack: &Packet) -> Option<String> {
    connack
        .properties()
        .iter()
        .find(|property| property.id == 0x13)
        .map(|property| format!("{:?}", property.value))
}

//! A publisher and a subscriber that connect briefly to one node after another during an upgrade. Each visit advances QoS 2 handshakes that
//! another node began, and leaves new ones open.

use std::net::SocketAddr;

use anyhow::Result;
use quartet_tests::{Connect, Expected, History, Publisher, Subscriber, Version, numbered, unique};

/// The number of messages published on each visit to a node.
const EACH: u64 = 5;

pub(crate) struct Traveller {
    topic: String,
    publisher: Publisher,
    subscriber: Subscriber,
    sent: u64,
}

impl Traveller {
    /// Creates both clients, subscribes, and makes a first visit to the node at `address`, after which both are disconnected.
    pub(crate) async fn begin(address: SocketAddr) -> Result<Self> {
        let mut traveller = Self {
            topic: unique("away"),
            publisher: Publisher::new(Connect::kept(Version::V311, unique("writes"))),
            subscriber: Subscriber::new(Connect::kept(Version::V5, unique("reads"))),
            sent: 0,
        };
        traveller.subscriber.join(address).await?;
        traveller.subscriber.subscribe(&traveller.topic, 2).await?;
        traveller.visit(address).await?;
        Ok(traveller)
    }

    /// Connects both clients to `address`, continues their open handshakes and publishes more messages. Disconnects with a handshake open
    /// in each direction.
    pub(crate) async fn visit(&mut self, address: SocketAddr) -> Result<()> {
        self.publisher.join(address).await?;
        for _ in 0..EACH {
            self.sent += 1;
            let payload = numbered(self.publisher.name(), self.sent, 0);
            self.publisher.publish(&self.topic, payload, 2).await?;
        }
        self.publisher.finish_down_to(1).await?;
        drop(self.publisher.detach());
        self.subscriber.join(address).await?;
        self.subscriber.turn().await?;
        drop(self.subscriber.detach());
        Ok(())
    }

    /// Completes all handshakes, and checks that each message arrived once and in order. Returns the number of messages.
    pub(crate) async fn end(mut self, address: SocketAddr) -> Result<u64> {
        self.publisher.join(address).await?;
        self.publisher.finish_down_to(0).await?;
        self.subscriber.join(address).await?;
        self.subscriber.drain(usize::try_from(self.sent)?).await?;
        let history = History::of(self.subscriber.delivered());
        history.judge(self.publisher.name(), Expected::ExactlyOnce(self.sent))?;
        Ok(self.sent)
    }
}

//! Clients with wills, and a subscriber that counts these.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::Instant;

use crate::{Client, Connect, Subscriber, Version, Will, unique};

/// Returns a CONNECT for the client `name`, with a will that publishes that name to `topic/name`.
pub fn with_will(version: Version, topic: &str, name: &str, qos: u8, delay: u32) -> Connect {
    let will = Will { delay, ..Will::new(format!("{topic}/{name}"), name, qos) };
    Connect { will: Some(will), ..Connect::kept(version, name) }
}

/// A subscriber that collects all wills published below a topic.
pub struct WillWatcher {
    /// Its session.
    pub subscriber: Subscriber,
    topic: String,
    markers: u16,
}

impl WillWatcher {
    /// Connects and subscribes.
    pub async fn new(address: std::net::SocketAddr, topic: &str) -> Result<Self> {
        let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("watcher")));
        subscriber.join(address).await?;
        subscriber.subscribe(&format!("{topic}/#"), 2).await?;
        Ok(Self { subscriber, topic: topic.to_owned(), markers: 0 })
    }

    /// Returns how often each client's will has arrived. First publishes a marker through `address` and waits for it, so that no earlier
    /// will is missed.
    pub async fn heard(&mut self, address: std::net::SocketAddr) -> Result<BTreeMap<String, usize>> {
        self.markers += 1;
        let marker = format!("marker {}", self.markers);
        let mut publisher = Client::connect(address, &Connect::clean(Version::V5, unique("marker"))).await?;
        publisher.publish(&format!("{}/marker", self.topic), &marker, 2, 1).await?;
        self.subscriber.drain_to(marker.as_bytes()).await?;
        Ok(self.so_far())
    }

    /// How often each client's will has arrived until now.
    pub fn so_far(&self) -> BTreeMap<String, usize> {
        let mut heard = BTreeMap::new();
        for delivery in self.subscriber.delivered() {
            if !delivery.topic.ends_with("/marker") {
                *heard.entry(String::from_utf8_lossy(&delivery.payload).into_owned()).or_insert(0) += 1;
            }
        }
        heard
    }

    /// Reads until this will has arrived.
    pub async fn waits_for(&mut self, name: &str, limit: Duration) -> Result<()> {
        let until = Instant::now() + limit;
        while !self.so_far().contains_key(name) {
            ensure!(Instant::now() < until, "the will of {name} did not come within {limit:?}");
            if let Some(id) = self.subscriber.read_within(Duration::from_millis(100)).await? {
                self.subscriber.answer(id).await?;
            }
        }
        Ok(())
    }
}

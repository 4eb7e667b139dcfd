//! Messages that wait for an absent subscriber while a test does harm to disks.

use anyhow::Result;
use quartet_tests::{Cluster, Connect, Expected, History, Publisher, Subscriber, Version, numbered, unique};

/// A publisher, and a subscriber with a persistent session; at the end they check that nothing was lost.
pub(super) struct Ledger {
    topic: String,
    sent: u64,
    publisher: Publisher,
    subscriber: Subscriber,
}

impl Ledger {
    pub(super) async fn open(cluster: &Cluster, node: usize) -> Result<Self> {
        let topic = unique("ledger");
        let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("s")));
        subscriber.join(cluster.address(node)).await?;
        subscriber.subscribe(&topic, 2).await?;
        drop(subscriber.detach());
        let mut publisher = Publisher::new(Connect::kept(Version::V311, unique("p")));
        publisher.join(cluster.address(node)).await?;
        let mut ledger = Self { topic, sent: 0, publisher, subscriber };
        ledger.write(50).await?;
        Ok(ledger)
    }

    pub(super) async fn write(&mut self, count: u64) -> Result<()> {
        for _ in 0..count {
            self.sent += 1;
            self.publisher.publish(&self.topic, numbered("p", self.sent, 200), 2).await?;
        }
        self.publisher.finish_down_to(0).await
    }

    pub(super) async fn judge(mut self, cluster: &Cluster, node: usize) -> Result<()> {
        self.subscriber.join(cluster.address(node)).await?;
        self.subscriber.drain(usize::try_from(self.sent)?).await?;
        History::of(self.subscriber.delivered()).judge("p", Expected::ExactlyOnce(self.sent))
    }
}

//! Packet identifiers: a free one can name a new message at once, all 65,535 are used again and again, and a long queue
//! never gives one identifier to two messages.

use anyhow::{Result, ensure};
use quartet_tests::{
    BOTH, Cluster, Connect, Expected, History, LIMIT, Publisher, Subscriber, Traffic, Version, numbered,
    size, story, tell, unique,
};
use tokio::time::Instant;

/// A publisher uses four identifiers in turn, as fast as it can, while its node and then the leader are killed. Each
/// identifier is reused right after its PUBCOMP, and each use is a new message `[MQTT-4.3.3-12]`.
#[test]
fn four_identifiers_at_full_speed_across_failovers() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let mut traffic = Traffic::start(cluster.addresses_from(1)).await?;
        for (version, node) in [(BOTH[0], 0), (BOTH[1], 0), (BOTH[0], 1), (BOTH[1], 2)] {
            let publisher = Publisher::with_ids(Connect::kept(version, unique("cycle")), 4);
            traffic.load(cluster.addresses_from(node), publisher, 4);
        }
        for node in [0, cluster.leader().await?] {
            traffic.goes_on(200).await?;
            cluster.kill(node)?;
            traffic.goes_on(200).await?;
            cluster.restart(node)?;
            cluster.node_serves(node).await?;
        }
        traffic.end(cluster.address(0)).await?;
        Ok(())
    })
}

/// A publisher uses all 65,535 identifiers and begins again; so does the broker towards the subscriber. [`Subscriber`]
/// fails if an identifier is used while it is held `[MQTT-2.2.1-4]`.
#[test]
fn packet_identifiers_wrap_around_without_losing_or_duplicating_messages() -> Result<()> {
    story(LIMIT, async {
        const COUNT: u64 = 66_000;
        /// The number of messages that the publisher keeps in flight. It is below the broker's Receive Maximum, so that the publisher is
        /// never delayed.
        const WINDOW: usize = 500;
        let cluster = Cluster::start().await?;
        let topic = unique("wrap");
        let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("s")));
        subscriber.join(cluster.address(1)).await?;
        subscriber.subscribe(&topic, 1).await?;
        let reader = tokio::spawn(async move {
            let mut highest = 0;
            while subscriber.delivered().len() < COUNT as usize {
                let id = subscriber.read().await?;
                highest = highest.max(id);
                subscriber.answer(id).await?;
            }
            anyhow::Ok((subscriber, highest))
        });
        let mut publisher = Publisher::new(Connect::kept(Version::V311, unique("p")));
        publisher.join(cluster.address(0)).await?;
        let began = Instant::now();
        let mut highest = 0;
        for number in 1..=COUNT {
            let id = publisher.publish(&topic, numbered("p", number, 0), 1).await?;
            highest = highest.max(id);
            publisher.finish_down_to(WINDOW).await?;
        }
        publisher.finish_down_to(0).await?;
        ensure!(highest == u16::MAX, "the test used identifiers up to {highest} only");
        let (subscriber, given) = reader.await??;
        tell(format!(
            "    {COUNT} messages in {:.1?}; the broker gave identifiers up to {given}",
            began.elapsed()
        ));
        History::of(subscriber.delivered()).judge("p", Expected::ExactlyOnce(COUNT))
    })
}

/// A persistent session without a Receive Maximum gets 20,000 queued messages in order, and no packet identifier is in use twice at once.
/// Halfway through, the client moves to another node.
#[test]
fn a_long_queue_drains() -> Result<()> {
    story(LIMIT, async {
        const WINDOW: usize = 500;
        let count = size(20_000, 100_000);
        let cluster = Cluster::start().await?;
        for version in BOTH {
            let topic = unique("queue");
            let mut subscriber = Subscriber::new(Connect::kept(version, unique("s")));
            subscriber.join(cluster.address(0)).await?;
            subscriber.subscribe(&topic, 2).await?;
            drop(subscriber.detach());
            let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("p")));
            publisher.join(cluster.address(1)).await?;
            for number in 1..=count {
                publisher.publish(&topic, numbered("p", number, 64), 2).await?;
                publisher.finish_down_to(WINDOW).await?;
            }
            publisher.finish_down_to(0).await?;
            let began = Instant::now();
            subscriber.join(cluster.address(2)).await?;
            while subscriber.delivered().len() < count as usize / 2 {
                subscriber.turn().await?;
            }
            subscriber.join(cluster.address(0)).await?;
            subscriber.drain(count as usize).await?;
            History::of(subscriber.delivered()).judge("p", Expected::ExactlyOnce(count))?;
            let (most, took) = (subscriber.most_unfinished(), began.elapsed());
            tell(format!("    {version}: {count} queued messages in {took:.1?}, {most} in flight at most"));
        }
        Ok(())
    })
}

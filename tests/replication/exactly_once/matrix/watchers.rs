//! The subscribers that verify the messages of the interrupted publishers: one on each node, and one that is offline until the end.

use anyhow::{Context, Result};
use quartet_tests::{Cluster, Connect, Expected, History, Publisher, Subscriber, Version, unique};

use crate::matrix::death::{Death, living};

/// Four subscribers with persistent sessions: one connected to each node, and one offline.
pub(crate) struct Watchers {
    present: Vec<Subscriber>,
    away: Subscriber,
}

/// Matches the topics of all test publishers, and that of the end marker.
const FILTER: &str = "matrix/publisher/#";
const LAST: &[u8] = b"the last message";

impl Watchers {
    /// Connects and subscribes the four watchers, then disconnects one of them.
    pub(crate) async fn join(cluster: &Cluster) -> Result<Self> {
        let mut watchers = Vec::new();
        for node in 0..=cluster.size() {
            let version = if node % 2 == 0 { Version::V5 } else { Version::V311 };
            let mut watcher = Subscriber::new(Connect::kept(version, unique("watcher")));
            watcher.join(cluster.address(node % cluster.size())).await?;
            watcher.subscribe(FILTER, 2).await?;
            watchers.push(watcher);
        }
        let mut away = watchers.pop().context("there are four")?;
        drop(away.detach());
        Ok(Self { present: watchers, away })
    }

    /// Publishes an end marker, and checks that every watcher got the three messages of each named publisher exactly once and in order.
    pub(crate) async fn judge(&mut self, cluster: &Cluster, death: &Death, names: &[String]) -> Result<()> {
        let survivor = cluster.address(living(cluster));
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("last")));
        publisher.join(survivor).await?;
        publisher.publish("matrix/publisher/last", LAST, 2).await?;
        publisher.finish_down_to(0).await?;
        for (node, watcher) in self.present.iter_mut().enumerate() {
            if death.takes(node) {
                watcher.join(survivor).await?;
            }
        }
        self.away.join(survivor).await?;
        for (place, watcher) in self.present.iter_mut().chain([&mut self.away]).enumerate() {
            watcher.drain_to(LAST).await.with_context(|| format!("watcher {place}"))?;
            let history = History::of(watcher.delivered());
            for name in names {
                history
                    .judge(name, Expected::ExactlyOnce(3))
                    .with_context(|| format!("at watcher {place}"))?;
            }
        }
        Ok(())
    }
}

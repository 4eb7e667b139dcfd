//! The wills of a dead node's clients, and their delays.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_node_sim::stage::on_stage;
use quartet_tests::{Client, Version, WillWatcher, unique, until, with_will};
use tokio::time::Instant;

/// The default of `cluster.node_down_after`.
const SILENCE: Duration = Duration::from_secs(10);

/// The additional time for an election, and for the steps in which wills are published.
const SLACK: Duration = Duration::from_secs(4);

/// The leader is killed with its clients. A will is due when the cluster has given up the node, or after its delay from
/// then on. A client that returns in time on another node has none. A delay that began under the old leader ends under
/// the new one. Each will comes once, also when the dead node returns.
#[test]
fn wills_of_a_killed_nodes_clients_are_published_once_after_their_delay() {
    on_stage(2, "", async |cluster| -> Result<()> {
        let [killed, one, other] = cluster.roles();
        let topic = unique("will");
        let mut watcher = WillWatcher::new(cluster.address(one), &topic).await?;
        let client = |name: &str, delay| with_will(Version::V5, &topic, &unique(name), 2, delay);
        let (gone, late) = (client("gone", 0), client("late", 9));
        let (soon_back, back) = (client("soon-back", 3), client("back", 6));
        let before = client("before", 6);
        let mut sockets = Vec::new();
        for connect in [&gone, &late, &soon_back, &back] {
            sockets.push(Client::connect(cluster.address(killed), connect).await?);
        }
        let elsewhere = Client::connect(cluster.address(other), &before).await?;

        let lost = Instant::now();
        elsewhere.reset()?;
        cluster.kill(killed);
        let dead = Instant::now();
        // This client reconnects before the cluster has noticed the node's death. That is a takeover within the will delay, so no will is
        // published [MQTT-3.1.3-9].
        let _soon_back = Client::connect(cluster.address(other), &soon_back).await?;
        watcher.waits_for(&before.client_id, Duration::from_secs(6) + SLACK).await?;
        ensure!(lost.elapsed() >= Duration::from_secs(5), "the delay of 6 s was {:?}", lost.elapsed());
        watcher.waits_for(&gone.client_id, SILENCE + SLACK).await?;
        let given_up = dead.elapsed();
        let _back = Client::connect(cluster.address(one), &back).await?;
        watcher.waits_for(&late.client_id, Duration::from_secs(9) + SLACK).await?;
        ensure!(dead.elapsed() >= given_up + Duration::from_secs(7), "the delay of 9 s did not pass");

        cluster.restart_all();
        let heard = watcher.heard(cluster.address(killed)).await?;
        let once: BTreeMap<_, _> = [&gone, &late, &before].map(|one| (one.client_id.clone(), 1)).into();
        ensure!(heard == once, "heard {heard:?}, should be {once:?}");
        let is_drained = |node| {
            cluster.status(node).statistics.queued_messages == 0 && cluster.digest(node) == cluster.digest(0)
        };
        until("all nodes hold the same and nothing waits", || async { Ok((0..3).all(is_drained)) }).await?;
        drop(sockets);
        Ok(())
    })
}

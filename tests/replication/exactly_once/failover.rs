//! Nodes die under load and return: everything acknowledged is there, once and in order. Without a majority nothing is
//! acknowledged. Connections to living nodes stay.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, Event, Expected, History, LIMIT, Load, LoadReport, Publisher,
    Reader, SOON, Subscriber, Version, frame, numbered, story, tell, unique,
};

use tokio::time::{Instant, sleep};

/// A longer gap in acknowledgements means that a failover is broken, not slow. The measured gap is printed.
const NO_GAP_IS_LONGER: Duration = Duration::from_secs(10);

/// The number of messages that each publisher keeps in flight.
const WINDOW: usize = 20;

/// Publishers at QoS 1 and 2 and readers at QoS 2 on every node.
struct Traffic {
    topic: String,
    loads: Vec<(u8, usize, Load)>,
    readers: Vec<Reader>,
    away: Subscriber,
}

impl Traffic {
    async fn start(cluster: &Cluster) -> Result<Self> {
        let topic = unique("traffic");
        let filter = format!("{topic}/#");
        let mut readers = Vec::new();
        let mut away = Subscriber::new(Connect::kept(Version::V5, unique("away")));
        away.join(cluster.address(0)).await?;
        away.subscribe(&filter, 2).await?;
        drop(away.detach());
        for node in 0..cluster.size() {
            let version = if node % 2 == 0 { Version::V5 } else { Version::V311 };
            let connect = Connect::kept(version, unique("reader"));
            readers.push(Reader::start(cluster.addresses_from(node), connect, &filter, 2).await?);
        }
        let mut loads = Vec::new();
        for node in 0..cluster.size() {
            for qos in [1, 2] {
                let version = if node % 2 == 0 { Version::V311 } else { Version::V5 };
                let publisher = Publisher::new(Connect::kept(version, unique(&format!("load-qos{qos}"))));
                let own = format!("{topic}/{}", publisher.name());
                let load = Load::start(cluster.addresses_from(node), publisher, &own, qos, WINDOW);
                loads.push((qos, node, load));
            }
        }
        Ok(Self { topic, loads, readers, away })
    }

    /// Starts a cluster with queue limits so high that the offline subscriber misses nothing, even on a fast machine. The limits have their
    /// own tests.
    async fn cluster() -> Result<Cluster> {
        let toml = "[settings]\nmaximum_queued_messages = 10000000\nmaximum_queued_bytes = \"4 GiB\"\n";
        Cluster::start_with(ClusterOptions { toml: toml.to_owned(), ..ClusterOptions::default() }).await
    }

    /// Waits until every publisher has this many more acknowledgements.
    async fn goes_on(&mut self, more: u64) -> Result<()> {
        // Compute all target counts first, because each publisher continues while the test waits for another.
        let counts: Vec<u64> = self.loads.iter().map(|(_, _, load)| load.count() + more).collect();
        for ((_, _, load), count) in self.loads.iter_mut().zip(counts) {
            load.acknowledged(count).await?;
        }
        Ok(())
    }

    /// Ends the load and checks every reader's history; returns the reports, each with the publisher's first node.
    async fn end(self, cluster: &Cluster) -> Result<Vec<(usize, LoadReport)>> {
        let mut reports = Vec::new();
        for (qos, node, load) in self.loads {
            reports.push((qos, node, load.stop().await?));
        }
        let mut last = Publisher::new(Connect::kept(Version::V5, unique("last")));
        last.join(cluster.address(0)).await?;
        last.publish(&format!("{}/last", self.topic), "last", 2).await?;
        last.finish_down_to(0).await?;
        let mut readers = Vec::new();
        for reader in self.readers {
            readers.push(reader.until("last").await?);
        }
        let mut away = self.away;
        away.join(cluster.address(1)).await?;
        away.drain_to(b"last").await?;
        readers.push(away);
        for reader in &readers {
            let history = History::of(reader.delivered());
            for (qos, _, report) in &reports {
                let expected = match qos {
                    1 => Expected::AtLeastOnce(report.sent),
                    _ => Expected::ExactlyOnce(report.sent),
                };
                history.judge(&report.name, expected)?;
            }
        }
        cluster.agrees_and_is_drained().await?;
        Ok(reports.into_iter().map(|(_, node, report)| (node, report)).collect())
    }
}

#[test]
fn killing_the_leader_under_load_loses_no_message_and_no_connection_to_other_nodes() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Traffic::cluster().await?;
        let mut traffic = Traffic::start(&cluster).await?;
        traffic.goes_on(200).await?;
        let leader = cluster.leader().await?;
        cluster.kill(leader)?;
        traffic.goes_on(200).await?;
        cluster.restart(leader)?;
        cluster.node_serves(leader).await?;
        traffic.goes_on(50).await?;
        let reports = traffic.end(&cluster).await?;
        let mut gap = Duration::ZERO;
        for (node, report) in &reports {
            let reconnects = report.reconnects;
            ensure!(
                *node == leader || reconnects == 0,
                "{} lost its connection to a living node",
                report.name
            );
            gap = gap.max(report.longest_gap);
        }
        let sent: u64 = reports.iter().map(|(_, report)| report.sent).sum();
        tell(format!(
            "    leader killed under load: longest gap in acknowledgements {gap:.2?}, {sent} messages"
        ));
        ensure!(gap < NO_GAP_IS_LONGER, "acknowledgements stopped for {gap:?}");
        Ok(())
    })
}

#[test]
fn killing_a_follower_under_load_does_not_stall_clients_of_other_nodes() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Traffic::cluster().await?;
        let mut traffic = Traffic::start(&cluster).await?;
        traffic.goes_on(200).await?;
        let leader = cluster.leader().await?;
        let follower = cluster.others(leader)[0];
        cluster.kill(follower)?;
        traffic.goes_on(200).await?;
        cluster.restart(follower)?;
        cluster.node_serves(follower).await?;
        let reports = traffic.end(&cluster).await?;
        let elsewhere = reports.iter().filter(|(node, _)| *node != follower);
        for (_, report) in elsewhere {
            ensure!(report.reconnects == 0, "{} lost its connection to a living node", report.name);
            ensure!(report.longest_gap < NO_GAP_IS_LONGER, "{} waited {:?}", report.name, report.longest_gap);
        }
        Ok(())
    })
}

/// Each node in turn is killed and started again under load. It catches up and serves.
#[test]
fn killing_and_restarting_each_node_in_turn_under_load_loses_no_message() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Traffic::cluster().await?;
        let mut traffic = Traffic::start(&cluster).await?;
        for node in 0..cluster.size() {
            traffic.goes_on(50).await?;
            cluster.kill(node)?;
            traffic.goes_on(50).await?;
            cluster.restart(node)?;
            cluster.node_serves(node).await?;
            // The restarted node must still know the offline subscriber's session.
            cluster.run(node, &["session", "show", traffic.away.name()]).await?.expect_code(0)?;
        }
        traffic.end(&cluster).await?;
        cluster.healthy().await
    })
}

/// A single-node cluster is its own quorum, so it keeps its clients for longer than `no_leader_after`.
#[test]
fn single_node_cluster_keeps_serving_without_peers() -> Result<()> {
    story(LIMIT, async {
        const NO_LEADER_AFTER: Duration = Duration::from_secs(1);
        let toml = "no_leader_after = \"1s\"".to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let mut client =
            Client::connect(cluster.address(0), &Connect::kept(Version::V5, unique("patient"))).await?;
        let since = Instant::now();
        while since.elapsed() < 4 * NO_LEADER_AFTER {
            client.publish("alone/t", "still", 2, 1).await.context("a node alone gave up its clients")?;
            sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    })
}

/// Two of three nodes are down: the remaining one acknowledges nothing and closes its clients. When one returns,
/// everything continues.
#[test]
fn without_a_majority_nothing_is_acknowledged() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let topic = unique("minority");
        let mut subscriber = Subscriber::new(Connect::kept(Version::V5, unique("s")));
        subscriber.join(cluster.address(2)).await?;
        subscriber.subscribe(&topic, 2).await?;
        let mut publisher = Publisher::new(Connect::kept(Version::V311, unique("p")));
        publisher.join(cluster.address(2)).await?;
        publisher.publish(&topic, numbered("p", 1, 0), 2).await?;
        publisher.finish_down_to(0).await?;
        let second = publisher.publish(&topic, numbered("p", 2, 0), 2).await?;
        publisher.read().await?;
        subscriber.drain(2).await?;

        cluster.kill(0)?;
        cluster.kill(1)?;
        // Send the PUBREL of an open handshake, and a new PUBLISH. Neither may be acknowledged.
        publisher.answer(second).await?;
        publisher.publish(&topic, numbered("p", 3, 0), 2).await?;
        let began = Instant::now();
        let mut refused = 0;
        while began.elapsed() < Duration::from_secs(8) {
            match publisher.read_within(Duration::from_millis(500)).await {
                Ok(None) => {}
                Ok(Some(answered)) => ensure!(false, "acknowledged without a majority: {answered:?}"),
                Err(error) if quartet_tests::is_lost(&error) => break,
                Err(error) => return Err(error),
            }
        }
        tell(format!("    without a majority the node left closed its client after {:.1?}", began.elapsed()));
        for _ in 0..4 {
            // Without a majority, the remaining node must not accept a new client either.
            let connect = Connect::clean(Version::V5, unique("late"));
            let mut late = Client::open(cluster.address(2), Version::V5, "late").await?;
            late.send_regardless(&connect.bytes()).await;
            late.send_regardless(&frame::publish(Version::V5, &topic, "late", 1, Some(1), false)).await;
            match late.next(Duration::from_secs(1)).await? {
                Event::Packet(packet) => {
                    let accepted = matches!(packet, quartet_tests::Packet::ConnAck { code: 0, .. });
                    ensure!(!accepted, "accepted without a majority: {packet}");
                    refused += 1;
                }
                Event::Closed => refused += 1,
                Event::Quiet => {}
            }
        }
        tell(format!("    and refused {refused} of 4 new ones at once"));

        cluster.restart(0)?;
        cluster.serves().await?;
        publisher.join(cluster.address(0)).await?;
        publisher.finish_down_to(0).await?;
        publisher.publish(&topic, numbered("p", 4, 0), 2).await?;
        publisher.finish_down_to(0).await?;
        subscriber.join(cluster.address(2)).await?;
        subscriber.drain_to(&numbered("p", 4, 0)).await?;
        History::of(subscriber.delivered()).judge("p", Expected::ExactlyOnce(4))?;
        cluster.restart(1)?;
        cluster.healthy().await
    })
}

/// All three nodes are killed at the same moment under load and started again: nothing acknowledged is missing or
/// doubled. Twice, so that recovered state is recovered again.
#[test]
fn all_nodes_die_at_once_and_nothing_is_missing() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Traffic::cluster().await?;
        let mut traffic = Traffic::start(&cluster).await?;
        for _ in 0..2 {
            traffic.goes_on(300).await?;
            cluster.kill_all()?;
            // Stay down briefly, so that the clients' first attempts to reconnect fail.
            sleep(Duration::from_millis(200)).await;
            cluster.restart_all().await?;
        }
        traffic.goes_on(50).await?;
        traffic.end(&cluster).await.map(drop)
    })
}

/// An acknowledged message that is queued for an offline session survives the death of all nodes, even though its publisher never resends
/// it.
#[test]
fn acknowledged_message_survives_killing_all_nodes_right_afterwards() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let topic = unique("durable");
        let mut subscriber = Subscriber::new(Connect::kept(Version::V311, unique("s")));
        for round in 1..=5 {
            subscriber.join(cluster.address(round % 3)).await?;
            if round == 1 {
                subscriber.subscribe(&topic, 2).await?;
            }
            drop(subscriber.detach());
            let mut publisher =
                Client::connect_within(cluster.address(0), &Connect::clean(Version::V5, unique("p")), SOON)
                    .await?;
            publisher.publish(&topic, numbered("p", round as u64, 0), 2, 1).await?;
            // Kill all nodes immediately after the acknowledgement.
            cluster.kill_all()?;
            cluster.restart_all().await?;
            subscriber.join(cluster.address((round + 1) % 3)).await?;
            subscriber.drain(round).await?;
            History::of(subscriber.delivered()).judge("p", Expected::ExactlyOnce(round as u64))?;
        }
        Ok(())
    })
}

//! How many log entries a message costs, and who waits for the commands that share one.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_node_sim::client::{Plan, Publishing, Subscription};
use quartet_node_sim::cluster::Cluster;
use quartet_node_sim::faults::Fault;
use quartet_node_sim::stage::{Stage, machine, on_stage};
use quartet_node_sim::world::now;
use quartet_node_sim::{history, process};
use quartet_packet::QoS;
use quartet_tests::{AckKind, Client, Connect, Version, frame, unique};
use tokio::time::{sleep, sleep_until};

use crate::SECOND;

const MILLISECOND: Duration = Duration::from_millis(1);

/// Far more than a few commits take, and far less than a last acknowledgement may wait.
const AT_ONCE: Duration = Duration::from_millis(30);

fn entries(cluster: &Cluster) -> u64 {
    cluster.nodes.values().map(|node| node.metric("quartet_entries_proposed_total")).sum()
}

/// The messages of the simulation's own clients. Each node has one that shows its progress.
fn messages() -> u64 {
    history::with(|history| history.messages.len() as u64)
}

struct Pair {
    publisher: Client,
    subscriber: Client,
    connect: Connect,
    topic: String,
}

impl Pair {
    async fn at(stage: &Stage, from: usize, to: usize, receive_maximum: Option<u16>) -> Result<Self> {
        let (topic, connect) =
            (unique("pair"), Connect { receive_maximum, ..Connect::kept(Version::V5, unique("reader")) });
        let mut subscriber = Client::connect(stage.address(to), &connect).await?;
        subscriber.subscribe(1, &[(&topic, 2)]).await?;
        let publisher =
            Client::connect(stage.address(from), &Connect::clean(Version::V5, unique("writer"))).await?;
        Ok(Self { publisher, subscriber, connect, topic })
    }

    /// Takes one message through both handshakes.
    async fn pass(&mut self, qos: u8) -> Result<()> {
        let (published, taken) =
            tokio::join!(self.publisher.publish(&self.topic, "m", qos, 1), self.subscriber.take());
        published.and(taken.map(drop))
    }

    /// The entries for a hundred messages that begin at least `gap` apart.
    async fn entries_of_100(&mut self, stage: &Stage, qos: u8, gap: Duration) -> Result<u64> {
        let before = (entries(&stage.cluster()), messages());
        for _ in 0..100 {
            let next = tokio::time::Instant::now() + gap;
            self.pass(qos).await?;
            sleep_until(next).await;
        }
        Ok(entries(&stage.cluster()) - before.0 - (messages() - before.1))
    }
}

fn in_flight(stage: &Stage, node: usize) -> Option<u64> {
    stage.cluster().node(machine(node)).ask(|node| node.replica.read(|broker| broker.statistics().inflight))
}

#[test]
fn message_of_a_quiet_pair_costs_one_entry_at_qos_1_and_two_at_qos_2() {
    on_stage(2, "", async |stage| -> Result<()> {
        let [leader, one, other] = stage.roles();
        for (from, to) in [(one, other), (leader, one), (one, leader), (one, one)] {
            let mut pair = Pair::at(stage, from, to, None).await?;
            for (qos, most) in [(1, 105), (2, 210)] {
                let entries = pair.entries_of_100(stage, qos, 40 * MILLISECOND).await?;
                ensure!(entries <= most, "{entries} at QoS {qos}, from {from} to {to}; {leader} leads");
            }
        }
        Ok(())
    });
}

#[test]
fn message_of_a_waiting_qos_2_pair_costs_two_entries_on_slow_disks_too() {
    on_stage(2, "", async |stage| -> Result<()> {
        let [leader, one, other] = stage.roles();
        for sync in [None, Some(10 * MILLISECOND)] {
            for (node, sync) in (0..3).filter_map(|node| Some((machine(node), sync?))) {
                stage.cluster().inject(Fault::SlowDisk(node, sync));
            }
            for (from, to) in [(one, other), (leader, one), (one, leader)] {
                let mut pair = Pair::at(stage, from, to, None).await?;
                let entries = pair.entries_of_100(stage, 2, Duration::ZERO).await?;
                ensure!(entries <= 215, "{entries} with {sync:?}, from {from} to {to}; {leader} leads");
            }
        }
        Ok(())
    });
}

#[test]
fn last_acknowledgement_waits_for_a_tenth_of_a_second_at_most() {
    on_stage(2, "", async |stage| -> Result<()> {
        for (to, qos) in [(0, 1), (1, 2), (2, 1), (0, 2), (1, 1), (2, 2)] {
            let mut pair = Pair::at(stage, 0, to, None).await?;
            pair.pass(qos).await?;
            sleep(100 * MILLISECOND).await;
            ensure!([0, 1, 2].map(|node| in_flight(stage, node)) == [Some(0); 3]);
        }
        Ok(())
    });
}

#[test]
fn last_acknowledgement_goes_at_once_for_a_question_of_an_operator() {
    on_stage(2, "", async |stage| -> Result<()> {
        for (to, asked) in [(0, 0), (0, 1), (1, 2), (2, 0)] {
            let mut pair = Pair::at(stage, 0, to, None).await?;
            pair.pass(1).await?;
            sleep(15 * MILLISECOND).await;
            let replica = stage.cluster().node(machine(asked)).ask(|node| node.replica.clone());
            let begun = now();
            replica.expect("it runs").freshen().await;
            ensure!(in_flight(stage, asked) == Some(0) && now() - begun < AT_ONCE);
        }
        Ok(())
    });
}

#[test]
fn last_acknowledgement_goes_at_once_for_a_takeover() {
    on_stage(2, "", async |stage| -> Result<()> {
        for (to, next) in [(0, 1), (1, 2), (2, 0), (0, 0)] {
            let mut pair = Pair::at(stage, 0, to, None).await?;
            pair.pass(1).await?;
            let begun = now();
            let mut again = Client::connect_once(stage.address(next), &pair.connect).await?;
            ensure!(now() - begun < AT_ONCE, "{:?}", now() - begun);
            again.silence().await?;
        }
        Ok(())
    });
}

#[test]
fn last_acknowledgement_goes_at_once_for_a_full_window() {
    on_stage(1, "", async |stage| -> Result<()> {
        let [_, one, other] = stage.roles();
        for (window, qos) in [(1, 1), (2, 2), (3, 1), (5, 2), (20, 1)] {
            let mut pair = Pair::at(stage, one, other, Some(window)).await?;
            for _ in 0..100 {
                pair.publisher.publish(&pair.topic, "m", qos, 1).await?;
            }
            for _ in 0..100 {
                let begun = now();
                pair.subscriber.take().await?;
                ensure!(now() - begun < AT_ONCE, "{:?} with a window of {window}", now() - begun);
            }
        }
        Ok(())
    });
}

/// The reader takes a whole window before it acknowledges, and its last acknowledgements come after the entry of the first ones.
#[test]
fn reader_of_whole_windows_does_not_wait_for_its_last_acknowledgements() {
    on_stage(1, "", async |stage| -> Result<()> {
        let [_, one, other] = stage.roles();
        let mut pair = Pair::at(stage, one, other, Some(20)).await?;
        for _ in 0..200 {
            pair.publisher.publish(&pair.topic, "m", 1, 1).await?;
        }
        for _ in 0..10 {
            let (begun, mut batch) = (now(), Vec::new());
            for _ in 0..20 {
                batch.push(pair.subscriber.receive_publish().await?);
            }
            ensure!(now() - begun < AT_ONCE, "{:?}", now() - begun);
            for (number, message) in batch.iter().enumerate() {
                pair.subscriber.finish(message).await?;
                if number == 12 {
                    sleep(MILLISECOND / 2).await;
                }
            }
        }
        Ok(())
    });
}

#[test]
fn lone_publisher_of_varying_batches_is_not_delayed() {
    on_stage(1, "", async |stage| -> Result<()> {
        let [_, one, other] = stage.roles();
        let mut publisher = Pair::at(stage, one, other, None).await?.publisher;
        let begun = now();
        for batch in (1..=10).cycle().take(300) {
            let packets =
                (1..=batch).map(|id| frame::publish(Version::V5, "nobody", "m", 1, Some(id), false));
            publisher.send(&packets.collect::<Vec<_>>().concat()).await?;
            for id in 1..=batch {
                publisher.receive_ack(AckKind::PubAck, id).await?;
            }
        }
        ensure!(now() - begun < 300 * 3 * MILLISECOND, "{:?}", now() - begun);
        Ok(())
    });
}

/// Twenty publishers send about a thousand messages a second, each by its own clock.
fn add_fleet(cluster: &mut Cluster, qos: QoS) {
    for node in cluster.voters.clone().into_iter().cycle().take(20) {
        cluster.add_client(
            Plan::publisher(Publishing { burst: 1, largest: 64, ..Publishing::every(20, qos) }).at(node),
        );
    }
}

/// The entries for a hundred messages of such a fleet.
fn entries_of_a_fleet(keys: &str, qos: QoS) -> u64 {
    let mut cluster = Cluster::start(3, keys);
    cluster.add_client(Plan { subscription: Some(Subscription { qos, is_shared: false }), ..Plan::IDLE });
    add_fleet(&mut cluster, qos);
    cluster.run_for(2 * SECOND);
    let before = (entries(&cluster), messages());
    cluster.run_for(2 * SECOND);
    let (entries, messages) = (entries(&cluster) - before.0, messages() - before.1);
    assert!(messages > 1400, "{messages}");
    cluster.judge();
    100 * entries / messages
}

#[test]
fn independent_publishers_share_entries() {
    for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
        process::test(1, move || {
            let entries = entries_of_a_fleet("", qos);
            assert!(entries <= 27, "{entries}");
        });
    }
}

#[test]
fn explicit_commit_interval_turns_group_commit_off() {
    process::test(1, || {
        let entries = entries_of_a_fleet("cluster.commit_interval = '0ms'", QoS::AtLeastOnce);
        assert!(entries > 30, "{entries}");
    });
}

#[test]
fn publisher_that_waits_is_not_delayed_by_group_commit() {
    on_stage(1, "", async |stage| -> Result<()> {
        let [_, one, other] = stage.roles();
        let mut pair = Pair::at(stage, one, other, None).await?;
        let mut times = Vec::new();
        for has_fleet in [false, true] {
            if has_fleet {
                add_fleet(&mut stage.cluster(), QoS::AtLeastOnce);
                sleep(SECOND).await;
            }
            let begun = now();
            for _ in 0..300 {
                pair.publisher.publish("nobody", "m", 1, 1).await?;
            }
            times.push((now() - begun) / 300);
        }
        ensure!(times[0] < 3 * MILLISECOND && times[1] < times[0] * 5 / 4, "{times:?}");
        Ok(())
    });
}

/// A command that missed the entry of its round would take a whole round longer.
#[test]
fn group_commit_delays_a_message_by_half_a_round_at_each_node() {
    on_stage(1, "", async |stage| -> Result<()> {
        add_fleet(&mut stage.cluster(), QoS::AtLeastOnce);
        sleep(SECOND).await;
        for node in 0..3 {
            let mut publisher = Pair::at(stage, node, node, None).await?.publisher;
            let mut sum = Duration::ZERO;
            for pause in (10..20).cycle().take(100) {
                sleep(pause * MILLISECOND).await;
                let begun = now();
                publisher.publish("nobody", "m", 1, 1).await?;
                sum += now() - begun;
            }
            ensure!(sum / 100 < 7 * MILLISECOND, "{:?} at node {node}", sum / 100);
        }
        Ok(())
    });
}

#[test]
fn group_commit_loses_nothing_to_a_kill_a_stop_or_a_power_cut() {
    process::test(2, || {
        let mut cluster = Cluster::start(3, "");
        cluster.add_client(Plan::SUBSCRIBER);
        add_fleet(&mut cluster, QoS::ExactlyOnce);
        for turn in 0..3 {
            cluster.run_for(SECOND);
            let [leader, ..] = cluster.roles::<3>();
            let faults = [Fault::Kill(leader), Fault::Stop(leader), Fault::PowerCut(cluster.voters.clone())];
            cluster.inject(faults[turn].clone());
            cluster.run_for(SECOND / 2);
            cluster.heal();
            cluster.until_all_serve();
        }
        cluster.judge();
    });
}

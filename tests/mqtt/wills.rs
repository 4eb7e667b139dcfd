//! Wills over real sockets: which ends of a connection publish them, on every node. When a node dies with its clients,
//! each due will comes once, and no other client is delayed.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quartet_tests::{
    BOTH, Brokers, Client, Cluster, Connect, Expected, History, LIMIT, Load, Publisher, Reader, Version,
    WillWatcher, frame, size, speed, story, tell, unique, with_will,
};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How long a node may be silent before the cluster ends its clients' connections. The test clusters use the minimum.
const SILENCE: Duration = Duration::from_secs(10);

/// The additional time for an election, a slow machine, and the steps in which wills are published.
const SLACK: Duration = Duration::from_secs(30);

/// DISCONNECT with 0x04: Disconnect with Will Message.
const WITH_WILL: [u8; 3] = [0xe0, 1, 0x04];

/// A reset, a takeover, a keep-alive timeout and a protocol error publish the will `[MQTT-3.1.2-8]`, but a normal DISCONNECT does not
/// `[MQTT-3.14.4-3]`. The will arrives after the client's own messages.
#[test]
fn every_end_but_a_normal_disconnect_publishes_the_will() -> Result<()> {
    story(LIMIT, async {
        let brokers = Brokers::find().await?;
        let round = async |(turn, version): (usize, Version), qos| {
            let topic = unique("will");
            let mut watcher = WillWatcher::new(brokers.address(turn), &topic).await?;
            let name = |end: &str| format!("{end}-{version}-{qos}");
            let connect = |end: &str| with_will(version, &topic, &unique(&name(end)), qos, 0);

            let normal = connect("normal");
            let mut client = Client::connect(brokers.address(1), &normal).await?;
            client.send(&frame::disconnect()).await?;

            let lost = connect("lost");
            let mut client = Client::connect(brokers.address(1), &lost).await?;
            client.publish(&format!("{topic}/last"), "last word", 2, 1).await?;
            client.reset()?;
            watcher.waits_for(&lost.client_id, SLACK).await?;
            let order: Vec<_> = watcher.subscriber.delivered().iter().map(|one| &one.payload).collect();
            ensure!(order == [b"last word".as_slice(), lost.client_id.as_bytes()], "{order:?}");

            let taken = connect("taken");
            let _old = Client::connect(brokers.address(1), &taken).await?;
            let mut new = Client::connect(brokers.address(2), &taken).await?;
            watcher.waits_for(&taken.client_id, SLACK).await?;
            new.send(&frame::disconnect()).await?;

            let silent = Connect { keep_alive: 1, ..connect("silent") };
            let _silent = Client::connect(brokers.address(2), &silent).await?;
            let broken = connect("broken");
            let mut client = Client::connect(brokers.address(2), &broken).await?;
            // Provoke a protocol error with a second CONNECT [MQTT-3.1.0-2].
            client.send(&broken.bytes()).await?;
            watcher.waits_for(&broken.client_id, SLACK).await?;
            let asked = connect("asked");
            if version.is_v5() {
                let mut client = Client::connect(brokers.address(0), &asked).await?;
                client.send(&WITH_WILL).await?;
                watcher.waits_for(&asked.client_id, SLACK).await?;
            }
            watcher.waits_for(&silent.client_id, SLACK).await?;

            let heard = watcher.heard(brokers.address(1)).await?;
            let mut expected: Vec<_> = [&lost, &taken, &silent, &broken].map(|one| &one.client_id).into();
            expected.extend(version.is_v5().then_some(&asked.client_id));
            for name in expected {
                ensure!(heard.get(name) == Some(&1), "{name}: heard {heard:?}");
            }
            ensure!(!heard.contains_key(&normal.client_id), "a will after a normal DISCONNECT: {heard:?}");
            Ok(())
        };
        let rounds =
            BOTH.into_iter().enumerate().flat_map(|version| [0, 1, 2].map(|qos| round(version, qos)));
        try_join_all(rounds).await.map(drop)
    })
}

/// When a node dies with a thousand clients, each will is published once, and QoS 2 traffic on the other nodes continues.
#[test]
fn a_thousand_at_once_hold_up_nobody() -> Result<()> {
    /// The number of connections that are being opened concurrently.
    const AT_ONCE: usize = 32;
    story(LIMIT, async {
        let wills = usize::try_from(size(1_000, 10_000))?;
        let mut cluster = Cluster::start().await?;
        let leader = cluster.leader().await?;
        let (killed, other) = (cluster.others(leader)[0], cluster.others(leader)[1]);
        let topic = unique("will");
        let mut watcher = WillWatcher::new(cluster.address(leader), &topic).await?;
        let mut sockets = Vec::with_capacity(wills);
        let mut opening: JoinSet<Result<Client>> = JoinSet::new();
        for number in 0..wills {
            if opening.len() == AT_ONCE {
                sockets.push(opening.join_next().await.context("one is being opened")???);
            }
            let connect = with_will(Version::V5, &topic, &format!("{topic}-{number}"), 1, 0);
            let address = cluster.address(killed);
            opening.spawn(async move { Client::connect(address, &connect).await });
        }
        while let Some(opened) = opening.join_next().await {
            sockets.push(opened??);
        }
        let pair = unique("pair");
        let reader = Connect::kept(Version::V5, unique("reader"));
        let reader = Reader::start(vec![cluster.address(other)], reader, &pair, 2).await?;
        let publisher = Publisher::new(Connect::kept(Version::V5, unique("publisher")));
        let pace = speed::load(Duration::from_millis(20), Duration::ZERO);
        let mut load = Load::paced(vec![cluster.address(leader)], publisher, (&pair, 2), 10, pace);
        load.acknowledged(100).await?;
        cluster.kill(killed)?;
        let dead = Instant::now();
        watcher.waits_for(&format!("{topic}-0"), SILENCE + SLACK).await?;
        let first = dead.elapsed();
        while watcher.so_far().len() < wills {
            ensure!(dead.elapsed() < first + SLACK, "{} wills of {wills} came", watcher.so_far().len());
            for _ in 0..100 {
                if let Some(id) = watcher.subscriber.read_within(Duration::from_millis(100)).await? {
                    watcher.subscriber.answer(id).await?;
                }
            }
        }
        let all = dead.elapsed();
        load.acknowledged(load.count() + 100).await?;
        let report = load.stop().await?;
        let mut last =
            Client::connect(cluster.address(other), &Connect::clean(Version::V5, unique("last"))).await?;
        last.publish(&pair, "last", 2, 1).await?;
        let reader = reader.until("last").await?;
        History::of(reader.delivered()).judge(&report.name, Expected::ExactlyOnce(report.sent))?;
        let heard = watcher.heard(cluster.address(other)).await?;
        ensure!(heard.len() == wills, "{} different wills of {wills} came", heard.len());
        ensure!(heard.values().all(|times| *times == 1), "some came twice");
        tell(format!(
            "    {wills} wills of a killed node: the first after {first:.2?}, all after {all:.2?}; beside them {} messages \
             at QoS 2, longest gap {:.2?}",
            report.sent, report.longest_gap
        ));
        ensure!(report.reconnects == 0, "the pair lost its connection");
        speed::below(
            "many wills at once: the longest gap of a pair",
            report.longest_gap,
            Duration::from_secs(2),
        )?;
        Ok(())
    })
}

//! Direct QoS 0 messages while one node is behind in the log.

use anyhow::{Result, ensure};
use quartet_node_sim::faults::Fault;
use quartet_node_sim::stage::{machine, on_stage};
use quartet_node_sim::world::network::Line;
use quartet_tests::{AckKind, Client, Connect, Version, Will, frame, numbered, parse_numbered, unique};

/// How often the publisher reconnects with a clean session while the subscriber's node is paused.
const LIVES: u64 = 6;

/// A new connection's QoS 0 messages arrive after the will of the connection that it took over, even if the subscriber's node lags.
#[test]
fn qos_0_never_overtakes_the_will_of_the_clients_previous_connection() {
    on_stage(3, "", async |cluster| -> Result<()> {
        let [leader, behind, other] = cluster.roles();
        let mut host =
            Client::connect(cluster.address(behind), &Connect::clean(Version::V311, "host")).await?;
        host.subscribe(1, &[("edge/#", 1)]).await?;
        let connect = |life: u64| Connect {
            will: Some(Will::new("edge/death", life.to_string(), 1)),
            ..Connect::clean(Version::V311, "edge")
        };
        let mut edge = Client::connect(cluster.address(leader), &connect(0)).await?;
        edge.publish("edge/known", "", 1, 1).await?;
        host.take().await?;
        for life in 1..=LIVES {
            cluster.pause(behind);
            let node = if life % 2 == 0 { leader } else { other };
            let mut newer = Client::connect(cluster.address(node), &connect(life)).await?;
            for word in ["birth", "data"] {
                newer.publish(&format!("edge/{word}"), life.to_string(), 0, 0).await?;
            }
            newer.ping().await?;
            cluster.go_on(behind);
            let mut heard = Vec::new();
            for _ in 0..3 {
                let publish = host.take().await?;
                heard.push(format!("{} {}", publish.topic, String::from_utf8_lossy(&publish.payload)));
            }
            let wanted = [
                format!("edge/death {}", life - 1),
                format!("edge/birth {life}"),
                format!("edge/data {life}"),
            ];
            ensure!(heard == wanted, "{heard:?}");
            edge = newer;
        }
        drop(edge);
        Ok(())
    })
}

/// One QoS 0 message is sent directly between nodes. The next goes through the log, because it follows a QoS 1 message. The subscriber's
/// node is paused and gets both at once; it may drop the first, but must not reorder them.
#[test]
fn qos_0_sent_through_the_log_does_not_overtake_qos_0_sent_directly() {
    const ROUNDS: u64 = 20;
    on_stage(3, "", async |cluster| -> Result<()> {
        let [leader, behind, _] = cluster.roles();
        let connect = |name| Connect::clean(Version::V311, unique(name));
        let mut subscriber = Client::connect(cluster.address(behind), &connect("s")).await?;
        subscriber.subscribe(1, &[("t", 0)]).await?;
        let mut publisher = Client::connect(cluster.address(leader), &connect("p")).await?;
        let mut came = Vec::new();
        for second in (1..=ROUNDS).map(|round| round * 2) {
            cluster.pause(behind);
            publisher.publish("other", "", 1, 1).await?;
            publisher.publish("t", numbered("p", second - 1, 0), 0, 0).await?;
            let command = frame::publish(Version::V311, "other", "", 1, Some(2), false);
            let logged = frame::publish(Version::V311, "t", numbered("p", second, 0), 0, None, false);
            publisher.send(&[command, logged].concat()).await?;
            publisher.receive_ack(AckKind::PubAck, 2).await?;
            publisher.publish("other", "", 1, 3).await?;
            cluster.go_on(behind);
            while came.last().is_none_or(|last| *last < second) {
                came.extend(
                    parse_numbered(&subscriber.receive_publish().await?.payload).map(|(_, number)| number),
                );
            }
        }
        subscriber.silence_beside_the_log([&mut publisher], "t").await?;
        ensure!(came.is_sorted(), "{came:?}");
        ensure!(came.len() as u64 > ROUNDS, "no direct message came: {came:?}");
        ensure!(cluster.metric(behind, "quartet_qos0_dropped_total") == 2 * ROUNDS - came.len() as u64);
        Ok(())
    })
}

#[test]
fn new_session_gets_messages_from_a_node_that_lags_although_a_stranger_has_just_left() {
    on_stage(1, "", async |cluster| -> Result<()> {
        let [leader, behind, other] = cluster.roles();
        let connect = async |node, name| {
            Client::connect(cluster.address(node), &Connect::clean(Version::V311, name)).await
        };
        let (mut first, mut stranger) = (connect(other, "first").await?, connect(leader, "stranger").await?);
        first.subscribe(1, &[("t", 0)]).await?;
        let mut publisher = connect(behind, "publisher").await?;
        cluster.cluster().inject(Fault::Lines(vec![(machine(leader), machine(behind))], Line::delayed(300)));
        stranger.send(&frame::disconnect()).await?;
        stranger.closed().await?;
        let mut new = connect(other, "new").await?;
        new.subscribe(1, &[("t", 0)]).await?;
        publisher.publish("t", "x", 0, 0).await?;
        new.take().await.map(drop)
    })
}

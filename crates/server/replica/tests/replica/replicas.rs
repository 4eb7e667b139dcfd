//! Tests with three replicas over loopback: forming a cluster, proposing on every node, and losing the leader.

use std::num::NonZeroU32;
use std::time::Duration;

use quartet_broker::{
    Boot, ClusterCommand, ConnectionCommand, Disconnect, LogIndex, NEWEST_CLUSTER_VERSION, NodeDown, NodeId,
    Upgrade, VoteDigest, Will,
};
use quartet_replica::{ChosenConsumer, CloseAllReason, Error, Role};

use crate::harness::{self, Client, Cluster, message, received, until};

fn numbered(from: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{from}-{n}")).collect()
}

/// The payloads that begin with `from`, as text.
fn of<'a>(payloads: &'a [bytes::Bytes], from: &str) -> Vec<&'a str> {
    payloads
        .iter()
        .map(|payload| std::str::from_utf8(payload).unwrap())
        .filter(|text| text.starts_with(from))
        .collect()
}

/// The number of elections that a node started because the leader was gone.
fn found_gone(cluster: &Cluster, at: usize) -> u64 {
    cluster.node(at).replica.status().counters.leaders_found_gone
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_every_node_are_applied_once_and_in_order() {
    let cluster = Cluster::start(3, |_| {}).await;
    let ids: Vec<_> = (0..3).map(|at| cluster.node(at).replica.status()).collect();
    assert_eq!(
        ids.iter().map(|status| status.node).collect::<Vec<_>>(),
        [1, 2, 3].map(|id| Some(NodeId(id)))
    );
    assert!(ids.iter().all(|status| status.cluster_id == ids[0].cluster_id && status.members.len() == 3));

    let mut subscriber = Client::connect(cluster.node(0), 1, "subscriber").await;
    subscriber.subscribe(cluster.node(0), "t/#").await;
    let mut publishers = Vec::new();
    for at in 0..3 {
        publishers.push(Client::connect(cluster.node(at), 10, &format!("publisher-{at}")).await);
    }
    for n in 0..200 {
        for (at, publisher) in publishers.iter_mut().enumerate() {
            publisher.publish(cluster.node(at), "t/x", format!("{at}-{n}")).await;
        }
    }
    let payloads = subscriber.take(cluster.node(0), 600).await;
    for at in 0..3 {
        assert_eq!(
            of(&payloads, &format!("{at}-")),
            numbered(&at.to_string(), 200),
            "order of one publisher"
        );
    }
    for (at, publisher) in publishers.iter().enumerate() {
        until("all are acknowledged", async || (publisher.pubacks(cluster.node(at)) == 200).then_some(()))
            .await;
    }
    assert_eq!(received(cluster.node(0), 1).len(), 600, "none twice");
    for at in 1..3 {
        let told = cluster.node(at).told.0.lock();
        assert_eq!(told.packets.keys().collect::<Vec<_>>(), [&10], "effects only where the connection is");
    }
    for at in 0..3 {
        until("the window is empty and acknowledged messages are deleted", async || {
            let sizes = cluster.node(at).replica.status().sizes;
            (sizes.window_commands == 0 && sizes.messages == 0).then_some(())
        })
        .await;
        assert_eq!(cluster.node(at).replica.status().counters.messages_missing, 0);
    }
    cluster.same_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_lost_or_doubled_when_the_leader_dies() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let at = cluster.follower().await;
    let mut subscriber = Client::connect(cluster.node(at), 1, "subscriber").await;
    subscriber.subscribe(cluster.node(at), "t").await;
    let mut publisher = Client::connect(cluster.node(at), 2, "publisher").await;
    for n in 0..100 {
        publisher.publish(cluster.node(at), "t", format!("m-{n}")).await;
    }
    cluster.abort(leader).await;
    for n in 100..300 {
        publisher.publish(cluster.node(at), "t", format!("m-{n}")).await;
    }
    let payloads = subscriber.take(cluster.node(at), 300).await;
    assert_eq!(of(&payloads, "m-"), numbered("m", 300));
    let stood: u64 = (0..3).filter(|other| *other != leader).map(|other| found_gone(&cluster, other)).sum();
    // On a busy machine the first election can fail, so more than one may be started.
    assert!(stood >= 1, "a node that found the leader gone stood, within its lease");
    until("acknowledged", async || (publisher.pubacks(cluster.node(at)) == 300).then_some(())).await;
    assert_eq!(received(cluster.node(at), 1).len(), 300);
    assert_eq!(cluster.node(at).told.0.lock().all_closed, [], "no client is dropped for a change of leader");

    cluster.start_node(leader).await;
    assert_eq!(cluster.node(leader).serving().await.boot.0, 2, "the node is back under its next boot");
    cluster.same_state().await;
    assert!(cluster.node(at).told.0.lock().all_closed.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn node_cut_off_from_all_peers_closes_its_client_connections() {
    let mut cluster =
        Cluster::start(3, |config| config.timing.leaderless = Duration::from_millis(1500)).await;
    let (at, leader) = (cluster.follower().await, cluster.leader().await);
    for other in [3 - at - leader, leader] {
        cluster.abort(other).await;
    }
    until("clients are closed", async || {
        let told = cluster.node(at).told.0.lock();
        (told.all_closed == [CloseAllReason::NoLeader]).then_some(())
    })
    .await;
    assert!(!cluster.node(at).replica.serving().borrow().is_yes());
    assert_eq!(found_gone(&cluster, at), 0, "one of three is no quorum to find a leader gone");
    for other in (0..3).filter(|other| *other != at) {
        cluster.start_node(other).await;
    }
    cluster.node(at).serving().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn running_node_declared_down_closes_its_clients_and_rejoins() {
    let cluster = Cluster::start(3, |_| {}).await;
    let at = cluster.follower().await;
    let node = cluster.node(at);
    let origin = node.serving().await;
    let mut client = Client::connect(node, 1, "c").await;
    let other = cluster.node((at + 1) % 3);
    other.replica.propose_cluster(&ClusterCommand::NodeDown(NodeDown { origin }));
    until("its clients are closed", async || {
        (node.told.0.lock().all_closed == [CloseAllReason::BootEnded(origin)]).then_some(())
    })
    .await;
    let next = until("the next boot is live", async || {
        (*node.replica.origin().borrow()).filter(|now| *now != origin)
    })
    .await;
    assert_eq!((next.node, next.boot.0), (origin.node, origin.boot.0 + 1));
    // Commands of the old connection are dropped, a new one works.
    client.publish(node, "t", "late").await;
    assert_eq!(node.replica.status().counters.proposed_for_dead_boot, 1);
    let mut again = Client::connect(node, 2, "c").await;
    again.publish(node, "t", "new").await;
    until("PUBACK", async || (again.pubacks(node) == 1).then_some(())).await;
    assert_eq!(client.pubacks(node), 0);
    cluster.same_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_node_is_declared_down_by_the_leader() {
    let mut cluster = Cluster::start(3, |config| {
        config.timing.leaderless = Duration::from_millis(1500);
        config.timing.silence = Duration::from_secs(2);
    })
    .await;
    let at = cluster.follower().await;
    let origin = cluster.node(at).serving().await;
    cluster.abort(at).await;
    let leader = cluster.leader().await;
    until("its boot is over", async || {
        let boot = cluster.node(leader).replica.inspect(move |broker| broker.highest_boot(origin.node)).await;
        (boot == Some((origin.boot, false))).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_leader_shutdown_transfers_leadership_and_marks_the_node_down() {
    // Make the shutdown's time limits longer than the test's, so that each step must succeed instead of timing out.
    let mut cluster = Cluster::start(3, |config| config.timing.shutdown = 10 * harness::DEADLINE).await;
    let leader = cluster.leader().await;
    let origin = cluster.node(leader).serving().await;
    tokio::time::timeout(harness::DEADLINE, cluster.shutdown(leader)).await.expect("each step succeeds");
    let next = cluster.leader().await;
    assert_ne!(next, leader);
    until("its boot is over", async || {
        let boot = cluster.node(next).replica.inspect(move |broker| broker.highest_boot(origin.node)).await;
        (boot == Some((origin.boot, false))).then_some(())
    })
    .await;
    assert_eq!(
        cluster.node(next).replica.status().counters.nodes_declared_down,
        0,
        "nobody has to wait for its silence"
    );
    cluster.start_node(leader).await;
    cluster.node(leader).serving().await;
    assert!(cluster.node(leader).replica.status().checkpoint.0 > 0, "it left a checkpoint");
    cluster.same_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disconnect_just_before_a_shutdown_cancels_the_will() {
    // One command in each entry, one entry at a time: the last command waits for all others.
    let mut cluster = Cluster::start(1, |config| {
        (config.limits.entries_in_flight, config.limits.batch_commands) = (1, 1);
        // A busy disk takes seconds for a hundred syncs.
        config.timing.last_commands = Duration::from_secs(60);
        config.timing.shutdown = Duration::from_secs(90);
    })
    .await;
    let node = cluster.node(0);
    let will = Will { message: message("gone", "c"), delay_interval: 0 };
    let mut client = Client::connect_with(node, 1, "c", Some(will)).await;
    for _ in 0..100 {
        client.publish(node, "t", vec![0_u8; 64 << 10]).await;
    }
    let Client { connection, session, .. } = client;
    let goodbye = Disconnect {
        connection,
        session,
        session_expiry: None,
        will_due: false,
        reason: None,
        by_client: false,
    };
    harness::propose(node, ConnectionCommand::Disconnect(goodbye)).await;
    cluster.shutdown(0).await;
    cluster.start_node(0).await;
    cluster.node(0).serving().await;
    let statistics = cluster.node(0).replica.status().statistics;
    assert_eq!((statistics.connected, statistics.counters.wills_published), (0, 0));
}

fn publisher(after: LogIndex) -> quartet_replica::QoS0Publisher {
    quartet_replica::QoS0Publisher { serial: 1, after, has_will: false, routed_at: after }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_qos0_message_goes_once_to_the_given_node() {
    let cluster = Cluster::start(3, |_| {}).await;
    for n in 0..50 {
        let chosen = ChosenConsumer { boot: Boot(n), serial: 7, identifier: NonZeroU32::new(9) };
        let chosen: &[_] = if n < 25 { &[] } else { &[chosen] };
        cluster.node(0).replica.send_qos0(
            NodeId(2),
            &[message("q", format!("q-{n}"))],
            chosen,
            publisher(LogIndex(0)),
            &mut Default::default(),
        );
    }
    until("all have come", async || (cluster.node(1).told.0.lock().qos0.len() == 50).then_some(())).await;
    let payloads: Vec<_> =
        cluster.node(1).told.0.lock().qos0.iter().map(|sent| sent.messages[0].payload.clone()).collect();
    let chosen: Vec<_> =
        cluster.node(1).told.0.lock().qos0.iter().flat_map(|sent| sent.chosen.clone()).collect();
    assert_eq!(chosen.len(), 25);
    assert_eq!(chosen[0], ChosenConsumer { boot: Boot(25), serial: 7, identifier: NonZeroU32::new(9) });
    assert_eq!(of(&payloads, "q-"), numbered("q", 50));
    assert!(cluster.node(2).told.0.lock().qos0.is_empty());
    cluster.node(0).replica.send_qos0(
        NodeId(9),
        &[message("q", "nobody")],
        &[],
        publisher(LogIndex(0)),
        &mut Default::default(),
    );
    assert_eq!(cluster.node(0).replica.status().counters.qos0_dropped, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn forwarded_qos0_message_is_held_until_the_preceding_log_entry_is_applied() {
    let cluster = Cluster::start(3, |_| {}).await;
    let after = LogIndex(cluster.node(1).replica.applied().0 + 20);
    for (payload, after) in [("late", after), ("later", after), ("at once", LogIndex(0))] {
        cluster.node(0).replica.send_qos0(
            NodeId(2),
            &[message("q", payload)],
            &[],
            publisher(after),
            &mut Default::default(),
        );
    }
    let heard = || -> Vec<_> {
        cluster.node(1).told.0.lock().qos0.iter().map(|sent| sent.messages[0].payload.clone()).collect()
    };
    until("one has come", async || (heard().len() == 1).then_some(())).await;
    let mut client = Client::connect(cluster.node(0), 1, "c").await;
    assert_eq!(heard(), ["at once"], "its connection is an entry or two");
    while cluster.node(1).replica.applied() < after {
        client.publish(cluster.node(0), "t", "x").await;
    }
    until("all have come", async || (heard().len() == 3).then_some(())).await;
    assert_eq!(heard(), ["at once", "late", "later"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_formed_only_when_all_seeds_are_there_and_only_once() {
    let mut cluster = Cluster::stopped(3, |_| {});
    cluster.start_node(0).await;
    cluster.start_node(1).await;
    // Two of three could elect a leader, but must not form a cluster.
    tokio::time::sleep(Duration::from_millis(1500)).await;
    for at in 0..2 {
        assert_eq!(cluster.node(at).replica.status().role, Role::Forming);
    }
    cluster.start_node(2).await;
    for at in 0..3 {
        cluster.node(at).serving().await;
    }
    let formed = cluster.node(0).replica.status().cluster_id;
    assert!(formed.is_some());
    // The first seed loses its disk. It must not form another cluster beside the existing one.
    cluster.abort(0).await;
    std::fs::remove_dir_all(cluster.dir(0).join("raft-log")).unwrap();
    cluster.start_node(0).await;
    tokio::time::sleep(Duration::from_millis(1500)).await;
    let lost = cluster.node(0).replica.status();
    assert_eq!((lost.role, lost.cluster_id), (Role::Forming, None));
    cluster.leader().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_followers_can_elect_a_new_leader() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let others: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    for at in &others {
        cluster.abort(*at).await;
        cluster.start_node(*at).await;
        cluster.node(*at).serving().await;
    }
    // So far the followers know each other's new boot numbers only from the log, not from direct calls.
    cluster.abort(leader).await;
    let mut client = Client::connect(cluster.node(others[0]), 1, "c").await;
    client.publish(cluster.node(others[0]), "t", "m").await;
    until("PUBACK", async || (client.pubacks(cluster.node(others[0])) == 1).then_some(())).await;
    for at in others {
        assert_ne!(cluster.node(at).replica.status().role, Role::Stopped);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_digest_differs_from_the_majority_stops() {
    let cluster = Cluster::start(3, |_| {}).await;
    let at = cluster.follower().await;
    let wrong = cluster.node(at).replica.status().node.unwrap();
    let index = LogIndex(3);
    for node in [1, 2, 3].map(NodeId) {
        let digest = if node == wrong { 1 } else { 2 };
        cluster.node(at).replica.propose_cluster(&ClusterCommand::VoteDigest(VoteDigest {
            node,
            index,
            digest,
        }));
    }
    // Append more entries, because digest votes are only evaluated every few entries.
    let mut client = Client::connect(cluster.node((at + 1) % 3), 1, "c").await;
    for n in 0..100 {
        client.publish(cluster.node((at + 1) % 3), "t", "m").await;
        let acked = n + 1;
        until("PUBACK", async || (client.pubacks(cluster.node((at + 1) % 3)) == acked).then_some(())).await;
    }
    let error = cluster.node(at).replica.failed().await;
    assert!(matches!(error, Error::Diverged { index: found } if found == index), "{error}");
    for other in (0..3).filter(|other| *other != at) {
        assert!(cluster.node(other).replica.serving().borrow().is_yes(), "the majority goes on");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_starts_at_the_newest_version_and_halts_on_an_unknown_upgrade() {
    // Use a single node: with several, the last one running could not learn that the upgrade is committed once the others have stopped.
    let mut cluster = Cluster::start(1, |_| {}).await;
    // The node serves clients, so the newest cluster version is in force.
    assert_eq!(
        cluster.node(0).replica.status().cluster_version,
        (NEWEST_CLUSTER_VERSION, NEWEST_CLUSTER_VERSION)
    );
    let again = cluster.node(0).replica.upgrade(false).await.unwrap();
    assert_eq!((again.cluster_version, again.changed), (NEWEST_CLUSTER_VERSION, false));

    // Propose an upgrade to an unknown version, as a leader with a later release would.
    let cluster_version = NEWEST_CLUSTER_VERSION + 1;
    cluster.node(0).replica.propose_cluster(&ClusterCommand::Upgrade(Upgrade { cluster_version }));
    let error = cluster.node(0).replica.failed().await;
    assert!(matches!(&error, Error::Outdated { needed, .. } if *needed == cluster_version), "{error}");
    assert!(error.to_string().contains("install the release that its peers run"), "{error}");
    assert_eq!(
        cluster.node(0).replica.inspect(quartet_broker::Broker::cluster_version).await,
        NEWEST_CLUSTER_VERSION
    );
    // After a restart, the node fails at the same entry again.
    cluster.abort(0).await;
    cluster.start_node(0).await;
    assert!(matches!(cluster.node(0).replica.failed().await, Error::Outdated { .. }));
}

//! The members of a running cluster change: one node becomes three, a node is removed, a lost disk is replaced, the
//! leadership is transferred, a node moves to another address. No acknowledged message is lost or doubled, and no
//! change takes the cluster below its quorum unless it is forced.

use std::fs;
use std::net::SocketAddr;

use anyhow::{Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Publisher, SOON, Subscriber, Traffic,
    Version, eventually, numbered, story, unique, until,
};
use serde_json::Value;

/// The number of messages that the background publisher keeps in flight.
const WINDOW: usize = 20;

/// A publisher and a reader at QoS 2 that connect to any available node.
async fn traffic(addresses: &[SocketAddr]) -> Result<Traffic> {
    let mut traffic = Traffic::start(addresses.to_vec()).await?;
    let publisher = Publisher::new(Connect::kept(Version::V311, unique("load")));
    traffic.load(addresses.to_vec(), publisher, WINDOW);
    traffic.goes_on(100).await?;
    Ok(traffic)
}

/// Checks that QoS 2 messages can be published and received through `node`.
async fn works(cluster: &Cluster, node: usize) -> Result<()> {
    let traffic = traffic(&[cluster.address(node)]).await?;
    traffic.end(cluster.address(node)).await.map(drop)
}

/// Waits until the cluster status lists `count` voters, and returns their names and ids. It must poll, because the status asks all nodes
/// and some may lag.
async fn voters(cluster: &Cluster, asked: usize, count: usize) -> Result<Vec<(String, u64)>> {
    eventually(&format!("{count} nodes vote"), SOON, || async {
        let status = cluster.status_from(asked).await?;
        let voters = status.into_iter().filter(|node| node.all["voter"] == true);
        let voters: Vec<_> =
            voters.map(|node| (node.name, node.all["node_id"].as_u64().unwrap_or_default())).collect();
        ensure!(voters.len() == count, "{voters:?}");
        Ok(Some(voters))
    })
    .await
}

#[test]
fn one_node_grows_to_three_under_load() -> Result<()> {
    story(LIMIT, async {
        let options = ClusterOptions { nodes: 1, joining: 2, ..ClusterOptions::default() };
        let mut cluster = Cluster::start_with(options).await?;
        let mut traffic = traffic(&cluster.addresses_from(0)).await?;
        let two = cluster.add(1).await?;
        two.says(&["node-2 is a member (node id 2)", "has a vote", "2 voters tolerate the loss of none"])?;
        traffic.goes_on(100).await?;
        let three = cluster.add(2).await?;
        three.says(&["node-3 is a member (node id 3)", "has a vote"])?;
        ensure!(!three.stderr.contains("warning"), "three voters are warned of: {three:?}");
        traffic.goes_on(100).await?;
        voters(&cluster, 0, 3).await?;
        // Repeating `cluster add` for an existing member succeeds.
        cluster.add(2).await?;
        // With three voters, the cluster now survives the loss of its original node.
        cluster.kill(0)?;
        traffic.goes_on(100).await?;
        cluster.restart(0)?;
        cluster.node_serves(0).await?;
        traffic.end(cluster.address(1)).await?;
        cluster.healthy().await?;
        cluster.agrees_and_is_drained().await
    })
}

#[test]
fn any_node_can_be_removed_unless_that_would_lose_the_quorum() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let leader = cluster.leader().await?;
        let [alive, dead] = [cluster.others(leader)[0], cluster.others(leader)[1]];
        let mut traffic = traffic(&[cluster.address(leader), cluster.address(alive)]).await?;
        cluster.kill(dead)?;
        traffic.goes_on(50).await?;
        let removed = cluster.command(&["remove", &Cluster::name(alive)]).await?;
        removed.expect_code(1)?.says(&["nothing would be acknowledged", "1 of 2 voters", "--force"])?;
        traffic.goes_on(50).await?;
        let removed = cluster.command(&["remove", &Cluster::name(dead)]).await?.expect_code(0)?;
        removed.says(&["is removed", "2 voters tolerate the loss of none"])?;
        voters(&cluster, leader, 2).await?;
        // The removed node can no longer start from its old data directory.
        for _ in 0..2 {
            cluster.restart(dead)?;
            let line = cluster.fails(dead).await?;
            ensure!(line.contains("was removed from its cluster"), "{line}");
        }
        traffic.goes_on(50).await?;
        let at = cluster.peer_address(dead).to_string();
        let again = cluster.command(&["add", &Cluster::name(dead), &at, "--timeout", "1s"]).await?;
        again.expect_code(1)?.says(&["no node answers"])?;
        // With an empty data directory, the removed node can join again under a new node id.
        fs::remove_dir_all(cluster.data_directory(dead))?;
        cluster.add(dead).await?.says(&["(node id 4)"])?;
        traffic.goes_on(50).await?;
        let name = Cluster::name(leader);
        let removed = cluster.command(&["remove", &name]).await?.expect_code(0)?;
        removed.says(&["has handed over the leadership", "is removed"])?;
        let line = cluster.fails(leader).await?;
        ensure!(line.contains("was removed from its cluster"), "{line}");
        traffic.goes_on(50).await?;
        traffic.end(cluster.address(alive)).await?;
        let left = voters(&cluster, alive, 2).await?;
        ensure!(left.iter().all(|(left, _)| *left != name), "{left:?}");
        cluster.healthy().await
    })
}

/// A forced removal is written although it cannot be committed; it takes effect when a voter returns.
#[test]
fn a_forced_removal_waits_for_a_quorum() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let leader = cluster.leader().await?;
        let [alive, dead] = [cluster.others(leader)[0], cluster.others(leader)[1]];
        cluster.kill(dead)?;
        let words = ["cluster", "remove", &Cluster::name(alive), "--force"];
        let forced = cluster.run(leader, &words).await?.expect_code(1)?;
        forced.says(&["not committed", "when enough voters answer"])?;
        cluster.restart(dead)?;
        let line = cluster.fails(alive).await?;
        ensure!(line.contains("was removed from its cluster"), "{line}");
        voters(&cluster, leader, 2).await?;
        works(&cluster, dead).await
    })
}

/// Two nodes lose their disks in turn, the second being the first seed. Each returns under its old name with a new id, and counts towards
/// the quorum.
#[test]
fn node_with_a_lost_disk_rejoins_under_a_new_id_after_cluster_replace() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let mut traffic = traffic(&cluster.addresses_from(0)).await?;
        for (node, id) in [(1, 4), (0, 5)] {
            let name = Cluster::name(node);
            cluster.kill(node)?;
            fs::remove_dir_all(cluster.data_directory(node))?;
            cluster.node(node).clear_log()?;
            cluster.restart(node)?;
            cluster.logs(node, &[&format!("quartet cluster replace {name}")]).await?;
            let at = cluster.peer_address(node).to_string();
            let added = cluster.run(2, &["cluster", "add", &name, &at]).await?.expect_code(1)?;
            added.says(&["is a member already", "quartet cluster replace"])?;
            let replaced =
                cluster.run(2, &["cluster", "replace", &name, "--timeout", "60s"]).await?.expect_code(0)?;
            replaced.says(&[&format!("{name} is node id {id} now"), "serves clients"])?;
            let again = cluster.run(2, &["cluster", "replace", &name]).await?.expect_code(1)?;
            again.says(&["that is its own, so there is nothing to replace"])?;
            traffic.goes_on(50).await?;
        }
        let expected = [("node-1", 5), ("node-2", 4), ("node-3", 3)].map(|(name, id)| (name.to_owned(), id));
        let have = voters(&cluster, 2, 3).await?;
        ensure!(have == expected, "{have:?}");
        // Kill the only node that still has its original disk, so that the two replaced nodes must form the quorum.
        cluster.kill(2)?;
        traffic.goes_on(50).await?;
        cluster.restart(2)?;
        cluster.healthy().await?;
        traffic.end(cluster.address(0)).await?;
        cluster.agrees_and_is_drained().await
    })
}

#[test]
fn leadership_transfer_keeps_client_connections() -> Result<()> {
    story(LIMIT, async {
        let options = ClusterOptions { joining: 1, ..ClusterOptions::default() };
        let mut cluster = Cluster::start_with(options).await?;
        let mut traffic = traffic(&cluster.addresses_from(0)[..1]).await?;
        for to in [2, 0, 1] {
            let name = Cluster::name(to);
            let said = cluster.command(&["transfer-leader", &name]).await?.expect_code(0)?;
            said.says(&[&format!("{name} leads")])?;
            ensure!(cluster.leader().await? == to, "another one leads");
            traffic.goes_on(50).await?;
        }
        cluster.command(&["transfer-leader"]).await?.expect_code(0)?;
        let leader = cluster.leader().await?;
        ensure!(leader != 1, "it still leads");
        let nobody = cluster.command(&["transfer-leader", "node-9"]).await?.expect_code(1)?;
        nobody.says(&["node-9", "node-1, node-2, node-3"])?;
        // A learner serves clients, but cannot be made leader.
        cluster.restart(3)?;
        let at = cluster.peer_address(3).to_string();
        let learner = eventually("the learner is added", SOON, || async {
            let finished = cluster.command(&["add", "node-4", &at, "--learner"]).await?;
            Ok((finished.code == Some(0)).then_some(finished))
        });
        learner.await?.says(&["as a learner"])?;
        works(&cluster, 3).await?;
        let refused = cluster.command(&["transfer-leader", "node-4"]).await?.expect_code(1)?;
        refused.says(&["node-4 is no voter"])?;
        voters(&cluster, 0, 3).await?;
        let reconnects = traffic.end(cluster.address(0)).await?.reports[0].reconnects;
        ensure!(reconnects == 0, "{reconnects} connections were lost");
        cluster.healthy().await
    })
}

/// A node's identity does not depend on its address. Its peers find it at a new address, even when all nodes move at once.
#[test]
fn cluster_keeps_working_when_nodes_change_their_peer_addresses() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let mut traffic = traffic(&cluster.addresses_from(0)[..1]).await?;
        let moved = |at: String| at.replace(":288", ":298");
        let old: Vec<String> = (0..3).map(|node| cluster.peer_address(node).to_string()).collect();
        let write = |cluster: &Cluster, node: usize, which: &[usize]| -> Result<()> {
            let config = cluster.node_directory(node).join("quartet.toml");
            let mut text = fs::read_to_string(&config)?;
            for which in which {
                text = text.replace(&old[*which], &moved(old[*which].clone()));
            }
            Ok(fs::write(config, text)?)
        };
        // One node moves alone; the others' configuration does not know its address.
        write(&cluster, 2, &[2])?;
        cluster.kill(2)?;
        cluster.restart(2)?;
        cluster.node_serves(2).await?;
        traffic.goes_on(50).await?;
        until("the membership has its new address", || async {
            let status = cluster.status_from(0).await?;
            let at = moved(old[2].clone());
            let there = |node: &quartet_tests::NodeStatus| {
                node.name == "node-3" && node.all.get("address").and_then(Value::as_str) == Some(&at)
            };
            Ok(status.iter().any(|node| there(node) && node.role != "down"))
        })
        .await?;
        // The node moves to a third address and back under the same leader, whose replication streams were opened to its earlier address.
        let config = cluster.node_directory(2).join("quartet.toml");
        let (here, away) = (moved(old[2].clone()), old[2].replace(":288", ":278"));
        for (from, to) in [(&here, &away), (&away, &here)] {
            fs::write(&config, fs::read_to_string(&config)?.replace(from, to))?;
            cluster.kill(2)?;
            cluster.restart(2)?;
            cluster.node_serves(2).await?;
            traffic.goes_on(50).await?;
        }
        traffic.end(cluster.address(0)).await?;
        // All nodes move at once, with new seeds.
        cluster.kill_all()?;
        for node in 0..3 {
            write(&cluster, node, &[0, 1, 2])?;
            cluster.restart(node)?;
        }
        cluster.serves().await?;
        works(&cluster, 1).await
    })
}

/// Two of three disks are lost for good: the third node continues with everything that it has, as a new cluster that no
/// old disk can join.
#[test]
fn cluster_can_be_recovered_from_one_disk_after_the_others_are_lost() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let leader = cluster.leader().await?;
        let [empty, old] = [cluster.others(leader)[0], cluster.others(leader)[1]];
        let mut away = Subscriber::new(Connect::kept(Version::V5, unique("away")));
        away.join(cluster.address(leader)).await?;
        away.subscribe("before/#", 2).await?;
        drop(away.detach());
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("p")));
        publisher.join(cluster.address(leader)).await?;
        for number in 1..=20 {
            publisher.publish("before/p", numbered("p", number, 0), 2).await?;
        }
        publisher.finish_down_to(0).await?;
        publisher.publish("before/p", numbered("p", 21, 0), 2).await?;
        publisher.read().await?;
        cluster.kill_all()?;
        fs::remove_dir_all(cluster.data_directory(empty))?;
        let config = cluster.node_directory(leader).join("quartet.toml").display().to_string();
        let looked =
            quartet_tests::quartet(["cluster", "recover", "--config", &config]).await?.expect_code(1)?;
        looked.says(&[
            "last entry",
            "may be lost",
            "node-1 (1), node-2 (2), node-3 (3)",
            "nothing was changed",
        ])?;
        let recover = ["cluster", "recover", "--config", &config, "--accept-loss"];
        quartet_tests::quartet(recover).await?.expect_code(0)?.says(&["this is node 4", "alone"])?;
        cluster.restart(leader)?;
        cluster.node_serves(leader).await?;
        // The QoS 2 handshake that was open when the nodes were killed completes on the recovered node.
        publisher.join(cluster.address(leader)).await?;
        publisher.finish_down_to(0).await?;
        cluster.restart(old)?;
        let line = cluster.fails(old).await?;
        ensure!(line.contains("is fenced"), "an old disk takes part: {line}");
        fs::remove_dir_all(cluster.data_directory(old))?;
        for node in [empty, old] {
            cluster.restart(node)?;
            let at = cluster.peer_address(node).to_string();

            let name = Cluster::name(node);
            until("the emptied node can be added", || async {
                Ok(cluster.run(leader, &["cluster", "add", &name, &at]).await?.code == Some(0))
            })
            .await?;
        }
        voters(&cluster, leader, 3).await?;
        cluster.kill(leader)?;
        away.join_within(cluster.address(old), SOON).await?;
        away.drain(21).await?;
        History::of(away.delivered()).judge("p", Expected::ExactlyOnce(21))
    })
}

//! Tests that sessions survive the loss of a site (data centre). Covers a witness node, a planned switch-over, the promotion of a standby
//! site, and how the old site is fenced and rejoins.

mod mistakes;
mod saved_messages;
mod slow_line;

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, Expected, Finished, History, LIMIT, Publisher, SOON,
    Subscriber, Traffic, Version, http, numbered, package, quartet, quartet_binary, story, unique, until,
};

use crate::restarts::{NEW, REPEATED, asking, id, publish_with};

pub(crate) const EAST: (&str, &str) = ("east", "broker");
pub(crate) const WEST: (&str, &str) = ("west", "standby");

/// Starts a cluster with the given (site, role) for each node. It uses certificates, because sites communicate over untrusted networks.
pub(crate) async fn start(places: &[(&str, &str)]) -> Result<Cluster> {
    let mut cluster = Cluster::prepare(&ClusterOptions {
        nodes: places.len(),
        certificates: true,
        ..ClusterOptions::default()
    })?;
    for (node, (site, role)) in places.iter().enumerate() {
        let file = cluster.node_directory(node).join("quartet.toml");
        let mut text = fs::read_to_string(&file)?
            .replace("[node]", &format!("[node]\nsite = {site:?}\nrole = {role:?}"));
        if *role == "witness" {
            text.replace_range(
                text.find("[[listener]]").context("listeners")?..text.find("[http]").context("http")?,
                "",
            );
        }
        fs::write(file, text)?;
        cluster.restart(node)?;
    }
    cluster.healthy().await?;
    Ok(cluster)
}

pub(crate) async fn on_machine(cluster: &Cluster, node: usize, words: &[&str]) -> Result<Finished> {
    quartet(
        [words, &["--config", &cluster.node_directory(node).join("quartet.toml").to_string_lossy()]].concat(),
    )
    .await
}

pub(crate) async fn status_says(cluster: &Cluster, node: usize, words: &[&str]) -> Result<()> {
    until("the status says so", || async { cluster.run(node, &["status"]).await?.says(words).map(|()| true) })
        .await
}

pub(crate) async fn until_caught_up(cluster: &Cluster, node: usize) -> Result<()> {
    let applied = cluster.metric(0, "quartet_raft_applied_index").await?;
    until("the standby has all", || async {
        Ok(cluster.metric(node, "quartet_raft_applied_index").await? >= applied)
    })
    .await
}

pub(crate) async fn promote_with_loss(cluster: &Cluster, node: usize) -> Result<()> {
    status_says(cluster, node, &["quartet site promote"]).await?;
    cluster.metric_becomes(node, "quartet_raft_has_leader", 0).await?;
    cluster
        .run(node, &["site", "promote", "west"])
        .await?
        .expect_code(1)?
        .says(&["Nothing was changed", "--accept-loss"])?;
    cluster
        .run(node, &["site", "promote", "west", "--accept-loss"])
        .await?
        .expect_code(0)?
        .says(&["has everything up to", "west is the main site"])
}

/// Extracts the path of the file of saved messages from the output of `quartet site rejoin`.
pub(crate) fn saved_file(said: &Finished) -> Result<&str> {
    said.stdout.split_whitespace().find(|word| word.ends_with(".jsonl")).context("it names the file")
}

/// A publisher and its subscriber, with the topic between them.
struct Pair(Publisher, String, Subscriber);

/// The number of packets that publisher and subscriber read or write to complete both QoS 2 handshakes, after the publisher's PUBLISH.
const STEPS: usize = 7;

impl Pair {
    /// Connects both clients, publishes a QoS 2 message, and performs the first `steps` steps of its two handshakes.
    async fn begin(cluster: &Cluster, node: usize, version: Version, steps: usize) -> Result<Self> {
        let (mut publisher, topic, mut subscriber) = (
            Publisher::new(Connect::kept(version, unique("p"))),
            unique("t"),
            Subscriber::new(Connect::kept(version, unique("s"))),
        );
        subscriber.join(cluster.address(node)).await?;
        subscriber.subscribe(&topic, 2).await?;
        publisher.join(cluster.address(node)).await?;
        let (sent, mut received) = (publisher.publish(&topic, numbered("p", 1, 0), 2).await?, 0);
        for step in 0..steps {
            match step {
                0 | 2 => drop(publisher.read().await?),
                1 => publisher.answer(sent).await?,
                3 | 5 => received = subscriber.read().await?,
                _ => subscriber.answer(received).await?,
            }
        }
        Ok(Self(publisher, topic, subscriber))
    }

    /// Reconnects both clients to `node`, completes the open handshakes, sends a second message, and checks the deliveries against
    /// `expected`.
    async fn finish(self, cluster: &Cluster, node: usize, expected: Expected) -> Result<()> {
        let Self(mut publisher, topic, mut subscriber) = self;
        publisher.join_within(cluster.address(node), SOON).await?;
        publisher.publish(&topic, numbered("p", 2, 0), 2).await?;
        publisher.finish_down_to(0).await?;
        subscriber.join(cluster.address(node)).await?;
        subscriber.drain_to(&numbered("p", 2, 0)).await?;
        History::of(subscriber.delivered()).judge("p", expected)
    }
}

async fn pairs_at_each_step(cluster: &Cluster, node: usize, version: Version) -> Result<Vec<Pair>> {
    let mut pairs = Vec::new();
    for steps in 0..=STEPS {
        pairs.push(Pair::begin(cluster, node, version, steps).await?);
    }
    Ok(pairs)
}

#[test]
fn qos_2_handshakes_at_any_step_survive_a_site_switch_over_and_the_switch_back() -> Result<()> {
    story(LIMIT, async {
        let cluster = start(&[EAST, EAST, EAST, WEST]).await?;
        status_says(&cluster, 3, &["site west (node-4): standby, 0."]).await?;
        ensure!(
            Client::connect_once(cluster.address(3), &Connect::clean(Version::V5, "early")).await.is_err(),
            "a standby serves"
        );
        cluster
            .run(0, &["site", "promote", "north"])
            .await?
            .expect_code(1)?
            .says(&["no member is in the site"])?;
        for (from, site, to, version) in [(0, "west", 3, Version::V5), (3, "east", 1, Version::V311)] {
            let pairs = pairs_at_each_step(&cluster, from, version).await?;
            // While the main site is up, `--accept-loss` still performs a lossless switch-over.
            cluster
                .run(from, &["site", "promote", site, "--accept-loss"])
                .await?
                .expect_code(0)?
                .says(&["loses nothing"])?;
            for pair in pairs {
                pair.finish(&cluster, to, Expected::ExactlyOnce(2)).await?;
            }
            cluster.metric_becomes(from, "quartet_serving", 0).await?;
            ensure!(http::get(cluster.http_address(from), "/readyz").await?.status == 503);
            cluster.healthy().await?;
        }
        Ok(())
    })
}

#[test]
fn standby_promotion_uses_the_newest_log_and_completes_open_qos_2_handshakes() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[EAST, WEST, WEST, WEST]).await?;
        cluster.kill(1)?;
        cluster.kill(3)?;
        let pairs = pairs_at_each_step(&cluster, 0, Version::V5).await?;
        until_caught_up(&cluster, 2).await?;
        cluster.kill(0)?;
        cluster
            .run(2, &["site", "promote", "west", "--accept-loss"])
            .await?
            .expect_code(1)?
            .says(&["--without node-2"])?;
        for node in [1, 3] {
            cluster.restart(node)?;
            cluster.metric_becomes(node, "quartet_raft_members", 4).await?;
        }
        promote_with_loss(&cluster, 2).await?;
        cluster.run(1, &["site", "promote", "west", "--accept-loss"]).await?.expect_code(0)?;
        // Kill the node that had the newest log. The site's other two nodes must by now have the state and be voters.
        cluster.kill(2)?;
        for (steps, pair) in pairs.into_iter().enumerate() {
            // If the publisher had not read its PUBREC, its resent PUBLISH may count as a new message after the promotion.
            pair.finish(
                &cluster,
                1,
                if steps == 0 { Expected::AtLeastOnce(2) } else { Expected::ExactlyOnce(2) },
            )
            .await?;
        }
        Ok(())
    })
}

#[test]
fn old_main_site_is_fenced_and_saves_its_unreplicated_messages_when_it_rejoins() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[EAST, EAST, EAST, WEST]).await?;
        let Pair(mut publisher, topic, mut subscriber) = Pair::begin(&cluster, 0, Version::V5, STEPS).await?;
        until_caught_up(&cluster, 3).await?;
        cluster.kill(3)?;
        on_machine(&cluster, 3, &["site", "rejoin"]).await?.expect_code(1)?.says(&["nothing was changed"])?;
        for number in 2..=5 {
            publisher.publish(&topic, numbered("p", number, 0), 2).await?;
        }
        publisher.finish_down_to(0).await?;
        // Leave the subscriber with an open QoS 2 handshake that was never replicated to the standby.
        let held = subscriber.read().await?;
        subscriber.answer(held).await?;
        status_says(&cluster, 0, &["a standby site is behind"]).await?;

        // Two nodes of the main site are only paused, so they will still form a majority when they resume.
        cluster.kill(2)?;
        cluster.pause(0).await?;
        cluster.pause(1).await?;
        cluster.restart(3)?;
        promote_with_loss(&cluster, 3).await?;
        publisher.join(cluster.address(3)).await?;
        publisher.publish(&topic, "new", 2).await?;
        publisher.finish_down_to(0).await?;
        subscriber.join(cluster.address(3)).await?;
        subscriber.drain_to(b"new").await?;
        cluster.go_on(0)?;
        cluster.go_on(1)?;
        for node in [0, 1] {
            ensure!(cluster.fails(node).await?.contains("is fenced"));
        }

        // The old site stays fenced after a restart, even while the new main site is down.
        cluster.kill(3)?;
        cluster.restart(0)?;
        ensure!(cluster.fails(0).await?.contains("is fenced"));
        cluster.restart(3)?;
        cluster.node_serves(3).await?;

        for node in 0..3 {
            let said = on_machine(&cluster, node, &["site", "rejoin"]).await?.expect_code(0)?;
            said.says(&["saved 4 messages"])?;
            let file = saved_file(&said)?;
            cluster.run(3, &["site", "publish", file]).await?.expect_code(0)?.says(&[if node == 0 {
                "4 published, 0"
            } else {
                "0 published, 4"
            }])?;
            on_machine(&cluster, node, &["site", "rejoin"]).await?.expect_code(0)?;
            cluster.restart(node)?;
        }
        cluster.healthy().await?;
        cluster.run(0, &["site", "promote", "east"]).await?.expect_code(0)?;
        subscriber.join(cluster.address(0)).await?;
        subscriber.drain_to(&numbered("p", 5, 0)).await?;
        History::of(subscriber.delivered()).judge("p", Expected::AtLeastOnce(5))
    })
}

#[test]
fn promotion_reuses_no_message_id_and_republished_messages_keep_idempotency_keys() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[EAST, WEST]).await?;
        let order = async |shop: &mut Client, key: &str| {
            publish_with(shop, "orders", key, &[("idempotency-key", key)]).await
        };
        let mut books = Client::connect(cluster.address(0), &asking("books")).await?;
        books.subscribe(1, &[("orders", 1)]).await?;
        let mut shop = Client::connect(cluster.address(0), &asking("shop")).await?;
        order(&mut shop, "replicated").await?;
        let mut ids = vec![id(&books.receive_publish().await?)?];
        until_caught_up(&cluster, 1).await?;
        cluster.kill(1)?;
        for key in ["repeated", "saved"] {
            order(&mut shop, key).await?;
            ids.push(id(&books.receive_publish().await?)?);
        }
        cluster.kill(0)?;
        cluster.restart(1)?;
        promote_with_loss(&cluster, 1).await?;

        let mut shop = Client::connect(cluster.address(1), &asking("shop")).await?;
        ensure!(
            order(&mut shop, "replicated").await? == REPEATED && order(&mut shop, "repeated").await? == NEW
        );
        cluster.restart(0)?;
        ensure!(cluster.fails(0).await?.contains("is fenced"));
        let said = on_machine(&cluster, 0, &["site", "rejoin"]).await?.expect_code(0)?;
        cluster.run(1, &["site", "publish", saved_file(&said)?]).await?.says(&["1 published, 1"])?;
        ensure!(order(&mut shop, "saved").await? == REPEATED);

        let mut books = Client::connect(cluster.address(1), &asking("books")).await?;
        ensure!(id(&books.receive_publish().await?)? == ids[0]);
        for key in ["repeated", "saved"] {
            let message = books.receive_publish().await?;
            ensure!(
                message.payload == key.as_bytes()
                    && ids.iter().position(|old| id(&message).is_ok_and(|new| new == *old))
                        == (key == "saved").then_some(2),
                "{message:?} after {ids:?}"
            );
        }
        books.silence().await
    })
}

#[test]
fn restoring_a_backup_as_a_drill_does_not_fence_the_live_cluster() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[EAST, EAST, EAST, WEST]).await?;
        let backup = cluster.directory().join("backup").display().to_string();
        cluster.run(0, &["backup", "create", &backup]).await?.expect_code(0)?;
        // Rehearse the restore in the riskiest place: on the machine of a cluster member, with that member's configuration.
        cluster.kill(0)?;
        fs::remove_dir_all(cluster.data_directory(0))?;
        cluster.pause(1).await?;
        cluster.pause(2).await?;
        cluster.pause(3).await?;
        on_machine(&cluster, 0, &["backup", "restore", &backup]).await?.expect_code(0)?;
        cluster.restart(0)?;
        cluster.node_serves(0).await?;
        (1..4).try_for_each(|node| cluster.go_on(node))?;
        status_says(&cluster, 1, &["degraded: node-1 belongs to another cluster"]).await?;
        Pair::begin(&cluster, 1, Version::V5, 1).await?.finish(&cluster, 2, Expected::ExactlyOnce(2)).await
    })
}

#[test]
fn with_a_witness_either_site_may_fail_and_the_witness_passes_leadership_to_a_broker() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[("a", "broker"), ("b", "broker"), ("c", "witness")]).await?;
        status_says(&cluster, 2, &["site a (node-1): may be lost", "site b (node-2): may be lost"]).await?;
        let rooms = vec![cluster.address(0), cluster.address(1)];
        let mut traffic = Traffic::start(rooms.clone()).await?;
        traffic.load(rooms, Publisher::new(Connect::kept(Version::V5, unique("p"))), 2);
        cluster.kill(1)?;
        traffic.goes_on(50).await?;
        // After this kill, only the witness has the newest log, so it must win the election and then hand over to the restarted broker.
        cluster.kill(0)?;
        cluster.restart(1)?;
        cluster.metric_becomes(1, "quartet_raft_is_leader", 1).await?;
        traffic.goes_on(50).await?;
        traffic.end(cluster.address(1)).await?;
        cluster.restart(0)?;
        cluster.run(1, &["site", "prefer", "c"]).await?.expect_code(1)?;
        cluster.run(1, &["site", "prefer", "a"]).await?.expect_code(0)?;
        cluster.metric_becomes(0, "quartet_raft_is_leader", 1).await
    })
}

#[test]
fn standby_with_a_full_disk_does_not_block_the_main_site_and_cannot_be_promoted() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[EAST, WEST]).await?;
        let room = cluster.directory().join("room");
        fs::write(&room, "1")?;
        cluster.kill(1)?;
        cluster.node(1).set_environment(vec![("QUARTET_TEST_DISK_ROOM".into(), room.display().to_string())]);
        cluster.restart(1)?;
        status_says(&cluster, 0, &["node-2 does not serve (short of disk"]).await?;
        cluster
            .run(0, &["site", "promote", "west"])
            .await?
            .expect_code(1)?
            .says(&["node-2 could not serve"])?;
        Pair::begin(&cluster, 0, Version::V5, 1).await?.finish(&cluster, 0, Expected::ExactlyOnce(2)).await
    })
}

#[test]
fn existing_cluster_can_be_given_site_names_and_a_standby_site() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start_with(ClusterOptions {
            nodes: 1,
            joining: 1,
            environment: vec![("QUARTET__NODE__SITE".into(), String::new())],
            ..ClusterOptions::default()
        })
        .await?;
        cluster.kill(0)?;
        for (node, (site, role)) in [EAST, WEST].into_iter().enumerate() {
            cluster.node(node).set_environment(vec![
                ("QUARTET__NODE__SITE".into(), site.into()),
                ("QUARTET__NODE__ROLE".into(), role.into()),
            ]);
            cluster.restart(node)?;
        }
        cluster.add(1).await?.says(&["node-2 stands by"])?;
        status_says(
            &cluster,
            0,
            &["site east (node-1): the cluster stops without it", "site west (node-2): standby", "healthy"],
        )
        .await
    })
}

#[test]
fn init_writes_witness_and_standby_layouts_and_rejects_unsafe_ones() -> Result<()> {
    story(LIMIT, async {
        let root = tempfile::tempdir()?;
        let init = async |into: &str, flags: &str| {
            quartet(
                format!(
                    "init --host mqtt.example.org --into {}/{into} --node a=10.0.0.1@one {flags}",
                    root.path().display()
                )
                .split(' '),
            )
            .await
        };
        let read = |path: &str| fs::read_to_string(root.path().join(path));
        init("rooms", "--node b=10.0.0.2@two --witness w=10.0.0.3@three").await?.expect_code(0)?;
        ensure!(
            read("rooms/w/quartet.toml")?.contains("role = \"witness\"")
                && !read("rooms/balancer/haproxy.cfg")?.contains("10.0.0.3")
        );
        init("far", "--standby s=10.1.0.1@two --balancer 10.0.0.9 --balancer 10.1.0.9")
            .await?
            .expect_code(0)?;
        ensure!(
            read("far/s/quartet.toml")?.contains("10.1.0.9")
                && read("far/balancer+1/haproxy.cfg")?.contains("server s 10.1.0.1")
        );
        for (flags, said) in [
            ("--node b=10.0.0.2@two --witness w=10.0.0.3@two", "stop without two"),
            ("--standby s=10.1.0.1@one", "of its own"),
            ("--standby s=10.1.0.1", "has no site"),
        ] {
            init("wrong", flags).await?.expect_code(2)?.says(&[said])?;
        }
        Ok(())
    })
}

#[test]
fn clients_of_a_balancer_lose_no_message_once_a_partitioned_site_has_rejoined() -> Result<()> {
    let root = tempfile::tempdir()?;
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]);
    command.arg(package().join("deploy/two-sites.sh")).arg(quartet_binary()?).current_dir(root.path());
    let run = Finished::from(command.output()?);
    run.says(&["site2 is the main site", "site1 is the main site"])?;
    for found in run.json()?["verdict"]["violations"].as_array().context("a verdict")? {
        let is_allowed = found["property"] == "duplicated" || found["property"] == "out_of_order";
        ensure!(is_allowed || found["count"] == 0, "{found}\n{}", run.stderr);
    }
    Ok(())
}

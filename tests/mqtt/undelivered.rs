//! A message that a subscriber will never get is logged, and counted both for the cluster and for that subscriber. The counts survive a
//! restart of all nodes.

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{Client, Cluster, Connect, LIMIT, SOON, Version, frame, story};
use serde_json::json;

#[test]
fn messages_lost_to_a_full_queue_or_a_clean_start_are_logged_and_counted() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        cluster
            .run(0, &["settings", "set", "maximum_queued_messages=3", "when_queue_full=drop-newest"])
            .await?
            .expect_code(0)?;
        Client::connect(cluster.address(1), &Connect::kept(Version::V5, "press-7"))
            .await?
            .subscribe(1, &[("t", 1)])
            .await?;
        cluster.until_left("press-7").await?;
        let mut publisher = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "desk")).await?;
        for id in 1..=5 {
            publisher.publish("t", "order", 1, id).await?;
        }
        let wiping = Connect { clean: true, ..Connect::kept(Version::V5, "press-7") };
        let _back = Client::connect(cluster.address(2), &wiping).await?;
        cluster.logs(0, &["WARN", "press-7", "queue_full"]).await?;
        cluster.logs(1, &["WARN", "press-7", "clean_start", "messages=3"]).await?;
        // A graceful stop writes a checkpoint, so the counts are then loaded from the stored state, not replayed from the log.
        for node in 0..cluster.size() {
            cluster.node(node).signal(Signal::SIGTERM)?;
            cluster.node(node).ended(SOON).await?;
        }
        cluster.restart_all().await?;
        let counts = cluster.session("press-7").await?["queue"]["undelivered"].take();
        ensure!(counts == json!({ "queue_full": 2, "clean_start": 3 }), "{counts}");
        cluster.metric_becomes(2, "quartet_messages_undelivered_total{reason=\"clean_start\"}", 3).await?;
        cluster.metric_becomes(2, "quartet_messages_waiting", 0).await
    })
}

#[test]
fn shared_message_goes_to_another_member_if_too_large_or_its_member_stays_offline() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        cluster.run(0, &["settings", "set", "return_shared_messages_after=1s"]).await?.expect_code(0)?;
        let member = async |node, connect| {
            let mut member = Client::connect(cluster.address(node), &connect).await?;
            member.subscribe(1, &[("$share/crew/jobs", 1)]).await?;
            anyhow::Ok(member)
        };
        let mut small =
            member(0, Connect { maximum_packet_size: Some(200), ..Connect::kept(Version::V5, "small") })
                .await?;
        let mut publisher = Client::connect(cluster.address(1), &Connect::clean(Version::V5, "desk")).await?;
        publisher.publish("jobs", "never finished", 1, 1).await?;
        small.receive_publish().await?;
        let mut large =
            member(2, Connect { receive_maximum: Some(1), ..Connect::kept(Version::V5, "large") }).await?;
        for id in 1..=10 {
            publisher.publish("jobs", [0; 1000], 1, id).await?;
        }
        for _ in 1..=10 {
            ensure!(large.take().await?.payload.len() == 1000);
        }
        // Large QoS 0 messages skip the small member too, whether they bypass the log or (with RETAIN) go through it.
        for retain in [false, false, true, true] {
            publisher
                .send(&frame::publish_with(Version::V5, "jobs", [0; 999], 0, None, false, retain, &[]))
                .await?;
            ensure!(large.take().await?.payload.len() == 999);
        }
        drop(small);
        ensure!(large.take().await?.payload == b"never finished");
        cluster.metric_becomes(1, "quartet_messages_undelivered_total{reason=\"too_large\"}", 0).await
    })
}

//! Tests the detection of diverged state. The nodes vote on digests (hashes) of their state. A node in the minority exits with a one-line
//! error, and is rebuilt from its peers at its next start. The healthy nodes continue.
//!
//! `QUARTET_TEST_DIVERGE_ON_TOPIC` plants the fault in one node: it does not apply a PUBLISH to that topic.

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Load, Publisher, Reader, Subscriber, Version,
    story, tell, unique, until,
};
use tokio::time::Instant;

const TOPIC: &str = "wrong";

/// Returns the latest vote on state digests, from `quartet cluster status` on `node`: the verdict, the ids of the differing nodes, and the
/// log index.
async fn verdict(cluster: &Cluster, node: usize) -> Result<(String, Vec<u64>, u64)> {
    let whole = cluster.run(node, &["cluster", "status", "--json"]).await?.json()?;
    let digests = whole.get("digests").context("no digests")?;
    let differing = digests.get("differing").and_then(serde_json::Value::as_array).context("no differing")?;
    Ok((
        digests.get("verdict").and_then(serde_json::Value::as_str).unwrap_or_default().to_owned(),
        differing.iter().filter_map(serde_json::Value::as_u64).collect(),
        digests.get("index").and_then(serde_json::Value::as_u64).unwrap_or_default(),
    ))
}

/// Creates an offline session that subscribes to `TOPIC`, so that a message to it changes the replicated state.
async fn away(cluster: &Cluster, node: usize) -> Result<()> {
    let mut away = Subscriber::new(Connect::kept(Version::V5, unique("away")));
    away.join(cluster.address(node)).await?;
    away.subscribe(TOPIC, 2).await?;
    drop(away.detach());
    Ok(())
}

#[test]
fn follower_with_diverged_state_is_detected_stopped_and_rebuilt() -> Result<()> {
    differs(false)
}

#[test]
fn leader_with_diverged_state_is_detected_stopped_and_rebuilt() -> Result<()> {
    differs(true)
}

fn differs(leads: bool) -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let wrong = cluster.others(cluster.leader().await?)[0];
        let id = cluster.status_number(wrong, "node_id").await?;
        let healthy = cluster.others(wrong);
        cluster.kill(wrong)?;
        let planted = vec![("QUARTET_TEST_DIVERGE_ON_TOPIC".to_owned(), TOPIC.to_owned())];
        cluster.node(wrong).set_environment(planted);
        cluster.node(wrong).clear_log()?;
        cluster.restart(wrong)?;
        cluster.node_serves(wrong).await?;
        if leads {
            let name = Cluster::name(wrong);
            cluster.command(&["transfer-leader", &name]).await?.expect_code(0)?;
        }
        let topic = unique("right");
        let addresses: Vec<_> = healthy.iter().map(|node| cluster.address(*node)).collect();
        let connect = Connect::kept(Version::V5, unique("reader"));
        let reader = Reader::start(addresses.clone(), connect, &format!("{topic}/#"), 2).await?;
        let publisher = Publisher::new(Connect::kept(Version::V311, unique("load")));
        let mut load = Load::start(addresses.clone(), publisher, &format!("{topic}/load"), 2, 10);
        load.acknowledged(50).await?;
        // An offline session queues the message that the faulty node skips, so the states stay different.
        away(&cluster, healthy[0]).await?;
        let mut poison = Publisher::new(Connect::kept(Version::V5, unique("poison")));
        poison.join(addresses[0]).await?;
        poison.publish(TOPIC, "!", 2).await?;
        poison.finish_down_to(0).await?;
        let began = Instant::now();
        let line = cluster.fails(wrong).await.context("it was not found")?;
        ensure!(line.contains("differs from that of most nodes"), "{line}");
        tell(format!("    found after {:.1?}: {line}", began.elapsed()));
        let entry = line.split("after entry ").nth(1).and_then(|rest| rest.split(' ').next());
        let entry: u64 = entry.context("it names no entry")?.parse()?;
        // Wait for the log line, because the healthy nodes may apply the deciding vote later than the diverged node did.
        let logged =
            format!("the state of {} differs from the majority's after entry {entry}", Cluster::name(wrong));
        for node in &healthy {
            cluster.logs(*node, &[&logged]).await?;
        }
        // The status shows only the newest vote on the state digests, so a vote at a later index is accepted too.
        let (said, differing, index) = verdict(&cluster, healthy[0]).await?;
        ensure!(
            index > entry || (said == "minority" && differing == [id]),
            "the others say {said} of {differing:?} after entry {index}"
        );
        let count = load.count() + 50;
        load.acknowledged(count).await?;
        // Restart the diverged node without the injected fault. It is rebuilt and keeps its node id.
        cluster.node(wrong).set_environment(Vec::new());
        cluster.restart(wrong)?;
        cluster.node_serves(wrong).await?;
        cluster.logs(wrong, &["rebuilt from"]).await?;
        let aside = std::fs::read_dir(cluster.data_directory(wrong))?.filter_map(|entry| entry.ok());
        let aside =
            aside.filter(|entry| entry.file_name().to_string_lossy().starts_with("diverged-")).count();
        ensure!(aside == 1, "{aside} states were set aside");
        let (_, _, before) = verdict(&cluster, healthy[0]).await?;
        until("all agree again", || async {
            let (said, _, index) = verdict(&cluster, wrong).await?;
            Ok(said == "agreed" && index > before)
        })
        .await?;
        let report = load.stop().await?;
        ensure!(report.reconnects == 0, "a healthy node let go of its client");
        let mut last = Publisher::new(Connect::kept(Version::V5, unique("last")));
        // Publish through the rebuilt node, so that the acknowledgement comes from its state.
        last.join(cluster.address(wrong)).await?;
        last.publish(&format!("{topic}/last"), "last", 2).await?;
        last.finish_down_to(0).await?;
        let reader = reader.until("last").await?;
        History::of(reader.delivered()).judge(&report.name, Expected::ExactlyOnce(report.sent))?;
        cluster.healthy().await
    })
}

/// If the states in a two-node cluster differ, neither has a majority. The nodes raise an alarm, and neither stops.
#[test]
fn diverged_states_without_a_majority_raise_an_alarm_and_stop_no_node() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 2, ..ClusterOptions::default() })?;
        let planted = vec![("QUARTET_TEST_DIVERGE_ON_TOPIC".to_owned(), TOPIC.to_owned())];
        cluster.node(1).set_environment(planted);
        cluster.restart_all().await?;
        away(&cluster, 0).await?;
        let mut poison = Publisher::new(Connect::kept(Version::V5, unique("poison")));
        poison.join(cluster.address(0)).await?;
        poison.publish(TOPIC, "!", 2).await?;
        poison.finish_down_to(0).await?;
        until("the alarm", || async { Ok(verdict(&cluster, 0).await?.0 == "split") }).await?;
        cluster.logs(0, &["no majority agrees on the state"]).await?;
        cluster.command(&["status"]).await?.expect_code(1)?.says(&["no majority agrees"])?;
        poison.publish("still", "here", 2).await?;
        poison.finish_down_to(0).await?;
        cluster.node_serves(1).await
    })
}

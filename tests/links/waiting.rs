//! Links wait for room like clients, here and at another cluster.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{AckKind, Client, Cluster, Connect, Reader, Version, frame, quartet};
use serde_json::json;

use super::mqtt::mosquitto;
use super::side_queues::{absent_reader, numbers};
use super::stage::{Stage, on_stage};

/// Leaves the session `erp` behind, whose queue takes five messages.
async fn small_queue(cluster: &Cluster, filter: &str) -> Result<()> {
    absent_reader(cluster.address(0), filter, Connect::kept(Version::V5, "erp")).await?;
    let limit = ["backlog", "limit", "--session", "erp", "--messages", "5", "--when-full", "keep"];
    quartet(limit.into_iter().chain(["--address", cluster.any_peer()?.as_str()]))
        .await?
        .expect_code(0)
        .map(drop)
}

/// Reads as `erp`, up to the message `last`. Returns the payloads before it.
async fn read_all(nodes: Vec<SocketAddr>, filter: &str) -> Result<Vec<String>> {
    let reader = Reader::start(nodes, Connect::kept(Version::V5, "erp"), filter, 2).await?;
    let read = reader.until("last").await?;
    let payloads = read.delivered().iter().map(|one| String::from_utf8_lossy(&one.payload).trim().to_owned());
    Ok(payloads.filter(|payload| payload != "last").collect())
}

/// Numbers in payloads of 20 kB, and the message `last`.
fn large_payloads(count: u32) -> Vec<String> {
    let payloads = numbers(0..count).into_iter().map(|number| number + &" ".repeat(20_000));
    payloads.chain(["last".to_owned()]).collect()
}

/// Fails if a payload of 20 kB is written to the log again and again.
async fn log_rests(cluster: &Cluster) -> Result<()> {
    let before = cluster.metric(0, "quartet_log_written_bytes_total").await?;
    tokio::time::sleep(Duration::from_secs(6)).await;
    let written = cluster.metric(0, "quartet_log_written_bytes_total").await? - before;
    ensure!(written < 20_000.0, "{written} bytes were written to the log");
    Ok(())
}

/// Waits until the link has delivered all. Fails if it has ever connected again, or given a message up.
async fn expect_only_waiting(stage: &Stage, name: &str) -> Result<()> {
    let link = stage.drained(name).await?;
    let node = (0..3).find(|node| link["node"] == Cluster::name(*node)).context("the link's node")?;
    let failures =
        stage.cluster.metric(node, &format!("quartet_link_failures_total{{link=\"{name}\"}}")).await?;
    ensure!(failures < 1.0 && link["set_aside"] == 0 && link["refused"] == 0, "{link}");
    Ok(())
}

#[test]
fn link_waits_at_another_cluster_on_one_connection() -> Result<()> {
    on_stage(async |stage| {
        let hub = Cluster::start().await?;
        small_queue(&hub, "acme/up").await?;
        stage.run("tenant add acme").await?;
        stage.run("tenant add bolt").await?;
        super::tenants::let_own_clients_reach_tenants(&stage).await?;
        stage.add("hub", &format!("--filter +/up --all-tenants --to mqtt://{}", hub.address(0))).await?;
        stage.send("acme/up", large_payloads(150)).await?;
        // That another tenant waits behind them makes them no dead letters.
        stage.send("bolt/up", ["behind"]).await?;
        stage.fails("hub", "the other broker makes the link wait").await?;
        // With this, the wait is longer than the link's time-out.
        for _ in 0..3 {
            log_rests(&hub).await?;
        }
        ensure!(read_all(hub.addresses_from(1), "acme/up").await? == numbers(0..150));
        expect_only_waiting(&stage, "hub").await
    })
}

#[test]
fn link_of_0_8_and_quartet_pub_are_refused_where_others_wait() -> Result<()> {
    on_stage(async |stage| {
        small_queue(&stage.cluster, "up").await?;
        stage.send("up", numbers(0..5)).await?;
        let old = Connect {
            keep_alive: 30,
            session_expiry: Some(u32::MAX),
            receive_maximum: Some(1024),
            maximum_packet_size: Some(10 << 20),
            ..Connect::kept(Version::V5, "north")
        };
        let mut link = Client::connect(stage.cluster.address(0), &old).await?;
        link.send(&frame::publish(Version::V5, "up", b"5", 1, Some(1), false)).await?;
        ensure!(link.receive_ack(AckKind::PubAck, 1).await? == 0x97);

        let node = stage.cluster.address(0);
        let (host, port) = (node.ip().to_string(), node.port().to_string());
        let publish = ["pub", "-h", &host, "-p", &port, "-q", "1", "-t", "up", "-m", "5"];
        quartet(publish).await?.expect_code(1)?.says(&["refuses the message"])?;
        Ok(())
    })
}

#[test]
fn incoming_messages_wait_here_while_outgoing_ones_go_on() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "max_inflight_messages 1024").await?;
        small_queue(&stage.cluster, "down").await?;
        stage
            .add("hub", &format!("--filter up --remote-filter down --to mqtt://{}", stage.port(1883)))
            .await?;
        let mut there = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "there")).await?;
        there.subscribe(1, &[("up", 1)]).await?;
        for payload in large_payloads(60) {
            there.publish("down", payload, 2, 1).await?;
        }
        stage.fails("hub", "this cluster has no room").await?;
        log_rests(&stage.cluster).await?;
        stage.send("up", ["out"]).await?;
        ensure!(there.take().await?.payload == b"out");

        ensure!(read_all(stage.cluster.addresses_from(1), "down").await? == numbers(0..60));
        expect_only_waiting(&stage, "hub").await
    })
}

#[test]
fn republishing_link_waits_in_line_between_two_clients() -> Result<()> {
    on_stage(async |stage| {
        small_queue(&stage.cluster, "copy").await?;
        stage.add("copy", "--filter a --to local:// --topic copy").await?;
        stage.send("copy", numbers(0..5)).await?;
        let mut waiting = Vec::new();
        for number in 5..8 {
            if number == 6 {
                stage.send("a", [format!("6{}", " ".repeat(20_000))]).await?;
                stage.fails("copy", "no room").await?;
                continue;
            }
            let mut client = stage.client().await?;
            client.send(&frame::publish(Version::V5, "copy", number.to_string(), 1, Some(1), false)).await?;
            client.subscribe(2, &[("through/the/log", 0)]).await?;
            waiting.push(client);
        }
        log_rests(&stage.cluster).await?;
        // Room for one message at a time, since those who are called together arrive in any order.
        stage.run("backlog limit --session erp --messages 6 --when-full keep").await?;
        waiting[0].receive_ack(AckKind::PubAck, 1).await?;
        stage.run("backlog limit --session erp --messages 7 --when-full keep").await?;
        stage.drained("copy").await?;
        stage.run("backlog limit --session erp --messages 8 --when-full keep").await?;
        waiting[1].receive_ack(AckKind::PubAck, 1).await?;
        stage.send("a", numbers(8..40).into_iter().chain(["last".to_owned()])).await?;
        ensure!(read_all(stage.cluster.addresses_from(1), "copy").await? == numbers(0..40));
        expect_only_waiting(&stage, "copy").await
    })
}

#[test]
fn value_above_a_tenants_retained_quota_waits_aside_and_is_retained_later() -> Result<()> {
    on_stage(async |stage| {
        stage.run("tenant add acme --retained-messages 1").await?;
        stage.run("tenant add bolt").await?;
        stage.run("settings set open_tenants=true --force").await?;
        stage.add("copy", "--filter in/# --to local:// --topic {topic.2}/{topic.3}").await?;
        let mut client = stage.client().await?;
        client.subscribe(1, &[("bolt/#", 1)]).await?;
        for topic in ["in/acme/first", "in/acme/second", "in/bolt/first"] {
            stage.publish(json!({ "topic": topic, "payload": "on", "retain": true })).await?;
        }
        ensure!(client.take().await?.topic == "bolt/first");
        stage.link_where("copy", |link| link["side_queues"][0]["waiting_messages"] == 1).await?;

        stage.publish(json!({ "topic": "acme/first", "payload": "", "retain": true })).await?;
        stage.drained("copy").await?;
        client.subscribe(2, &[("acme/#", 1)]).await?;
        let kept = client.take().await?;
        ensure!(kept.topic == "acme/second" && kept.retain, "{kept:?}");
        Ok(())
    })
}

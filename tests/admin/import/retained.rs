//! Tests `quartet import --from`, which copies retained messages from a running broker over MQTT.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, Connect, Finished, SOON, Version, frame, quartet, size, unique,
};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::admin::import::stage::on_stage;

async fn client(address: SocketAddr) -> Result<Client> {
    Client::connect(address, &Connect::clean(Version::V5, unique("client"))).await
}

async fn retain(client: &mut Client, topic: &str, payload: &[u8], qos: u8, properties: &[u8]) -> Result<()> {
    client
        .send(&frame::publish_with(
            Version::V5,
            topic,
            payload,
            qos,
            (qos > 0).then_some(1),
            false,
            true,
            properties,
        ))
        .await?;
    match qos {
        0 => Ok(()),
        1 => client.receive_ack(AckKind::PubAck, 1).await.map(drop),
        _ => {
            client.receive_ack(AckKind::PubRec, 1).await?;
            client.send(&frame::pubrel(1)).await?;
            client.receive_ack(AckKind::PubComp, 1).await.map(drop)
        }
    }
}

async fn fill(address: SocketAddr, count: u64, bytes: usize) -> Result<()> {
    let mut old = client(address).await?;
    for number in 0..count {
        retain(&mut old, &format!("site/{}/{number}/state", number % 40), &vec![b'x'; bytes], 0, &[]).await?;
    }
    old.ping().await
}

async fn copy(from: SocketAddr, to: SocketAddr, more: &[&str]) -> Result<Finished> {
    let (from, to) = (format!("mqtt://{from}"), format!("mqtt://{to}"));
    quartet(["import", "--json", "--from", &from, "--to", &to].iter().chain(more)).await
}

/// Extracts the message counts from the JSON report of a copy: copied, already present, differing and missing.
fn counts(finished: &Finished) -> Result<Value> {
    let report: Value = serde_json::from_str(&finished.stdout)?;
    Ok(json!([report["copied"], report["present"], report["differing"], report["missing"]]))
}

#[test]
fn copy_preserves_qos_and_properties_and_a_second_copy_overwrites_nothing() -> Result<()> {
    on_stage(async |stage| {
        stage.start_mosquitto("allow_anonymous true\n").await?;
        let cluster = Cluster::start().await?;
        let (from, to) = (stage.old(), cluster.address(0));
        let mut old = client(from).await?;
        let properties = [frame::pair("unit", "bar"), frame::message_expiry(3600)].concat();
        for qos in 0..3 {
            retain(&mut old, &format!("/qos//{qos}"), &[0, 255, qos], qos, &properties).await?;
        }
        fill(from, 3000, 10).await?;
        ensure!(counts(&copy(from, to, &[]).await?.expect_code(0)?)? == json!([3003, 0, 0, 0]));
        let mut new = client(cluster.address(1)).await?;
        new.subscribe(1, &[("/qos/#", 2)]).await?;
        for qos in 0..3 {
            let got = new.take().await?;
            ensure!(got.qos == qos && got.payload == [0, 255, qos] && got.properties.len() == 2, "{got:?}");
        }
        retain(&mut new, "/qos//1", b"newer", 1, &[]).await?;
        new.take().await?;
        ensure!(counts(&copy(from, to, &[]).await?.expect_code(0)?)? == json!([0, 3002, 1, 0]));
        new.silence().await?;
        ensure!(
            counts(&copy(from, to, &["--replace", "--filter", "/qos/#"]).await?.expect_code(0)?)?
                == json!([1, 2, 0, 0])
        );
        ensure!(new.take().await?.payload == [0, 255, 1]);

        retain(&mut old, "large", &vec![1; 11 << 20], 1, &[]).await?;
        let refused = copy(from, to, &["--filter", "large"]).await?.expect_code(1)?;
        ensure!(
            counts(&refused)? == json!([0, 0, 0, 1]) && refused.stderr.contains("maximum_packet_size"),
            "{refused:?}"
        );
        Ok(())
    })
}

/// A TCP proxy that simulates a slow network. After a wildcard SUBSCRIBE it stops reading from the server for 300 ms, so that the server's
/// queue overflows.
async fn slow_line(listener: TcpListener, server: SocketAddr) -> Result<()> {
    loop {
        let (mut client, _) = listener.accept().await?;
        let socket = TcpSocket::new_v4()?;
        socket.set_recv_buffer_size(64 << 10)?;
        let mut server = socket.connect(server).await?;
        tokio::spawn(async move {
            let (mut request, mut answer) = (vec![0; 1 << 16], vec![0; 1 << 16]);
            loop {
                tokio::select! {
                    read = client.read(&mut request) => {
                        let request = &request[..read.ok().filter(|read| *read > 0)?];
                        server.write_all(request).await.ok()?;
                        // A short SUBSCRIBE packet (0x82) is taken to be a wildcard subscription.
                        if request[0] == 0x82 && request.len() < 30 {
                            tokio::time::sleep(Duration::from_millis(300)).await;
                        }
                    }
                    read = server.read(&mut answer) => client.write_all(&answer[..read.ok().filter(|read| *read > 0)?]).await.ok()?,
                }
            }
            #[expect(unreachable_code, reason = "it gives the block its type")]
            Some(())
        });
    }
}

#[test]
fn all_retained_messages_are_copied_even_if_mosquittos_queue_overflows() -> Result<()> {
    on_stage(async |stage| {
        stage.start_mosquitto("allow_anonymous true\nsys_interval 1\n").await?;
        let cluster = Cluster::start().await?;
        let count = size(12_000, 100_000);
        fill(stage.old(), count, 1000).await?;
        let listener = TcpListener::bind(stage.node(1)).await?;
        let line = tokio::spawn(slow_line(listener, stage.old()));
        let copied = copy(stage.node(1), cluster.address(0), &["--quiet", "1"]).await?.expect_code(0)?;
        line.abort();
        ensure!(counts(&copied)? == json!([count, 0, 0, 0]), "{copied:?}");
        Ok(())
    })
}

#[test]
fn retained_copy_completes_after_the_target_node_is_killed_and_restarted() -> Result<()> {
    on_stage(async |stage| {
        stage.start_mosquitto("allow_anonymous true\n").await?;
        let mut cluster = Cluster::start().await?;
        fill(stage.old(), 30_000, 10).await?;
        let mut watcher = client(cluster.address(1)).await?;
        watcher.subscribe(1, &[("site/0/#", 0)]).await?;
        let (from, to) = (stage.old(), cluster.address(0));
        let copying = tokio::spawn(copy(from, to, &[]));
        watcher.next(SOON).await?;
        cluster.kill(0)?;
        cluster.restart(0)?;
        let copied = copying.await??.expect_code(0)?;
        ensure!(
            counts(&copied)? == json!([30_000, 0, 0, 0]) && copied.stderr.contains("connection lost"),
            "{copied:?}"
        );
        Ok(())
    })
}

/// A TCP proxy that stalls once: after the first SUBSCRIBE to a topic under `site/0/`, it passes the SUBACK and nothing more.
async fn stalling_line(listener: TcpListener, server: SocketAddr) -> Result<()> {
    let has_stalled = Arc::new(AtomicBool::new(false));
    loop {
        let (client, _) = listener.accept().await?;
        tokio::spawn(stall_once(client, TcpStream::connect(server).await?, Arc::clone(&has_stalled)));
    }
}

async fn stall_once(
    mut client: TcpStream,
    mut server: TcpStream,
    has_stalled: Arc<AtomicBool>,
) -> Option<()> {
    let (mut request, mut answer) = ([0; 1024], [0; 1024]);
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let request = &request[..read.ok().filter(|read| *read > 0)?];
                server.write_all(request).await.ok()?;
                if request.windows(7).any(|bytes| bytes == b"site/0/") && !has_stalled.swap(true, Ordering::Relaxed) {
                    break;
                }
            }
            read = server.read(&mut answer) => client.write_all(&answer[..read.ok().filter(|read| *read > 0)?]).await.ok()?,
        }
    }
    let mut suback = [0; 6];
    server.read_exact(&mut suback).await.ok()?;
    client.write_all(&suback).await.ok()?;
    client.read_to_end(&mut Vec::new()).await.ok().map(drop)
}

#[test]
fn retained_message_of_a_stalled_source_is_not_taken_for_deleted() -> Result<()> {
    on_stage(async |stage| {
        stage.start_mosquitto("allow_anonymous true\n").await?;
        let cluster = Cluster::start().await?;
        fill(stage.old(), 1, 10).await?;
        let line = tokio::spawn(stalling_line(TcpListener::bind(stage.node(1)).await?, stage.old()));
        let copied = copy(stage.node(1), cluster.address(0), &[]).await?.expect_code(0)?;
        line.abort();
        ensure!(
            counts(&copied)? == json!([1, 0, 0, 0]) && copied.stderr.contains("connection lost"),
            "{copied:?}"
        );
        Ok(())
    })
}

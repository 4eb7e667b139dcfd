//! Keep Alive and PINGREQ.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, DEADLINE, Event, Packet, Will, frame, unique};
use tokio::time::{Instant, sleep};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: every_ping_is_answered, a_silent_client_is_closed, a_client_that_sends_packets_stays_connected, the_bytes_of_a_packet_count,
        keep_alive_0_turns_it_off;
];

/// Every PINGREQ gets a PINGRESP `[MQTT-3.12.4-1]` `[MQTT3-3.12.4-1]`.
async fn every_ping_is_answered(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("ping")).await?;
    stage.step([&mut client]).await?;
    client.ping().await?;
    client.send(&frame::pingreq().repeat(1000)).await?;
    for _ in 0..1000 {
        let packet = client.receive().await?;
        ensure!(packet == Packet::PingResp, "{packet} in place of PINGRESP");
    }
    client.silence().await
}

/// A client that sends nothing for one and a half times its Keep Alive is closed, not before the Keep Alive is over, in 5.0 with 0x8D.
/// Packets from the server do not count. Without DISCONNECT, its will is published `[MQTT-3.1.2-22]` `[MQTT3-3.1.2-24]` `[MQTT-3.2.2-22]`
/// `[MQTT-3.1.2-8]` `[MQTT3-3.1.2-8]`.
async fn a_silent_client_is_closed(stage: Stage) -> Result<()> {
    let topic = unique("silent");
    let last = format!("{topic}/will");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    watcher.subscribe(1, &[(&last, 1)]).await?;
    let will = Will::new(&last, "will", 1);
    let mut silent =
        stage.connect(&Connect { keep_alive: 2, will: Some(will), ..stage.kept("silent") }).await?;
    silent.subscribe(1, &[(&topic, 0)]).await?;
    stage.step([&mut silent]).await?;
    let since = Instant::now();
    silent.send(&frame::pingreq()).await?;
    let told = loop {
        // Messages to the silent client must not reset its keep-alive timer.
        watcher.publish(&topic, "still here", 0, 0).await?;
        match silent.next(Duration::from_millis(300)).await? {
            Event::Closed => break None,
            Event::Packet(Packet::Disconnect { code, .. }) => break Some(code),
            Event::Packet(_) | Event::Quiet => {}
        }
        ensure!(since.elapsed() < Duration::from_secs(30), "the silent client is not closed");
        sleep(Duration::from_millis(100)).await;
    };
    ensure!(since.elapsed() >= Duration::from_secs(2), "closed after {:?}", since.elapsed());
    ensure!(told == stage.is_v5().then_some(0x8d), "told {told:02x?}");
    silent.closed().await?;
    // If the client's node was killed, its first connection also ended without DISCONNECT, so there are two wills.
    for _ in 0..1 + u8::from(stage.is_moved()) {
        ensure!(watcher.receive_publish().await?.payload == b"will", "no will");
    }
    Ok(())
}

/// Any packet resets the keep-alive timer, even a QoS 0 PUBLISH. The client stays connected and keeps its session, however short the
/// session expiry `[MQTT-3.1.2-22]` `[MQTT3-3.1.2-24]` `[MQTT-4.1.0-1]` `[MQTT3-4.1.0-2]`.
async fn a_client_that_sends_packets_stays_connected(stage: Stage) -> Result<()> {
    let expiry = if stage.is_moved() { 60 } else { 1 };
    let connect = Connect { keep_alive: 5, session_expiry: Some(expiry), ..stage.kept("talks") };
    let topic = connect.client_id.clone();
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut client]).await?;
    for _ in 0..6 {
        client.send(&frame::publish(stage.version(), "talks", "x", 0, None, false)).await?;
        // Much less than the Keep Alive, so that a slow machine does not look like a silent client.
        sleep(Duration::from_millis(1500)).await;
    }
    client.send(&frame::publish(stage.version(), &topic, "still here", 1, Some(1), false)).await?;
    let since = Instant::now();
    let (mut is_acknowledged, mut has_come) = (false, false);
    while !(is_acknowledged && has_come) {
        ensure!(since.elapsed() < DEADLINE, "no PUBACK, or its session is gone");
        match client.next(Duration::from_secs(1)).await? {
            Event::Packet(Packet::Publish(publish)) if publish.payload == b"still here" => has_come = true,
            Event::Packet(Packet::Ack { kind: AckKind::PubAck, id: 1, code: ..0x80, .. }) => {
                is_acknowledged = true
            }
            // Keep sending while waiting, because a slow commit can take longer than the Keep Alive.
            Event::Quiet => {
                client.send(&frame::publish(stage.version(), "talks", "x", 0, None, false)).await?
            }
            other => return Err(client.fault(format!("{other:?} in place of its own message"))),
        }
    }
    Ok(())
}

/// Each byte of a slowly sent packet resets the keep-alive timer. A client that stalls in the middle of a packet is disconnected.
async fn the_bytes_of_a_packet_count(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&Connect { keep_alive: 2, ..stage.kept("slow") }).await?;
    stage.step([&mut client]).await?;
    client.send(&[0x30, 0x7f, 0x00, 0x70]).await?;
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_secs(5) {
        ensure!(stays_open(&mut client, Duration::from_millis(700)).await?, "closed while it sends a packet");
        client.send(b"x").await?;
    }
    ensure!(!stays_open(&mut client, Duration::from_secs(30)).await?, "half a packet keeps a client alive");
    Ok(())
}

/// Keep Alive 0 disables the timeout: a silent client stays connected.
async fn keep_alive_0_turns_it_off(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&Connect { keep_alive: 0, ..stage.kept("for ever") }).await?;
    stage.step([&mut client]).await?;
    ensure!(
        stays_open(&mut client, Duration::from_secs(4)).await?,
        "closed although it asked for no keep alive"
    );
    client.ping().await
}

/// Whether the connection stays open for this time.
async fn stays_open(client: &mut Client, limit: Duration) -> Result<bool> {
    Ok(match client.next(limit).await? {
        Event::Closed | Event::Packet(Packet::Disconnect { .. }) => false,
        Event::Packet(_) | Event::Quiet => true,
    })
}

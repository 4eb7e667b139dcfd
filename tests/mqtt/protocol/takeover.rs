//! Takeover: a Client Identifier has one connection, the newest.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, Client, Connect, DEADLINE, Event, LIMIT, Packet, QUIET, Version, Will, frame, size, speed,
    unique,
};
use tokio::time::Instant;

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: a_second_connection_takes_over, a_clean_start_takes_over_too, of_many_connections_one_survives,
        another_version_takes_over, open_handshakes_are_taken_over, a_takeover_publishes_the_will;
    V5: a_delayed_will_waits_for_the_end_of_its_session, a_will_does_not_outlive_its_session;
];

/// Checks that the old connection is closed, in 5.0 with the right code.
async fn expect_told_and_closed(mut old: Client) -> Result<()> {
    let v5 = old.version().is_v5();
    match old.next(Duration::from_secs(20)).await? {
        Event::Packet(Packet::Disconnect { code: 0x8e, .. }) if v5 => {}
        Event::Closed if !v5 => return Ok(()),
        other => return Err(old.fault(format!("the old connection got {other:?}"))),
    }
    match old.next(Duration::from_secs(20)).await? {
        Event::Closed => Ok(()),
        other => Err(old.fault(format!("the old connection got {other:?} after DISCONNECT"))),
    }
}

/// A second connection with the same Client Identifier ends the first, which in 5.0 gets 0x8E and nothing after it `[MQTT-3.1.4-3]`
/// `[MQTT3-3.1.4-2]` `[MQTT-4.13.2-1]` `[MQTT-3.14.4-1]` `[MQTT-3.14.4-2]`. Later messages go only to the new one.
async fn a_second_connection_takes_over(stage: Stage) -> Result<()> {
    let connect = stage.kept("taken");
    let topic = connect.client_id.clone();
    let mut first = stage.connect(&connect).await?;
    first.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut first]).await?;
    let mut second = stage.connect(&connect).await?;
    ensure!(!second.lacks_session(), "the session was not taken over");
    second.publish(&topic, "to the new one", 1, 1).await?;
    ensure!(second.receive_publish().await?.payload == b"to the new one", "not to the new one");
    expect_told_and_closed(first).await?;
    second.ping().await
}

/// A takeover with a clean start closes the old connection and discards its session `[MQTT-3.1.4-3]` `[MQTT-3.1.4-4]` `[MQTT-3.1.2-4]`
/// `[MQTT3-3.1.4-2]` `[MQTT3-3.1.4-3]` `[MQTT3-3.1.2-6]`.
async fn a_clean_start_takes_over_too(stage: Stage) -> Result<()> {
    let connect = stage.kept("cleaned");
    let topic = connect.client_id.clone();
    let mut first = stage.connect(&connect).await?;
    first.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut first]).await?;
    let mut second = stage.connect(&Connect { clean: true, ..connect }).await?;
    ensure!(!second.session_present(), "a clean start found a session");
    expect_told_and_closed(first).await?;
    second.publish(&topic, "nobody listens", 1, 1).await?;
    second.silence().await
}

/// Any version takes over from any other; only 5.0 clients get a DISCONNECT `[MQTT-3.1.4-3]` `[MQTT3-3.1.4-2]`.
async fn another_version_takes_over(stage: Stage) -> Result<()> {
    for other in [Version::V31, Version::V311, Version::V5] {
        let connect = Connect { client_id: unique("cross"), ..stage.kept("") };
        let mut first = stage.connect(&connect).await?;
        stage.step([&mut first]).await?;
        let mut second = stage.connect(&Connect { version: other, ..connect }).await?;
        ensure!(!second.lacks_session(), "{other} did not find the session");
        expect_told_and_closed(first).await?;
        second.ping().await?;
    }
    Ok(())
}

/// Messages in flight in both directions continue on the new connection: none is lost, and at QoS 2 none comes twice `[MQTT-3.1.2-5]`
/// `[MQTT3-3.1.2-4]` `[MQTT-4.4.0-1]` `[MQTT3-4.4.0-1]`.
async fn open_handshakes_are_taken_over(stage: Stage) -> Result<()> {
    let connect = stage.kept("open");
    let (incoming, outgoing) = (format!("{}/in", connect.client_id), format!("{}/out", connect.client_id));
    let mut other = stage.connect_safely(&stage.clean("other")).await?;
    other.subscribe(1, &[(&outgoing, 1)]).await?;
    let mut first = stage.connect(&connect).await?;
    first.subscribe(1, &[(&incoming, 2)]).await?;
    stage.step([&mut first]).await?;
    // Open a QoS 2 handshake in each direction: the client reads a PUBREC and a PUBLISH, and answers neither.
    first.send(&frame::publish(stage.version(), &outgoing, "out", 2, Some(7), false)).await?;
    first.receive_ack(AckKind::PubRec, 7).await?;
    other.publish(&incoming, "in", 2, 1).await?;
    let before = first.receive_publish().await?;
    let mut second = stage.connect(&connect).await?;
    ensure!(!second.lacks_session(), "the session was not taken over");
    let again = second.receive_publish().await?;
    ensure!(again.dup && again.id == before.id && again.payload == b"in", "{again} after {before}");
    second.finish(&again).await?;
    second.send(&frame::pubrel(7)).await?;
    ensure!(second.receive_ack(AckKind::PubComp, 7).await? == 0, "PUBREL 7 was refused");
    expect_told_and_closed(first).await?;
    second.silence().await?;
    second.publish(&outgoing, "marker", 1, 8).await?;
    for payload in ["out", "marker"] {
        let publish = other.receive_publish().await?;
        ensure!(publish.payload == payload.as_bytes(), "{publish} in place of `{payload}`");
    }
    Ok(())
}

/// A takeover ends the old connection without a DISCONNECT from its client, so a will without a delay is published `[MQTT-3.1.2-8]`
/// `[MQTT3-3.1.2-8]`.
async fn a_takeover_publishes_the_will(stage: Stage) -> Result<()> {
    for clean in [false, true] {
        let topic = unique("will");
        let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
        let connect = Connect { will: Some(Will::new(&topic, "will", 1)), ..stage.kept("old") };
        let mut first = stage.connect(&connect).await?;
        stage.step([&mut first]).await?;
        watcher.subscribe(1, &[(&topic, 1)]).await?;
        let mut second = stage.connect(&Connect { will: None, clean, ..connect }).await?;
        ensure!(watcher.receive_publish().await?.payload == b"will", "no will at a takeover, clean {clean}");
        expect_told_and_closed(first).await?;
        second.send(&frame::disconnect()).await?;
        second.closed().await?;
    }
    Ok(())
}

/// A delayed will is not published if the client returns in time, unless a clean start ends its session `[MQTT-3.1.3-9]` `[MQTT-3.1.2-8]`.
async fn a_delayed_will_waits_for_the_end_of_its_session(stage: Stage) -> Result<()> {
    for clean in [false, true] {
        let topic = unique("delayed");
        let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
        watcher.subscribe(1, &[(&topic, 1)]).await?;
        let will = Will { delay: 3600, ..Will::new(&topic, "will", 1) };
        let connect = Connect { will: Some(will), ..stage.kept("delayed") };
        let mut first = stage.connect(&connect).await?;
        stage.step([&mut first]).await?;
        let mut second = stage.connect(&Connect { will: None, clean, ..connect }).await?;
        second.publish(&topic, "marker", 1, 1).await?;
        let expected: &[&[u8]] = if clean { &[b"will", b"marker"] } else { &[b"marker"] };
        let mut came = Vec::new();
        for _ in expected {
            came.push(watcher.receive_publish().await?.payload);
        }
        // The will may arrive after the marker, which is published at about the same time, so their order is ignored.
        came.sort_by_key(|payload| payload == b"marker");
        ensure!(came == expected, "clean {clean}: {came:?}");
        expect_told_and_closed(first).await?;
    }
    Ok(())
}

/// A session that ends with its connection publishes its will at once, whatever the delay `[MQTT-3.1.2-8]`.
async fn a_will_does_not_outlive_its_session(stage: Stage) -> Result<()> {
    let topic = unique("no-session");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    watcher.subscribe(1, &[(&topic, 1)]).await?;
    let will = Will { delay: 3600, ..Will::new(&topic, "will", 1) };
    let connect = Connect { will: Some(will), session_expiry: Some(0), ..stage.kept("no-session") };
    stage.step([]).await?;
    let first = stage.connect(&connect).await?;
    let second = stage.connect(&Connect { will: None, ..connect }).await?;
    ensure!(!second.session_present(), "a session without expiry was taken over");
    ensure!(watcher.receive_publish().await?.payload == b"will", "no will at the end of the session");
    expect_told_and_closed(first).await
}

/// Returns the client if it is accepted. One that loses the race before CONNACK is closed, and too many at once are slowed down.
///
/// The CONNECTs of one client id take turns, so the last may wait long. A client that gave up could leave its CONNECT in the log, which
/// would still take the session from the survivor (docs/conformance.md, and `abandoned_connects.rs` on whole nodes).
async fn connect_until_answered(address: SocketAddr, connect: Connect) -> Option<Client> {
    let mut client = Client::open(address, connect.version, &connect.client_id).await.ok()?;
    client.send(&connect.bytes()).await.ok()?;
    match client.next(LIMIT).await {
        Ok(Event::Packet(Packet::ConnAck { code: 0, .. })) => Some(client),
        _ => None,
    }
}

/// When many connections with one client id race on all nodes, exactly one survives and receives the session's messages `[MQTT-3.1.4-3]`
/// `[MQTT3-3.1.4-2]`.
async fn of_many_connections_one_survives(stage: Stage) -> Result<()> {
    let connect = stage.kept("crowd");
    let topic = connect.client_id.clone();
    let mut maker = stage.connect(&connect).await?;
    maker.subscribe(1, &[(&topic, 2)]).await?;
    stage.step([&mut maker]).await?;
    drop(maker);
    let begun = Instant::now();
    let mut crowd = tokio::task::JoinSet::new();
    for _ in 0..size(30, 100) {
        crowd.spawn(connect_until_answered(stage.address(), connect.clone()));
    }
    let mut alive: Vec<Client> = crowd.join_all().await.into_iter().flatten().collect();
    speed::below("a crowd with one client id is answered", begun.elapsed(), DEADLINE)?;
    ensure!(!alive.is_empty(), "nobody was accepted");
    let until = Instant::now() + Duration::from_secs(30);
    while alive.len() > 1 && Instant::now() < until {
        for mut client in std::mem::take(&mut alive) {
            client.send_regardless(&frame::pingreq()).await;
            match client.next(QUIET).await? {
                Event::Packet(Packet::PingResp) | Event::Quiet => alive.push(client),
                Event::Packet(_) | Event::Closed => {}
            }
        }
    }
    ensure!(alive.len() == 1, "{} connections with one name are alive", alive.len());
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    publisher.publish(&topic, "to one", 2, 1).await?;
    ensure!(alive[0].receive_publish().await?.payload == b"to one", "not delivered to the survivor");
    alive[0].ping().await
}

//! Session Expiry: how long a session without a connection is kept.
//!
//! To observe the end of a session without touching it, each has a will with a much longer delay. It is published when the session ends,
//! and not before.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, Version, Will, frame, unique};
use tokio::time::Instant;

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    V5: a_session_without_expiry_ends_with_its_connection, a_session_ends_when_its_expiry_has_passed,
        a_session_expires_after_the_death_of_its_node, the_expiry_starts_when_the_connection_closes,
        the_longest_expiry_keeps_a_session, disconnect_changes_the_expiry,
        disconnect_cannot_add_an_expiry, the_last_connect_sets_the_expiry;
    ALL: a_session_is_resumed_by_any_version;
];

/// A will delay, in seconds, that is longer than any test.
const NEVER: u32 = 3600;

/// Returns a CONNECT with this session expiry and a delayed will, and a subscriber that receives the will when the session ends.
async fn session(stage: &Stage, expiry: Option<u32>) -> Result<(Connect, Client)> {
    let topic = unique("expiry");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    watcher.subscribe(1, &[(&topic, 1)]).await?;
    let will = Will { delay: NEVER, ..Will::new(&topic, "the end", 1) };
    Ok((Connect { will: Some(will), session_expiry: expiry, ..stage.kept("expiry") }, watcher))
}

/// Waits for the expiry of a session whose client left at `since`. Fails if it expires in less than `seconds`, or can still be resumed
/// afterwards.
async fn ends(
    stage: &Stage,
    connect: Connect,
    watcher: &mut Client,
    since: Instant,
    seconds: u64,
) -> Result<()> {
    let will = watcher.receive_publish().await?;
    ensure!(will.payload == b"the end", "{will} in place of the will");
    let lived = since.elapsed();
    ensure!(lived >= Duration::from_secs(seconds), "ended after {lived:?}, {seconds} s were asked for");
    ensure!(!is_there(stage, connect).await?, "the session is still there after its end");
    Ok(())
}

/// Connects without Clean Start and returns Session Present. This leaves a session behind.
async fn is_there(stage: &Stage, connect: Connect) -> Result<bool> {
    let connect = Connect { clean: false, session_expiry: Some(600), will: None, ..connect };
    Ok(stage.connect(&connect).await?.session_present())
}

/// Without an expiry, or with 0, a session ends with its connection, however that ends `[MQTT-4.1.0-2]` `[MQTT-3.2.2-3]`.
async fn a_session_without_expiry_ends_with_its_connection(stage: Stage) -> Result<()> {
    for expiry in [None, Some(0)] {
        let (connect, mut watcher) = session(&stage, expiry).await?;
        stage.step([]).await?;
        let client = stage.connect(&connect).await?;
        let since = Instant::now();
        client.reset()?;
        ends(&stage, connect.clone(), &mut watcher, since, 0).await?;
        let mut again = stage.connect(&Connect { clean: true, ..connect.clone() }).await?;
        again.send(&frame::disconnect()).await?;
        again.closed().await?;
        ensure!(!is_there(&stage, connect).await?, "kept after DISCONNECT");
    }
    Ok(())
}

/// A session is kept for its expiry interval after its connection closes, and is then deleted with its subscriptions `[MQTT-3.1.2-23]`
/// `[MQTT-4.1.0-1]` `[MQTT-4.1.0-2]`.
async fn a_session_ends_when_its_expiry_has_passed(stage: Stage) -> Result<()> {
    let (connect, mut watcher) = session(&stage, Some(3)).await?;
    let topic = connect.client_id.clone();
    let mut client = stage.connect(&Connect { session_expiry: Some(60), ..connect.clone() }).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([&mut client]).await?;
    if stage.is_moved() {
        // Killing the node ended the connection but not the session, so the delayed will is not published yet.
        client.ping().await?;
    }
    drop(client);
    // Reconnect long before the expiry: the session and its subscription must still exist.
    let mut client = stage.connect(&connect).await?;
    ensure!(!client.lacks_session(), "gone before its end");
    client.publish(&topic, "still subscribed", 1, 1).await?;
    ensure!(client.receive_publish().await?.payload == b"still subscribed", "the subscription is gone");
    let since = Instant::now();
    client.reset()?;
    ends(&stage, connect.clone(), &mut watcher, since, 3).await?;
    let mut client = stage.connect(&connect).await?;
    client.publish(&topic, "nobody", 1, 1).await?;
    client.silence().await
}

/// The session expiry interval also starts when the client's node dies.
async fn a_session_expires_after_the_death_of_its_node(stage: Stage) -> Result<()> {
    let (connect, mut watcher) = session(&stage, Some(2)).await?;
    let client = stage.connect(&connect).await?;
    stage.step([]).await?;
    let since = Instant::now();
    drop(client);
    // If the node was killed, the connection ended before `since`, so no minimum lifetime can be checked.
    ends(&stage, connect, &mut watcher, since, if stage.is_moved() { 0 } else { 2 }).await
}

/// A session does not end while it is connected: the time starts when the connection closes `[MQTT-4.1.0-1]` `[MQTT-3.1.2-23]`.
async fn the_expiry_starts_when_the_connection_closes(stage: Stage) -> Result<()> {
    let (connect, mut watcher) = session(&stage, Some(30)).await?;
    let mut client = stage.connect(&connect).await?;
    stage.step([&mut client]).await?;
    let short = Connect { session_expiry: Some(2), ..connect };
    let mut client = stage.connect(&short).await?;
    ensure!(!client.lacks_session(), "gone while it was connected");
    tokio::time::sleep(Duration::from_secs(4)).await;
    client.ping().await?;
    let since = Instant::now();
    client.reset()?;
    ends(&stage, short, &mut watcher, since, 2).await
}

/// A Session Expiry Interval of 0xFFFFFFFF means that the session never expires, unless CONNACK has a lower value (3.1.2.11.2).
async fn the_longest_expiry_keeps_a_session(stage: Stage) -> Result<()> {
    let connect = Connect { session_expiry: Some(u32::MAX), ..stage.kept("ever") };
    let mut client = stage.connect(&connect).await?;
    let told = client.connack().and_then(|connack| connack.connack_number(0x11));
    ensure!(told.is_none_or(|seconds| seconds > NEVER), "for ever became {told:?} s");
    stage.step([&mut client]).await?;
    client.reset()?;
    ensure!(is_there(&stage, connect).await?, "a session without end has ended");
    Ok(())
}

/// A Session Expiry Interval in DISCONNECT replaces the one from CONNECT `[MQTT-3.1.2-23]` `[MQTT-4.1.0-2]`; 0 ends the session at once
/// (3.14.2.2.2).
async fn disconnect_changes_the_expiry(stage: Stage) -> Result<()> {
    let leave = |client: Client, expiry: u32| async move {
        let mut client = client;
        let property = [&[0x11][..], &expiry.to_be_bytes()].concat();
        // Reason 0x04 keeps the will, whose publication shows when the session ends.
        let body = [&[0x04][..], &frame::properties(&property)].concat();
        let since = Instant::now();
        client.send(&frame::packet(0xe0, &body)).await?;
        client.closed().await?;
        anyhow::Ok(since)
    };
    for seconds in [0, 2] {
        let (connect, mut watcher) = session(&stage, Some(60)).await?;
        let mut client = stage.connect(&connect).await?;
        stage.step([&mut client]).await?;
        let since = leave(client, seconds).await?;
        ends(&stage, connect, &mut watcher, since, u64::from(seconds)).await?;
    }
    // DISCONNECT can also extend the expiry: such a session must outlive one that keeps the original 2 s.
    let (longer, _) = session(&stage, Some(2)).await?;
    let (shorter, mut watcher) = session(&stage, Some(2)).await?;
    leave(stage.connect(&longer).await?, u32::MAX).await?;
    let client = stage.connect(&shorter).await?;
    let since = Instant::now();
    client.reset()?;
    ends(&stage, shorter, &mut watcher, since, 2).await?;
    ensure!(is_there(&stage, longer).await?, "the longer value did not count");
    Ok(())
}

/// DISCONNECT cannot set an expiry after a CONNECT without one: that is a protocol error, and the session is not kept (3.14.2.2.2)
/// `[MQTT-4.13.1-1]` `[MQTT-4.1.0-2]`.
async fn disconnect_cannot_add_an_expiry(stage: Stage) -> Result<()> {
    for expiry in [None, Some(0)] {
        let connect = Connect { session_expiry: expiry, ..stage.kept("none") };
        let mut client = stage.connect(&connect).await?;
        stage.step([&mut client]).await?;
        client.send(&frame::disconnect_with_expiry(10)).await?;
        let reason = client.closed().await?;
        ensure!(matches!(reason, None | Some(0x82)), "closed with {reason:02x?}");
        ensure!(!is_there(&stage, connect).await?, "the session was kept");
    }
    Ok(())
}

/// Each CONNECT sets the expiry anew: shorter, longer, or none (3.1.2.11.2) `[MQTT-3.1.2-23]` `[MQTT-4.1.0-2]`.
async fn the_last_connect_sets_the_expiry(stage: Stage) -> Result<()> {
    // Extend the expiry: a session with 2 s is taken over by a CONNECT with 600 s.
    let (longer, _) = session(&stage, Some(600)).await?;
    let mut first = stage.connect(&longer).await?;
    stage.step([&mut first]).await?;
    let second = stage.connect(&Connect { session_expiry: Some(2), ..longer.clone() }).await?;
    let third = stage.connect(&longer).await?;
    ensure!(second.session_present() && third.session_present(), "a takeover lost the session");
    third.reset()?;
    for (expiry, seconds) in [(Some(2), 2), (None, 0)] {
        let (connect, mut watcher) = session(&stage, Some(600)).await?;
        let client = stage.connect(&connect).await?;
        client.reset()?;
        let connect = Connect { session_expiry: expiry, ..connect };
        let client = stage.connect(&connect).await?;
        ensure!(!client.lacks_session(), "gone although 600 s were asked for");
        let since = Instant::now();
        client.reset()?;
        ends(&stage, connect, &mut watcher, since, seconds).await?;
    }
    ensure!(is_there(&stage, longer).await?, "the longer value did not count");
    Ok(())
}

/// A session belongs to its identifier, whatever the version: clients of each version resume it with its queue, and older clients get
/// nothing specific to 5.0 `[MQTT-3.1.2-5]` `[MQTT3-3.1.2-4]` `[MQTT3-3.1.2-5]`.
async fn a_session_is_resumed_by_any_version(stage: Stage) -> Result<()> {
    for other in [Version::V31, Version::V311, Version::V5] {
        let first = Connect { client_id: unique("cross"), ..stage.kept("") };
        let topic = first.client_id.clone();
        let mut client = stage.connect(&first).await?;
        client.subscribe(1, &[(&topic, 2)]).await?;
        stage.step([&mut client]).await?;
        client.send(&frame::disconnect()).await?;
        client.closed().await?;
        let mut publisher = stage.connect(&Connect::clean(Version::V5, unique("publisher"))).await?;
        let content_type = [&[0x03][..], &frame::field("text")].concat();
        for (id, qos) in [(1, 1), (2, 2)] {
            let bytes = frame::publish_with(
                Version::V5,
                &topic,
                "queued",
                qos,
                Some(id),
                false,
                false,
                &content_type,
            );
            publisher.send(&bytes).await?;
        }
        publisher.receive_ack(quartet_tests::AckKind::PubRec, 2).await?;
        let mut client = stage.connect(&Connect { version: other, ..first }).await?;
        ensure!(!client.lacks_session(), "{other} did not find the session");
        for qos in [1, 2] {
            let publish = client.receive_publish().await?;
            ensure!((publish.qos, &publish.payload[..]) == (qos, b"queued"), "{other}: {publish}");
            ensure!(
                publish.properties.len() == usize::from(other.is_v5()),
                "{other}: {:?}",
                publish.properties
            );
        }
    }
    Ok(())
}

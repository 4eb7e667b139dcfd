//! Wills: when and how a will is published, and that this happens once.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, Will, frame, unique};
use tokio::time::{Instant, sleep};

use crate::case::{Case, cases};
use crate::message_properties::{every_property, judge};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: a_lost_connection_publishes_it, a_reset_publishes_it, a_normal_disconnect_does_not,
        keep_alive_publishes_it, a_protocol_error_publishes_it, a_takeover_publishes_it,
        it_is_published_as_it_was_given, an_empty_retained_will_removes, a_connect_without_a_will_deletes_it,
        a_bad_will_topic_is_refused;
    BOTH: its_own_session_gets_it;
    V5: disconnect_with_will_message_publishes_it, a_delay_is_waited_for, coming_back_in_time_revokes_it,
        a_clean_start_publishes_it_at_once, the_sessions_end_comes_before_a_longer_delay,
        without_a_session_no_delay_counts, a_delayed_will_outlives_its_node, it_keeps_every_property;
];

/// Returns a unique will topic, and a subscriber to it on a node that is not killed.
async fn watcher(stage: &Stage) -> Result<(String, Client)> {
    let topic = unique("will");
    let mut watcher = stage.connect_safely(&stage.kept("watcher")).await?;
    watcher.subscribe(1, &[(&topic, 2)]).await?;
    Ok((topic, watcher))
}

fn with_will(stage: &Stage, will: Will) -> Connect {
    Connect { will: Some(will), ..stage.kept("mortal") }
}

/// Expects this will, and no second one.
async fn heard(watcher: &mut Client, payload: &str) -> Result<()> {
    let publish = watcher.take().await?;
    ensure!(publish.payload == payload.as_bytes(), "{publish} in place of `{payload}`");
    watcher.silence().await
}

/// If a connection ends without DISCONNECT, because its socket closes or its node is killed, the will is published once `[MQTT-3.1.2-7]`
/// `[MQTT-3.1.2-8]` `[MQTT3-3.1.2-8]`.
async fn a_lost_connection_publishes_it(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let client = stage.connect(&with_will(&stage, Will::new(&topic, "gone", 1))).await?;
    stage.step([]).await?;
    drop(client);
    heard(&mut watcher, "gone").await
}

/// A TCP reset publishes the will once `[MQTT-3.1.2-8]` `[MQTT3-3.1.2-8]`.
async fn a_reset_publishes_it(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let mut client = stage.connect(&with_will(&stage, Will::new(&topic, "reset", 2))).await?;
    stage.step([]).await?;
    if client.ping().await.is_ok() {
        client.reset()?;
    }
    heard(&mut watcher, "reset").await
}

/// A normal DISCONNECT discards the will `[MQTT-3.14.4-3]` `[MQTT-3.1.2-10]` `[MQTT3-3.14.4-3]` `[MQTT3-3.1.2-10]`.
async fn a_normal_disconnect_does_not(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    stage.step([]).await?;
    let mut client = stage.connect(&with_will(&stage, Will::new(&topic, "never", 1))).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    let mut other = stage.connect(&stage.clean("p")).await?;
    other.publish(&topic, "marker", 1, 1).await?;
    heard(&mut watcher, "marker").await
}

/// A keep-alive timeout publishes the will, as if the network had failed `[MQTT-3.1.2-22]` `[MQTT3-3.1.2-24]` `[MQTT-3.1.2-8]`
/// `[MQTT3-3.1.2-8]`.
async fn keep_alive_publishes_it(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    stage.step([]).await?;
    let connect = Connect { keep_alive: 1, ..with_will(&stage, Will::new(&topic, "silent", 1)) };
    let _client = stage.connect(&connect).await?;
    heard(&mut watcher, "silent").await
}

/// If the broker closes the connection because of an error, the will is published `[MQTT-3.1.2-8]` `[MQTT3-3.1.2-8]`.
async fn a_protocol_error_publishes_it(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    stage.step([]).await?;
    let connect = with_will(&stage, Will::new(&topic, "broken", 1));
    let mut client = stage.connect(&connect).await?;
    client.send(&connect.bytes()).await?;
    client.closed().await?;
    heard(&mut watcher, "broken").await
}

/// A takeover publishes the old connection's will once, if it has no delay `[MQTT-3.1.2-8]` `[MQTT3-3.1.2-8]`.
async fn a_takeover_publishes_it(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let connect = with_will(&stage, Will::new(&topic, "taken", 1));
    let _first = stage.connect(&connect).await?;
    stage.step([]).await?;
    let without = Connect { will: None, ..connect };
    let mut second = stage.connect(&without).await?;
    heard(&mut watcher, "taken").await?;
    second.send(&frame::disconnect()).await?;
    second.closed().await?;
    // Connect again as a barrier: this CONNECT is applied after the second connection's end, so a wrong second will would be out by then.
    stage.connect(&without).await?;
    watcher.silence().await
}

/// A will is published with the QoS and RETAIN flag given in CONNECT `[MQTT-3.1.2-14]` `[MQTT-3.1.2-15]` `[MQTT3-3.1.2-16]`
/// `[MQTT3-3.1.2-17]`.
async fn it_is_published_as_it_was_given(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for qos in 0..=2 {
        for retain in [false, true] {
            let (topic, mut watcher) = watcher(&stage).await?;
            let will = Will { retain, ..Will::new(&topic, vec![0, 255, qos], qos) };
            stage.connect(&with_will(&stage, will)).await?.reset()?;
            let publish = watcher.take().await?;
            ensure!(publish.qos == qos && publish.payload == [0, 255, qos] && !publish.retain, "{publish}");
            let mut late = stage.connect(&stage.clean("late")).await?;
            late.subscribe(1, &[(&topic, 2)]).await?;
            if retain {
                let publish = late.take().await?;
                ensure!(publish.retain && publish.payload == [0, 255, qos], "{publish}");
            } else {
                late.silence().await?;
            }
        }
    }
    Ok(())
}

/// A retained will with an empty payload deletes the retained message `[MQTT-3.3.1-6]` `[MQTT3-3.3.1-10]`.
async fn an_empty_retained_will_removes(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    let packet = frame::publish_with(stage.version(), &topic, "there", 1, Some(1), false, true, &[]);
    publisher.send(&packet).await?;
    watcher.take().await?;
    let will = Will { retain: true, ..Will::new(&topic, "", 1) };
    let client = stage.connect(&with_will(&stage, will)).await?;
    stage.step([]).await?;
    drop(client);
    heard(&mut watcher, "").await?;
    let mut late = stage.connect(&stage.clean("late")).await?;
    late.subscribe(1, &[(&topic, 1)]).await?;
    late.silence().await
}

/// The will belongs to the connection: a CONNECT without a will has none `[MQTT3-3.1.2-12]`.
async fn a_connect_without_a_will_deletes_it(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let connect = with_will(&stage, Will::new(&topic, "first", 1));
    let client = stage.connect(&connect).await?;
    stage.step([]).await?;
    drop(client);
    heard(&mut watcher, "first").await?;
    let without = Connect { will: None, ..connect };
    stage.connect(&without).await?.reset()?;
    stage.connect(&without).await?.ping().await?;
    watcher.silence().await
}

/// A session that subscribes to the topic of its own will finds it in its queue.
async fn its_own_session_gets_it(stage: Stage) -> Result<()> {
    let topic = unique("own");
    let connect = with_will(&stage, Will::new(&topic, "mine", 1));
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([]).await?;
    drop(client);
    let mut client = stage.connect(&Connect { will: None, ..connect }).await?;
    ensure!(client.session_present(), "the session is gone");
    let publish = client.take().await?;
    ensure!(publish.payload == b"mine", "{publish}");
    Ok(())
}

/// An invalid will topic makes the broker refuse the CONNECT `[MQTT-3.1.4-1]` `[MQTT3-3.1.4-1]` `[MQTT-3.1.3-11]` `[MQTT3-3.1.3-10]`.
async fn a_bad_will_topic_is_refused(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for topic in ["a/+", "#", "", "a\0b"] {
        let connect = with_will(&stage, Will::new(topic, "x", 1));
        let mut client = stage.open("bad will").await?;
        client.send(&connect.bytes()).await?;
        let told = client.closed().await?;
        ensure!(matches!(told, None | Some(0x81 | 0x82 | 0x90)), "`{topic:?}` was answered with {told:02x?}");
    }
    Ok(())
}

/// After DISCONNECT with 0x04, or with an error, the will is published (3.14.2.1) `[MQTT-3.1.2-8]`.
async fn disconnect_with_will_message_publishes_it(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for code in [0x04, 0x80, 0x82, 0x93] {
        let (topic, mut watcher) = watcher(&stage).await?;
        let mut client = stage.connect(&with_will(&stage, Will::new(&topic, "kept", 1))).await?;
        client.send(&[0xe0, 1, code]).await?;
        client.closed().await?;
        heard(&mut watcher, "kept").await?;
    }
    Ok(())
}

/// A delayed will is published after its delay, not before `[MQTT-3.1.2-8]`.
async fn a_delay_is_waited_for(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    stage.step([]).await?;
    let will = Will { delay: 2, ..Will::new(&topic, "late", 1) };
    let client = stage.connect(&with_will(&stage, will)).await?;
    let since = Instant::now();
    client.reset()?;
    let publish = watcher.take().await?;
    ensure!(publish.payload == b"late", "{publish}");
    // Allow some slack, because the delay is measured by the cluster's clock, which advances in steps.
    ensure!(since.elapsed() > Duration::from_millis(1500), "after {:?} of 2 s", since.elapsed());
    Ok(())
}

/// If the client returns before the delay is over, the will is never published `[MQTT-3.1.3-9]`.
async fn coming_back_in_time_revokes_it(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let will = Will { delay: 60, ..Will::new(&topic, "never", 1) };
    let connect = with_will(&stage, will);
    let client = stage.connect(&connect).await?;
    stage.step([]).await?;
    drop(client);
    let mut client = stage.connect(&Connect { will: None, ..connect.clone() }).await?;
    ensure!(client.session_present(), "the session is gone");
    client.publish(&topic, "alive", 1, 1).await?;
    heard(&mut watcher, "alive").await
}

/// A clean start ends the old session, so its delayed will is published at once `[MQTT-3.1.2-8]`.
async fn a_clean_start_publishes_it_at_once(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let will = Will { delay: 3600, ..Will::new(&topic, "ended", 1) };
    let connect = with_will(&stage, will);
    let client = stage.connect(&connect).await?;
    stage.step([]).await?;
    drop(client);
    let _anew = stage.connect(&Connect { will: None, clean: true, ..connect }).await?;
    heard(&mut watcher, "ended").await
}

/// If the session ends before the delay, the will is published then `[MQTT-3.1.2-8]`.
async fn the_sessions_end_comes_before_a_longer_delay(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let will = Will { delay: 3600, ..Will::new(&topic, "expired", 1) };
    let connect = Connect { session_expiry: Some(2), ..with_will(&stage, will) };
    stage.step([]).await?;
    stage.connect(&connect).await?.reset()?;
    heard(&mut watcher, "expired").await
}

/// A session without an expiry interval ends with its connection, so its will is published at once despite a delay `[MQTT-3.1.2-8]`.
async fn without_a_session_no_delay_counts(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for session_expiry in [None, Some(0)] {
        let (topic, mut watcher) = watcher(&stage).await?;
        let will = Will { delay: 3600, ..Will::new(&topic, "at once", 1) };
        let connect = Connect { session_expiry, ..with_will(&stage, will) };
        stage.connect(&connect).await?.reset()?;
        heard(&mut watcher, "at once").await?;
    }
    Ok(())
}

/// The cluster keeps a delayed will: if its client's node dies meanwhile, it is published once, when it is due `[MQTT-3.1.2-7]`
/// `[MQTT-3.1.2-8]`.
async fn a_delayed_will_outlives_its_node(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let will = Will { delay: 3, ..Will::new(&topic, "due", 2) };
    stage.connect(&with_will(&stage, will)).await?.reset()?;
    stage.step([]).await?;
    heard(&mut watcher, "due").await?;
    sleep(Duration::from_secs(1)).await;
    watcher.silence().await
}

/// A will keeps its properties, with User Properties in order `[MQTT-3.1.3-10]` `[MQTT-3.3.2-4]` `[MQTT-3.3.2-15]` `[MQTT-3.3.2-16]`
/// `[MQTT-3.3.2-17]` `[MQTT-3.3.2-18]` `[MQTT-3.3.2-20]`.
async fn it_keeps_every_property(stage: Stage) -> Result<()> {
    let (topic, mut watcher) = watcher(&stage).await?;
    let will = Will { more_properties: every_property(), ..Will::new(&topic, "gone", 1) };
    let client = stage.connect(&with_will(&stage, will)).await?;
    stage.step([]).await?;
    drop(client);
    let publish = watcher.take().await?;
    judge(&publish)
}

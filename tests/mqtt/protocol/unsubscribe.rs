//! UNSUBSCRIBE and UNSUBACK: reason codes, the end of subscriptions, and messages in flight.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: each_filter_is_answered_in_order, exactly_its_filter_is_removed, a_message_in_flight_is_finished;
    BOTH: an_ended_subscription_does_not_return;
    V5: a_share_and_its_filter_are_two;
];

/// UNSUBACK has the request's identifier, in 5.0 with a code for each filter, in order: 0x00 if the subscription existed, 0x11 if not
/// `[MQTT-3.10.4-4]` `[MQTT-3.10.4-5]` `[MQTT-3.10.4-6]` `[MQTT-3.11.3-1]` `[MQTT-3.11.3-2]` `[MQTT-2.2.1-6]` `[MQTT3-3.10.4-4]`
/// `[MQTT3-3.10.4-5]` `[MQTT3-3.10.4-6]` `[MQTT3-2.3.1-7]`.
async fn each_filter_is_answered_in_order(stage: Stage) -> Result<()> {
    let root = unique("unsub");
    let (exact, plus, hash) = (format!("{root}/b"), format!("{root}/+"), format!("{root}/#"));
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&exact, 1), (&hash, 1)]).await?;
    stage.step([&mut client]).await?;
    for (id, filters, codes) in [
        (2, vec![&*plus, &hash, &hash], vec![0x11, 0x00, 0x11]),
        (0xffff, vec![&*plus], vec![0x11]),
        (2, vec![&*exact], vec![0x00]),
    ] {
        let got = client.unsubscribe(id, &filters).await?;
        let expected = if stage.is_v5() { codes } else { Vec::new() };
        ensure!(got == expected, "{filters:?} were answered with {got:02x?}");
    }
    Ok(())
}

/// Filters are compared character by character: `R/+` removes neither `R/b` nor `R/#`. No new messages are added for a removed subscription
/// `[MQTT-3.10.4-1]` `[MQTT3-3.10.4-1]` `[MQTT-3.10.4-2]` `[MQTT3-3.10.4-2]`.
async fn exactly_its_filter_is_removed(stage: Stage) -> Result<()> {
    let root = unique("unsub");
    let (exact, plus, hash) = (format!("{root}/b"), format!("{root}/+"), format!("{root}/#"));
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&exact, 1), (&hash, 1)]).await?;
    stage.step([&mut client]).await?;
    client.unsubscribe(2, &[&plus]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publisher.publish(&format!("{root}/other"), "by #", 1, 1).await?;
    client.unsubscribe(3, &[&hash]).await?;
    publisher.publish(&format!("{root}/other"), "gone", 1, 2).await?;
    publisher.publish(&exact, "stays", 1, 3).await?;
    for expected in ["by #", "stays"] {
        let publish = client.receive_publish().await?;
        ensure!(publish.payload == expected.as_bytes(), "{publish} in place of `{expected}`");
        client.finish(&publish).await?;
    }
    Ok(())
}

/// A message that was sent before UNSUBSCRIBE finishes its handshake after it, also after a resume `[MQTT-3.10.4-3]` `[MQTT3-3.10.4-3]`.
async fn a_message_in_flight_is_finished(stage: Stage) -> Result<()> {
    let topic = unique("begun");
    let connect = stage.kept("s");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher = stage.connect_safely(&stage.clean("p")).await?;
    publisher.publish(&topic, "begun", 2, 1).await?;
    publisher.publish(&topic, "begun too", 1, 2).await?;
    let first = client.receive_publish().await?.id.context("no identifier")?;
    let second = client.receive_publish().await?.id.context("no identifier")?;
    client.send(&frame::pubrec(first)).await?;
    client.receive_ack(AckKind::PubRel, first).await?;
    client.unsubscribe(2, &[&topic]).await?;
    stage.step([&mut client]).await?;
    publisher.publish(&topic, "new", 1, 3).await?;
    client.reset()?;
    let mut client = stage.connect(&connect).await?;
    ensure!(client.receive_ack(AckKind::PubRel, first).await? == 0, "PUBREL again");
    client.send(&frame::pubcomp(first)).await?;
    let again = client.receive_publish().await?;
    ensure!(again.id == Some(second) && again.dup && again.payload == b"begun too", "{again}");
    client.finish(&again).await?;
    client.silence().await
}

/// An ended subscription does not come back when the session is resumed, on any node.
async fn an_ended_subscription_does_not_return(stage: Stage) -> Result<()> {
    let topic = unique("gone");
    let connect = stage.kept("s");
    let mut client = stage.connect(&connect).await?;
    client.subscribe(1, &[(&topic, 1)]).await?;
    client.unsubscribe(2, &[&topic]).await?;
    stage.step([&mut client]).await?;
    client.reset()?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    publisher.publish(&topic, "nobody", 1, 1).await?;
    let mut client = stage.connect(&connect).await?;
    ensure!(client.session_present(), "the session is gone");
    client.silence().await
}

/// `$share/g/x` and `x` are two subscriptions, each removed by its own filter.
async fn a_share_and_its_filter_are_two(stage: Stage) -> Result<()> {
    let topic = unique("two");
    let share = format!("$share/{}/{topic}", unique("g"));
    let mut client = stage.connect(&stage.kept("s")).await?;
    client.subscribe(1, &[(&topic, 1), (&share, 1)]).await?;
    stage.step([&mut client]).await?;
    let mut publisher = stage.connect(&stage.clean("p")).await?;
    for (unsubscribed, copies) in [(None, 2), (Some(&topic), 1), (Some(&share), 0)] {
        if let Some(filter) = unsubscribed {
            ensure!(client.unsubscribe(2, &[filter]).await? == [0], "`{filter}` was not there");
        }
        publisher.publish(&topic, "x", 1, 1).await?;
        for _ in 0..copies {
            let publish = client.receive_publish().await?;
            client.finish(&publish).await?;
        }
        client.silence().await?;
    }
    Ok(())
}

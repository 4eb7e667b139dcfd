//! DISCONNECT, from the client and from the server.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, Version, Will, frame, unique};

use crate::broken::{Broken, EITHER, each_closes};
use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: a_normal_disconnect_discards_the_will, nothing_after_disconnect_is_processed,
        a_malformed_disconnect_publishes_the_will;
    V5: a_disconnect_with_will_publishes_it, reasons_of_a_server_are_refused, reasons_of_a_client_are_accepted;
];

/// A normal DISCONNECT discards the will `[MQTT-3.14.4-3]` `[MQTT-3.1.2-10]` `[MQTT3-3.14.4-3]` `[MQTT3-3.1.2-10]`, and the server closes
/// the socket.
async fn a_normal_disconnect_discards_the_will(stage: Stage) -> Result<()> {
    let topic = unique("no-will");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    let mut client = stage.connect(&with_will(&stage, &topic)).await?;
    stage.step([&mut client]).await?;
    watcher.subscribe(1, &[(&topic, 1)]).await?;
    client.send(&frame::disconnect()).await?;
    ensure!(client.closed().await?.is_none(), "a packet came after DISCONNECT");
    let mut other = stage.connect(&stage.clean("other")).await?;
    other.publish(&topic, "marker", 1, 1).await?;
    let first = watcher.receive_publish().await?;
    ensure!(first.payload == b"marker", "{first} came");
    Ok(())
}

fn with_will(stage: &Stage, topic: &str) -> Connect {
    Connect { will: Some(Will::new(topic, "will", 1)), ..stage.kept("client") }
}

/// Packets after DISCONNECT in the same TCP segment are not processed (3.14.4).
async fn nothing_after_disconnect_is_processed(stage: Stage) -> Result<()> {
    let topic = unique("after-disconnect");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    watcher.subscribe(1, &[(&topic, 1)]).await?;
    let mut client = stage.connect(&stage.kept("client")).await?;
    stage.step([&mut client]).await?;
    let late = frame::publish(stage.version(), &topic, "late", 1, Some(1), false);
    client.send(&[frame::disconnect(), late].concat()).await?;
    client.closed().await?;
    let mut other = stage.connect(&stage.clean("other")).await?;
    other.publish(&topic, "marker", 1, 1).await?;
    ensure!(watcher.receive_publish().await?.payload == b"marker", "`late` was delivered");
    Ok(())
}

/// A DISCONNECT with header flags set is malformed, so the will is published `[MQTT-3.14.1-1]` `[MQTT3-3.14.1-1]` `[MQTT-3.1.2-8]`
/// `[MQTT3-3.1.2-8]`.
async fn a_malformed_disconnect_publishes_the_will(stage: Stage) -> Result<()> {
    let topic = unique("malformed");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    let mut client = stage.connect(&with_will(&stage, &topic)).await?;
    stage.step([&mut client]).await?;
    watcher.subscribe(1, &[(&topic, 1)]).await?;
    // MQTT 3.1 ignores the header flags, so its DISCONNECT is made malformed with an extra byte.
    let malformed: &[u8] = if stage.version() == Version::V31 { &[0xe0, 1, 0] } else { &[0xe1, 0] };
    client.send(malformed).await?;
    let told = client.closed().await?;
    ensure!(told == stage.is_v5().then_some(0x81), "told {told:02x?}");
    ensure!(watcher.receive_publish().await?.payload == b"will", "no will");
    Ok(())
}

/// DISCONNECT with reason 0x04 (section 3.14.2.1) or with an error code publishes the will once, and then deletes it `[MQTT-3.1.2-8]`
/// `[MQTT-3.1.2-10]`.
async fn a_disconnect_with_will_publishes_it(stage: Stage) -> Result<()> {
    for code in [0x04, 0x80, 0x81, 0x97] {
        let topic = unique("with-will");
        let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
        let connect = with_will(&stage, &topic);
        let mut client = stage.connect(&connect).await?;
        stage.step([&mut client]).await?;
        watcher.subscribe(1, &[(&topic, 1)]).await?;
        client.send(&frame::packet(0xe0, &[code])).await?;
        client.closed().await?;
        let will = watcher.receive_publish().await?;
        ensure!(will.payload == b"will", "{will} after reason {code:02x}");
        let mut again = stage.connect(&Connect { will: None, ..connect }).await?;
        again.publish(&topic, "marker", 1, 1).await?;
        let next = watcher.receive_publish().await?;
        ensure!(next.payload == b"marker", "{next} after the will of reason {code:02x}");
    }
    Ok(())
}

/// Reasons that only a server may use, and invalid ones, close the connection `[MQTT-3.14.2-1]` `[MQTT-4.13.1-1]`.
async fn reasons_of_a_server_are_refused(stage: Stage) -> Result<()> {
    let reasons = [
        0x01, 0x02, 0x10, 0x11, 0x18, 0x19, 0x7b, 0x84, 0x85, 0x86, 0x87, 0x89, 0x8b, 0x8d, 0x8e, 0x8f, 0x9a,
        0x9b, 0x9c, 0x9d, 0x9e, 0x9f, 0xa0, 0xa1, 0xa2, 0xff,
    ];
    let table = reasons
        .map(|code| Broken::new(format!("DISCONNECT 0x{code:02x}"), frame::packet(0xe0, &[code]), EITHER));
    each_closes(stage, table.into()).await
}

/// Reasons that a client may use are accepted, in the short and the long form `[MQTT-3.14.2-1]`.
async fn reasons_of_a_client_are_accepted(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for code in [0x00, 0x04, 0x80, 0x81, 0x82, 0x83, 0x90, 0x93, 0x94, 0x95, 0x96, 0x97, 0x98, 0x99] {
        for tail in [&[][..], &[0], &[4, 0x1f, 0, 1, b'r']] {
            let mut client = stage.connect(&stage.clean("leaves")).await?;
            client.send(&frame::packet(0xe0, &[&[code][..], tail].concat())).await?;
            let told = client.closed().await?;
            ensure!(told.is_none(), "0x{code:02x} was answered with {told:02x?}");
        }
    }
    Ok(())
}

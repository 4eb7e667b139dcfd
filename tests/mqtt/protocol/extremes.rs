//! Malformed SUBSCRIBE and UNSUBSCRIBE packets, and valid packets of extreme size.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Event, Packet, Version, frame, unique};

use crate::broken::{Broken, EITHER, MALFORMED, PROTOCOL_ERROR, each_closes};
use crate::case::{Case, cases};
use crate::stage::Stage;
use crate::strings::pair;

pub(crate) const CASES: &[Case] = cases![
    ALL: broken_subscriptions_close, broken_unsubscriptions_close, open_handshakes_do_no_harm;
    BOTH: large_packets_do_no_harm;
];

/// SUBSCRIBE needs an identifier and at least one filter, its options may have only defined bits and values, and No Local is not allowed on
/// a shared subscription. Otherwise the connection ends `[MQTT-2.2.1-3]` `[MQTT3-2.3.1-1]` `[MQTT-3.8.3-2]` `[MQTT3-3.8.3-3]`
/// `[MQTT-3.8.3-5]` `[MQTT3-3.8.3-4]` `[MQTT-3.8.3-4]` `[MQTT-4.13.1-1]` `[MQTT3-4.8.0-1]`.
async fn broken_subscriptions_close(stage: Stage) -> Result<()> {
    let version = stage.version();
    let head: &[u8] = if stage.is_v5() { &[0, 7, 0] } else { &[0, 7] };
    let mut table = vec![
        Broken::new("no filter", frame::packet(0x82, head), EITHER),
        Broken::new("nothing", frame::packet(0x82, &[]), EITHER),
        Broken::new("identifier 0", frame::subscribe(version, 0, &[("a", 1)]), EITHER),
        Broken::new("no options", frame::packet(0x82, &[head, &frame::field("a")].concat()), EITHER),
    ];
    let options: &[u8] = match version {
        Version::V5 => &[0x03, 0x07, 0x30, 0x31, 0x40, 0x80, 0xc1],
        Version::V311 => &[0x03, 0x04, 0x08, 0x10, 0x80, 0xfc],
        // MQTT 3.1 reads only the QoS bits of the options, so only QoS 3 is invalid.
        Version::V31 => &[0x03, 0xff],
    };
    for options in options {
        let one = frame::subscribe(version, 7, &[("a", *options)]);
        let second = frame::subscribe(version, 7, &[("a", 1), ("t", *options)]);
        table.push(Broken::new(format!("options {options:02x}"), one, EITHER));
        table.push(Broken::new(format!("second options {options:02x}"), second, EITHER));
    }
    if stage.is_v5() {
        let shared = frame::subscribe(version, 7, &[("$share/g/t", 0x05)]);
        table.push(Broken::new("No Local on a shared subscription", shared, PROTOCOL_ERROR));
    }
    each_closes(stage, table).await
}

/// UNSUBSCRIBE needs an identifier and at least one filter `[MQTT-2.2.1-3]` `[MQTT3-2.3.1-1]` `[MQTT-3.10.3-2]` `[MQTT3-3.10.3-2]`.
async fn broken_unsubscriptions_close(stage: Stage) -> Result<()> {
    let version = stage.version();
    let head: &[u8] = if stage.is_v5() { &[0, 7, 0] } else { &[0, 7] };
    let table = vec![
        Broken::new("no filter", frame::packet(0xa2, head), EITHER),
        Broken::new("nothing", frame::packet(0xa2, &[]), MALFORMED),
        Broken::new("identifier 0", frame::unsubscribe(version, 0, &["a"]), EITHER),
        Broken::new("half a filter", frame::packet(0xa2, &[head, &[0, 2, b'a']].concat()), MALFORMED),
    ];
    each_closes(stage, table).await
}

/// Packets with ten thousand topic levels, strings of maximum length or thousands of properties are accepted or rejected quickly, and block
/// no other client.
async fn large_packets_do_no_harm(stage: Stage) -> Result<()> {
    let version = stage.version();
    let name = unique("large");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    stage.step([]).await?;
    let deep = format!("{name}/{}", "a/".repeat(10_000));
    let longest = format!("{name}{}", "x".repeat(65_535 - name.len()));
    let slashes = format!("{name}{}", "/".repeat(32_000));
    let plus = format!("{name}/{}", "+/".repeat(10_000));
    let many = pair("k", "v").repeat(5_000);
    let many: &[u8] = if stage.is_v5() { &many } else { &[] };
    let packets = [
        frame::subscribe(version, 1, &[(&deep, 1)]),
        frame::subscribe(version, 1, &[(&plus, 1)]),
        frame::subscribe(version, 1, &[(&longest, 1)]),
        frame::publish(version, &slashes, "x", 1, Some(1), false),
        frame::publish(version, &deep, "x", 1, Some(1), false),
        frame::publish(version, &longest, "x", 1, Some(1), false),
        frame::publish_with(version, &name, "x", 1, Some(1), false, false, many),
    ];
    for packet in packets {
        let mut client = stage.connect(&stage.clean("large")).await?;
        client.send(&packet).await?;
        client.send_regardless(&frame::pingreq()).await;
        let answer = client.next(Duration::from_secs(20)).await?;
        ensure!(answer != Event::Quiet, "no answer to {:02x?}…", &packet[..12]);
        watcher.ping().await?;
    }
    Ok(())
}

/// Open handshakes of many clients end with their sessions and delay no other client `[MQTT-4.1.0-2]`.
async fn open_handshakes_do_no_harm(stage: Stage) -> Result<()> {
    let version = stage.version();
    let topic = unique("flood");
    let mut flood = Vec::new();
    for _ in 0..10 {
        let mut client = stage.connect(&stage.clean("flood")).await?;
        let publish = |id: u16| frame::publish(version, &topic, "x", 2, Some(id), false);
        client.send(&(1..=50).flat_map(publish).collect::<Vec<_>>()).await?;
        flood.push(client);
    }
    for client in &mut flood {
        let last = |packet: &Packet| matches!(packet, Packet::Ack { kind: AckKind::PubRec, id: 50, .. });
        client.receive_where("the last PUBREC", last).await?;
    }
    stage.step([]).await?;
    let mut other = stage.connect(&stage.clean("other")).await?;
    other.publish(&topic, "x", 2, 1).await
}

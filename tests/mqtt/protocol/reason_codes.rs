//! Tests that each error is reported with the right reason code (MQTT 5.0, section 2.4).

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Connect, Version, Will, frame};

use crate::broken::Broken;
use crate::case::{Case, cases};
use crate::stage::Stage;
use crate::strings::string;

pub(crate) const CASES: &[Case] = cases![
    V5: errors_of_a_connection_have_their_reasons, refusals_have_their_reasons, answers_have_their_reasons;
];

/// Each error ends the connection with a DISCONNECT that has its reason code, and no Session Expiry Interval (the harness's decoder checks
/// that) `[MQTT-3.14.2-1]` `[MQTT-4.13.1-1]` `[MQTT-4.13.2-1]` `[MQTT-3.14.2-2]`.
async fn errors_of_a_connection_have_their_reasons(stage: Stage) -> Result<()> {
    let publish = |topic: &str, properties: &[u8]| {
        frame::publish_with(Version::V5, topic, "x", 1, Some(7), false, false, properties)
    };
    let table = vec![
        Broken::new("flags", vec![0xc1, 0], &[0x81]),
        Broken::new("ill-formed UTF-8", frame::publish(Version::V5, b"\xff", "x", 0, None, false), &[0x81]),
        Broken::new("QoS 3", frame::publish(Version::V5, "t", "x", 3, Some(7), false), &[0x81]),
        Broken::new("cut short", frame::packet(0x82, &[0, 7]), &[0x81]),
        Broken::new("a second CONNECT", stage.clean("second").bytes(), &[0x82]),
        Broken::new("a packet of a server", frame::packet(0xd0, &[]), &[0x82]),
        Broken::new("a property twice", publish("t", &[1, 1, 1, 1]), &[0x82]),
        Broken::new("No Local on shared", frame::subscribe(Version::V5, 7, &[("$share/g/t", 5)]), &[0x82]),
        Broken::new(
            "an identifier of 0",
            frame::subscribe_with(Version::V5, 7, &[("a", 1)], &[0x0b, 0]),
            &[0x82],
        ),
        Broken::new("AUTH without a method", frame::packet(0xf0, &[]), &[0x82]),
        Broken::new("a wildcard in a topic", publish("a/+", &[]), &[0x90]),
        Broken::new("a Topic Alias of 0", publish("t", &[0x23, 0, 0]), &[0x94]),
        Broken::new("an unknown Topic Alias", publish("", &[0x23, 0, 1]), &[0x94, 0x82]),
        Broken::new("256 MB", vec![0x30, 0xff, 0xff, 0xff, 0x7f], &[0x95]),
    ];
    stage.step([]).await?;
    let mut wrong = Vec::new();
    for Broken { what, bytes, codes } in table {
        let mut client = stage.connect(&stage.clean("reasons")).await?;
        client.send(&bytes).await?;
        let told = client.closed().await?;
        if !told.is_some_and(|code| codes.contains(&code)) {
            wrong.push(format!("{what}: told {told:02x?}, not one of {codes:02x?}"));
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

/// Each refused CONNECT gets a CONNACK with the right reason code `[MQTT-3.2.2-8]` `[MQTT-3.2.2-7]` `[MQTT-4.13.2-1]`.
async fn refusals_have_their_reasons(stage: Stage) -> Result<()> {
    let base = stage.clean("refused");
    let with = |more_properties| Connect { more_properties, ..base.clone() }.bytes();
    let own = frame::field(&base.client_id);
    let reserved = frame::packet(0x10, &[&frame::field("MQTT")[..], &[5, 3, 0, 60, 0], &own].concat());
    let will = Connect { will: Some(Will::new("a/#", "x", 0)), ..base.clone() }.bytes();
    let table = [
        ("malformed", reserved, 0x81),
        ("a property twice", with(vec![0x17, 0, 0x17, 0]), 0x82),
        ("Receive Maximum 0", with(vec![0x21, 0, 0]), 0x82),
        ("a method", with(string(0x15, "unknown")), 0x8c),
        ("a will with a wildcard", will, 0x90),
    ];
    stage.step([]).await?;
    let mut wrong = Vec::new();
    for (what, bytes, code) in table {
        let mut client = stage.open(what).await?;
        client.send(&bytes).await?;
        let told = client.closed().await?;
        if told.is_some_and(|told| told != code) {
            wrong.push(format!("{what}: told {told:02x?}, not {code:02x}"));
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

/// An acknowledgement with an error leaves the connection open, and its code is valid for the packet (the harness's decoder checks that)
/// `[MQTT-4.13.2-1]` `[MQTT-3.4.2-1]` `[MQTT-3.5.2-1]` `[MQTT-3.6.2-1]` `[MQTT-3.7.2-1]` `[MQTT-3.9.3-2]` `[MQTT-3.11.3-2]`.
async fn answers_have_their_reasons(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("answers")).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::pubrel(9)).await?;
    ensure!(client.receive_ack(AckKind::PubComp, 9).await? == 0x92, "an unknown PUBREL");
    client.send(&frame::pubrec(11)).await?;
    ensure!(client.receive_ack(AckKind::PubRel, 11).await? == 0x92, "an unknown PUBREC");
    for (kind, qos, id) in [(AckKind::PubAck, 1, 12), (AckKind::PubRec, 2, 13)] {
        client.send(&frame::publish(Version::V5, "$SYS/not/yours", "x", qos, Some(id), false)).await?;
        let code = client.receive_ack(kind, id).await?;
        ensure!(code == 0x90 || !stage.is_ours(), "{kind} of a topic that is the broker's: {code:02x}");
    }
    let codes = client.subscribe(1, &[("a/#/b", 1), ("ok", 1), ("$share/g", 1)]).await?;
    ensure!(codes == [0x8f, 0x01, 0x8f], "invalid filters: {codes:02x?}");
    let codes = client.unsubscribe(2, &["ok", "never"]).await?;
    ensure!(codes == [0x00, 0x11], "UNSUBSCRIBE: {codes:02x?}");
    let nobody = frame::publish(Version::V5, &stage.clean("nobody").client_id, "x", 1, Some(3), false);
    client.send(&nobody).await?;
    let code = client.receive_ack(AckKind::PubAck, 3).await?;
    ensure!(matches!(code, 0 | 0x10), "nobody listens: {code:02x}");
    client.ping().await
}

//! Tests that CONNECT must be the first packet, may be sent only once, and is rejected if invalid.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use quartet_tests::{Client, Connect, Event, Packet, Version, Will, frame, unique};

use crate::broken::{Broken, EITHER, MALFORMED, each_is_refused};
use crate::case::{Case, cases};
use crate::stage::Stage;
use crate::strings::string;

pub(crate) const CASES: &[Case] = cases![
    ALL: connect_comes_first, connect_comes_once, a_second_connect_leaves_another_session_alone,
        reserved_and_will_flags_agree_with_the_payload, user_name_and_password_agree_with_the_payload,
        nothing_after_a_refused_connect_is_processed, silent_connections_are_closed, a_will_needs_a_topic_name;
    BOTH: a_wrong_protocol_name_is_refused;
    V31: bits_that_3_1_does_not_use_are_ignored;
    V311: a_wrong_level_is_answered_with_return_code_1, a_password_needs_a_user_name;
    V5: a_wrong_level_is_refused, a_password_needs_no_user_name, an_unknown_method_is_refused,
        problem_information_is_left_out, response_information_is_given_only_when_asked;
];

/// A CONNECT with this name, level, flags and payload, Keep Alive 60 and no properties.
fn connect(version: Version, name: &[u8], level: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let none: &[u8] = if version.is_v5() { &[0] } else { &[] };
    frame::packet(0x10, &[&frame::field(name)[..], &[level, flags, 0, 60], none, payload].concat())
}

/// The protocol name of a version.
fn name(version: Version) -> &'static [u8] {
    if version == Version::V31 { b"MQIsdp" } else { b"MQTT" }
}

/// A first packet other than CONNECT, or bytes that are not MQTT, close the connection without a CONNACK and without effect
/// `[MQTT-3.1.0-1]` `[MQTT3-3.1.0-1]`.
async fn connect_comes_first(stage: Stage) -> Result<()> {
    let version = stage.version();
    let mut table = vec![
        Broken::new("PUBLISH", frame::publish(version, "t", "x", 0, None, false), EITHER),
        Broken::new("PUBLISH at QoS 1", frame::publish(version, "t", "x", 1, Some(1), false), EITHER),
        Broken::new("SUBSCRIBE", frame::subscribe(version, 1, &[("a", 0)]), EITHER),
        Broken::new("UNSUBSCRIBE", frame::unsubscribe(version, 1, &["a"]), EITHER),
        Broken::new("PUBACK", frame::puback(1), EITHER),
        Broken::new("PUBREC", frame::pubrec(1), EITHER),
        Broken::new("PUBREL", frame::pubrel(1), EITHER),
        Broken::new("PUBCOMP", frame::pubcomp(1), EITHER),
        Broken::new("PINGREQ", frame::pingreq(), EITHER),
        Broken::new("DISCONNECT", frame::disconnect(), EITHER),
        Broken::new("type 0", vec![0x00, 0x00], EITHER),
        Broken::new("an HTTP request", b"GET / HTTP/1.1\r\nHost: broker\r\n\r\n".to_vec(), EITHER),
        Broken::new("a TLS greeting", vec![0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00], EITHER),
        Broken::new("a length of five bytes", vec![0x10, 0x80, 0x80, 0x80, 0x80, 0x01], EITHER),
    ];
    if version != Version::V31 {
        let flags = [&[0x11][..], &stage.clean("flags").bytes()[1..]].concat();
        table.push(Broken::new("flags", flags, EITHER));
    }
    for first in [0x20, 0x90, 0xb0, 0xd0, 0xf0] {
        table.push(Broken::new(format!("type {first:02x}"), frame::packet(first, &[0, 1]), EITHER));
    }
    each_is_refused(stage, table).await
}

/// A second CONNECT is a protocol error, for the same client or another. The connection is closed, and its will is published, because there
/// was no DISCONNECT. A connection gets only one CONNACK `[MQTT-3.1.0-2]` `[MQTT3-3.1.0-2]` `[MQTT-3.1.2-8]` `[MQTT3-3.1.2-8]`
/// `[MQTT-4.13.1-1]` `[MQTT-3.2.0-2]`.
async fn connect_comes_once(stage: Stage) -> Result<()> {
    for same in [true, false] {
        let topic = unique("second-connect");
        let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
        watcher.subscribe(1, &[(&topic, 1)]).await?;
        let first = Connect { will: Some(Will::new(&topic, "will", 1)), ..stage.kept("first") };
        let mut client = stage.connect(&first).await?;
        stage.step([&mut client]).await?;
        if stage.is_moved() {
            // Killing the client's node ended its first connection without DISCONNECT, which has already published the will once.
            ensure!(watcher.receive_publish().await?.payload == b"will", "no will of the first connection");
        }
        let second = if same { Connect { will: None, ..first } } else { stage.kept("other") };
        client.send(&second.bytes()).await?;
        loop {
            match client.next(Duration::from_secs(10)).await? {
                Event::Closed => break,
                Event::Packet(Packet::Disconnect { code: 0x82, .. }) => {}
                other => return Err(client.fault(format!("{other:?} after a second CONNECT"))),
            }
        }
        let will = watcher.receive_publish().await?;
        ensure!(will.payload == b"will", "{will} in place of the will");
    }
    Ok(())
}

/// A second CONNECT on a connection, with another client's id, does not affect that client's session `[MQTT-3.1.0-2]` `[MQTT3-3.1.0-2]`.
async fn a_second_connect_leaves_another_session_alone(stage: Stage) -> Result<()> {
    let topic = unique("alone");
    let other = stage.kept("other");
    let mut kept = stage.connect(&other).await?;
    kept.subscribe(1, &[(&topic, 1)]).await?;
    let mut client = stage.connect(&stage.kept("client")).await?;
    stage.step([&mut kept, &mut client]).await?;
    client.send(&Connect { clean: true, ..other }.bytes()).await?;
    client.closed().await?;
    kept.publish(&topic, "still here", 1, 1).await?;
    ensure!(kept.receive_publish().await?.payload == b"still here", "its subscription is gone");
    Ok(())
}

/// The reserved flag must be 0. Without a will its QoS and RETAIN must be 0 and it has no fields; with a will its QoS is not 3 and its
/// fields are present. Otherwise the connection is closed before the client is accepted, in 3.1.1 without a CONNACK `[MQTT-3.1.2-3]`
/// `[MQTT3-3.1.2-3]` `[MQTT-3.1.2-11]` `[MQTT-3.1.2-13]` `[MQTT3-3.1.2-13]` `[MQTT3-3.1.2-15]` `[MQTT3-3.1.2-11]` `[MQTT-3.1.2-12]`
/// `[MQTT3-3.1.2-14]` `[MQTT-3.1.2-9]` `[MQTT3-3.1.2-9]` `[MQTT-3.1.4-1]` `[MQTT3-3.1.4-1]` `[MQTT3-3.2.2-6]`.
async fn reserved_and_will_flags_agree_with_the_payload(stage: Stage) -> Result<()> {
    let version = stage.version();
    let own = frame::field(unique("flags"));
    let none: &[u8] = if stage.is_v5() { &[0] } else { &[] };
    let will = [&own[..], none, &frame::field("t"), &frame::field("gone")].concat();
    let topic_alone = [&own[..], none, &frame::field("t")].concat();
    let mut table = Vec::new();
    let mut add = |what: &str, flags: u8, payload: &[u8]| {
        let bytes = connect(version, name(version), version.level(), flags, payload);
        table.push(Broken::new(format!("{what}: {flags:02x}"), bytes, MALFORMED));
    };
    // 3.1 does not use these flags and has no rule for them.
    if version != Version::V31 {
        for flags in [0x03, 0x01] {
            add("the reserved flag", flags, &own);
        }
        for flags in [0x0a, 0x12, 0x1a, 0x22, 0x2a] {
            add("QoS or RETAIN without a will", flags, &own);
        }
    }
    for flags in [0x1e, 0x3e] {
        add("QoS 3", flags, &will);
    }
    add("a will that is not there", 0x06, &own);
    add("a will without a payload", 0x06, &topic_alone);
    add("a will without its flag", 0x02, &will);
    add("no Client Identifier", 0x02, &[]);
    each_is_refused(stage, table).await
}

/// Bits that 3.1 does not use may have any value: in the fixed header, the connect flags and the options of SUBSCRIBE.
async fn bits_that_3_1_does_not_use_are_ignored(stage: Stage) -> Result<()> {
    let id = unique("bits");
    let connect = connect(Version::V31, b"MQIsdp", 3, 0x3b, &frame::field(&id));
    let mut client = Client::open(stage.address(), Version::V31, &id).await?;
    client.send(&[&[0x1f][..], &connect[1..]].concat()).await?;
    let Packet::ConnAck { code: 0, .. } = client.receive().await? else { bail!("not let in") };
    ensure!(client.subscribe(1, &[(&id, 0xf9)]).await? == [1], "the QoS alone counts");
    client.publish(&id, "x", 1, 2).await?;
    ensure!(client.receive_publish().await?.payload == b"x");
    Ok(())
}

/// User Name and Password are present exactly if their flags are set `[MQTT-3.1.2-16]` `[MQTT-3.1.2-17]` `[MQTT-3.1.2-18]`
/// `[MQTT-3.1.2-19]` `[MQTT3-3.1.2-18]` `[MQTT3-3.1.2-19]` `[MQTT3-3.1.2-20]` `[MQTT3-3.1.2-21]`.
async fn user_name_and_password_agree_with_the_payload(stage: Stage) -> Result<()> {
    let version = stage.version();
    let own = frame::field(unique("user"));
    let fields = [Vec::new(), frame::field("u"), [frame::field("u"), frame::field("p")].concat()];
    let mut table = Vec::new();
    for (flags, needed) in [(0x02, 0), (0x42, 1), (0x82, 1), (0xc2, 2)] {
        for (there, fields) in fields.iter().enumerate() {
            let bytes = connect(version, name(version), version.level(), flags, &[&own[..], fields].concat());
            let what = format!("flags {flags:02x} with {there} fields");
            // In 3.1 a flag may be set without its field.
            if there == needed || version == Version::V31 && there < needed {
                continue;
            }
            table.push(Broken::new(what, bytes, MALFORMED));
        }
    }
    for (user_name, password) in [(None, None), (Some("u"), None), (Some("u"), Some("p"))] {
        let connect = Connect {
            user_name: user_name.map(str::to_owned),
            password: password.map(|password| password.as_bytes().to_vec()),
            ..stage.clean("user")
        };
        stage.connect(&connect).await?.ping().await?;
    }
    each_is_refused(stage, table).await
}

/// Before 5.0 a password requires a user name `[MQTT3-3.1.2-22]`.
async fn a_password_needs_a_user_name(stage: Stage) -> Result<()> {
    let connect = Connect { password: Some(b"p".to_vec()), ..stage.clean("password") };
    let table = vec![Broken::new("a password alone", connect.bytes(), &[])];
    each_is_refused(stage, table).await
}

/// 5.0 allows a password alone (3.1.2.9).
async fn a_password_needs_no_user_name(stage: Stage) -> Result<()> {
    let connect = Connect { password: Some(b"p".to_vec()), ..stage.kept("password") };
    let mut client = stage.connect(&connect).await?;
    stage.step([&mut client]).await?;
    client.ping().await
}

/// A CONNECT with a wrong protocol name is not processed `[MQTT-3.1.2-1]` `[MQTT3-3.1.2-1]`.
async fn a_wrong_protocol_name_is_refused(stage: Stage) -> Result<()> {
    const CODES: &[u8] = &[0x84, 0x81, 0x82, 0x01];
    let version = stage.version();
    let own = frame::field(unique("name"));
    let mut table = Vec::new();
    for name in [&b"mqtt"[..], b"MQTt", b"MQIsdp", b"", b"MQT", b"MQTTT", b"MQTT\0", &[b'M'; 65_535]] {
        let bytes = connect(version, name, version.level(), 2, &own);
        let shown = name.escape_ascii().to_string();
        table.push(Broken::new(format!("`{:.10}` of {} bytes", shown, name.len()), bytes, CODES));
    }
    let mut longer = vec![0x10, 12, 0xff, 0xff];
    longer.extend([0xff; 10]);
    table.push(Broken::new("one longer than the packet", longer, CODES));
    each_is_refused(stage, table).await
}

/// In 3.1.1, an unknown protocol level gets return code 1 and Session Present 0, and the connection is closed `[MQTT3-3.1.2-2]`
/// `[MQTT3-3.2.2-4]` `[MQTT3-3.2.2-5]`. Level 3 is wrong too, because it requires the protocol name `MQIsdp`.
async fn a_wrong_level_is_answered_with_return_code_1(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for level in [0, 3, 6, 127, 0x86] {
        let mut client = stage.open("level").await?;
        client.send(&connect(stage.version(), b"MQTT", level, 2, &frame::field(unique("level")))).await?;
        let answer = client.receive().await?;
        ensure!(matches!(answer, Packet::ConnAck { code: 1, .. }), "{answer} to level {level}");
        client.closed().await?;
    }
    Ok(())
}

/// An unknown protocol level closes the connection. MQTT 5.0 leaves open whether a CONNACK is sent first `[MQTT-3.1.2-2]`.
async fn a_wrong_level_is_refused(stage: Stage) -> Result<()> {
    let own = frame::field(unique("level"));
    let level = |level| {
        Broken::new(format!("level {level}"), connect(Version::V5, b"MQTT", level, 2, &own), &[0x84, 0x01])
    };
    let table = [6, 7, 127, 255].map(level).into();
    each_is_refused(stage, table).await
}

/// A Will Topic is a topic name: no wildcard, not empty `[MQTT-3.3.2-2]` `[MQTT3-3.3.2-2]` `[MQTT-4.7.3-1]` `[MQTT3-4.7.3-1]`.
async fn a_will_needs_a_topic_name(stage: Stage) -> Result<()> {
    let will = |topic: &str| {
        let connect = Connect { will: Some(Will::new(topic, "gone", 0)), ..stage.clean("will") };
        Broken::new(format!("will topic `{topic}`"), connect.bytes(), &[0x81, 0x82, 0x90])
    };
    let table = ["will/#", "+", "a/+/b", "a+", ""].map(will).into();
    each_is_refused(stage, table).await
}

/// Packets after a refused CONNECT are not processed, whether its format, its level or its identifier was wrong: no message is delivered or
/// retained, and no CONNACK reports success `[MQTT-3.1.4-6]` `[MQTT3-3.1.4-5]` `[MQTT-3.1.4-1]`.
async fn nothing_after_a_refused_connect_is_processed(stage: Stage) -> Result<()> {
    let version = stage.version();
    let topic = unique("behind");
    let mut watcher = stage.connect_safely(&stage.clean("watcher")).await?;
    watcher.subscribe(1, &[(&topic, 1)]).await?;
    stage.step([]).await?;
    let own = frame::field(unique("refused"));
    let level = version.level();
    // Choose invalid connect flags: a Will QoS without a will or, because 3.1 ignores that, a password without a user name.
    let flags = if version == Version::V31 { 0x42 } else { 0x0a };
    let refused = [
        connect(version, name(version), level, flags, &own),
        connect(version, b"mqtt", level, 2, &own),
        connect(version, name(version), 0x44, 2, &own),
        Connect { will: Some(Will::new("#", "x", 0)), ..stage.clean("will") }.bytes(),
        frame::packet(0x10, &[]),
    ];
    for refused in refused {
        let mut client = stage.open("refused").await?;
        let behind = [
            frame::publish_with(version, &topic, "smuggled", 1, Some(1), false, true, &[]),
            frame::subscribe(version, 2, &[(&topic, 1)]),
        ];
        client.send(&[refused, behind.concat()].concat()).await?;
        client.closed().await?;
    }
    let mut other = stage.connect(&stage.clean("other")).await?;
    other.publish(&topic, "marker", 1, 1).await?;
    let first = watcher.receive_publish().await?;
    ensure!(first.payload == b"marker", "{first} came");
    let mut late = stage.connect(&stage.clean("late")).await?;
    late.subscribe(1, &[(&topic, 1)]).await?;
    late.silence().await
}

/// A connection that sends no CONNECT, or only part of one, is closed after the timeout (section 3.1). Meanwhile other clients can still
/// connect.
async fn silent_connections_are_closed(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    stage.step([]).await?;
    let bytes = stage.clean("half").bytes();
    let mut silent = Vec::new();
    for turn in 0..30 {
        let mut client = stage.open("silent").await?;
        client.send(&bytes[..turn % 3 * 5]).await?;
        silent.push(client);
    }
    stage.connect(&stage.clean("other")).await?.ping().await?;
    for client in &mut silent {
        ensure!(client.closed_within(Duration::from_secs(60)).await?.is_none(), "told something");
    }
    Ok(())
}

/// An unsupported authentication method is refused, with 0x8C or without a packet `[MQTT-4.12.0-1]` `[MQTT-3.1.4-2]`. No client is accepted
/// without the authentication that it asked for.
async fn an_unknown_method_is_refused(stage: Stage) -> Result<()> {
    let method = string(0x15, "unknown");
    let with_data = [method.clone(), string(0x16, "data")].concat();
    let connect = |more_properties| Connect { more_properties, ..stage.clean("method") }.bytes();
    let table = vec![
        Broken::new("a method", connect(method), &[0x8c]),
        Broken::new("a method and data", connect(with_data), &[0x8c]),
    ];
    each_is_refused(stage, table).await
}

/// With Request Problem Information 0, Reason Strings and User Properties occur only in PUBLISH, CONNACK and DISCONNECT, whatever the error
/// `[MQTT-3.1.2-29]`.
async fn problem_information_is_left_out(stage: Stage) -> Result<()> {
    let connect = Connect { more_properties: vec![0x17, 0], ..stage.kept("no-problems") };
    let mut client = stage.connect(&connect).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::pubrel(3)).await?;
    client.send(&frame::subscribe(Version::V5, 4, &[("a/#/b", 1), ("ok", 1)])).await?;
    client.send(&frame::unsubscribe(Version::V5, 5, &["nothing", "ok"])).await?;
    client.send(&frame::publish(Version::V5, "nobody/listens", "x", 1, Some(6), false)).await?;
    client.send(&frame::publish(Version::V5, "nobody/listens", "x", 2, Some(7), false)).await?;
    for _ in 0..5 {
        let answer = client.receive().await?;
        ensure!(answer.properties().is_empty(), "{answer} with {:?}", answer.properties());
    }
    Ok(())
}

/// Response Information is sent only if requested `[MQTT-3.1.2-28]`.
async fn response_information_is_given_only_when_asked(stage: Stage) -> Result<()> {
    for more_properties in [Vec::new(), vec![0x19, 0]] {
        let connect = Connect { more_properties, ..stage.kept("no-information") };
        let mut client = stage.connect(&connect).await?;
        stage.step([&mut client]).await?;
        let told = client.connack().and_then(|connack| connack.text(0x1a));
        ensure!(told.is_none(), "told {told:?}");
    }
    Ok(())
}

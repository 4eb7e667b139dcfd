//! Strings and binary fields: invalid strings are refused in every field, and valid ones arrive unaltered.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, Packet, PropertyValue, Version, Will, frame, unique};

use crate::broken::{Broken, EITHER, each_closes, each_is_refused};
use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: ill_formed_strings_close, a_byte_order_mark_is_a_character, disallowed_characters_reach_nobody,
        names_are_compared_byte_by_byte, binary_fields_pass_unchanged;
    BOTH: ill_formed_strings_in_connect_are_refused;
    V5: ill_formed_strings_in_properties_close, ill_formed_strings_in_properties_of_connect_are_refused;
];

/// Invalid UTF-8, and strings with U+0000.
pub(crate) const BAD_STRINGS: [(&str, &[u8]); 11] = [
    ("a lone continuation byte", b"a\x80b"),
    ("an overlong NUL", b"a\xc0\x80b"),
    ("an overlong NUL of three bytes", b"a\xe0\x80\x80b"),
    ("an overlong slash", b"a\xe0\x80\xafb"),
    ("a code point above U+10FFFF", b"a\xf5\x80\x80\x80b"),
    ("a sequence cut short at the end", b"ab\xe2\x82"),
    ("a high surrogate", b"a\xed\xa0\x80b"),
    ("a low surrogate", b"a\xed\xbf\xbfb"),
    ("a pair of surrogates", b"a\xed\xa0\x80\xed\xbf\xbfb"),
    ("U+0000", b"a\0b"),
    ("U+0000 alone", b"\0"),
];

/// Encodes a property with a string or binary value.
pub(crate) fn string(id: u8, value: impl AsRef<[u8]>) -> Vec<u8> {
    [&[id][..], &frame::field(value)].concat()
}

/// Encodes a User Property.
pub(crate) fn pair(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Vec<u8> {
    [&[0x26][..], &frame::field(key), &frame::field(value)].concat()
}

/// The names in PUBLISH, SUBSCRIBE and UNSUBSCRIBE are UTF-8 without U+0000 `[MQTT-1.5.4-1]` `[MQTT3-1.5.3-1]` `[MQTT-3.3.2-1]`
/// `[MQTT3-3.3.2-1]` `[MQTT-3.8.3-1]` `[MQTT3-3.8.3-1]` `[MQTT-3.10.3-1]` `[MQTT3-3.10.3-1]` `[MQTT-1.5.4-2]` `[MQTT3-1.5.3-2]`
/// `[MQTT-4.7.3-2]` `[MQTT3-4.7.3-2]`.
async fn ill_formed_strings_close(stage: Stage) -> Result<()> {
    let version = stage.version();
    let head: &[u8] = if stage.is_v5() { &[0, 7, 0] } else { &[0, 7] };
    let mut table = Vec::new();
    for (what, bytes) in BAD_STRINGS {
        let filter = [head, &frame::field(bytes)].concat();
        let second = [head, &frame::field("a"), &[1], &frame::field(bytes), &[1]].concat();
        for qos in [0, 1, 2] {
            let publish = frame::publish(version, bytes, "x", qos, (qos > 0).then_some(7), false);
            table.push(Broken::new(format!("topic at QoS {qos} with {what}"), publish, EITHER));
        }
        let subscribe = frame::packet(0x82, &[&filter[..], &[1]].concat());
        table.push(Broken::new(format!("filter with {what}"), subscribe, EITHER));
        table.push(Broken::new(format!("second filter with {what}"), frame::packet(0x82, &second), EITHER));
        table.push(Broken::new(format!("UNSUBSCRIBE with {what}"), frame::packet(0xa2, &filter), EITHER));
    }
    each_closes(stage, table).await
}

/// Client Identifier, Will Topic and User Name are UTF-8 without U+0000 `[MQTT-3.1.3-4]` `[MQTT-3.1.3-11]` `[MQTT-3.1.3-12]`
/// `[MQTT3-3.1.3-4]` `[MQTT3-3.1.3-10]` `[MQTT3-3.1.3-11]` `[MQTT-1.5.4-2]` `[MQTT3-1.5.3-2]`.
async fn ill_formed_strings_in_connect_are_refused(stage: Stage) -> Result<()> {
    let none: &[u8] = if stage.is_v5() { &[0] } else { &[] };
    let connect = |flags: u8, rest: &[u8]| {
        let level = stage.version().level();
        frame::packet(0x10, &[&frame::field("MQTT")[..], &[level, flags, 0, 60], none, rest].concat())
    };
    let own = frame::field(unique("strings"));
    let mut table = Vec::new();
    for (what, bytes) in BAD_STRINGS {
        let bad = frame::field(bytes);
        let will = [&own[..], none, &bad, &frame::field("gone")].concat();
        let user = [&own[..], &bad].concat();
        table.push(Broken::new(
            format!("a Client Identifier with {what}"),
            connect(0x02, &bad),
            &[0x81, 0x85],
        ));
        table.push(Broken::new(format!("a Will Topic with {what}"), connect(0x06, &will), &[0x81, 0x90]));
        table.push(Broken::new(format!("a User Name with {what}"), connect(0x82, &user), EITHER));
    }
    each_is_refused(stage, table).await
}

/// Invalid UTF-8 or U+0000 in a string property (User Property key or value, Response Topic, Content Type, Reason String) closes the
/// connection `[MQTT-1.5.7-1]` `[MQTT-3.3.2-13]` `[MQTT-3.3.2-19]` `[MQTT-1.5.4-1]` `[MQTT-1.5.4-2]`.
async fn ill_formed_strings_in_properties_close(stage: Stage) -> Result<()> {
    let publish =
        |properties: &[u8]| frame::publish_with(Version::V5, "t", "x", 1, Some(7), false, false, properties);
    let mut table = Vec::new();
    for (what, bytes) in BAD_STRINGS {
        for (name, id) in [("Response Topic", 0x08), ("Content Type", 0x03)] {
            table.push(Broken::new(format!("{name} with {what}"), publish(&string(id, bytes)), EITHER));
        }
        for (name, property) in [("key", pair(bytes, "v")), ("value", pair("k", bytes))] {
            table.push(Broken::new(
                format!("User Property's {name} with {what}"),
                publish(&property),
                EITHER,
            ));
            let subscribe = frame::subscribe_with(Version::V5, 7, &[("a", 1)], &property);
            table.push(Broken::new(format!("{name} in SUBSCRIBE with {what}"), subscribe, EITHER));
        }
        let reason = frame::properties(&string(0x1f, bytes));
        for first in [0x40, 0x50, 0x62, 0x70] {
            let ack = frame::packet(first, &[&[0, 7, 0][..], &reason].concat());
            table.push(Broken::new(format!("Reason String in {first:02x} with {what}"), ack, EITHER));
        }
        let disconnect = frame::packet(0xe0, &[&[0][..], &reason].concat());
        table.push(Broken::new(format!("Reason String in DISCONNECT with {what}"), disconnect, EITHER));
    }
    each_closes(stage, table).await
}

/// A CONNECT is rejected if a string in its properties or its will properties has invalid UTF-8 or U+0000 `[MQTT-1.5.4-1]` `[MQTT-1.5.4-2]`
/// `[MQTT-1.5.7-1]`.
async fn ill_formed_strings_in_properties_of_connect_are_refused(stage: Stage) -> Result<()> {
    let mut table = Vec::new();
    for (what, bytes) in BAD_STRINGS {
        for (name, property) in [
            ("Authentication Method", string(0x15, bytes)),
            ("User Property's key", pair(bytes, "v")),
            ("User Property's value", pair("k", bytes)),
        ] {
            let connect = Connect { more_properties: property, ..stage.clean("strings") };
            table.push(Broken::new(format!("{name} with {what}"), connect.bytes(), EITHER));
        }
        for (name, property) in [
            ("Content Type", string(0x03, bytes)),
            ("Response Topic", string(0x08, bytes)),
            ("User Property's key", pair(bytes, "v")),
            ("User Property's value", pair("k", bytes)),
        ] {
            let will = Will { more_properties: property, ..Will::new("t", "gone", 0) };
            let connect = Connect { will: Some(will), ..stage.clean("strings") };
            table.push(Broken::new(format!("the will's {name} with {what}"), connect.bytes(), EITHER));
        }
    }
    each_is_refused(stage, table).await
}

/// EF BB BF is U+FEFF in every position, and is neither skipped nor removed `[MQTT-1.5.4-3]` `[MQTT3-1.5.3-3]`.
async fn a_byte_order_mark_is_a_character(stage: Stage) -> Result<()> {
    let plain = unique("bom");
    let marked = format!("\u{feff}{plain}");
    let mut with = stage.connect(&stage.kept("with")).await?;
    let mut without = stage.connect(&stage.kept("without")).await?;
    with.subscribe(1, &[(&marked, 1)]).await?;
    without.subscribe(1, &[(&plain, 1)]).await?;
    stage.step([&mut with, &mut without]).await?;
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    publisher.publish(&marked, "marked", 1, 1).await?;
    publisher.publish(&plain, "plain", 1, 2).await?;
    for (client, topic, payload) in [(&mut with, &marked, "marked"), (&mut without, &plain, "plain")] {
        let publish = client.receive_publish().await?;
        ensure!(publish.topic == *topic && publish.payload == payload.as_bytes(), "{publish} for {topic:?}");
    }
    Ok(())
}

/// The standard lets receivers reject control characters and non-characters (1.5.4), and common clients do, so topics with them are never
/// delivered. A 5.0 publisher at QoS 1 or 2 gets a reason code and stays connected; other publishers are disconnected.
async fn disallowed_characters_reach_nobody(stage: Stage) -> Result<()> {
    let name = unique("disallowed");
    let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&format!("{name}/#"), 1)]).await?;
    stage.step([&mut subscriber]).await?;
    for character in ['\r', '\u{1}', '\u{7f}', '\u{85}', '\u{9f}', '\u{fdd0}', '\u{fffe}', '\u{1ffff}'] {
        let topic = format!("{name}/{character}");
        let mut publisher = stage.connect(&stage.clean("publisher")).await?;
        let refused = if stage.is_v5() { 0x8f } else { 0x80 };
        ensure!(publisher.subscribe(1, &[(&topic, 1), ("a", 1)]).await? == [refused, 1], "{character:?}");
        for qos in [1, 2, 0] {
            let id = (qos > 0).then_some(7);
            publisher.send(&frame::publish(stage.version(), &topic, "x", qos, id, false)).await?;
            if stage.is_v5() && qos > 0 {
                let answer = publisher.receive().await?;
                ensure!(matches!(answer, Packet::Ack { code: 0x90, .. }), "{character:?}: {answer}");
                continue;
            }
            stage.closes(&mut publisher, &[0x90]).await?;
            publisher = stage.connect(&stage.clean("publisher")).await?;
        }
    }
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    publisher.publish(&format!("{name}/good"), "x", 1, 1).await?;
    let publish = subscriber.receive_publish().await?;
    ensure!(publish.topic == format!("{name}/good"), "{publish} was passed on");
    Ok(())
}

/// Topics that differ only in case, Unicode composition or a slash are different, and arrive unaltered `[MQTT-4.7.3-4]` `[MQTT-1.5.4-1]`.
async fn names_are_compared_byte_by_byte(stage: Stage) -> Result<()> {
    let stem = unique("bytes");
    let topics = ["a", "A", "a ", "a/", "a//", "\u{e9}", "e\u{301}"].map(|end| format!("{stem}/{end}"));
    let mut clients = Vec::new();
    for topic in &topics {
        let mut client = stage.connect(&stage.kept("subscriber")).await?;
        client.subscribe(1, &[(topic, 1)]).await?;
        clients.push(client);
    }
    stage.step([]).await?;
    for client in &mut clients {
        stage.step([client]).await?;
    }
    let mut publisher = stage.connect(&stage.clean("publisher")).await?;
    for (id, topic) in (1..).zip(&topics) {
        publisher.publish(topic, topic, 1, id).await?;
    }
    for (client, topic) in clients.iter_mut().zip(&topics) {
        let publish = client.receive_publish().await?;
        let same = publish.topic == *topic && publish.payload == topic.as_bytes();
        ensure!(same, "{publish} for {topic:?}");
        client.silence().await?;
    }
    Ok(())
}

/// Payloads, Will Payload, Correlation Data and Password may have any bytes (1.5.6).
async fn binary_fields_pass_unchanged(stage: Stage) -> Result<()> {
    let name = unique("binary");
    let mut bytes: Vec<u8> = (0..=255).collect();
    bytes.extend(b"\xed\xa0\x80\xc0\x80\xff\xfe\0\0");
    let correlation = string(0x09, &bytes);
    let properties: &[u8] = if stage.is_v5() { &correlation } else { &[] };
    let mut subscriber = stage.connect(&stage.kept("subscriber")).await?;
    subscriber.subscribe(1, &[(&name, 2)]).await?;
    let will = Will { more_properties: properties.to_vec(), ..Will::new(&name, bytes.clone(), 1) };
    let connect = Connect {
        will: Some(will),
        user_name: Some("somebody".to_owned()),
        password: Some(bytes.clone()),
        ..stage.kept("publisher")
    };
    let mut publisher = stage.connect(&connect).await?;
    stage.step([&mut subscriber, &mut publisher]).await?;
    // QoS 0 bypasses the log, so it is tested last, when the publisher's node is sure to know the subscription.
    for qos in [1, 2, 0] {
        let id = (qos > 0).then_some(7);
        let publish = frame::publish_with(stage.version(), &name, &bytes, qos, id, false, false, properties);
        publisher.send(&publish).await?;
        publisher.ping().await?;
        let publish = subscriber.receive_publish().await?;
        ensure!(publish.payload == bytes, "a payload was changed: {publish}");
        ensure!(correlation_data(&publish.properties) == stage.is_v5().then_some(&bytes), "{publish:?}");
    }
    publisher.reset()?;
    let publish = subscriber.receive_publish().await?;
    ensure!(publish.payload == bytes, "the will was changed: {publish}");
    ensure!(correlation_data(&publish.properties) == stage.is_v5().then_some(&bytes), "{publish:?}");
    Ok(())
}

fn correlation_data(properties: &[quartet_tests::Property]) -> Option<&Vec<u8>> {
    properties.iter().find(|property| property.id == 0x09).and_then(|property| match &property.value {
        PropertyValue::Bytes(bytes) => Some(bytes),
        PropertyValue::Number(_) | PropertyValue::Pair(..) => None,
    })
}

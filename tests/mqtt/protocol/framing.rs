//! Tests the fixed header, and how the byte stream is split into packets.

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Packet, Version, Will, frame, size, unique};

use crate::broken::{Broken, EITHER, MALFORMED, PROTOCOL_ERROR, each_closes, each_is_refused};
use crate::case::{Case, cases};
use crate::stage::Stage;
use crate::strings::pair;

pub(crate) const CASES: &[Case] = cases![
    ALL: flags_of_the_fixed_header_are_checked, a_remaining_length_has_four_bytes_at_most,
        packets_of_a_server_close, fields_cut_short_close, bytes_after_the_end_close,
        a_packet_is_the_same_however_it_is_cut, a_huge_packet_is_refused_by_its_header;
    BOTH: connect_is_the_same_however_it_is_cut;
    V5: lengths_are_written_in_their_shortest_form;
    V311: longer_forms_of_a_length_are_refused_too;
];

/// One packet of each type that a client may send after CONNECT: first byte and body.
fn bodies(version: Version) -> Vec<(u8, Vec<u8>)> {
    let none: &[u8] = if version.is_v5() { &[0] } else { &[] };
    let id = [0, 7];
    let mut bodies = vec![
        (0x32, [&frame::field("t")[..], &id, none].concat()),
        (0x40, id.to_vec()),
        (0x50, id.to_vec()),
        (0x62, id.to_vec()),
        (0x70, id.to_vec()),
        (0x82, [&id[..], none, &frame::field("a"), &[1]].concat()),
        (0xa2, [&id[..], none, &frame::field("a")].concat()),
        (0xc0, Vec::new()),
        (0xe0, Vec::new()),
    ];
    if version.is_v5() {
        bodies.push((0xf0, [&[0x19][..], &frame::properties(&[0x15, 0, 1, b'm'])].concat()));
    }
    bodies
}

/// Bits 3 to 0 of the first byte must have the value that the standard sets for the type, for example for PUBREL, SUBSCRIBE, UNSUBSCRIBE,
/// DISCONNECT and AUTH. Otherwise the connection ends `[MQTT-2.1.3-1]` `[MQTT3-2.2.2-1]` `[MQTT3-2.2.2-2]` `[MQTT-3.6.1-1]`
/// `[MQTT3-3.6.1-1]` `[MQTT-3.8.1-1]` `[MQTT3-3.8.1-1]` `[MQTT-3.10.1-1]` `[MQTT3-3.10.1-1]` `[MQTT-3.14.1-1]` `[MQTT-3.15.1-1]`
/// `[MQTT-4.13.1-1]`.
async fn flags_of_the_fixed_header_are_checked(stage: Stage) -> Result<()> {
    let mut table = Vec::new();
    for (first, body) in bodies(stage.version()).into_iter().filter(|(first, _)| first >> 4 != 3) {
        for flags in (0..16).filter(|flags| *flags != first & 0x0f) {
            // In MQTT 3.1 only the QoS bits of PUBREL, SUBSCRIBE and UNSUBSCRIBE are checked. All other flag bits are unused.
            let used = if matches!(first, 0x62 | 0x82 | 0xa2) { 0x06 } else { 0 };
            if stage.version() == Version::V31 && flags & used == first & used {
                continue;
            }
            let bytes = frame::packet(first & 0xf0 | flags, &body);
            let codes = if first == 0xf0 { EITHER } else { MALFORMED };
            table.push(Broken::new(format!("flags {flags:x} in {first:02x}"), bytes, codes));
        }
    }
    each_closes(stage, table).await
}

/// A fifth byte of Remaining Length is malformed at once, before the announced bytes come `[MQTT-1.5.5-1]`.
async fn a_remaining_length_has_four_bytes_at_most(stage: Stage) -> Result<()> {
    let mut table = Vec::new();
    for (first, _) in bodies(stage.version()) {
        for length in [[0xff, 0xff, 0xff, 0xff, 0x7f], [0x80, 0x80, 0x80, 0x80, 0x01]] {
            let bytes = [&[first][..], &length].concat();
            table.push(Broken::new(format!("{bytes:02x?}"), bytes, MALFORMED));
        }
    }
    each_closes(stage, table).await
}

/// A Variable Byte Integer that uses more bytes than it needs is malformed `[MQTT-1.5.5-1]`, whether it is a Remaining Length, a property
/// length or a Subscription Identifier.
async fn lengths_are_written_in_their_shortest_form(stage: Stage) -> Result<()> {
    let mut table = vec![
        Broken::new("a property length", frame::packet(0x30, &[0, 1, b't', 0x80, 0x00]), MALFORMED),
        Broken::new(
            "a Subscription Identifier",
            frame::subscribe_with(Version::V5, 7, &[("a", 1)], &[0x0b, 0x81, 0x80, 0x00]),
            MALFORMED,
        ),
    ];
    table.extend(longer_lengths(stage.version()));
    each_closes(stage, table).await
}

/// 3.1.1 does not say whether a Remaining Length may be longer than needed (2.2.3). It is refused as in 5.0, so that all readers agree on
/// the length.
async fn longer_forms_of_a_length_are_refused_too(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    let table = longer_lengths(stage.version());
    each_closes(stage, table).await
}

fn longer_lengths(version: Version) -> Vec<Broken> {
    let longer = |(first, body): (u8, Vec<u8>)| {
        let length = u8::try_from(body.len()).expect("a short packet");
        let bytes = [&[first, length | 0x80, 0x80, 0x00][..], &body].concat();
        Broken::new(format!("the Remaining Length of {first:02x}"), bytes, MALFORMED)
    };
    bodies(version).into_iter().map(longer).collect()
}

/// A packet that announces 256 MB is refused by its header, without reserving memory. In 5.0 the code is Packet too large.
async fn a_huge_packet_is_refused_by_its_header(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("huge")).await?;
    stage.step([&mut client]).await?;
    client.send(&[0x30, 0xff, 0xff, 0xff, 0x7f]).await?;
    let told = client.closed().await?;
    ensure!(told == stage.is_v5().then_some(0x95), "told {told:02x?}");
    let mut first = stage.open("huge CONNECT").await?;
    first.send(&[0x10, 0xff, 0xff, 0xff, 0x7f]).await?;
    first.closed().await?;
    Ok(())
}

/// Types that only a server sends, type 0, and AUTH without a method in CONNECT are protocol errors, before and after CONNECT
/// `[MQTT-4.12.0-7]` `[MQTT-4.13.1-1]` `[MQTT3-4.8.0-1]`.
async fn packets_of_a_server_close(stage: Stage) -> Result<()> {
    let mut table = Vec::new();
    for (what, first) in [
        ("CONNACK", 0x20),
        ("SUBACK", 0x90),
        ("UNSUBACK", 0xb0),
        ("PINGRESP", 0xd0),
        ("type 0", 0x00),
        ("type 15", 0xf0),
    ] {
        let body: &[u8] = if matches!(first, 0xd0 | 0xf0) { &[] } else { &[0, 7, 0] };
        table.push(Broken::new(format!("{what} from a client"), frame::packet(first, body), EITHER));
    }
    if stage.is_v5() {
        let auth =
            |code| frame::packet(0xf0, &[&[code][..], &frame::properties(&[0x15, 0, 1, b'm'])].concat());
        table.push(Broken::new("AUTH that continues what never began", auth(0x18), PROTOCOL_ERROR));
        table.push(Broken::new("AUTH that begins again what never began", auth(0x19), PROTOCOL_ERROR));
    }
    each_closes(stage, table).await
}

/// A Remaining Length that ends inside a field is malformed, at every position; so are SUBSCRIBE and UNSUBSCRIBE without a filter
/// `[MQTT-4.13.1-1]` `[MQTT3-4.8.0-1]` `[MQTT-3.8.3-2]` `[MQTT3-3.8.3-3]` `[MQTT-3.10.3-2]` `[MQTT3-3.10.3-2]`.
async fn fields_cut_short_close(stage: Stage) -> Result<()> {
    let mut table = Vec::new();
    for (first, body) in bodies(stage.version()) {
        // Every proper prefix of a body is incomplete. DISCONNECT and PINGREQ have empty bodies, so they add no input.
        for end in 0..body.len() {
            let bytes = frame::packet(first, &body[..end]);
            table.push(Broken::new(format!("{bytes:02x?}"), bytes, EITHER));
        }
    }
    each_closes(stage, table).await
}

/// Bytes after the last field are malformed, unless the packet ends with a payload `[MQTT-4.13.1-1]` `[MQTT3-4.8.0-1]`.
async fn bytes_after_the_end_close(stage: Stage) -> Result<()> {
    let v5 = stage.is_v5();
    let mut table = Vec::new();
    for (first, body) in bodies(stage.version()).into_iter().filter(|(first, _)| first >> 4 != 3) {
        // In 5.0, acknowledgements and DISCONNECT may end with a reason code and a property length, so only a third byte is surplus.
        let tail: &[u8] = match first {
            0x40 | 0x50 | 0x62 | 0x70 | 0xe0 if v5 => &[0, 0, 0],
            0xf0 => &[0],
            _ => &[0xaa],
        };
        let bytes = frame::packet(first, &[&body[..], tail].concat());
        table.push(Broken::new(format!("{bytes:02x?}"), bytes, EITHER));
    }
    each_closes(stage, table).await
}

/// Packets are parsed alike however TCP splits them: in two at any byte, byte by byte, or all in one write `[MQTT-4.2-1]`
/// `[MQTT3-7.1.1-1]`.
async fn a_packet_is_the_same_however_it_is_cut(stage: Stage) -> Result<()> {
    let version = stage.version();
    let topic = unique("cut");
    let user = pair("k", "v");
    let properties: &[u8] = if stage.is_v5() { &user } else { &[] };
    let bytes = [
        frame::subscribe(version, 1, &[(&topic, 2)]),
        frame::publish_with(version, &topic, "one", 1, Some(2), false, false, properties),
        frame::publish_with(version, &topic, "two", 2, Some(3), false, false, properties),
        frame::pubrel(3),
        frame::pingreq(),
    ]
    .concat();
    let mut client = stage.connect(&stage.kept("cut")).await?;
    stage.step([&mut client]).await?;
    let stage = &stage;
    let round = |pieces: Vec<Vec<u8>>| async move {
        let mut client = stage.connect(&stage.clean("cut")).await?;
        for piece in pieces {
            client.send(&piece).await?;
            // Lets this piece be sent before the next is written.
            tokio::task::yield_now().await;
        }
        all_is_answered(&mut client).await
    };
    round(vec![bytes.clone()]).await?;
    round(bytes.chunks(1).map(<[u8]>::to_vec).collect()).await?;
    for at in (1..bytes.len()).step_by(usize::try_from(size(3, 1))?) {
        round(vec![bytes[..at].to_vec(), bytes[at..].to_vec()]).await?;
    }
    client.send(&bytes).await?;
    all_is_answered(&mut client).await
}

/// Checks the responses to the test's SUBSCRIBE, two PUBLISHes, PUBREL and PINGREQ, and that both messages are delivered.
async fn all_is_answered(client: &mut Client) -> Result<()> {
    ensure!(client.receive_suback(1).await? == [2], "not subscribed");
    ensure!(client.receive_ack(AckKind::PubAck, 2).await? == 0, "not published at QoS 1");
    ensure!(client.receive_ack(AckKind::PubRec, 3).await? == 0, "not published at QoS 2");
    ensure!(client.receive_ack(AckKind::PubComp, 3).await? == 0, "not released");
    client.receive_where("PINGRESP", |packet| *packet == Packet::PingResp).await?;
    for payload in ["one", "two"] {
        let publish = client.receive_publish().await?;
        ensure!(publish.payload == payload.as_bytes(), "{publish} in place of {payload}");
    }
    Ok(())
}

/// A CONNECT with all optional fields, which are read in order, is accepted however TCP splits it. If its Remaining Length is too short, it
/// is malformed `[MQTT-3.1.3-1]` `[MQTT3-3.1.3-1]` `[MQTT-3.1.4-1]` `[MQTT3-3.1.4-1]`.
async fn connect_is_the_same_however_it_is_cut(stage: Stage) -> Result<()> {
    // Each call builds a CONNECT with a new client id of the same length.
    let whole = || {
        let connect = Connect {
            will: Some(Will { delay: 1, ..Will::new("will/topic", "will", 1) }),
            user_name: Some("user".to_owned()),
            password: Some(b"password".to_vec()),
            keep_alive: 60,
            ..stage.kept("whole")
        };
        connect.bytes()
    };
    let bytes = whole();
    // The body starts at offset 2, because the Remaining Length takes one byte.
    let short = |end: usize| Broken::new(format!("{end} bytes"), frame::packet(0x10, &bytes[2..end]), EITHER);
    let mut table: Vec<Broken> = (2..bytes.len()).map(short).collect();
    table.push(Broken::new("one byte more", frame::packet(0x10, &[&bytes[2..], &[0]].concat()), EITHER));
    for at in (1..bytes.len()).step_by(5) {
        let bytes = whole();
        let mut client = stage.open("two pieces").await?;
        client.send(&bytes[..at]).await?;
        tokio::task::yield_now().await;
        client.send(&bytes[at..]).await?;
        let answer = client.receive().await?;
        ensure!(matches!(answer, Packet::ConnAck { code: 0, .. }), "{answer} to CONNECT cut at {at}");
        client.send(&frame::disconnect()).await?;
        client.closed().await?;
    }
    each_is_refused(stage, table).await
}

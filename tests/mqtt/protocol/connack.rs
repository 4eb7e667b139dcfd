//! CONNACK: it comes first and once, and its contents are correct.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Connect, DEADLINE, Event, Packet, Version, Will, frame};
use tokio::time::Instant;

use crate::case::{Case, cases};
use crate::stage::Stage;
use crate::strings::{pair, string};

pub(crate) const CASES: &[Case] = cases![
    ALL: there_is_one_connack, session_present_tells_whether_a_session_was_kept;
    V31: an_empty_identifier_is_refused;
    V5: the_properties_of_connack_are_valid, a_refusal_fits_the_clients_maximum, a_refusal_is_a_connack_or_a_close,
        a_connack_that_does_not_fit_is_a_close;
];

/// A client that uses every packet type gets exactly one CONNACK, as its first packet and with code zero `[MQTT-3.2.0-1]` `[MQTT-3.2.0-2]`
/// `[MQTT3-3.2.0-1]` `[MQTT-3.1.4-5]` `[MQTT3-3.1.4-4]`.
async fn there_is_one_connack(stage: Stage) -> Result<()> {
    let connect = stage.kept("life");
    let version = stage.version();
    let topic = connect.client_id.clone();
    let mut first = stage.connect(&connect).await?;
    stage.step([&mut first]).await?;
    drop(first);
    let since = Instant::now();
    let mut client = loop {
        let mut client = stage.open("life").await?;
        client.send(&connect.bytes()).await?;
        match client.next(DEADLINE).await? {
            Event::Packet(Packet::ConnAck { code: 0, .. }) => break client,
            // Retry: a node that has not yet heard of the client's previous connection closes without a packet.
            Event::Closed if since.elapsed() < DEADLINE => {}
            other => return Err(client.fault(format!("{other:?} came first"))),
        }
    };
    client.subscribe(1, &[(&topic, 2)]).await?;
    for (id, qos) in [(2, 0), (3, 1), (4, 2)] {
        client.publish(&topic, "x", qos, id).await?;
        let publish = client.receive_publish().await?;
        match (publish.qos, publish.id) {
            (1, Some(id)) => client.send(&frame::puback(id)).await?,
            (2, Some(id)) => client.send(&[frame::pubrec(id), frame::pubcomp(id)].concat()).await?,
            _ => {}
        }
    }
    client.unsubscribe(5, &[&topic]).await?;
    client.send(&frame::pingreq()).await?;
    client.send(&frame::disconnect()).await?;
    loop {
        match client.next(Duration::from_secs(20)).await? {
            Event::Packet(packet @ Packet::ConnAck { .. }) => {
                return Err(client.fault(format!("a second {packet} in {version}")));
            }
            Event::Packet(_) => {}
            Event::Closed => return Ok(()),
            Event::Quiet => return Err(client.fault("not closed after DISCONNECT".to_owned())),
        }
    }
}

/// Session Present is 1 only if a kept session is resumed. A clean start ends a kept session; without one a session is found or created
/// `[MQTT-3.2.2-1]` `[MQTT-3.2.2-2]` `[MQTT-3.2.2-3]` `[MQTT3-3.2.2-1]` `[MQTT3-3.2.2-2]` `[MQTT3-3.2.2-3]` `[MQTT-3.1.2-4]`
/// `[MQTT-3.1.2-5]` `[MQTT-3.1.2-6]` `[MQTT-3.1.4-4]` `[MQTT3-3.1.2-4]` `[MQTT3-3.1.2-6]` `[MQTT3-3.1.4-3]`. 3.1 has no such flag: it is 0.
async fn session_present_tells_whether_a_session_was_kept(stage: Stage) -> Result<()> {
    let kept = stage.kept("present");
    let clean = Connect { clean: true, session_expiry: None, ..kept.clone() };
    let clean_start = Connect { clean: true, ..kept.clone() };
    // In 3.1.1 Clean Session 1 also ends the session with its connection.
    let outlives_clean_start = stage.is_v5();
    let steps = [
        (&kept, false, "first connect"),
        (&kept, true, "kept after kept"),
        (&clean, false, "clean after kept"),
        (&kept, false, "kept after clean"),
        (&clean_start, false, "clean start after kept"),
        (&kept, outlives_clean_start, "kept after clean start with an expiry"),
        (&kept, true, "kept again"),
        (&clean, false, "clean again"),
        (&clean, false, "clean after clean"),
    ];
    for (turn, (connect, expected, what)) in steps.into_iter().enumerate() {
        if turn == 1 {
            stage.step([]).await?;
        }
        let expected = expected && stage.version() != Version::V31;
        let mut client = stage.connect(connect).await?;
        ensure!(client.session_present() == expected, "{what}: Session Present {}", !expected);
        client.send(&frame::disconnect()).await?;
        client.closed().await?;
    }
    Ok(())
}

/// 3.1 requires an identifier of 1 to 23 characters; without one the return code is 2 (3.1 of MQTT 3.1).
async fn an_empty_identifier_is_refused(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for clean in [true, false] {
        let mut client = stage.open("no name").await?;
        client.send(&Connect { client_id: String::new(), clean, ..stage.clean("") }.bytes()).await?;
        let told = client.closed().await?;
        ensure!(told == Some(2), "told {told:?}");
    }
    Ok(())
}

/// CONNACK has only the properties allowed in it, each at most once (the harness's decoder checks that). Maximum QoS is 0 or 1 if present,
/// and Receive Maximum and Maximum Packet Size are not 0. A client that sent no Authentication Method gets none `[MQTT-3.2.2-8]`
/// `[MQTT-4.12.0-6]`. This broker supports all optional features and sets no Server Keep Alive.
async fn the_properties_of_connack_are_valid(stage: Stage) -> Result<()> {
    const MAXIMUM_QOS: u8 = 0x24;
    const SERVER_KEEP_ALIVE: u8 = 0x13;
    let connect = Connect { keep_alive: 30, ..stage.kept("legal") };
    let mut client = stage.connect(&connect).await?;
    stage.step([&mut client]).await?;
    let Some(connack) = client.connack() else {
        return Err(client.fault("no CONNACK was kept".to_owned()));
    };
    let number = |property| connack.connack_number(property);
    ensure!(number(MAXIMUM_QOS).is_none_or(|qos| qos <= 1), "Maximum QoS {:?}", number(MAXIMUM_QOS));
    ensure!(number(0x21) != Some(0), "Receive Maximum 0");
    ensure!(number(0x27) != Some(0), "Maximum Packet Size 0");
    ensure!(connack.text(0x15).is_none(), "an Authentication Method that nobody named");
    if stage.is_ours() {
        for (what, property) in [
            ("Maximum QoS", MAXIMUM_QOS),
            ("Retain", 0x25),
            ("Wildcard", 0x28),
            ("Identifiers", 0x29),
            ("Shared", 0x2a),
        ] {
            ensure!(number(property).is_none_or(|available| available == 1), "{what} is not available");
        }
        ensure!(number(MAXIMUM_QOS).is_none(), "QoS 2 is not available");
        ensure!(number(SERVER_KEEP_ALIVE).is_none(), "a keep alive of ours");
    }
    Ok(())
}

/// A refusal fits the client's Maximum Packet Size: Reason String and User Properties are left out first. Its code is valid in CONNACK,
/// Session Present is 0 and the connection is closed `[MQTT-3.2.2-19]` `[MQTT-3.2.2-20]` `[MQTT-3.1.2-24]` `[MQTT-3.2.2-6]`
/// `[MQTT-3.2.2-7]` `[MQTT-4.13.2-1]`.
async fn a_refusal_fits_the_clients_maximum(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for maximum in [8, 20, 40, 1000] {
        let connect = Connect {
            maximum_packet_size: Some(maximum),
            more_properties: string(0x15, "unknown"),
            ..stage.clean("small")
        };
        let mut client = stage.open("small").await?;
        client.take_at_most(usize::try_from(maximum)?);
        client.send(&connect.bytes()).await?;
        let told = client.closed().await?;
        ensure!(told == Some(0x8c), "told {told:02x?} within {maximum} bytes");
    }
    Ok(())
}

/// Before a successful CONNACK there is no DISCONNECT: a refusal is a CONNACK or a close `[MQTT-3.14.0-1]`.
async fn a_refusal_is_a_connack_or_a_close(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    let malformed = Connect { more_properties: pair(b"\xff", "v"), ..stage.clean("malformed") }.bytes();
    let twice = Connect { more_properties: vec![0x17, 0, 0x17, 0], ..stage.clean("twice") }.bytes();
    let will = Connect { will: Some(Will::new("#", "x", 0)), ..stage.clean("will") }.bytes();
    let refusals = [malformed, twice, will, frame::pingreq(), vec![0x10, 0xff, 0xff, 0xff, 0x7f]];
    for bytes in refusals {
        let mut client = stage.open("refused").await?;
        client.send(&bytes).await?;
        let mut connacks = 0;
        loop {
            match client.next(Duration::from_secs(20)).await? {
                Event::Closed => break,
                Event::Packet(Packet::ConnAck { code: 0x80.., session_present: false, .. })
                    if connacks == 0 =>
                {
                    connacks += 1;
                }
                other => return Err(client.fault(format!("{other:?} in place of a refusal"))),
            }
        }
    }
    Ok(())
}

/// If the CONNACK would exceed the client's Maximum Packet Size, the connection is closed without one `[MQTT-3.1.2-24]`.
async fn a_connack_that_does_not_fit_is_a_close(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for maximum in [1, 4] {
        let connect = Connect { maximum_packet_size: Some(maximum), ..stage.clean("tiny") };
        let mut client = stage.open("tiny").await?;
        client.take_at_most(usize::try_from(maximum)?);
        client.send(&connect.bytes()).await?;
        client.closed().await?;
    }
    Ok(())
}

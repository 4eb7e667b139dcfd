//! Request and response: the responder gets Response Topic and Correlation Data, and the answer reaches the requester.

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Connect, Packet, PropertyValue, Publish, Version, frame, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![V5: an_answer_finds_its_request, no_response_information_unasked];

const RESPONSE_TOPIC: u8 = 0x08;
const CORRELATION_DATA: u8 = 0x09;
const RESPONSE_INFORMATION: u8 = 0x1a;

fn bytes(publish: &Publish, id: u8) -> Result<&[u8]> {
    let property = publish.properties.iter().find(|property| property.id == id);
    match property.map(|property| &property.value) {
        Some(PropertyValue::Bytes(bytes)) => Ok(bytes),
        other => Err(anyhow::anyhow!("{publish}: property {id:#04x} is {other:?}")),
    }
}

/// A request carries its Response Topic and Correlation Data of 0 to 65,535 bytes to the responder `[MQTT-3.3.2-15]` `[MQTT-3.3.2-16]`, and
/// the answer carries the same data back.
async fn an_answer_finds_its_request(stage: Stage) -> Result<()> {
    let (requests, answers) = (unique("requests"), unique("answers"));
    let mut requester = stage.connect(&stage.kept("requester")).await?;
    requester.subscribe(1, &[(&answers, 2)]).await?;
    let mut responder = stage.connect_safely(&stage.kept("responder")).await?;
    responder.subscribe(1, &[(&requests, 2)]).await?;
    stage.step([&mut requester]).await?;
    for size in [0, 1, 1000, 65_535] {
        let data: Vec<u8> = (0..size).map(|place| (place % 256) as u8).collect();
        let asked = [frame::text(RESPONSE_TOPIC, &answers), frame::text(CORRELATION_DATA, &data)].concat();
        requester
            .send(&frame::publish_with(Version::V5, &requests, "?", 2, Some(1), false, false, &asked))
            .await?;
        requester.receive_ack(AckKind::PubRec, 1).await?;
        requester.send(&frame::pubrel(1)).await?;
        requester.receive_ack(AckKind::PubComp, 1).await?;
        let request = responder.take().await?;
        ensure!(bytes(&request, CORRELATION_DATA)? == data, "{size} bytes came as others");
        let to = String::from_utf8(bytes(&request, RESPONSE_TOPIC)?.to_vec())?;
        let told = frame::text(CORRELATION_DATA, bytes(&request, CORRELATION_DATA)?);
        responder.send(&frame::publish_with(Version::V5, &to, "!", 1, Some(1), false, false, &told)).await?;
        responder.receive_ack(AckKind::PubAck, 1).await?;
        let answer = requester.take().await?;
        ensure!(answer.topic == answers && answer.payload == b"!", "{answer}");
        ensure!(bytes(&answer, CORRELATION_DATA)? == data, "{size} bytes came back as others");
    }
    Ok(())
}

/// Response Information is sent only if requested `[MQTT-3.1.2-28]`.
async fn no_response_information_unasked(stage: Stage) -> Result<()> {
    stage.step([]).await?;
    for request in [&[][..], &[0x19, 0]] {
        let connect = Connect { more_properties: request.to_vec(), ..stage.clean("client") };
        let client = stage.connect(&connect).await?;
        let Some(Packet::ConnAck { properties, .. }) = client.connack() else {
            return Err(anyhow::anyhow!("no CONNACK was kept"));
        };
        let told = properties.iter().any(|property| property.id == RESPONSE_INFORMATION);
        ensure!(!told, "told though it asked {request:?}");
    }
    let asks = Connect { more_properties: vec![0x19, 1], ..stage.clean("client") };
    stage.connect(&asks).await?.ping().await.context("after asking for it")
}

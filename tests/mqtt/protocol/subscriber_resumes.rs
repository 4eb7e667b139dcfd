//! QoS 1 and 2 to subscribers that are interrupted and resume: which messages come again, with which identifiers and in which order.
//!
//! `tests/replication/exactly_once/matrix` interrupts an ordinary subscriber at each step. Here are the other cases: several messages at different steps, repeated
//! interruptions, and sessions that are resumed with other settings.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Packet, Publish, Version, frame, unique};
use tokio::time::sleep;

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: after_pubcomp_nothing_comes, an_unanswered_pubrel_comes_again, each_resend_says_dup,
        only_unfinished_messages_come_again_and_first, old_answers_may_come_before_the_resend,
        a_message_in_flight_survives_unsubscribe, a_message_in_flight_keeps_its_qos, a_session_changes_its_version;
    V5: a_smaller_window_is_kept_on_resume, a_message_in_flight_does_not_expire, a_message_that_became_too_large_is_skipped;
];

/// Connects and returns a QoS 2 subscriber to `topic`, and a publisher on a node that is not killed.
async fn pair(stage: &Stage, topic: &str, connect: &Connect) -> Result<(Client, Client)> {
    let mut subscriber = stage.connect(connect).await?;
    subscriber.subscribe(1, &[(topic, 2)]).await?;
    let publisher = stage.connect_safely(&stage.kept("publisher")).await?;
    Ok((subscriber, publisher))
}

fn id(publish: &Publish) -> Result<u16> {
    publish.id.with_context(|| format!("{publish} has no identifier"))
}

/// Sends PUBREC and reads its PUBREL.
async fn record(subscriber: &mut Client, id: u16) -> Result<()> {
    subscriber.send(&frame::pubrec(id)).await?;
    let code = subscriber.receive_ack(AckKind::PubRel, id).await?;
    ensure!(code == 0, "PUBREL {id} with {code:#04x}");
    Ok(())
}

/// Waits until the broker has processed everything that the client has sent, by means of a SUBSCRIBE and its SUBACK.
async fn fence(subscriber: &mut Client) -> Result<()> {
    subscriber.subscribe(99, &[("fence", 0)]).await.map(drop)
}

/// After PUBCOMP, neither PUBLISH nor PUBREL is resent on a reconnect `[MQTT-4.3.3-5]` `[MQTT3-4.3.3-1]`.
async fn after_pubcomp_nothing_comes(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("done");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        publisher.publish(&topic, "first", 2, 1).await?;
        subscriber.take().await?;
        fence(&mut subscriber).await?;
        let mut subscriber = stage.cut(*cut, subscriber, &connect).await?;
        subscriber.silence().await?;
        publisher.publish(&topic, "second", 2, 1).await?;
        let next = subscriber.receive().await?;
        let right = matches!(&next, Packet::Publish(publish) if publish.payload == b"second" && !publish.dup);
        ensure!(right, "after {cut:?}: {next}");
    }
    Ok(())
}

/// An unanswered PUBREL is resent on each reconnect, but its PUBLISH is not. After PUBCOMP, neither is resent `[MQTT-4.4.0-1]`
/// `[MQTT3-4.4.0-1]` `[MQTT-4.3.3-6]` `[MQTT3-4.3.3-1]`.
async fn an_unanswered_pubrel_comes_again(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("released");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        publisher.publish(&topic, "message", 2, 1).await?;
        let held = id(&subscriber.receive_publish().await?)?;
        record(&mut subscriber, held).await?;
        for _ in 0..2 {
            subscriber = stage.cut(*cut, subscriber, &connect).await?;
            let packet = subscriber.receive().await?;
            let owed = packet.is_ack(AckKind::PubRel, held, 0);
            ensure!(owed, "after {cut:?}: {packet} in place of PUBREL {held}");
        }
        subscriber.send(&frame::pubcomp(held)).await?;
        fence(&mut subscriber).await?;
        let mut subscriber = stage.cut(*cut, subscriber, &connect).await?;
        subscriber.silence().await?;
    }
    Ok(())
}

/// However often a message is sent again, it has DUP `[MQTT-3.3.1-1]` `[MQTT3-3.3.1-1]` `[MQTT-4.4.0-1]` `[MQTT3-4.4.0-1]` and the same
/// identifier, topic, payload and properties.
async fn each_resend_says_dup(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("resend");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        let properties = [frame::pair("b", "1"), frame::pair("a", "2"), frame::text(0x03, "text")].concat();
        for qos in [1, 2] {
            let packet = frame::publish_with(
                stage.version(),
                &topic,
                "payload",
                qos,
                Some(u16::from(qos)),
                false,
                false,
                &properties,
            );
            publisher.send(&packet).await?;
        }
        publisher.receive_ack(AckKind::PubRec, 2).await?;
        publisher.send(&frame::pubrel(2)).await?;
        let mut first = Vec::new();
        for _ in 0..2 {
            first.push(subscriber.receive_publish().await?);
        }
        for round in 1..=3 {
            subscriber = stage.cut(*cut, subscriber, &connect).await?;
            for sent in &first {
                let again = subscriber.receive_publish().await?;
                let expected = Publish { dup: true, ..sent.clone() };
                ensure!(again == expected, "{cut:?} {round}: {again:?} in place of {expected:?}");
            }
        }
    }
    Ok(())
}

/// Messages of both QoS are answered at random steps, and more are published while the client is away. After the resume the unfinished ones
/// come first, in order and with their identifiers, with PUBRELs in order for those that are released. Then the new ones come in order, and
/// none has an identifier in use `[MQTT-4.6.0-5]` `[MQTT3-4.6.0-6]` `[MQTT-4.4.0-1]` `[MQTT3-4.4.0-1]` `[MQTT3-4.6.0-1]` `[MQTT3-4.6.0-4]`
/// `[MQTT-2.2.1-4]` `[MQTT3-2.3.1-4]`.
async fn only_unfinished_messages_come_again_and_first(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("mixed");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        let (mut unfinished, mut released) = (Vec::new(), Vec::new());
        for number in 1..=20_u16 {
            publisher.publish(&topic, number.to_string(), 1 + (number % 2) as u8, number).await?;
            unfinished.push(subscriber.receive_publish().await?);
        }
        // Leave every third message unacknowledged. Complete the others, except for some at QoS 2 that stop after PUBREL.
        let mut kept = Vec::new();
        for (place, publish) in unfinished.into_iter().enumerate() {
            let id = id(&publish)?;
            match (place % 3, publish.qos) {
                (0, _) => kept.push(publish),
                (_, 1) => subscriber.send(&frame::puback(id)).await?,
                (1, _) => {
                    record(&mut subscriber, id).await?;
                    released.push(id);
                }
                (_, _) => {
                    record(&mut subscriber, id).await?;
                    subscriber.send(&frame::pubcomp(id)).await?;
                }
            }
        }
        fence(&mut subscriber).await?;
        for number in 21..=50_u16 {
            if number == 31 {
                subscriber = stage.cut(*cut, subscriber, &connect).await?;
            }
            publisher.publish(&topic, number.to_string(), 2, number).await?;
        }
        // Messages published just before the connection was cut were never read, so they may arrive with or without DUP.
        let (mut publishes, mut pubrels) = (Vec::new(), Vec::new());
        while publishes.len() < kept.len() + 30 {
            match subscriber.receive().await? {
                Packet::Publish(publish) => publishes.push(publish),
                Packet::Ack { kind: AckKind::PubRel, id, .. } => pubrels.push(id),
                other => return Err(subscriber.fault(format!("{other} was not awaited"))),
            }
        }
        ensure!(pubrels == released, "after {cut:?}: PUBRELs {pubrels:?}, not {released:?}");
        for (again, first) in publishes.iter().zip(&kept) {
            let expected = Publish { dup: true, ..first.clone() };
            ensure!(*again == expected, "after {cut:?}: {again} in place of {expected}");
        }
        let held: Vec<Option<u16>> =
            kept.iter().map(|publish| publish.id).chain(released.iter().copied().map(Some)).collect();
        for (publish, number) in publishes[kept.len()..].iter().zip(21..) {
            let right = publish.payload == u16::to_string(&number).as_bytes() && !held.contains(&publish.id);
            ensure!(right, "after {cut:?}: {publish} in place of {number}");
        }
    }
    Ok(())
}

/// A client may send its outstanding PUBREC and PUBCOMP right after reconnecting, without waiting for resends. The handshakes continue, and
/// no new message gets an identifier that is in use `[MQTT-2.2.1-4]` `[MQTT3-2.3.1-4]`.
async fn old_answers_may_come_before_the_resend(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("answers");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        let mut ids = Vec::new();
        for (payload, number) in [("a", 1), ("b", 2)] {
            publisher.publish(&topic, payload, 2, number).await?;
            ids.push(id(&subscriber.receive_publish().await?)?);
        }
        record(&mut subscriber, ids[1]).await?;
        let mut subscriber = stage.cut(*cut, subscriber, &connect).await?;
        subscriber.send(&[frame::pubrec(ids[0]), frame::pubcomp(ids[1])].concat()).await?;
        subscriber.receive_ack(AckKind::PubRel, ids[0]).await?;
        publisher.publish(&topic, "c", 2, 3).await?;
        let new = loop {
            let publish = subscriber.receive_publish().await?;
            if publish.payload == b"c" {
                break publish;
            }
            // Any other PUBLISH must be message `a`, which the broker resent before it saw the PUBREC.
            ensure!((publish.id, publish.dup) == (Some(ids[0]), true), "after {cut:?}: {publish}");
        };
        ensure!(new.id != Some(ids[0]) && !new.dup, "after {cut:?}: {new}");
        subscriber.send(&frame::pubcomp(ids[0])).await?;
        let new = id(&new)?;
        record(&mut subscriber, new).await?;
        subscriber.send(&frame::pubcomp(new)).await?;
        fence(&mut subscriber).await?;
        let mut subscriber = stage.connect(&connect).await?;
        subscriber.silence().await?;
    }
    Ok(())
}

/// A message whose delivery has begun is completed though the subscription has ended; messages that are published after UNSUBACK do not
/// come `[MQTT-3.10.4-3]` `[MQTT3-3.10.4-3]` `[MQTT-3.10.4-2]` `[MQTT3-3.10.4-2]`.
async fn a_message_in_flight_survives_unsubscribe(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("unsubscribed");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        publisher.publish(&topic, "at QoS 1", 1, 1).await?;
        publisher.publish(&topic, "recorded", 2, 2).await?;
        publisher.publish(&topic, "at QoS 2", 2, 3).await?;
        let mut begun = Vec::new();
        for _ in 0..3 {
            begun.push(subscriber.receive_publish().await?);
        }
        record(&mut subscriber, id(&begun[1])?).await?;
        subscriber.unsubscribe(2, &[&topic]).await?;
        publisher.publish(&topic, "too late", 2, 4).await?;
        let mut subscriber = stage.cut(*cut, subscriber, &connect).await?;
        subscriber.receive_ack(AckKind::PubRel, id(&begun[1])?).await?;
        subscriber.send(&frame::pubcomp(id(&begun[1])?)).await?;
        for place in [0, 2] {
            let again = subscriber.take().await?;
            let expected = Publish { dup: true, ..begun[place].clone() };
            ensure!(again == expected, "after {cut:?}: {again} in place of {expected}");
        }
        subscriber.silence().await?;
    }
    Ok(())
}

/// A subscription that is replaced at QoS 0 does not change messages in flight at QoS 2 `[MQTT-4.3.3-3]` `[MQTT3-4.3.3-1]`.
async fn a_message_in_flight_keeps_its_qos(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("replaced");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        publisher.publish(&topic, "at QoS 2", 2, 1).await?;
        let first = subscriber.receive_publish().await?;
        ensure!(subscriber.subscribe(2, &[(&topic, 0)]).await? == [0], "not replaced");
        let mut subscriber = stage.cut(*cut, subscriber, &connect).await?;
        let again = subscriber.take().await?;
        let expected = Publish { dup: true, ..first };
        ensure!(again == expected, "after {cut:?}: {again} in place of {expected}");
        subscriber.silence().await?;
    }
    Ok(())
}

/// Open handshakes continue when a session is resumed with another MQTT version.
async fn a_session_changes_its_version(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("other-version");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        let mut ids = Vec::new();
        for (payload, number) in [("recorded", 1), ("read", 2)] {
            publisher.publish(&topic, payload, 2, number).await?;
            ids.push(id(&subscriber.receive_publish().await?)?);
        }
        record(&mut subscriber, ids[0]).await?;
        let version = if stage.is_v5() { Version::V311 } else { Version::V5 };
        let other = Connect { version, ..connect.clone() };
        let mut subscriber = stage.cut(*cut, subscriber, &other).await?;
        subscriber.receive_ack(AckKind::PubRel, ids[0]).await?;
        subscriber.send(&frame::pubcomp(ids[0])).await?;
        let again = subscriber.take().await?;
        let right = again.payload == b"read" && again.dup && again.id == Some(ids[1]);
        ensure!(right, "after {cut:?}: {again}");
        fence(&mut subscriber).await?;
        let mut subscriber = stage.connect(&connect).await?;
        ensure!(!subscriber.lacks_session(), "the session is gone");
        subscriber.silence().await?;
    }
    Ok(())
}

/// If a session is resumed with a Receive Maximum below the number of unfinished messages, the new limit is respected, and in the end all
/// arrive, in order `[MQTT-3.3.4-9]` `[MQTT-4.9.0-1]` `[MQTT-4.9.0-2]`.
async fn a_smaller_window_is_kept_on_resume(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("smaller");
        let connect = stage.kept("subscriber");
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        for number in 1..=10_u16 {
            publisher.publish(&topic, number.to_string(), 1 + (number % 2) as u8, number).await?;
            subscriber.receive_publish().await?;
        }
        let smaller = Connect { receive_maximum: Some(3), ..connect };
        let mut subscriber = stage.cut(*cut, subscriber, &smaller).await?;
        let mut held = Vec::new();
        for _ in 0..3 {
            held.push(subscriber.receive_publish().await?);
        }
        subscriber.silence().await.with_context(|| format!("after {cut:?}, over Receive Maximum 3"))?;
        let mut came = Vec::new();
        while came.len() < 10 {
            if held.is_empty() {
                held.push(subscriber.receive_publish().await?);
            }
            let publish = held.remove(0);
            ensure!(publish.dup, "{publish} was sent before");
            subscriber.finish(&publish).await?;
            came.push(String::from_utf8(publish.payload)?);
        }
        let sent: Vec<String> = (1..=10).map(|number| number.to_string()).collect();
        ensure!(came == sent, "after {cut:?}: {came:?}");
        subscriber.silence().await?;
    }
    Ok(())
}

/// A message that was already sent completes its handshake even after it has expired. An expired message that was never sent is dropped and
/// uses no in-flight slot `[MQTT-4.3.3-7]` `[MQTT-3.3.2-5]`.
async fn a_message_in_flight_does_not_expire(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("brief");
        let connect = Connect { receive_maximum: Some(1), ..stage.kept("subscriber") };
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        let expiry = frame::message_expiry(2);
        for (payload, number, property) in
            [("begun", 1, &expiry[..]), ("waiting", 2, &expiry), ("lasting", 3, &[])]
        {
            let packet =
                frame::publish_with(Version::V5, &topic, payload, 2, Some(number), false, false, property);
            publisher.send(&packet).await?;
            publisher.receive_ack(AckKind::PubRec, number).await?;
            publisher.send(&frame::pubrel(number)).await?;
        }
        let first = subscriber.receive_publish().await?;
        ensure!(first.payload == b"begun", "{first}");
        sleep(Duration::from_secs(4)).await;
        let mut subscriber = stage.cut(*cut, subscriber, &connect).await?;
        let again = subscriber.take().await?;
        ensure!((again.id, again.dup) == (first.id, true), "after {cut:?}: {again} in place of {first}");
        let next = subscriber.take().await?;
        ensure!(next.payload == b"lasting", "after {cut:?}: {next}");
    }
    Ok(())
}

/// If a session is resumed with a Maximum Packet Size that a message in its queue exceeds, that message is never sent, whether its delivery
/// had begun or not, and counts as completed `[MQTT-3.1.2-24]` `[MQTT-3.1.2-25]`. The others arrive.
async fn a_message_that_became_too_large_is_skipped(stage: Stage) -> Result<()> {
    for cut in stage.cuts() {
        let topic = unique("large");
        let connect = Connect { receive_maximum: Some(2), ..stage.kept("subscriber") };
        let (mut subscriber, mut publisher) = pair(&stage, &topic, &connect).await?;
        let large = [b'x'; 500];
        for (payload, number) in [(&large[..], 1), (b"small", 2), (&large, 3), (b"last", 4)] {
            publisher.publish(&topic, payload, 2, number).await?;
        }
        for _ in 0..2 {
            subscriber.receive_publish().await?;
        }
        let smaller = Connect { maximum_packet_size: Some(200), ..connect };
        let mut subscriber = stage.cut(*cut, subscriber, &smaller).await?;
        for payload in [&b"small"[..], b"last"] {
            let publish = subscriber.take().await?;
            ensure!(publish.payload == payload, "after {cut:?}: {publish}");
        }
        subscriber.silence().await?;
    }
    Ok(())
}

//! Order: messages of one client to one topic arrive in order, even if clients are slow, away or disconnected.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{
    AckKind, Client, Expected, History, Packet, Publisher, Subscriber, frame, numbered, size, unique,
};

use crate::case::{Case, cases};
use crate::cut::Cut;
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: each_qos_arrives_in_order, order_survives_many_cuts, acknowledgements_come_in_order,
        a_queue_comes_before_new_messages;
];

/// Parses a payload of the form `QOS-NUMBER`.
fn parse(payload: &[u8]) -> Result<(u8, u64)> {
    let text = std::str::from_utf8(payload)?;
    let (qos, number) = text.split_once('-').with_context(|| format!("a payload `{text}`"))?;
    Ok((qos.parse()?, number.parse()?))
}

/// Messages at QoS 0, 1 and 2 go to one topic in turn, with many in flight. Each subscriber gets the messages of each QoS in order, and one
/// that was granted QoS 1 or 2 misses no QoS 1 or 2 message `[MQTT-4.6.0-5]` `[MQTT-4.6.0-6]` `[MQTT3-4.6.0-5]` `[MQTT3-4.6.0-6]`
/// `[MQTT-4.5.0-1]` `[MQTT3-4.5.0-1]`. QoS 0 messages of the publisher's second connection may overtake those of the first, because they
/// bypass the log and come from another node.
async fn each_qos_arrives_in_order(stage: Stage) -> Result<()> {
    const WINDOW: usize = 40;
    let count = size(60, 10_000);
    let second_connection = count / 2;
    let topic = unique("order");
    let mut readers = Vec::new();
    for granted in [0, 1, 2] {
        let mut subscriber = stage.connect_safely(&stage.kept("subscriber")).await?;
        subscriber.subscribe(1, &[(&topic, granted)]).await?;
        readers.push((granted, tokio::spawn(until(subscriber, count + 1))));
    }
    let mut publisher = Publisher::new(stage.kept("publisher"));
    publisher.join(stage.address()).await?;
    for number in 1..=count {
        if number == second_connection {
            stage.step([]).await?;
            publisher.join(stage.address()).await?;
        }
        let zero = frame::publish(stage.version(), &topic, format!("0-{number}"), 0, None, false);
        publisher.client()?.send(&zero).await?;
        for qos in [1, 2] {
            publisher.publish(&topic, format!("{qos}-{number}"), qos).await?;
        }
        publisher.finish_down_to(WINDOW).await?;
    }
    publisher.finish_down_to(0).await?;
    // Publish an end marker at QoS 1 and at QoS 2, so that the subscribers know when to stop.
    for (qos, id) in [(1, 60_000), (2, 60_001)] {
        publisher.client()?.publish(&topic, format!("{qos}-{}", count + 1), qos, id).await?;
    }
    for (granted, reader) in readers {
        let came = reader.await?.with_context(|| format!("granted {granted}"))?;
        for qos in [0, 1, 2] {
            let numbers: Vec<u64> = came.iter().filter(|(of, _)| *of == qos).map(|(_, n)| *n).collect();
            let mut first = numbers.clone();
            if qos == 1 {
                // A QoS 1 message that the publisher resends may arrive twice, so only first arrivals must be in order.
                let mut seen = BTreeSet::new();
                first.retain(|number| seen.insert(*number));
            }
            let ascends = |numbers: &[u64]| numbers.windows(2).all(|pair| pair[0] < pair[1]);
            let ordered = if qos == 0 {
                let (before, after): (Vec<u64>, Vec<u64>) =
                    first.iter().partition(|n| **n < second_connection);
                ascends(&before) && ascends(&after)
            } else {
                ascends(&first)
            };
            ensure!(ordered, "granted {granted}: of QoS {qos} came {numbers:?}");
            let whole = first.iter().copied().eq(1..=count + 1);
            ensure!(whole || qos == 0 || granted == 0, "granted {granted}: of QoS {qos} came {numbers:?}");
        }
    }
    Ok(())
}

/// Receives messages until number `last` has arrived for both QoS 1 and QoS 2. Returns each message's (QoS, number).
async fn until(mut subscriber: Client, last: u64) -> Result<Vec<(u8, u64)>> {
    let mut came = Vec::new();
    let mut open = BTreeSet::from([(1, last), (2, last)]);
    while !open.is_empty() {
        let publish = subscriber.take().await?;
        ensure!(!publish.dup, "{publish} to one that lost no connection");
        let message = parse(&publish.payload)?;
        open.remove(&message);
        came.push(message);
    }
    Ok(came)
}

/// A subscriber that loses its connection repeatedly gets everything in order: first arrivals at QoS 1, each message once at QoS 2
/// `[MQTT-4.6.0-5]` `[MQTT-4.6.0-6]` `[MQTT3-4.6.0-6]`.
async fn order_survives_many_cuts(stage: Stage) -> Result<()> {
    let between = size(4, 100);
    let cuts = size(3, 30);
    for cut in stage.cuts() {
        for qos in [1, 2] {
            let topic = unique("cuts");
            let mut subscriber = Subscriber::new(stage.kept("subscriber"));
            subscriber.join(stage.address()).await?;
            subscriber.subscribe(&topic, qos).await?;
            let mut publisher = Publisher::new(stage.kept("publisher"));
            publisher.join(stage.safe_address()).await?;
            let mut sent = 0;
            for _ in 0..cuts {
                for _ in 0..2 * between {
                    sent += 1;
                    publisher.publish(&topic, numbered("p", sent, 0), qos).await?;
                }
                publisher.finish_down_to(0).await?;
                for _ in 0..between {
                    subscriber.turn().await?;
                }
                let old = subscriber.detach().context("no connection")?;
                let mut half_open = None;
                match cut {
                    Cut::Fin => drop(old),
                    Cut::Reset => old.reset()?,
                    Cut::TakenOver => half_open = Some(old),
                    Cut::Node => stage.step([]).await?,
                }
                subscriber.join(stage.address()).await?;
                drop(half_open);
            }
            let count = usize::try_from(sent)?;
            if qos == 2 {
                subscriber.drain(count).await?;
            } else {
                subscriber.drain_to(&numbered("p", sent, 0)).await?;
            }
            let expected = if qos == 2 { Expected::ExactlyOnce(sent) } else { Expected::AtLeastOnce(sent) };
            let judged = History::of(subscriber.delivered()).judge("p", expected);
            judged.with_context(|| format!("{cut:?} at QoS {qos}"))?;
        }
    }
    Ok(())
}

/// PUBACKs and PUBRECs come in the order of their PUBLISHes `[MQTT3-4.6.0-2]` `[MQTT3-4.6.0-3]`, PUBCOMPs in that of their PUBRELs.
async fn acknowledgements_come_in_order(stage: Stage) -> Result<()> {
    const COUNT: u16 = 30;
    let topic = unique("answers");
    let mut publisher = stage.connect(&stage.kept("publisher")).await?;
    stage.step([&mut publisher]).await?;
    let mut bytes = Vec::new();
    for id in 1..=COUNT {
        bytes.extend(frame::publish(stage.version(), &topic, "message", 1 + (id % 2) as u8, Some(id), false));
    }
    publisher.send(&bytes).await?;
    let (mut pubacks, mut pubrecs) = (Vec::new(), Vec::new());
    while pubacks.len() + pubrecs.len() < usize::from(COUNT) {
        match publisher.receive().await? {
            Packet::Ack { kind: AckKind::PubAck, id, .. } => pubacks.push(id),
            Packet::Ack { kind: AckKind::PubRec, id, .. } => pubrecs.push(id),
            other => return Err(publisher.fault(format!("{other} was not awaited"))),
        }
    }
    ensure!(pubacks.is_sorted(), "PUBACKs {pubacks:?}");
    ensure!(pubrecs.is_sorted(), "PUBRECs {pubrecs:?}");
    publisher.send(&pubrecs.iter().copied().flat_map(frame::pubrel).collect::<Vec<u8>>()).await?;
    for id in pubrecs {
        let packet = publisher.receive().await?;
        ensure!(packet.is_ack(AckKind::PubComp, id, 0), "{packet} for {id}");
    }
    Ok(())
}

/// Messages that are published while a client receives its queue come after the queue `[MQTT-4.6.0-5]` `[MQTT3-4.6.0-6]`.
async fn a_queue_comes_before_new_messages(stage: Stage) -> Result<()> {
    let topic = unique("queue");
    let connect = stage.kept("subscriber");
    let mut subscriber = stage.connect(&connect).await?;
    subscriber.subscribe(1, &[(&topic, 2)]).await?;
    let mut publisher = stage.connect_safely(&stage.kept("publisher")).await?;
    stage.step([&mut subscriber]).await?;
    drop(subscriber);
    for number in 1..=30_u16 {
        publisher.publish(&topic, number.to_string(), 2, number).await?;
    }
    let mut subscriber = stage.connect(&connect).await?;
    for number in 1..=50_u16 {
        if number <= 20 {
            let live = number + 30;
            publisher.publish(&topic, live.to_string(), 2, live).await?;
        }
        let publish = subscriber.take().await?;
        ensure!(publish.payload == number.to_string().as_bytes(), "{publish} in place of {number}");
    }
    subscriber.silence().await
}

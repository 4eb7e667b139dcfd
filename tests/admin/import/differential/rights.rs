//! Records what a broker allows each device to do. All devices connect and subscribe, each publishes to every topic, and then each in turn
//! triggers its will.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use quartet_tests::{AckKind, Client, Connect, Will, frame};

use super::device::{Broker, Device, arrived, leave};
use super::setup::{MOUNT_POINT, TOPICS};

/// One action that a broker allowed. `from` and `to` are indexes into the list of devices, and are equal if only one device is involved.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fact {
    pub(super) what: What,
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) topic: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum What {
    Admitted,
    Granted,
    /// A PUBLISH was acknowledged without an error code.
    Accepted,
    Delivered,
    DeliveredAgain,
    /// The message was delivered as a retained message to a later subscription.
    Retained,
    Will,
}

pub(super) type Facts = BTreeSet<Fact>;

/// Runs all devices against the broker and returns the actions that it allowed. `pass` goes into the payloads, to distinguish them from
/// retained messages of an earlier call.
pub(super) async fn probe(broker: &Broker, devices: &[Device], pass: &str) -> Result<Facts> {
    let mut facts = Facts::new();
    let mut note = |what, from: usize, to: usize, topic: &str| {
        comparable(&devices[from], &devices[to], topic)
            .is_none_or(|topic| facts.insert(Fact { what, from, to, topic: topic.to_owned() }))
    };
    let mut clients = BTreeMap::new();
    for (nth, device) in devices.iter().enumerate() {
        let will = Some(Will::new(device.will, format!("{pass} will {nth}"), 1));
        let Ok((mut client, _)) = broker.admit(device, &Connect { will, ..device.connect() }).await? else {
            continue;
        };
        note(What::Admitted, nth, nth, "");
        subscribe(&mut client, device).await?;
        for (filter, _) in
            device.filters.iter().zip(client.receive_suback(1).await?).filter(|(_, code)| *code < 0x80)
        {
            note(What::Granted, nth, nth, filter);
        }
        clients.insert(nth, client);
    }
    let admitted: Vec<usize> = clients.keys().copied().collect();
    for from in admitted.iter().copied() {
        let payload = format!("{pass} {from}");
        let client = clients.get_mut(&from).expect("admitted");
        for (id, topic) in (1..).zip(TOPICS) {
            client
                .send(&frame::publish_with(client.version(), topic, &payload, 1, Some(id), false, true, &[]))
                .await?;
            if client.receive_ack(AckKind::PubAck, id).await? < 0x80 {
                note(What::Accepted, from, from, topic);
            }
        }
        for (to, client) in &mut clients {
            subscribe(client, &devices[*to]).await?;
        }
        for (to, client) in &mut clients {
            for message in
                arrived(client).await?.into_iter().filter(|message| message.payload == payload.as_bytes())
            {
                if message.retain {
                    note(What::Retained, from, *to, &message.topic);
                } else if !note(What::Delivered, from, *to, &message.topic) {
                    note(What::DeliveredAgain, from, *to, &message.topic);
                }
            }
        }
    }
    while let Some((from, mut client)) = clients.pop_first() {
        // An invalid packet (type 0) makes the broker close the connection. By the time the device has reconnected, the broker has handled
        // the will.
        client.send(&[0, 0]).await?;
        client.closed().await?;
        leave(broker.enter(&devices[from], &devices[from].connect()).await?).await?;
        for (to, client) in &mut clients {
            for message in arrived(client)
                .await?
                .iter()
                .filter(|message| message.payload == format!("{pass} will {from}").as_bytes())
            {
                note(What::Will, from, *to, &message.topic);
            }
        }
    }
    Ok(facts)
}

/// Normalizes a topic for comparison. Returns `None` where tenants deliberately differ from mount points; `mount_points.rs` tests those
/// cases.
fn comparable<'a>(from: &Device, to: &Device, topic: &'a str) -> Option<&'a str> {
    match (from.is_mounted, to.is_mounted) {
        (true, _) if topic.contains('$') => None,
        // Mosquitto 2.0.11 does not strip the mount point, so a mounted `#` also receives the topic that is just the mount point's level.
        (false, true) if MOUNT_POINT.strip_suffix('/') == Some(topic) => None,
        (_, true) => Some(topic.trim_start_matches(MOUNT_POINT)),
        (_, false) => Some(topic),
    }
}

async fn subscribe(client: &mut Client, device: &Device) -> Result<()> {
    let filters: Vec<_> = device.filters.iter().map(|filter| (filter.as_str(), 0)).collect();
    client.send(&frame::subscribe(client.version(), 1, &filters)).await
}

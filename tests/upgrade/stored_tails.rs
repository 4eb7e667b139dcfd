//! Log tails that lose or duplicate messages if they are replayed under the rules of a later cluster version.
//!
//! The log holds inputs, not decisions, so `apply` must decide as the recording release did. Plain traffic rarely shows a difference.
//!
//! | cluster version | in the tail | under later rules |
//! | --- | --- | --- |
//! | 3 | a publisher resends after a lost PUBCOMP | the resend is published |
//! | 4 | two clients acknowledge retained messages as fast as they come | they come later, so acknowledgements miss them |
//! | 7 | a client overfills its own queue, and then publishes to another | all of that waits, although it was acknowledged |
//! | 8 | queues are full under each rule (`stored_full_queues.rs`) | other messages get in |

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Packet, Version, frame};

use super::handshakes::{self, for_ever};
use super::stored_full_queues;

/// Writes the tail of this cluster version, if it has one. Returns the clients that must stay connected until the disk is copied. `run`
/// runs a command of the release that is being recorded.
pub(super) async fn leave(
    cluster_version: u64,
    address: SocketAddr,
    run: &impl AsyncFn(&str) -> Result<()>,
) -> Result<Vec<Client>> {
    match cluster_version {
        3 => resend_after_lost_pubcomp(address).await?,
        4 => read_retained_in_small_steps(address, run).await?,
        7 => overfill_own_queue(address, run).await?,
        8 => return stored_full_queues::leave(address, run).await,
        _ => {}
    }
    Ok(Vec::new())
}

/// Checks that the clients of [`leave`] get what they are owed, and nothing else. That empties their queues.
pub(super) async fn take(cluster_version: u64, address: SocketAddr) -> Result<()> {
    match cluster_version {
        3 => take_exactly(address, "resent", 1..=RESENDER_MESSAGES).await,
        4 => take_last_retained(address).await,
        7 => {
            take_exactly(address, "neighbour", 1..=10).await?;
            // One message is in flight, four are queued, and one has the extra quarter. Release 0.7.0 dropped the others.
            take_exactly(address, "own", 1..=6).await
        }
        8 => stored_full_queues::take(address).await,
        _ => Ok(()),
    }
}

/// Connects the persistent MQTT 3.1.1 session `name`, which subscribes to the topic `name`.
async fn subscriber(address: SocketAddr, name: &str) -> Result<Client> {
    let mut client = Client::connect(address, &for_ever(Version::V311, name)).await?;
    client.subscribe(1, &[(name, 2)]).await?;
    Ok(client)
}

/// Leaves an offline session `name` that subscribes to the topic `name`.
pub(super) async fn leave_subscriber(address: SocketAddr, name: &str) -> Result<()> {
    handshakes::leave(subscriber(address, name).await?).await
}

/// Publishes each number at QoS 2, as both the payload and the packet identifier.
pub(super) async fn publish_numbers(
    publisher: &mut Client,
    topic: &str,
    numbers: RangeInclusive<u16>,
) -> Result<()> {
    for number in numbers {
        publisher.publish(topic, number.to_string(), 2, number).await?;
    }
    Ok(())
}

async fn resume(address: SocketAddr, name: &str) -> Result<Client> {
    let client = Client::connect(address, &for_ever(Version::V311, name)).await?;
    ensure!(client.session_present(), "the session of {name} is gone");
    Ok(client)
}

/// Resumes the session `name`, and checks that it gets these numbers once each, in order, and nothing else.
pub(super) async fn take_exactly(
    address: SocketAddr,
    name: &str,
    numbers: RangeInclusive<u16>,
) -> Result<()> {
    let mut client = resume(address, name).await?;
    for number in numbers {
        let message = client.take().await?;
        ensure!(message.payload == number.to_string().as_bytes(), "{name}: {message} in place of {number}");
    }
    client.silence().await?;
    handshakes::leave(client).await
}

const RESENDER_MESSAGES: u16 = 8;

/// The publisher repeats its last PUBLISH in place of the PUBREL, without DUP, as paho for Python does after a failed reconnect. Only
/// cluster version 3 takes that for a resend by default.
async fn resend_after_lost_pubcomp(address: SocketAddr) -> Result<()> {
    leave_subscriber(address, "resent").await?;
    let connect = for_ever(Version::V311, "resender");
    let mut publisher = Client::connect(address, &connect).await?;
    publish_numbers(&mut publisher, "resent", 1..=RESENDER_MESSAGES).await?;
    // The broker cannot know that the last PUBCOMP has arrived.
    publisher.reset()?;
    let mut publisher = Client::connect(address, &connect).await?;
    publish_numbers(&mut publisher, "resent", RESENDER_MESSAGES..=RESENDER_MESSAGES).await?;
    handshakes::leave(publisher).await
}

const RETAINED: u16 = 300;
const RETAINED_READERS: [&str; 2] = ["first-reader", "second-reader"];

/// The readers answer the retained messages up to this number. They are still owed the others.
const ANSWERED: u16 = 290;

/// With `work_per_entry=4`, the retained messages take many log entries, and the readers' answers stand between them.
async fn read_retained_in_small_steps(
    address: SocketAddr,
    run: &impl AsyncFn(&str) -> Result<()>,
) -> Result<()> {
    let mut publisher = Client::connect(address, &Connect::clean(Version::V311, "stocker")).await?;
    for number in 1..=RETAINED {
        let topic = format!("shelf/{number}");
        let payload = number.to_string();
        publisher
            .send(&frame::publish_with(Version::V311, topic, payload, 2, Some(number), false, true, &[]))
            .await?;
        publisher.receive_ack(AckKind::PubRec, number).await?;
        publisher.send(&frame::pubrel(number)).await?;
        publisher.receive_ack(AckKind::PubComp, number).await?;
    }
    run("settings set work_per_entry=4").await?;
    let [first, second] = RETAINED_READERS;
    tokio::try_join!(read_retained(address, first), read_retained(address, second))?;
    run("settings set work_per_entry=256").await
}

/// Answers each packet at once, without waiting for the end of a handshake.
async fn read_retained(address: SocketAddr, name: &str) -> Result<()> {
    let mut reader = Client::connect(address, &for_ever(Version::V311, name)).await?;
    reader.subscribe(1, &[("shelf/#", 2)]).await?;
    let mut received = 0;
    let mut completed = 0;
    while received < RETAINED || completed < ANSWERED {
        match reader.receive().await? {
            Packet::Publish(message) => {
                received += 1;
                if number_in(&message.payload)? <= ANSWERED
                    && let Some(id) = message.id
                {
                    reader.send(&frame::pubrec(id)).await?;
                }
            }
            Packet::Ack { kind: AckKind::PubRel, id, .. } => {
                completed += 1;
                reader.send(&frame::pubcomp(id)).await?;
            }
            other => return Err(reader.fault(format!("expected PUBLISH or PUBREL, got {other}"))),
        }
    }
    reader.silence().await?;
    handshakes::leave(reader).await
}

async fn take_last_retained(address: SocketAddr) -> Result<()> {
    for name in RETAINED_READERS {
        let mut reader = resume(address, name).await?;
        // Retained messages of different topics have no order.
        let mut owed = BTreeSet::from_iter(ANSWERED + 1..=RETAINED);
        while !owed.is_empty() {
            let message = reader.take().await?;
            ensure!(owed.remove(&number_in(&message.payload)?), "{name} gets {message} again");
        }
        reader.silence().await?;
        handshakes::leave(reader).await?;
    }
    Ok(())
}

fn number_in(payload: &[u8]) -> Result<u16> {
    Ok(str::from_utf8(payload)?.parse()?)
}

/// The client acknowledges nothing. From cluster version 8 on, it would wait for its own queue, and so would its later messages.
async fn overfill_own_queue(address: SocketAddr, run: &impl AsyncFn(&str) -> Result<()>) -> Result<()> {
    leave_subscriber(address, "neighbour").await?;
    run("backlog limit --session own --messages 4 --when-full keep").await?;
    run("settings set maximum_inflight=1").await?;
    let mut client = subscriber(address, "own").await?;
    publish_numbers(&mut client, "own", 1..=10).await?;
    publish_numbers(&mut client, "neighbour", 1..=10).await?;
    handshakes::leave(client).await?;
    run("settings set maximum_inflight=1024").await
}

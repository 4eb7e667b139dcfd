//! The log tail of 0.8.0: what cluster version 8 does at a full queue. Each queue belongs to an offline session, and has room for four
//! messages.
//!
//! | session | rule | what happens once it is full |
//! | --- | --- | --- |
//! | `dropping` | the default, `drop` | two more messages are acknowledged and dropped |
//! | `holding` | `keep` | an MQTT 3.1.1 publisher waits with two messages; a higher limit lets the first in |
//! | `keeping` | `keep` | an MQTT 5.0 publisher gets 0x97, and goes on to publish to `bystander` |
//! | `mourning` | `keep` | of three wills, one fits into the extra quarter |
//! | `refusing` | `refuse` | an MQTT 5.0 publisher gets 0x97; a message of MQTT 3.1.1 takes the extra quarter |

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Version, Will, frame};

use super::handshakes::{self, for_ever};
use super::stored_tails::{leave_subscriber, publish_numbers, take_exactly};

const QUOTA_EXCEEDED: u8 = 0x97;

fn held_publisher() -> Connect {
    for_ever(Version::V311, "held")
}

/// Returns the publisher that still waits. `run` runs a command of the release that is being recorded.
pub(super) async fn leave(
    address: SocketAddr,
    run: &impl AsyncFn(&str) -> Result<()>,
) -> Result<Vec<Client>> {
    let mut publisher = Client::connect(address, &Connect::clean(Version::V5, "filling")).await?;
    for name in ["dropping", "refusing", "holding", "keeping", "mourning"] {
        let rule = if ["dropping", "refusing"].contains(&name) { "" } else { " --when-full keep" };
        run(&format!("backlog limit --session {name} --messages 4{rule}")).await?;
        leave_subscriber(address, name).await?;
        publish_numbers(&mut publisher, name, 1..=4).await?;
    }

    publish_numbers(&mut publisher, "dropping", 5..=6).await?;

    leave_subscriber(address, "bystander").await?;
    expect_refusal(&mut publisher, "keeping").await?;
    publish_numbers(&mut publisher, "bystander", 1..=3).await?;

    for number in 5..=7 {
        die_with_will(address, number).await?;
    }

    // Only the cluster's setting can give a queue this rule.
    run("settings set when_queue_full=refuse").await?;
    expect_refusal(&mut publisher, "refusing").await?;
    let mut unrefusable = Client::connect(address, &Connect::clean(Version::V311, "unrefusable")).await?;
    unrefusable.publish("refusing", "5", 1, 5).await?;
    run("settings set when_queue_full=drop").await?;

    let mut held = Client::connect(address, &held_publisher()).await?;
    for number in 5..=6 {
        held.send(&frame::publish(Version::V311, "holding", number.to_string(), 2, Some(number), false))
            .await?;
    }
    held.silence().await?;
    run("backlog limit --session holding --messages 5").await?;
    held.receive_ack(AckKind::PubRec, 5).await?;
    held.silence().await?;
    Ok(vec![held])
}

async fn expect_refusal(publisher: &mut Client, topic: &str) -> Result<()> {
    publisher.send(&frame::publish(Version::V5, topic, "refused", 2, Some(100), false)).await?;
    let code = publisher.receive_ack(AckKind::PubRec, 100).await?;
    ensure!(code == QUOTA_EXCEEDED, "the full queue of {topic} answers {code:#04x}");
    Ok(())
}

/// Returns once the will is published.
async fn die_with_will(address: SocketAddr, number: u16) -> Result<()> {
    let mut witness = Client::connect(address, &Connect::clean(Version::V5, "witness")).await?;
    witness.subscribe(1, &[("mourning", 1)]).await?;
    let will = Some(Will::new("mourning", number.to_string(), 2));
    Client::connect(address, &Connect { will, ..Connect::clean(Version::V311, "mortal") }).await?.reset()?;
    witness.take().await?;
    handshakes::leave(witness).await
}

/// Checks that each session gets what cluster version 8 let into its queue, and that the held publisher can finish.
pub(super) async fn take(address: SocketAddr) -> Result<()> {
    // The publisher returns first, so that no earlier connection of it still offers its message once there is room.
    let mut held = Client::connect(address, &held_publisher()).await?;
    for (name, last) in
        [("dropping", 4), ("holding", 5), ("keeping", 4), ("bystander", 3), ("mourning", 5), ("refusing", 5)]
    {
        take_exactly(address, name, 1..=last).await?;
    }
    // The first of these was accepted, so only the second is new.
    for number in 5..=6 {
        held.send(&frame::publish(Version::V311, "holding", number.to_string(), 2, Some(number), true))
            .await?;
        held.receive_ack(AckKind::PubRec, number).await?;
        held.send(&frame::pubrel(number)).await?;
        held.receive_ack(AckKind::PubComp, number).await?;
    }
    handshakes::leave(held).await?;
    take_exactly(address, "holding", 6..=6).await
}

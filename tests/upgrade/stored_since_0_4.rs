//! Records and checks the kinds of stored state that 0.4.0 added: a queue on disk, a stream, a work queue, a delayed message, a user and a
//! ban.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, Connect, Version};

use crate::storage::backlog_operator::says;

/// The number of messages to store: more than a queue keeps in memory with `queued_in_memory=64`.
const MESSAGES: u16 = 20;

/// When the recorded delayed message is due: the year 2100, in Unix seconds.
const DUE: u64 = 4_102_444_800;

fn absent(part: &str) -> Connect {
    // A session of MQTT 3.1.1 never expires.
    Connect::kept(Version::V311, format!("absent-{part}"))
}

/// Creates a stream, a work queue, a user, a ban, a session queue on disk and a delayed message, all named after `part`. `run` runs a
/// command of the release that is being recorded.
pub(super) async fn leave(
    address: SocketAddr,
    part: &str,
    run: &impl AsyncFn(&str) -> Result<()>,
) -> Result<()> {
    let topic = format!("orders/{part}");
    run("settings set queued_in_memory=64").await?;
    run(&format!("stream add {part} --filter {topic} --keep forever")).await?;
    run(&format!("queue add {part} --filter {topic} --key topic")).await?;
    run(&format!("user add user-{part}")).await?;
    run(&format!("ban add --user banned-{part}")).await?;
    let mut subscriber = Client::connect(address, &absent(part)).await?;
    subscriber.subscribe(1, &[(&topic, 1)]).await?;
    subscriber.send(&[0xe0, 0]).await?;
    subscriber.closed_within(quartet_tests::SOON).await?;
    let mut shop = Client::connect(address, &Connect::clean(Version::V5, "shop")).await?;
    for number in 1..=MESSAGES {
        shop.publish(&topic, number.to_string(), 1, number).await?;
    }
    shop.publish(&format!("$delayed/{DUE}/later/{part}"), "due", 1, 1).await
}

/// Checks that everything that `leave` stored for `part` exists, and consumes the messages of the session, the stream and the work queue.
pub(super) async fn take(cluster: &Cluster, part: &str) -> Result<()> {
    for (command, name) in [("user list", "user-"), ("ban list", "banned-"), ("delayed list", "later/")] {
        says(cluster, command, 0, &[&format!("{name}{part}")]).await?;
    }
    let mut client = Client::connect(cluster.address(0), &absent(part)).await?;
    for filter in [None, Some(format!("$stream/{part}@earliest")), Some(format!("$queue/{part}"))] {
        if let Some(filter) = &filter {
            ensure!(client.subscribe(1, &[(filter, 1)]).await? == [1], "{filter} is refused");
        }
        for number in 1..=MESSAGES {
            let message = client.take().await?;
            ensure!(
                message.payload == number.to_string().as_bytes(),
                "{filter:?}: {message} in place of {number}"
            );
        }
    }
    Ok(())
}

//! Records and checks state of 0.6.0: a tenant with its user, and open handshakes of a client whose identifiers 0.6.0 took for a count.

use std::net::SocketAddr;

use anyhow::Result;
use quartet_tests::{AckKind, Client, Cluster, Connect, Version, frame};

use crate::storage::backlog_operator::says;

/// These identifiers pass for a count. It ends so far above the first open one that it seems to wrap around to it.
const FINISHED: [u16; 11] = [100, 200, 300, 400, 500, 600, 700, 800, 16_000, 32_000, 48_000];
const OPEN: [u16; 2] = [900, 60_000];

fn device(part: &str) -> Connect {
    // A session of MQTT 3.1.1 never expires.
    Connect::kept(Version::V311, format!("device-{part}"))
}

async fn publish_open(device: &mut Client, dup: bool) -> Result<()> {
    for id in OPEN {
        device.send(&frame::publish(Version::V311, "meter", "the same", 2, Some(id), dup)).await?;
        device.receive_ack(AckKind::PubRec, id).await?;
    }
    Ok(())
}

/// `run` runs a command of the release that is being recorded.
pub(super) async fn leave(
    address: SocketAddr,
    part: &str,
    run: &impl AsyncFn(&str) -> Result<()>,
) -> Result<()> {
    run(&format!("tenant add of-{part}")).await?;
    run(&format!("user add member-{part} --tenant of-{part}")).await?;
    let mut device = Client::connect(address, &device(part)).await?;
    for id in FINISHED {
        device.publish("meter", "the same", 2, id).await?;
    }
    publish_open(&mut device, false).await
}

/// Checks the tenant, and that the resent messages are duplicates once the cluster is upgraded.
pub(super) async fn take(cluster: &Cluster, part: &str) -> Result<()> {
    says(cluster, &format!("user show member-{part}"), 0, &[&format!("of-{part}")]).await?;
    let mut watcher = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "watcher")).await?;
    watcher.subscribe(1, &[("meter", 1)]).await?;
    let mut device = Client::connect(cluster.address(0), &device(part)).await?;
    publish_open(&mut device, true).await?;
    watcher.silence().await
}

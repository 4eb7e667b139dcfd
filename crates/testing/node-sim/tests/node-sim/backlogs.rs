//! Messages that wait on disk.

use anyhow::{Result, ensure};
use quartet_node_sim::stage::{machine, on_stage};
use quartet_tests::{Client, Connect, Version, Will};
use tokio::time::sleep;

use crate::SECOND;

/// A will on disk enters a backlog as a reference. The next checkpoint, here that of a backup, writes the copy and deletes the original.
#[test]
fn slow_subscriber_gets_a_will_that_a_checkpoint_has_moved_meanwhile() {
    on_stage(
        1,
        "storage.message_memory = '16KiB'\nsettings.queued_in_memory = 8",
        async |cluster| -> Result<()> {
            let (address, kept) = (cluster.address(0), Connect::kept(Version::V311, "slow"));
            Client::connect(address, &kept).await?.subscribe(1, &[("+", 1)]).await?;
            let will = Some(Will::new("will", "x".repeat(20_000), 1));
            let mut device =
                Client::connect(address, &Connect { will, ..Connect::clean(Version::V311, "device") })
                    .await?;
            for id in 1..=12 {
                device.publish("data", "x".repeat(200_000), 1, id).await?;
            }
            cluster.cluster().back_up(machine(0));
            drop(device);
            sleep(SECOND).await;
            let mut slow = Client::connect(address, &kept).await?;
            sleep(SECOND).await;
            cluster.cluster().back_up(machine(0));
            for _ in 1..=12 {
                ensure!(slow.take().await?.topic == "data");
            }
            ensure!(slow.take().await?.topic == "will");
            Ok(())
        },
    )
}

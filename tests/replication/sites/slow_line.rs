//! Tests that replication to a standby over a 256 kbit/s line does not time out and send the same data again.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;

/// The payload size in bytes. It takes ten seconds to cross the slow line, twice the timeout for a silent connection.
const PAYLOAD: usize = 320_000;

/// Starts one broker in the site `east`, and a standby node in `west` that waits for `cluster add`.
pub(super) async fn with_joining_standby() -> Result<Cluster> {
    let mut cluster =
        Cluster::prepare(&ClusterOptions { nodes: 1, joining: 1, ..ClusterOptions::default() })?;
    for (node, (site, role)) in [EAST, WEST].into_iter().enumerate() {
        cluster.node(node).set_environment(vec![
            ("QUARTET__NODE__SITE".into(), site.into()),
            ("QUARTET__NODE__ROLE".into(), role.into()),
        ]);
        cluster.restart(node)?;
    }
    cluster.node_serves(0).await?;
    Ok(cluster)
}

/// A TCP proxy to `to` that throttles each connection to 32 kB per second. Counts in `transfers` the connections that carry bulk data.
async fn carry(listener: TcpListener, to: String, transfers: Arc<AtomicUsize>) -> Result<()> {
    loop {
        let near = listener.accept().await?.0;
        let Ok(far) = TcpStream::connect(&to).await else { continue };
        let ((mut from_near, mut to_near), (mut from_far, mut to_far), transfers) =
            (near.into_split(), far.into_split(), Arc::clone(&transfers));
        tokio::spawn(async move { tokio::io::copy(&mut from_far, &mut to_near).await });
        tokio::spawn(async move {
            let (mut buffer, mut full_reads) = ([0; 3200], 0);
            while let length @ 1.. = from_near.read(&mut buffer).await? {
                full_reads += usize::from(length == buffer.len());
                transfers
                    .fetch_add(usize::from(length == buffer.len() && full_reads == 10), Ordering::Relaxed);
                tokio::time::sleep(Duration::from_millis(length as u64 / 32)).await;
                to_far.write_all(&buffer[..length]).await?;
            }
            anyhow::Ok(())
        });
    }
}

#[test]
fn snapshot_and_large_entry_are_each_sent_only_once_over_a_slow_line() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = with_joining_standby().await?;
        let (listener, transfers) = (TcpListener::bind("127.0.0.1:0").await?, Arc::new(AtomicUsize::new(0)));
        let (address, main) = (listener.local_addr()?, cluster.address(0));
        tokio::spawn(carry(listener, cluster.peer_address(1).to_string(), Arc::clone(&transfers)));
        let retain = async || {
            let mut client = Client::connect(main, &Connect::clean(Version::V5, "camera")).await?;
            client
                .send(&quartet_tests::frame::publish_with(
                    Version::V5,
                    "picture",
                    vec![7; PAYLOAD],
                    1,
                    Some(1),
                    false,
                    true,
                    &[],
                ))
                .await?;
            client.receive().await
        };
        retain().await?;
        // After `cluster recover` the log no longer covers the state, so the standby will need a snapshot.
        cluster.kill(0)?;
        on_machine(&cluster, 0, &["cluster", "recover", "--accept-loss"]).await?.expect_code(0)?;
        cluster.restart(0)?;
        cluster.node_serves(0).await?;
        mistakes::run(&cluster, 0, &format!("cluster add node-2 {address}")).await?;
        retain().await?;
        until_caught_up(&cluster, 1).await?;
        ensure!(transfers.load(Ordering::Relaxed) == 2, "{transfers:?} transfers");
        Ok(())
    })
}

//! Disks that take up to a second for each sync: the cluster is slow, but works.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, Publisher, Traffic, Version, size, speed, story, tell, unique,
};
use tokio::time::Instant;

/// The longest allowed gap between acknowledgements. A QoS 2 message needs two commits, each with a local and a remote sync, and each sync
/// may have to wait for one that has just begun.
const LONGEST: Duration = Duration::from_secs(15);

async fn term(cluster: &Cluster, node: usize) -> Result<u64> {
    cluster.status_number(node, "term").await
}

/// No connection is lost, no other leader is elected, and messages keep arriving.
#[test]
fn disks_that_are_slow_to_sync_serve() -> Result<()> {
    let lasts = Duration::from_secs(size(20, 600));
    story(lasts + Duration::from_secs(240), async {
        // The additional milliseconds of each sync; every step of a test waits for many of them.
        let delay = size(600, 1000).to_string();
        let environment = vec![("QUARTET_TEST_SYNC_DELAY".to_owned(), delay)];
        let cluster =
            Cluster::start_with(ClusterOptions { environment, ..ClusterOptions::default() }).await?;
        let mut traffic = Traffic::start(cluster.addresses_from(0)).await?;
        for node in 0..cluster.size() {
            let publisher = Publisher::new(Connect::kept(Version::V5, unique("load")));
            traffic.load(cluster.addresses_from(node), publisher, 100);
        }
        traffic.goes_on(1).await?;
        let (before, led, begun) = (traffic.acknowledged(), term(&cluster, 0).await?, Instant::now());
        while begun.elapsed() < lasts {
            traffic.goes_on(1).await?;
        }
        let rate = (traffic.acknowledged() - before) as f64 / begun.elapsed().as_secs_f64();
        tell(format!("    {rate:.0} messages a second at QoS 2, 300 in flight"));
        ensure!(term(&cluster, 0).await? == led, "another leader was elected");
        let judged = traffic.end(cluster.address(0)).await?;
        for report in &judged.reports {
            ensure!(report.reconnects == 0, "{report:?}");
            speed::below("slow disks: the longest gap of a publisher", report.longest_gap, LONGEST)?;
        }
        Ok(())
    })
}

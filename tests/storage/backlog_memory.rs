//! Tests nodes that use more memory than `memory_mark`. Clients can still reconnect to drain their queues, and publishers are slowed on all
//! nodes.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, Event, LIMIT, Version, http, story, until};

use crate::storage::backlog_operator::{leave, publish_many};

/// A `memory_mark` so low that any node process is far above it.
const TINY_MARK: &str = "[limits]\nmemory_mark = \"1 MiB\"\n";

#[test]
fn node_above_its_memory_mark_admits_only_clients_that_resume_a_session() -> Result<()> {
    story(LIMIT, async {
        let mut cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let device = Connect::kept(Version::V311, "device");
        leave(&cluster, &device, "t").await?;
        publish_many(&cluster, "t", 3, 10).await?;
        cluster.kill(0)?;
        cluster.configure(0, TINY_MARK)?;
        cluster.restart(0)?;
        cluster.command(&["wait"]).await?.expect_code(0)?;
        cluster.logs(0, &["far above the mark"]).await?;
        let is_ready = async || Ok(http::get(cluster.http_address(0), "/readyz").await?.status == 200);
        until("balancers send clients for the waiting messages", is_ready).await?;

        for new in [Connect::kept(Version::V311, "stranger"), Connect::clean(Version::V311, "device")] {
            let mut held = Client::open(cluster.address(0), Version::V311, "held").await?;
            held.send(&new.bytes()).await?;
            ensure!(
                held.next(Duration::from_millis(500)).await? == Event::Quiet,
                "{} was answered",
                new.client_id
            );
        }
        let mut back = Client::connect_once(cluster.address(0), &device).await?;
        ensure!(back.session_present());
        for _ in 0..3 {
            back.take().await?;
        }
        until("it is unready once nothing waits", async || Ok(!is_ready().await?)).await
    })
}

#[test]
fn node_short_of_memory_slows_publishers_only_while_the_majority_needs_it() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        cluster.kill(2)?;
        cluster.configure(2, TINY_MARK)?;
        cluster.restart(2)?;
        cluster.logs(2, &["short of memory, and the others go on without it"]).await?;
        cluster.kill(1)?;
        cluster.logs(0, &["publishers at QoS 1 and 2 are slowed"]).await?;
        let status = cluster.command(&["status"]).await?.expect_code(1)?;
        status.says(&["publishers are slowed for lack of memory on node-3"])?;
        // Publishing still works: it is slowed down, not rejected.
        publish_many(&cluster, "t", 3, 10).await?;
        cluster.restart(1)?;
        cluster.logs(0, &["no node is far above its memory mark any more"]).await.map(drop)
    })
}

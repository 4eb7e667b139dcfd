//! Tests a network with high latency between the nodes.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_chaos::Brokers;
use quartet_chaos::cluster::{LocalCluster, WireState};
use quartet_tests::{
    Connect, LIMIT, Publisher, SOON, Traffic, Version, eventually, quartet, quartet_binary, speed, story,
    unique,
};
use serde_json::Value;
use tempfile::TempDir;

use tokio::time::Instant;

/// The longest time that a majority should need to elect a leader.
const ELECTED: Duration = Duration::from_secs(15);

/// The number of large messages, and the size of each in bytes. Together they far exceed HTTP/2's default flow-control window.
const LARGE: (usize, usize) = (12, 1_000_000);

struct Linked {
    local: LocalCluster,
    addresses: Vec<SocketAddr>,
    _directory: TempDir,
}

impl Linked {
    async fn start(nodes: u16, settings: &str) -> Result<Self> {
        let directory = tempfile::Builder::new().prefix("quartet-test-").tempdir()?;
        let local = LocalCluster::start(directory.path(), &[quartet_binary()?], nodes, settings).await?;
        let addresses = local.addresses().iter().map(|address| address.parse()).collect::<Result<_, _>>()?;
        let linked = Self { local, addresses, _directory: directory };
        linked.leader(&(0..usize::from(nodes)).collect::<Vec<_>>()).await?;
        Ok(linked)
    }

    /// Returns the list of nodes from `quartet cluster status --json`, as reported by `node`.
    async fn status(&self, node: usize) -> Result<Vec<Value>> {
        let address = self.local.grpc()[node].to_string();
        let status = quartet(&["cluster", "status", "--json", "--address", &address]).await?.json()?;
        Ok(status["nodes"].as_array().cloned().unwrap_or_default())
    }

    /// Returns the current Raft term of `node`.
    async fn term(&self, node: usize) -> Result<u64> {
        let status = self.status(node).await?;
        status[node]["term"].as_u64().with_context(|| format!("no term in {status:?}"))
    }

    /// Waits until the nodes in `among` agree on one of them as leader, and returns its index.
    async fn leader(&self, among: &[usize]) -> Result<usize> {
        let begun = Instant::now();
        let leader = eventually("a leader among them", SOON, || async {
            let mut agreed = None;
            for node in among {
                let Ok(status) = self.status(*node).await else { return Ok(None) };
                let leader = status.iter().position(|node| node["role"] == "leader");
                if leader
                    .is_none_or(|leader| !among.contains(&leader) || agreed.is_some_and(|one| one != leader))
                {
                    return Ok(None);
                }
                agreed = leader;
            }
            Ok(agreed)
        })
        .await?;
        speed::below(
            &format!("networks: {} nodes agree on a leader", among.len()),
            begun.elapsed(),
            ELECTED,
        )?;
        Ok(leader)
    }

    /// Checks that 12 MB published at a follower are acknowledged within a few round trips. If the HTTP/2 windows were too small, each
    /// megabyte would need its own round trip to the leader.
    async fn takes_large_messages(&self, round_trip: Duration) -> Result<()> {
        let follower = (self.leader(&[0, 1, 2]).await? + 1) % 3;
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("large")));
        publisher.join(self.addresses[follower]).await?;
        let ((count, length), begun) = (LARGE, Instant::now());
        for _ in 0..count {
            publisher.publish(&unique("large"), vec![0; length], 1).await?;
        }
        publisher.finish_down_to(0).await?;
        let what = format!("round trips of {round_trip:?}: {count} MB are acknowledged");
        speed::below(&what, begun.elapsed(), round_trip * 6 + Duration::from_millis(1200))
    }

    async fn traffic(&self, among: &[usize], publishers: usize, window: usize) -> Result<Traffic> {
        let addresses: Vec<_> = among.iter().map(|node| self.addresses[*node]).collect();
        let mut traffic = Traffic::start(addresses.clone()).await?;
        for publisher in 0..publishers {
            let at = [&addresses[publisher % addresses.len()..], &addresses[..publisher % addresses.len()]]
                .concat();
            let publisher = Publisher::new(Connect::kept(Version::V5, unique("load")));
            traffic.load(at, publisher, window);
        }
        Ok(traffic)
    }
}

/// How long throughput is measured.
const MEASURED: Duration = Duration::from_secs(6);

/// With default settings, a cluster with round trips of 50 ms or 150 ms keeps a stable leader, and fails over when it is killed.
#[test]
fn nodes_50_and_150_ms_apart_serve() -> Result<()> {
    story(LIMIT, async {
        let linked = Linked::start(3, "").await?;
        let links = linked.local.wires().context("they can be made longer")?;
        for round_trip in [50, 150].map(Duration::from_millis) {
            links.set(|_, _| WireState::Slow(round_trip / 2));
            linked.takes_large_messages(round_trip).await?;
            let mut traffic = linked.traffic(&[0, 1, 2], speed::load(3, 12), 100).await?;
            traffic.goes_on(200).await?;
            let (term, before, begun) = (linked.term(0).await?, traffic.acknowledged(), Instant::now());
            tokio::time::sleep(MEASURED).await;
            let rate = (traffic.acknowledged() - before) as f64 / begun.elapsed().as_secs_f64();
            ensure!(linked.term(0).await? == term, "an election without a cause");
            // The full load has 1,200 messages in flight, and each waits for two commits of a little more than a round trip.
            let what = format!("round trips of {round_trip:?}: messages a second at QoS 2");
            speed::at_least(&what, rate, 60.0 / round_trip.as_secs_f64())?;
            let leader = linked.leader(&[0, 1, 2]).await?;
            linked.local.kill(leader).await?;
            traffic.goes_on(100).await?;
            linked.local.start(leader).await?;
            linked.leader(&[0, 1, 2]).await?;
            traffic.end(linked.addresses[leader]).await?;
        }
        Ok(())
    })
}

//! Tests the shipped alert rules in a real Prometheus that scrapes three nodes. Alerts must fire when nodes are killed, and resolve when
//! they are back.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Cluster, LIMIT, Loopback, http, story, until};
use serde_json::Value;

use crate::deploy::tools::{Running, deploy, start};

/// The factor by which the test shortens each alert's `for` duration. The rules are otherwise unchanged.
const FASTER: u64 = 6;

/// Returns the shipped alert rules, with each `for` duration divided by `FASTER`.
fn rules() -> Result<String> {
    let text = fs::read_to_string(deploy("prometheus/quartet.rules.yml"))?;
    let lines = text.lines().map(|line| {
        let Some((before, span)) = line.split_once("for: ") else { return Ok(line.to_owned()) };
        let (number, unit) = span.split_at(span.len() - 1);
        let seconds = number.parse::<u64>()? * if unit == "m" { 60 } else { 1 };
        Ok(format!("{before}for: {}s", seconds / FASTER))
    });
    Ok(lines.collect::<Result<Vec<_>>>()?.join("\n"))
}

/// A Prometheus process with the configuration from `deploy/docker`, which the test queries over HTTP.
struct Prometheus {
    address: SocketAddr,
    _owner: Loopback,
    _process: Running,
}

impl Prometheus {
    fn watch(cluster: &Cluster, at: &Path) -> Result<Self> {
        let mut config = fs::read_to_string(deploy("docker/prometheus.yml"))?.replace("15s", "1s");
        for node in 0..cluster.size() {
            let host = format!("node-{}:9884", node + 1);
            ensure!(config.contains(&host), "{host} is not watched");
            config = config.replace(&host, &cluster.http_address(node).to_string());
        }
        fs::create_dir_all(at.join("metrics"))?;
        fs::write(at.join("metrics/token"), "0123456789abcdefghij")?;
        fs::write(at.join("prometheus.yml"), config)?;
        fs::write(at.join("quartet.rules.yml"), rules()?)?;
        let own = Loopback::take()?;
        let address = own.port(9090);
        let listen = format!("--web.listen-address={address}");
        let process =
            start("prometheus", &["--config.file=prometheus.yml", "--storage.tsdb.path=data", &listen], at)?;
        Ok(Self { address, _owner: own, _process: process })
    }

    /// Returns the current value of a PromQL query, or `None` if it matches no series.
    async fn value(&self, query: &str) -> Result<Option<f64>> {
        let query: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let path = format!("/api/v1/query?query={query}");
        let told = http::request(self.address, "GET", &path, &["Connection: close"], "").await?;
        ensure!(told.status == 200, "{told:?}");
        let answer: Value = serde_json::from_str(&told.body).with_context(|| format!("{told:?}"))?;
        let value = answer["data"]["result"][0]["value"][1].as_str();
        Ok(value.map(str::parse).transpose()?)
    }

    async fn fires(&self, alert: &str) -> Result<bool> {
        let firing = format!("ALERTS{{alertname=\"{alert}\",alertstate=\"firing\"}}");
        Ok(self.value(&firing).await?.is_some())
    }

    async fn until(&self, alert: &str, fires: bool) -> Result<()> {
        let what = format!("{alert} {}", if fires { "fires" } else { "ends" });
        until(&what, || async { Ok(self.fires(alert).await? == fires) }).await
    }
}

#[test]
fn alerts_fire_when_nodes_die() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let prometheus = Prometheus::watch(&cluster, &cluster.directory().join("prometheus"))?;
        until("all nodes are watched", || async {
            Ok(prometheus.value("count(quartet_raft_term)").await? == Some(3.0))
        })
        .await?;

        let leader = cluster.leader().await?;
        cluster.kill(leader)?;
        prometheus.until("QuartetMemberMissing", true).await?;
        // A new leader is elected quickly, so the no-leader alert must not have fired.
        let called = "count_over_time(ALERTS{alertname=\"QuartetNoLeader\",alertstate=\"firing\"}[5m])";
        ensure!(prometheus.value(called).await?.is_none(), "a killed leader calls for people");
        cluster.restart(leader)?;
        prometheus.until("QuartetMemberMissing", false).await?;

        // Kill both followers, so that the leader is alive but has no majority.
        let leader = cluster.leader().await?;
        let others = cluster.others(leader);
        others.iter().try_for_each(|node| cluster.kill(*node))?;
        prometheus.until("QuartetNoLeader", true).await?;
        others.iter().try_for_each(|node| cluster.restart(*node))?;
        prometheus.until("QuartetNoLeader", false).await
    })
}

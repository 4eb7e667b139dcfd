//! Publishers at QoS 2, while a link's node, the leader, the target and the network fail in a random order.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{
    Cluster, Connect, Expected, History, Load, LoadReport, Publisher, SOON, Version, eventually, size, tell,
    unique,
};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use crate::links::network::Network;
use crate::links::stage::{Stage, api};

/// What happens to a target.
pub(crate) trait Target {
    async fn kill(&mut self) -> Result<()>;
    async fn restart(&mut self) -> Result<()>;
    async fn set_stopped(&mut self, stopped: bool) -> Result<()>;
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    RunnerKilled,
    /// It continues after another node has taken over, with the messages that it had.
    RunnerStopped,
    RunnerDrained,
    LeaderKilled,
    TargetKilled,
    TargetStopped,
    /// The target gets a request, and its answer is lost with the connection.
    AnswerLost,
    RequestLost,
}

/// Starts a publisher below `topic`.
pub(crate) fn load(addresses: Vec<SocketAddr>, topic: &str) -> Load {
    paced(addresses, topic, Duration::ZERO)
}

fn paced(addresses: Vec<SocketAddr>, topic: &str, interval: Duration) -> Load {
    let name = unique("load");
    let publisher = Publisher::new(Connect::kept(Version::V5, &name));
    Load::paced(addresses, publisher, (&format!("{topic}/{name}"), 2), 4, interval)
}

/// The same as [`endure`] beside a publisher below `plant/bad`, whose messages the link must set aside, each once.
pub(crate) async fn endure_with_bad(
    stage: &mut Stage,
    link: &str,
    target: &mut impl Target,
    network: &Network,
) -> Result<Vec<LoadReport>> {
    let publisher = Publisher::new(Connect::kept(Version::V5, unique("bad")));
    let bad = Load::paced(
        stage.cluster.addresses_from(2),
        publisher,
        ("plant/bad/x", 2),
        1,
        Duration::from_millis(40),
    );
    let (reports, bad) = suffer(stage, link, target, network, Some(bad)).await?;
    let listed = stage.set_aside(link).await?;
    let mut payloads: Vec<_> =
        listed.iter().filter_map(|refused| refused["message"]["payload"].as_str()).collect();
    let all = payloads.len();
    payloads.sort_unstable();
    payloads.dedup();
    let sent = bad.map_or(0, |bad| bad.sent);
    ensure!(
        payloads.len() == all && all as u64 == sent,
        "{all} are listed, {} different ones, of {sent} bad messages",
        payloads.len()
    );
    ensure!(
        listed.iter().all(|refused| refused["message"]["topic"] == "plant/bad/x"),
        "a good message is set aside"
    );
    Ok(reports)
}

/// Publishes below `plant` during all faults, and waits until the link has carried everything. `QUARTET_SEED` repeats an order.
pub(crate) async fn endure(
    stage: &mut Stage,
    link: &str,
    target: &mut impl Target,
    network: &Network,
) -> Result<Vec<LoadReport>> {
    Ok(suffer(stage, link, target, network, None).await?.0)
}

async fn suffer(
    stage: &mut Stage,
    link: &str,
    target: &mut impl Target,
    network: &Network,
    bad: Option<Load>,
) -> Result<(Vec<LoadReport>, Option<LoadReport>)> {
    use Fault::*;
    let seed = std::env::var("QUARTET_SEED").map_or(Ok(rand::random()), |seed| seed.parse())?;
    let mut random = StdRng::seed_from_u64(seed);
    let all = [
        RunnerKilled,
        RunnerStopped,
        RunnerDrained,
        LeaderKilled,
        TargetKilled,
        TargetStopped,
        AnswerLost,
        RequestLost,
    ];
    let mut faults = all.repeat(size(1, 6).try_into()?);
    faults.shuffle(&mut random);
    // At full speed they would take the processor from a target that starts. The long tests have that too.
    let interval = Duration::from_millis(size(30, 0));
    let loads = [0, 1].map(|node| paced(stage.cluster.addresses_from(node), "plant", interval));
    let (mut times, mut reports) = (Vec::new(), Vec::new());
    for fault in faults {
        let (began, lasts) = (Instant::now(), Duration::from_millis(random.random_range(100..1000)));
        let struck = strike(fault, lasts, &mut stage.cluster, link, target, network).await;
        reports.extend(struck.with_context(|| format!("{fault:?}, seed {seed}"))?);
        times.push(format!("{fault:?} {:.1?}", began.elapsed()));
    }
    let bad = match bad {
        Some(bad) => Some(bad.stop().await?),
        None => None,
    };
    for mut load in loads {
        // The last bad message needs a later one.
        load.acknowledged(load.count() + 10).await?;
        reports.push(load.stop().await?);
    }
    works_off(stage, link).await?;
    let position = &stage.drained(link).await?["position"];
    tell(format!("    {link}: {position} messages, seed {seed}: {}", times.join(", ")));
    Ok((reports, bad))
}

/// Waits until nothing waits for the link. Each hundred messages have the time of one step, so the machine's speed does not count.
async fn works_off(stage: &Stage, link: &str) -> Result<()> {
    let mut goal = 0;
    loop {
        let is_further =
            |link: &Value| link["waiting_messages"] == 0 || link["position"].as_u64() >= Some(goal);
        let shown = stage.link_where(link, is_further).await?;
        if shown["waiting_messages"] == 0 {
            return Ok(());
        }
        goal = shown["position"].as_u64().context("the link has no position")? + 100;
    }
}

/// Returns the report of the fault's own publisher, if it has one.
async fn strike(
    fault: Fault,
    lasts: Duration,
    cluster: &mut Cluster,
    link: &str,
    target: &mut impl Target,
    network: &Network,
) -> Result<Option<LoadReport>> {
    let runner = progresses(cluster, link, None).await?;
    let mut report = None;
    match fault {
        Fault::RunnerKilled | Fault::LeaderKilled | Fault::RunnerDrained => {
            let node = if matches!(fault, Fault::LeaderKilled) { cluster.leader().await? } else { runner };
            cluster.node(node).signal(if matches!(fault, Fault::RunnerDrained) {
                Signal::SIGTERM
            } else {
                Signal::SIGKILL
            })?;
            cluster.node(node).ended(SOON).await?;
            progresses(cluster, link, Some(node)).await?;
            cluster.restart(node)?;
        }
        Fault::RunnerStopped => {
            // Messages gather at the runner, and the answer waits in its socket.
            network.hold(false, true);
            tokio::time::sleep(lasts).await;
            cluster.pause(runner).await?;
            network.hold(false, false);
            // Earlier faults may have driven all publishers to the runner, and they do not leave a silent node.
            let elsewhere = load(cluster.addresses_from((runner + 1) % 3), "plant");
            progresses(cluster, link, Some(runner)).await?;
            cluster.go_on(runner)?;
            report = Some(elsewhere.stop().await?);
        }
        Fault::TargetKilled => {
            target.kill().await?;
            tokio::time::sleep(lasts).await;
            target.restart().await?;
        }
        Fault::TargetStopped => {
            target.set_stopped(true).await?;
            tokio::time::sleep(lasts).await;
            target.set_stopped(false).await?;
        }
        Fault::AnswerLost | Fault::RequestLost => {
            network.hold(matches!(fault, Fault::RequestLost), true);
            tokio::time::sleep(lasts).await;
            network.cut();
        }
    }
    cluster.healthy().await?;
    progresses(cluster, link, None).await?;
    Ok(report)
}

/// Waits until the link carries messages on a node other than `absent`. Returns that node.
async fn progresses(cluster: &Cluster, link: &str, absent: Option<usize>) -> Result<usize> {
    let (asked, path) =
        (cluster.http_address(absent.map_or(0, |node| (node + 1) % 3)), format!("links/{link}"));
    let first = std::cell::OnceCell::new();
    eventually("the link carries messages", SOON, || async {
        let (_, link) = api(asked, "GET", &path, "", &Value::Null).await?;
        let position = link["position"].as_u64();
        // If the absent node has all good publishers, the link soon stands at a bad message.
        let runs = link["state"] == "running" || absent.is_some();
        ensure!(position > *first.get_or_init(|| position) && runs, "{link}");
        Ok((0..3).find(|node| link["node"] == Cluster::name(*node) && Some(*node) != absent))
    })
    .await
}

/// Every acknowledged message is among the payloads once, in its publisher's order.
pub(crate) fn judge(
    reports: &[LoadReport],
    payloads: impl IntoIterator<Item = impl AsRef<[u8]>>,
) -> Result<()> {
    let history = History::of_payloads(payloads);
    reports.iter().try_for_each(|report| history.judge(&report.name, Expected::ExactlyOnce(report.sent)))
}

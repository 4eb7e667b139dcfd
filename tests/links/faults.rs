//! Fault injection for link tests. QoS 2 publishers keep running while the link's node, the leader, the target system and the network fail
//! in random order.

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

/// The external system that a link connects to, which a test can kill, restart and pause.
pub(crate) trait Target {
    async fn kill(&mut self) -> Result<()>;
    async fn restart(&mut self) -> Result<()>;
    async fn set_stopped(&mut self, stopped: bool) -> Result<()>;
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    RunnerKilled,
    /// The node that runs the link is paused. It resumes after another node has taken over, still holding its old messages.
    RunnerStopped,
    RunnerDrained,
    LeaderKilled,
    TargetKilled,
    TargetStopped,
    /// The target gets a request, and its answer is lost with the connection.
    AnswerLost,
    RequestLost,
}

/// Starts a background QoS 2 publisher on a subtopic of `topic`.
pub(crate) fn load(addresses: Vec<SocketAddr>, topic: &str) -> Load {
    paced(addresses, topic, Duration::ZERO)
}

fn paced(addresses: Vec<SocketAddr>, topic: &str, interval: Duration) -> Load {
    let name = unique("load");
    let publisher = Publisher::new(Connect::kept(Version::V5, &name));
    Load::paced(addresses, publisher, (&format!("{topic}/{name}"), 2), 4, interval)
}

/// Like [`endure`], with an extra publisher of bad messages under `plant/bad`. The link must set aside (dead-letter) each of them exactly
/// once.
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

/// Publishes under `plant` while injecting every kind of fault in random order, then waits until the link has forwarded all messages.
/// `QUARTET_SEED` reproduces an order.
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
    // Pace the publishers, which at full speed would starve a restarting target of CPU time. Long runs use full speed.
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
        // Publish a few more good messages, because the link only sets a bad message aside once a later message has succeeded.
        load.acknowledged(load.count() + 10).await?;
        reports.push(load.stop().await?);
    }
    works_off(stage, link).await?;
    let position = &stage.drained(link).await?["position"];
    tell(format!("    {link}: {position} messages, seed {seed}: {}", times.join(", ")));
    Ok((reports, bad))
}

/// Waits until the link's queue is empty. The timeout restarts after every 100 forwarded messages, so a slow machine does not fail the
/// test.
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

/// Injects one fault and waits until the link forwards messages again. Returns the report of the extra publisher, if the fault needed one.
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
            // Hold back the target's answer, so that messages pile up on the link's node. The answer then waits in that node's socket while
            // it is paused.
            network.hold(false, true);
            tokio::time::sleep(lasts).await;
            cluster.pause(runner).await?;
            network.hold(false, false);
            // Start a publisher on another node. Earlier faults may have moved all publishers to the paused node, and they do not leave a
            // node that is merely silent.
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
        // Do not require the state `running` while a node is absent. If all good publishers are on that node, the link soon blocks at a bad
        // message.
        let runs = link["state"] == "running" || absent.is_some();
        ensure!(position > *first.get_or_init(|| position) && runs, "{link}");
        Ok((0..3).find(|node| link["node"] == Cluster::name(*node) && Some(*node) != absent))
    })
    .await
}

/// Checks that `payloads` contains every acknowledged message exactly once, in its publisher's order.
pub(crate) fn judge(
    reports: &[LoadReport],
    payloads: impl IntoIterator<Item = impl AsRef<[u8]>>,
) -> Result<()> {
    let history = History::of_payloads(payloads);
    reports.iter().try_for_each(|report| history.judge(&report.name, Expected::ExactlyOnce(report.sent)))
}

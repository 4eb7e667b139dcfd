//! The matrix: every step of a QoS 2 handshake, in both directions, is interrupted, and the client finishes it
//! on another node.
//!
//! ```text
//! steps           publisher: PUBLISH sent · PUBREC lost · PUBREC received · PUBREL sent · PUBCOMP lost · received
//!                 subscriber: PUBLISH received · PUBREC sent · PUBREL received · PUBCOMP sent
//!   × what dies   the client's node, the leader, a third; the same and back again; all at once; only the socket
//!   × where to    each survivor (and staying, where the client's node lives)
//!   × version     3.1.1 and 5.0
//!   × threads     those of a small machine, where Raft's thread serves the peers too, and those of a large one
//! ```
//!
//! Each combination is a *cell*, with its own client. All cells for one failure first advance to their handshake step. Then the node is
//! killed once, with `kill -9`, and each client reconnects to its target node and finishes. Each cell checks Session Present, packet
//! identifiers, DUP, order and resent PUBRELs. Published messages must arrive exactly once and in order at four watchers: a subscriber on
//! each node, and one that was offline.

mod death;
mod publisher_cell;
mod subscriber_cell;
mod watchers;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Cluster, ClusterOptions, LIMIT, Publisher, numbered, story, tell};
use tokio::task::JoinSet;
use tokio::time::Instant;

use death::{Cut, Death};
use publisher_cell::{PublisherCell, PublisherStep};
use subscriber_cell::{SubscriberCell, SubscriberStep};
use watchers::Watchers;

#[test]
fn each_qos_2_handshake_step_survives_the_death_of_the_leader() -> Result<()> {
    in_both_layouts(|leader, _| Death::One(leader))
}

#[test]
fn each_qos_2_handshake_step_survives_the_death_of_a_follower() -> Result<()> {
    in_both_layouts(|_, follower| Death::One(follower))
}

#[test]
fn each_qos_2_handshake_step_can_be_resumed_on_a_killed_and_restarted_leader() -> Result<()> {
    in_both_layouts(|leader, _| Death::OneAndBack(leader))
}

#[test]
fn each_qos_2_handshake_step_survives_the_death_of_all_nodes_at_once() -> Result<()> {
    in_both_layouts(|_, _| Death::AllAndBack)
}

#[test]
fn each_qos_2_handshake_step_survives_the_loss_of_its_connection() -> Result<()> {
    in_both_layouts(|_, _| Death::None)
}

/// Plays the matrix without and with threads for the peers, whatever this machine's default is. `death` gets the leader and a follower.
fn in_both_layouts(death: fn(usize, usize) -> Death) -> Result<()> {
    for peer_threads in [0, 2] {
        let played = story(LIMIT, async move {
            let cluster = Cluster::start_with(ClusterOptions::with_peer_threads(peer_threads)).await?;
            let leader = cluster.leader().await?;
            let follower = cluster.others(leader)[0];
            play(cluster, death(leader, follower)).await
        });
        played.with_context(|| format!("with node.peer_threads = {peer_threads}"))?;
    }
    Ok(())
}

/// Advances every test client to its handshake step, injects the failure `death`, then finishes the handshakes and checks what was
/// delivered.
async fn play(mut cluster: Cluster, death: Death) -> Result<()> {
    let began = Instant::now();
    let places = death.places(&cluster);
    let mut watchers = Watchers::join(&cluster).await?;

    let mut publishers = all(places.iter().flat_map(|place| {
        let address = cluster.address(place.home);
        PublisherStep::ALL.map(|step| PublisherCell::prepare(place.clone(), step, address))
    }))
    .await?;
    let mut subscribers = all(places.iter().flat_map(|place| {
        let address = cluster.address(place.home);
        SubscriberStep::ALL.map(|step| SubscriberCell::subscribe(place.clone(), step, address))
    }))
    .await?;
    let names: Vec<String> = subscribers.iter().map(|cell| cell.name().to_owned()).collect();
    feed(&cluster, &names, 1..=3).await?;
    subscribers = all(subscribers.into_iter().map(SubscriberCell::bring_to_step)).await?;
    let prepared = began.elapsed();

    // Some clients write their last packet right before the kill, so that it may or may not be processed.
    for cell in &mut publishers {
        cell.last_bytes().await?;
    }
    for cell in &mut subscribers {
        cell.last_bytes().await?;
    }
    death.happens(&mut cluster).await?;

    let began = Instant::now();
    let publishers = all(publishers.into_iter().map(|cell| {
        let target = cluster.address(cell.place().target);
        cell.finish(target)
    }))
    .await?;
    let subscribers = all(subscribers.into_iter().map(|cell| {
        let target = cluster.address(cell.place().target);
        cell.resume(target)
    }))
    .await?;
    feed(&cluster, &names, 4..=4).await?;
    let count = publishers.len() + subscribers.len();
    all(subscribers.into_iter().map(|cell| {
        let other = cluster.address(death.another_survivor(&cluster, cell.place().target));
        cell.finish(other)
    }))
    .await?;
    let names: Vec<String> = publishers.iter().map(|cell| cell.name().to_owned()).collect();
    watchers.judge(&cluster, &death, &names).await?;
    cluster.agrees_and_is_drained().await?;
    tell(format!(
        "    {death:?}: {count} cells, prepared in {prepared:.1?}, finished in {:.1?}",
        began.elapsed()
    ));
    Ok(())
}

/// Runs all futures concurrently to completion. If any fail, the error counts them and shows the first five.
async fn all<T: Send + 'static>(
    steps: impl IntoIterator<Item = impl Future<Output = Result<T>> + Send + 'static>,
) -> Result<Vec<T>> {
    let mut running = JoinSet::new();
    for step in steps {
        running.spawn(step);
    }
    let (mut done, mut failed) = (Vec::new(), Vec::new());
    for outcome in running.join_all().await {
        match outcome {
            Ok(value) => done.push(value),
            Err(error) => failed.push(format!("{error:#}")),
        }
    }
    let shown = &failed[..failed.len().min(5)];
    ensure!(
        failed.is_empty(),
        "{} cells of {} failed:\n{}",
        failed.len(),
        failed.len() + done.len(),
        shown.join("\n")
    );
    Ok(done)
}

/// Publishes the messages with these numbers to each named subscriber, at QoS 2, through the first running node.
async fn feed(cluster: &Cluster, names: &[String], numbers: std::ops::RangeInclusive<u64>) -> Result<()> {
    /// The number of messages that the feeding publisher keeps in flight.
    const WINDOW: usize = 50;
    let connect = quartet_tests::Connect::kept(quartet_tests::Version::V5, quartet_tests::unique("feeder"));
    let mut feeder = Publisher::new(connect);
    feeder.join(cluster.address(death::living(cluster))).await?;
    for number in numbers {
        for name in names {
            feeder.publish(&subscriber_cell::topic(name), numbered(name, number, 0), 2).await?;
            feeder.finish_down_to(WINDOW).await?;
        }
    }
    feeder.finish_down_to(0).await
}

/// The ways in which a client's connection is cut when no node is killed.
const CUTS: [Cut; 3] = [Cut::Fin, Cut::Reset, Cut::HalfOpen];

//! Clients that mean harm, one kind after another and then all at once, against three nodes with the limits that they have by
//! default; beside them healthy QoS 2 pairs. Held to: the pairs are served during each attack, lose nothing and keep their
//! connections; no node's memory comes above its mark, and none panics. `make bench-bounds` judges their rate ([`LEAST_PERCENT`]).
//!
//! ```text
//!   half-open      sockets that never send a CONNECT                 connect_timeout, maximum_half_open
//!   slow readers   subscribers to much that take no bytes             write_timeout, windows
//!   twins          two clients with one id                            takeovers_per_second
//!   retained       ever new topics                                    maximum_retained_messages
//!   sessions       ever new clients whose sessions never end          maximum_sessions
//!   garbage        bytes that are no MQTT                             closed at the first wrong byte
//!   passwords      guesses at users that there are and are not        waits that grow, few hashes at once
//! ```
//!
//! Some seconds usually, ten minutes with `QUARTET_LONG=1`; `QUARTET_ATTACK_SECONDS` is the time of one kind. Prints a table.

mod garbage;
mod half_open;
mod retained;
mod sessions;
mod slow_readers;
mod twins;
mod wrong_passwords;

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, HealthyPair, SOON, Version, resident, size, speed, story, tell,
    unique,
};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Where memory has its mark: what three nodes with full limits need is far below, what was tried far above.
const MARK: u64 = 768 << 20;

/// What attackers can fill is made small enough to be full in a short run; what holds them off is as it is by default.
const TOML: &str = "[limits]\nmemory_mark = \"768 MiB\"\nwrite_timeout = \"5s\"\nconnect_timeout = \"5s\"\n\
                    [settings]\nmaximum_sessions = 2000\nmaximum_retained_messages = 500\n";

/// A message of each pair so often: far slower than a node can, so that a pair falls behind only if it has to wait.
const EVERY: Duration = Duration::from_millis(100);

/// The share of their rate that the pairs should keep beside any attack.
const LEAST_PERCENT: f64 = 80.0;

/// An attack goes on until each pair has got this many messages through, however slow the machine is.
const SERVED: u64 = 5;

/// The shortest time of all attacks at once: they need it to fill the limits.
const TOGETHER: Duration = Duration::from_secs(3);

/// Attackers of one kind at once.
const ATTACKERS: usize = 4;

/// An attacker's pause between two tries: the machine that attacks is the one that is attacked, and has to have time for both.
const PAUSE: Duration = Duration::from_millis(10);

/// One attacker at one node; counts what it tries, and goes on until it is dropped.
type Attack = fn(SocketAddr, Arc<AtomicU64>) -> Pin<Box<dyn Future<Output = Result<()>> + Send>>;

const ATTACKS: [(&str, Attack); 7] = [
    ("half-open", |at, tries| Box::pin(half_open::run(at, tries))),
    ("slow readers", |at, tries| Box::pin(slow_readers::run(at, tries))),
    ("twins", |at, tries| Box::pin(twins::run(at, tries))),
    ("retained", |at, tries| Box::pin(retained::run(at, tries))),
    ("sessions", |at, tries| Box::pin(sessions::run(at, tries))),
    ("garbage", |at, tries| Box::pin(garbage::run(at, tries))),
    ("passwords", |at, tries| Box::pin(wrong_passwords::run(at, tries))),
];

#[test]
fn healthy_clients_keep_their_rate() -> Result<()> {
    let seconds = match std::env::var("QUARTET_ATTACK_SECONDS") {
        Ok(text) => text.parse().context("QUARTET_ATTACK_SECONDS is no number")?,
        Err(_) => speed::load(1, size(3, 67)),
    };
    let time = Duration::from_secs(seconds);
    story(time * 11 + Duration::from_secs(240), async {
        let passwords = tempfile::NamedTempFile::new()?;
        std::fs::write(&passwords, wrong_passwords::FILE)?;
        // Who says nothing is let in all the same.
        let toml = format!("{TOML}[authentication.password_file]\npath = {:?}\n", passwords.path());
        let options = ClusterOptions { toml, ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let mut pairs = Vec::new();
        for node in 0..cluster.size() {
            let next = (node + 1) % cluster.size();
            pairs.push(HealthyPair::start_paced(cluster.address(node), cluster.address(next), EVERY).await?);
        }
        let before = phase(&cluster, &pairs, &[], time).await?;
        tell(format!("{:<14} {:>10} {:>8} {:>10} {:>10}", "attack", "tries", "rate", "of before", "memory"));
        tell(row("none", &before, before.rate));
        let mut verdict = Vec::new();
        let all = ATTACKS.iter().map(|(name, attack)| (*name, vec![*attack]));
        let together = ("all at once", ATTACKS.map(|(_, attack)| attack).to_vec());
        for (name, attacks) in all.chain([together]) {
            let time = if attacks.len() > 1 { time.max(TOGETHER) } else { time };
            let seen = phase(&cluster, &pairs, &attacks, time).await?;
            tell(row(name, &seen, before.rate));
            let what = format!("attack, {name}: % of their rate that healthy clients keep");
            speed::at_least(&what, 100.0 * seen.rate / before.rate, LEAST_PERCENT)?;
            if !seen.served {
                // Stopping the pairs says why.
                verdict.push(format!("{name}: a pair was not served"));
                break;
            }
            if seen.memory > MARK {
                verdict.push(format!("{name}: a node took {} MiB", seen.memory >> 20));
            }
        }
        let mut messages = 0;
        for pair in pairs {
            messages += pair.stop().await?.messages;
        }
        for node in 0..cluster.size() {
            ensure!(!cluster.log(node)?.contains("panicked"), "{} has panicked", Cluster::name(node));
        }
        ensure!(verdict.is_empty(), "harmed: {}", verdict.join("; "));
        tell(format!("held: {messages} messages of healthy clients, none lost, none twice"));
        Ok(())
    })
}

/// What was seen meanwhile.
struct Seen {
    tries: u64,
    /// Messages of all pairs a second.
    rate: f64,
    /// Of the node that took most.
    memory: u64,
    /// Each pair got [`SERVED`] messages through.
    served: bool,
}

fn row(name: &str, seen: &Seen, before: f64) -> String {
    let Seen { tries, rate, memory, .. } = seen;
    let part = 100.0 * rate / before;
    format!("{name:<14} {tries:>10} {rate:>6.1}/s {part:>8.0} % {:>6} MiB", memory >> 20)
}

/// Attacks for a while, and watches.
async fn phase(cluster: &Cluster, pairs: &[HealthyPair], attacks: &[Attack], time: Duration) -> Result<Seen> {
    let tries = Arc::new(AtomicU64::new(0));
    let mut attackers = JoinSet::new();
    for attack in attacks {
        for attacker in 0..ATTACKERS {
            attackers.spawn(attack(cluster.address(attacker % cluster.size()), Arc::clone(&tries)));
        }
    }
    let count = || pairs.iter().map(HealthyPair::messages).sum::<u64>();
    let (began, first) = (Instant::now(), count());
    let mut memory = 0;
    let goals: Vec<u64> = pairs.iter().map(|pair| pair.messages() + SERVED).collect();
    let are_served = || pairs.iter().zip(&goals).all(|(pair, goal)| pair.messages() >= *goal);
    while began.elapsed() < time || !are_served() && began.elapsed() < time + SOON {
        sleep(Duration::from_millis(250)).await;
        for node in 0..cluster.size() {
            memory = memory.max(resident(cluster.pid(node)?)?);
        }
        if let Some(ended) = attackers.try_join_next() {
            ended?.context("an attacker could not go on")?;
        }
    }
    #[expect(clippy::cast_precision_loss, reason = "a few thousand")]
    let rate = (count() - first) as f64 / began.elapsed().as_secs_f64();
    let served = are_served();
    attackers.shutdown().await;
    Ok(Seen { tries: tries.load(Ordering::Relaxed), rate, memory, served })
}

/// A client of its own; where other attackers have taken all sessions, as soon as there is room.
async fn come(at: SocketAddr, name: &str, tries: &AtomicU64) -> Client {
    loop {
        match Client::connect_once(at, &Connect::clean(Version::V5, unique(name))).await {
            Ok(client) => return client,
            Err(_) => again(tries).await,
        }
    }
}

/// Counts one try, and waits for the next.
async fn again(tries: &AtomicU64) {
    tries.fetch_add(1, Ordering::Relaxed);
    sleep(PAUSE).await;
}

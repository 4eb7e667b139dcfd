//! Runs hostile clients against three nodes with default protections, first one kind at a time and then all at once. Meanwhile well-behaved
//! pairs of a QoS 2 publisher and subscriber must be served, lose nothing and stay connected. No node may panic or exceed its memory
//! threshold. `make bench-bounds` also checks the pairs' message rate ([`LEAST_PERCENT`]).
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
//! The test normally takes seconds, and ten minutes with `QUARTET_LONG=1`. `QUARTET_ATTACK_SECONDS` sets the duration of each kind of
//! attack. The results are printed as a table.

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

/// The nodes' memory threshold (`memory_mark`), in bytes. It is far above what the nodes need when all limits are reached, and far below
/// what the attacks try to consume.
const MARK: u64 = 768 << 20;

/// The nodes' configuration. Capacities and timeouts are small enough for a short attack to reach them. All other protections keep their
/// defaults.
const TOML: &str = "[limits]\nmemory_mark = \"768 MiB\"\nwrite_timeout = \"5s\"\nconnect_timeout = \"5s\"\n\
                    [settings]\nmaximum_sessions = 2000\nmaximum_retained_messages = 500\n";

/// The interval between the messages of each well-behaved pair. That rate is far below a node's capacity, so a pair only falls behind if it
/// is made to wait.
const EVERY: Duration = Duration::from_millis(100);

/// The percentage of their normal message rate that the well-behaved pairs should keep during any attack.
const LEAST_PERCENT: f64 = 80.0;

/// An attack goes on until each pair has got this many messages through, however slow the machine is.
const SERVED: u64 = 5;

/// The minimum duration of the phase with all attacks at once, which they need to reach the limits.
const TOGETHER: Duration = Duration::from_secs(3);

/// The number of concurrent attackers of each kind.
const ATTACKERS: usize = 4;

/// An attacker's pause between two attempts. Attackers and nodes share one machine, so the attackers must leave CPU time for the nodes.
const PAUSE: Duration = Duration::from_millis(10);

/// A function that attacks the node at the given address until its future is dropped, and counts its attempts.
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
fn well_behaved_clients_are_served_without_loss_during_attacks() -> Result<()> {
    let seconds = match std::env::var("QUARTET_ATTACK_SECONDS") {
        Ok(text) => text.parse().context("QUARTET_ATTACK_SECONDS is no number")?,
        Err(_) => speed::load(1, size(3, 67)),
    };
    let time = Duration::from_secs(seconds);
    story(time * 11 + Duration::from_secs(240), async {
        let passwords = tempfile::NamedTempFile::new()?;
        std::fs::write(&passwords, wrong_passwords::FILE)?;
        // The password file is for the guessing attack. Clients without credentials are still admitted.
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
                // The cause is reported below, when the pairs are stopped.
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

/// The measurements of one attack phase.
struct Seen {
    tries: u64,
    /// The combined rate of all well-behaved pairs, in messages per second.
    rate: f64,
    /// The peak resident memory of any node, in bytes.
    memory: u64,
    /// Each pair got [`SERVED`] messages through.
    served: bool,
}

fn row(name: &str, seen: &Seen, before: f64) -> String {
    let Seen { tries, rate, memory, .. } = seen;
    let part = 100.0 * rate / before;
    format!("{name:<14} {tries:>10} {rate:>6.1}/s {part:>8.0} % {:>6} MiB", memory >> 20)
}

/// Runs `attacks` for at least `time`, and measures the well-behaved pairs' message rate and the nodes' memory.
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

/// Connects a new client for an attacker. It retries until accepted, because other attackers may have used up all sessions.
/// The client asks for refusals, since a wait would end its attack.
async fn come(at: SocketAddr, name: &str, tries: &AtomicU64) -> Client {
    loop {
        match Client::connect_once(at, &Connect::clean(Version::V5, unique(name)).refused_when_full()).await {
            Ok(client) => return client,
            Err(_) => again(tries).await,
        }
    }
}

/// Counts one attempt of an attacker, and pauses before the next.
async fn again(tries: &AtomicU64) {
    tries.fetch_add(1, Ordering::Relaxed);
    sleep(PAUSE).await;
}

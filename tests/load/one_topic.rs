//! Thousands of subscribers of one topic, and a publisher with hundreds of messages in flight: each message is
//! thousands of packets. No log entry may hold so many of them that nodes stop while they apply it, or need unbounded
//! memory.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Cluster, LIMIT, quartet, resident, speed, story, tell};

/// The number of subscribers. Each takes a socket in one of the three nodes and one in the load generator.
const SUBSCRIBERS: usize = 2000;

/// The most deliveries that one entry may cause: its budget of 16,384, and the last parcel of commands, which may pass that.
const MOST_DELIVERIES: usize = 24_000;

/// The longest time that applying one log entry may take. The aim is tens of milliseconds; an entry with hundreds of these broadcasts would
/// take seconds.
const LONGEST_STEP: Duration = Duration::from_secs(1);

/// The maximum resident memory of a node, in bytes, including the connections and their queues.
const MOST_MEMORY: u64 = 1 << 30;

#[test]
fn hundreds_of_messages_to_thousands_of_subscribers_are_applied_in_short_steps() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start().await?;
        let term = cluster.metric(0, "quartet_raft_term").await?;
        let targets: Vec<String> =
            (0..cluster.size()).map(|node| cluster.address(node).to_string()).collect();
        let line =
            "bench --scenario fan-out --qos 1 --window 300 --warm-up 1s --duration 3s --quiet --json -";
        let mut arguments: Vec<&str> = line.split_whitespace().collect();
        let (targets, subscribers) = (targets.join(","), SUBSCRIBERS.to_string());
        arguments.extend(["--clients", &subscribers, "--targets", &targets]);
        let told = quartet(arguments).await?.expect_code(0)?.json()?;
        ensure!(told["messages"]["delivered"].as_u64() > Some(0), "{told}");
        let messages = messages_of_each_entry(&cluster).await?;
        ensure!(messages.iter().sum::<usize>() >= 100, "too few messages to fill an entry: {messages:?}");
        ensure!(messages.iter().all(|messages| messages * SUBSCRIBERS <= MOST_DELIVERIES), "{messages:?}");
        for node in 0..cluster.size() {
            let longest = cluster.metric(node, "quartet_raft_apply_longest_seconds").await?;
            let memory = resident(cluster.pid(node)?)?;
            tell(format!("{}: {} MiB", Cluster::name(node), memory >> 20));
            let what = format!("one topic: the longest entry that {} applies", Cluster::name(node));
            speed::below(&what, Duration::from_secs_f64(longest), LONGEST_STEP)?;
            ensure!(memory < MOST_MEMORY, "{} MiB", memory >> 20);
        }
        let elections = cluster.metric(0, "quartet_raft_term").await? - term;
        speed::none("one topic: elections because heartbeats stood still", elections)
    })
}

async fn messages_of_each_entry(cluster: &Cluster) -> Result<Vec<usize>> {
    let directory = cluster.data_directory(0).display().to_string();
    let dump =
        quartet(["log", "dump", "--json", "--topic", "#", "--data-dir", &directory]).await?.expect_code(0)?;
    let mut lines =
        dump.stdout.lines().map(serde_json::from_str).collect::<Result<Vec<serde_json::Value>, _>>()?;
    lines.retain(|line| line["kind"] == "publish");
    Ok(lines.chunk_by(|one, other| one["index"] == other["index"]).map(<[_]>::len).collect())
}

//! Thousands of subscribers of one topic, and a publisher with hundreds of messages in flight: each message is
//! thousands of packets. No log entry may hold so many of them that nodes stop while they apply it, or need unbounded
//! memory.

use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{Cluster, LIMIT, quartet, resident, speed, story, tell};

/// The number of subscribers. Each takes a socket in one of the three nodes and one in the load generator.
const SUBSCRIBERS: &str = "2000";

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
        let targets = targets.join(",");
        arguments.extend(["--clients", SUBSCRIBERS, "--targets", &targets]);
        let told = quartet(arguments).await?.expect_code(0)?.json()?;
        ensure!(told["messages"]["delivered"].as_u64() > Some(0), "{told}");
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

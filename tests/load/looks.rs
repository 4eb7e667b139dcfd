//! Operators look at a node with thousands of work queues, and at a work queue with many keys.

use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, LIMIT, Publisher, Version, http, speed, story,
};
use serde_json::Value;
use tokio::time::Instant;

/// The dead letters of each queue are jobs of the next one of its three, so each has a warning to find.
fn work_queues(count: usize) -> Result<String> {
    let mut text = String::new();
    for queue in 0..count {
        let next = queue / 3 * 3 + (queue + 1) % 3;
        writeln!(
            text,
            "[queues.q{queue}]\nfilter = \"jobs/{queue}/#\"\ndead_letters = \"jobs/{next}/failed\""
        )?;
    }
    Ok(text)
}

#[test]
fn scrapes_and_lists_show_thousands_of_work_queues_while_a_client_publishes() -> Result<()> {
    story(LIMIT, async {
        let count = speed::load(1500, 4095);
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::patient() }).await?;
        let file = cluster.directory().join("queues.toml");
        fs::write(&file, work_queues(count)?)?;
        cluster.run(0, &["apply", &file.display().to_string(), "--wait", "60s"]).await?.expect_code(0)?;
        let mut publisher = Publisher::new(Connect::clean(Version::V5, "bystander"));
        publisher.join(cluster.address(0)).await?;

        let looks = async {
            let metrics = http::get(cluster.http_address(0), "/metrics").await?.body;
            let series =
                metrics.lines().filter(|line| line.starts_with("quartet_work_queue_waiting_jobs{")).count();
            ensure!(series == count, "{series} of {count} queues have a series");
            let listed: Value = serde_json::from_str(
                &cluster.run(0, &["queue", "list", "--json"]).await?.expect_code(0)?.stdout,
            )?;
            let queues = listed["queues"].as_array().context("a list of queues")?;
            let with_cycle =
                queues.iter().filter(|queue| queue["warnings"].to_string().contains("come back")).count();
            ensure!(with_cycle == count, "{with_cycle} of {count} queues name their cycle");
            cluster.healthy().await
        };
        let mut longest = Duration::ZERO;
        let publishing = async {
            loop {
                let begun = Instant::now();
                publisher.publish("elsewhere", "x", 1).await?;
                publisher.finish_down_to(0).await?;
                longest = longest.max(begun.elapsed());
            }
        };
        tokio::select! {
            looked = looks => looked,
            failed = publishing => failed,
        }?;
        speed::below(
            "a PUBACK beside scrapes and lists of all work queues",
            longest,
            Duration::from_millis(50),
        )
    })
}

/// A node looks at the keys of a work queue in steps of some hundred.
#[test]
fn stalled_jobs_of_many_keys_are_all_counted_and_listed_oldest_first() -> Result<()> {
    const JOBS: u64 = 1200;
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::patient() }).await?;
        let add = ["queue", "add", "keyed", "--filter", "jobs/#", "--key", "topic", "--window", "20"];
        cluster.run(0, &add).await?.expect_code(0)?;
        let mut publisher = Publisher::new(Connect::clean(Version::V5, "publisher"));
        publisher.join(cluster.address(0)).await?;
        for job in 0..JOBS {
            publisher.publish(&format!("jobs/{job}"), "x", 2).await?;
            publisher.finish_down_to(100).await?;
        }
        publisher.finish_down_to(0).await?;
        // Each worker leaves with its jobs, which at QoS 2 stay with it.
        for worker in 0..JOBS / 20 {
            let connect = Connect::kept(Version::V5, format!("worker-{worker}"));
            let mut client = Client::connect(cluster.address(0), &connect).await?;
            client.subscribe(1, &[("$queue/keyed", 2)]).await?;
            for _ in 0..20 {
                client.receive_publish().await?;
            }
        }
        cluster
            .metric_becomes(0, "quartet_work_queue_stalled_jobs{work_queue=\"keyed\"}", JOBS.try_into()?)
            .await?;

        let listed =
            cluster.run(0, &["queue", "jobs", "keyed", "--limit", "1000", "--json"]).await?.expect_code(0)?;
        let listed: Value = serde_json::from_str(&listed.stdout)?;
        let jobs = listed["jobs"].as_array().context("a list of jobs")?;
        let keys = Vec::from_iter(jobs.iter().map(|job| job["key"].as_str().unwrap_or_default().to_owned()));
        ensure!(keys == Vec::from_iter((0..1000).map(|job| format!("jobs/{job}"))), "{keys:?}");
        Ok(())
    })
}

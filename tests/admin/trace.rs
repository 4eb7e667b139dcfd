//! Tests that `quartet trace` shows what happens to a message, even where the client's acknowledgement cannot show it.

use std::fs;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, quartet_binary, story};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

#[test]
fn trace_shows_when_a_message_is_denied_or_dropped() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let rules = cluster.directory().join("rules");
        fs::write(&rules, "default allow\ndeny everyone publish shut\n")?;
        cluster.run(0, &["acl", "load", &rules.display().to_string()]).await?.expect_code(0)?;
        cluster
            .run(0, &["stream", "add", "history", "--filter", "kept", "--keep", "7d"])
            .await?
            .expect_code(0)?;
        let mut trace = Command::new(quartet_binary()?);
        trace.args(["trace", "old", "--address", &cluster.any_peer()?]).kill_on_drop(true);
        let mut trace = trace.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        // Wait for the line on stderr that says the trace has started.
        let mut notes = BufReader::new(trace.stderr.take().context("piped")?).lines();
        notes.next_line().await?;
        let mut lines = BufReader::new(trace.stdout.take().context("piped")?).lines();
        let mut client = Client::connect(cluster.address(0), &Connect::clean(Version::V311, "old")).await?;
        while !lines.next_line().await?.context("the trace has ended")?.contains("CONNACK") {}

        let denied = "· denied by the ACL";
        for (topic, id, expected) in [
            ("shut", None, &["← PUBLISH QoS 0 \"shut\", 3 B", denied][..]),
            ("shut", Some(1), &["← PUBLISH 1 QoS 1 \"shut\", 3 B", denied, "→ PUBACK 1"]),
            ("$SYS/own", None, &["· a message is dropped: clients may not publish to its topic"]),
            // A stream takes this one, so it goes through the log. It is still one packet.
            ("kept", None, &["← PUBLISH QoS 0 \"kept\", 3 B", "· its QoS 0 message is routed"]),
            ("free", Some(2), &["← PUBLISH 2 QoS 1 \"free\", 3 B", "→ PUBACK 2"]),
        ] {
            client.send(&frame::publish(Version::V311, topic, "abc", id.is_some().into(), id, false)).await?;
            for words in expected {
                let line = lines.next_line().await?.context("the trace has ended")?;
                ensure!(line.contains(words), "{line:?} does not say {words:?}");
            }
        }
        Ok(())
    })
}

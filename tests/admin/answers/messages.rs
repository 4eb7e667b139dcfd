//! Operators see the messages of a session, and who has set a retained message.

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, Connect, LIMIT, SOON, Version, Will, eventually, frame, story,
};
use serde_json::{Value, json};

async fn run(cluster: &Cluster, words: &str) -> Result<String> {
    Ok(cluster.run(0, &Vec::from_iter(words.split(' '))).await?.expect_code(0)?.stdout)
}

/// Runs the command `words` with `--json`, and collects the array field `list` from every page of its output.
async fn items(cluster: &Cluster, words: &str, list: &str) -> Result<Vec<Value>> {
    let mut all = Vec::new();
    for page in run(cluster, &format!("{words} --json")).await?.lines() {
        all.extend(serde_json::from_value::<Vec<Value>>(serde_json::from_str::<Value>(page)?[list].take())?);
    }
    Ok(all)
}

/// Waits until the handshakes of the client `stuck` are listed as `expected`. Each entry is a topic followed by `exact` or `minimum` for
/// the handshake's age; `?` means unknown.
async fn handshakes_become(cluster: &Cluster, expected: [&str; 4]) -> Result<()> {
    eventually("the handshakes are listed", SOON, || async {
        let found = items(cluster, "session handshakes stuck", "handshakes").await?;
        let found = Vec::from_iter(found.iter().map(|one| {
            let known = if one["age_is_minimum"] == true { "minimum" } else { "exact" };
            let age = if one["age_milliseconds"].is_null() { "?" } else { known };
            format!("{} {age}", one["topic"].as_str().unwrap_or("?"))
        }));
        ensure!(found == expected, "{found:?}");
        Ok(Some(()))
    })
    .await
}

#[test]
fn a_handshake_shows_its_topic_and_age_only_where_they_are_known() -> Result<()> {
    story(LIMIT, async {
        let (cluster, connect) = (Cluster::start().await?, Connect::kept(Version::V5, "stuck"));
        let mut sender = Client::connect(cluster.address(0), &Connect::kept(Version::V5, "sender")).await?;
        let mut stuck = Client::connect(cluster.address(1), &connect).await?;
        stuck.subscribe(1, &[("to/#", 2)]).await?;
        stuck.send(&frame::publish_with(Version::V5, "from", "x", 2, Some(9), false, false, &[])).await?;
        stuck.receive_ack(AckKind::PubRec, 9).await?;
        for (topic, qos) in [("to/a", 2), ("to/b", 2), ("to/c", 1)] {
            sender.publish(topic, "x", qos, 1).await?;
            stuck.receive_publish().await?;
        }
        stuck.send(&frame::pubrec(1)).await?;
        stuck.receive_ack(AckKind::PubRel, 1).await?;
        handshakes_become(&cluster, ["from exact", "to/a exact", "to/b exact", "to/c exact"]).await?;
        stuck.reset()?;
        handshakes_become(&cluster, ["? ?", "? ?", "to/b ?", "to/c ?"]).await?;
        let _resumed = Client::connect(cluster.address(2), &connect).await?;
        handshakes_become(&cluster, ["? minimum", "? minimum", "to/b minimum", "to/c minimum"]).await?;
        let text = run(&cluster, "session handshakes stuck").await?;
        ensure!(["(unknown)", "at least", "to/b"].iter().all(|words| text.contains(words)), "{text}");
        Ok(())
    })
}

#[test]
fn queue_listing_and_publishers_of_retained_messages_survive_a_restart() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        run(&cluster, "settings set queued_in_memory=4").await?;
        let will = Some(Will { retain: true, ..Will::new("state/will", "gone", 1) });
        let mut away =
            Client::connect(cluster.address(1), &Connect { will, ..Connect::kept(Version::V5, "away") })
                .await?;
        away.subscribe(1, &[("orders", 1)]).await?;
        away.reset()?;
        cluster.until_left("away").await?;
        let mut sender = Client::connect(cluster.address(0), &Connect::kept(Version::V5, "sender")).await?;
        sender.send(&frame::publish_with(Version::V5, "state/a", "on", 1, Some(1), false, true, &[])).await?;
        sender.receive_ack(AckKind::PubAck, 1).await?;
        // These payloads total more bytes than one page of the queue listing may read.
        let payloads = Vec::from_iter((0..30).map(|number| format!("\x1b{number}{}", "x".repeat(50_000))));
        for payload in &payloads {
            sender.publish("orders", payload, 1, 1).await?;
        }
        let retained = items(&cluster, "retained list", "messages").await?;
        let publishers = Vec::from_iter(
            retained.iter().map(|one| json!([one["set_by"]["client_id"], one["set_at"].is_string()])),
        );
        assert_eq!(publishers, [json!(["sender", true]), json!(["away", true])]);
        let queued = items(&cluster, "session queue away", "messages").await?;
        ensure!(
            queued.iter().map(|one| &one["message"]["payload"]).eq(&payloads),
            "other payloads are listed"
        );
        ensure!(queued[29]["on_disk"] == true, "the end of the queue is in memory");
        let text = run(&cluster, "session queue away --from 3 --limit 2").await?;
        ensure!(text.ends_with("30 messages; continue with --from 5\n") && !text.contains('\x1b'), "{text}");
        let error = cluster.run(0, &["session", "queue", "nobody"]).await?.expect_code(1)?.stderr;
        ensure!(error.starts_with("error: there is no session"), "{error}");

        cluster.kill_all()?;
        cluster.restart_all().await?;
        assert_eq!(items(&cluster, "retained list", "messages").await?, retained);
        ensure!(items(&cluster, "session queue away", "messages").await? == queued, "the queue has changed");
        let mut back = Client::connect(cluster.address(0), &Connect::kept(Version::V5, "away")).await?;
        for _ in &payloads {
            back.receive_publish().await?;
        }
        let text = run(&cluster, "session handshakes away").await?;
        ensure!(text.lines().count() == 1 + payloads.len(), "short pages repeat the headings: {text}");
        Ok(())
    })
}

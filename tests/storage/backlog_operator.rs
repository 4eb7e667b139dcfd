//! Tests how operators inspect queued messages and their disk budget, and how they set limits on queues.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, http, story, until,
};
use serde_json::{Value, json};

use crate::admin::answers::description::Description;

const TOKEN: &str = "Authorization: Bearer 0f1e2d3c4b5a69788796a5b4";

/// A setting that keeps very little of each queue in memory, so that nearly all messages go to disk.
pub(crate) const SHORT_HEADS: &str = "[settings]\nqueued_in_memory = 64\n";

/// Subscribes to `filter`, disconnects, and waits until the cluster sees the session as offline.
pub(crate) async fn leave(cluster: &Cluster, connect: &Connect, filter: &str) -> Result<()> {
    let mut client = Client::connect(cluster.address(0), connect).await?;
    client.subscribe(1, &[(filter, 1)]).await?;
    drop(client);
    cluster.until_left(&connect.client_id).await
}

/// Publishes messages of `size` bytes that begin with their number, and returns how many were refused. It never waits for room.
pub(crate) async fn publish_many(cluster: &Cluster, topic: &str, count: u16, size: usize) -> Result<u16> {
    let connect = Connect::clean(Version::V5, "").refused_when_full();
    let mut client = Client::connect(cluster.address(0), &connect).await?;
    let mut refused = 0;
    for ids in Vec::from_iter(1..=count).chunks(100) {
        for id in ids {
            client
                .send(&frame::publish(Version::V5, topic, format!("{id:<size$}"), 1, Some(*id), false))
                .await?;
        }
        for id in ids {
            refused += u16::from(client.receive_ack(AckKind::PubAck, *id).await? >= 0x80);
        }
    }
    Ok(refused)
}

pub(crate) async fn one_node(toml: &str) -> Result<Cluster> {
    Cluster::start_with(ClusterOptions { nodes: 1, toml: toml.to_owned(), ..ClusterOptions::default() }).await
}

pub(crate) async fn run(cluster: &Cluster, line: &str, code: i32) -> Result<String> {
    let done = cluster.run(0, &Vec::from_iter(line.split(' '))).await?.expect_code(code)?;
    Ok(done.stdout + &done.stderr)
}

pub(crate) async fn says(cluster: &Cluster, line: &str, code: i32, words: &[&str]) -> Result<()> {
    let text = run(cluster, line, code).await?;
    ensure!(words.iter().all(|word| text.contains(word)), "{line}: one of {words:?} is not in:\n{text}");
    Ok(())
}

pub(crate) async fn backlog(cluster: &Cluster) -> Result<Value> {
    Ok(serde_json::from_str(&run(cluster, "backlog show --json", 0).await?)?)
}

#[test]
fn budget_rises_with_free_disk_space_and_small_changes_add_no_log_entry() -> Result<()> {
    story(LIMIT, async {
        let room = tempfile::NamedTempFile::new()?;
        std::fs::write(room.path(), "1001000000")?;
        let environment = vec![("QUARTET_TEST_DISK_ROOM".to_owned(), room.path().display().to_string())];
        let toml = "[storage]\ndisk_reserve = \"1 MB\"\n".to_owned();
        let cluster =
            Cluster::start_with(ClusterOptions { nodes: 1, toml, environment, ..ClusterOptions::default() })
                .await?;
        let becomes = async |budget: Value| {
            until("the budget follows", async || Ok(backlog(&cluster).await?["budget_bytes"] == budget)).await
        };
        becomes(json!(500_000_000)).await?;
        says(&cluster, "backlog show", 0, &["50 % of the 953 MiB that node-1 had", "not growing"]).await?;
        std::fs::write(room.path(), "1000000000")?;
        tokio::time::sleep(Duration::from_millis(2500)).await;
        std::fs::write(room.path(), "2001000000")?;
        becomes(json!(1_000_000_000)).await?;
        let config = cluster.node_directory(0).join("quartet.toml").display().to_string();
        let dump = quartet_tests::quartet(["log", "dump", "--config", &config]).await?.expect_code(0)?.stdout;
        ensure!(dump.matches("of disk for backlogs").count() == 2, "{dump}");

        says(&cluster, "settings set backlog_budget=1MiB", 0, &["backlog_budget: unlimited -> 1 MiB"])
            .await?;
        says(&cluster, "backlog show", 0, &["1 MiB, by the setting backlog_budget"]).await?;
        run(&cluster, "settings set backlog_budget=unlimited backlog_disk_percent=0", 0).await?;
        becomes(Value::Null).await
    })
}

#[test]
fn status_and_metrics_warn_before_the_backlog_budget_runs_out() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node(&format!("{SHORT_HEADS}backlog_budget = \"8 MiB\"\n")).await?;
        leave(&cluster, &Connect::kept(Version::V5, "arch\"ive"), "t").await?;
        says(&cluster, "status", 0, &["healthy"]).await?;
        until("the status warns", async || {
            ensure!(publish_many(&cluster, "t", 100, 100).await? == 0);
            Ok(cluster.command(&["status"]).await?.stdout.contains("the room for waiting messages runs out"))
        })
        .await?;
        let warning =
            ["more at the present rate, and the session \"arch\\\"ive\" has", "backlog: ", "of 8 MiB used"];
        says(&cluster, "status", 1, &warning).await?;
        let seen = backlog(&cluster).await?;
        let queue = &seen["queues"][0];
        ensure!(
            seen["lasts_milliseconds"].as_u64() > Some(0) && queue["messages_on_disk"].as_u64() > Some(0),
            "{seen}"
        );
        ensure!(queue["name"] == "arch\"ive" && queue["limits"]["when_full"] == "keep", "{seen}");
        ensure!(cluster.metric(0, "quartet_backlog_seconds_left").await? < 3600.0);
        ensure!(
            cluster.metric(0, "quartet_backlog_queue_bytes{rank=\"1\",kind=\"session\",link=\"\"}").await?
                > 0.0
        );
        ensure!(
            !http::get(cluster.http_address(0), "/metrics").await?.body.contains("arch"),
            "a client is named"
        );

        ensure!(publish_many(&cluster, "t", 1000, 10_000).await? > 0, "nothing was refused");
        // Use up the rest of the budget with smaller messages, until those are rejected too.
        ensure!(publish_many(&cluster, "t", 200, 100).await? > 0);
        says(
            &cluster,
            "status",
            1,
            &["is used up", "messages refused for lack of room", "budget of all queues"],
        )
        .await?;
        run(&cluster, "session delete arch\"ive --force", 0).await?;
        until("the room is back", async || Ok(backlog(&cluster).await?["used_bytes"] == 0)).await
    })
}

#[test]
fn per_queue_limits_can_be_set_shown_and_reset_and_survive_a_restart() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = one_node(SHORT_HEADS).await?;
        let board = Connect::kept(Version::V5, "board");
        run(&cluster, "backlog limit --session board --messages 5", 0).await?;
        run(&cluster, "backlog limit --session board --when-full drop-oldest --age 1h --force", 0).await?;
        leave(&cluster, &board, "t").await?;
        leave(&cluster, &Connect::kept(Version::V5, "other"), "t").await?;
        run(&cluster, "link add db --filter t --to http://127.0.0.1:1", 0).await?;
        run(&cluster, "backlog limit --link db --bytes 1GiB", 0).await?;
        ensure!(publish_many(&cluster, "t", 300, 3).await? == 0);
        cluster.kill_all()?;
        cluster.restart(0)?;
        cluster.serves().await?;
        says(&cluster, "session show board", 0, &["limits      5 messages, 1 h old; when full: drop-oldest"])
            .await?;
        says(&cluster, "session show other", 0, &["300 messages waiting", " on disk)", "only the budget"])
            .await?;
        says(&cluster, "link show db", 0, &["1 GiB; when full: keep"]).await?;
        let first = Client::connect(cluster.address(0), &board).await?.take().await?;
        ensure!(first.payload.as_slice() >= b"296".as_slice(), "{first}");

        says(&cluster, "backlog limit --link bd --age 1d", 1, &["there is no link \"bd\""]).await?;
        says(&cluster, "backlog limit --user ann --age 7", 1, &["age: \"7\" is not possible; write "])
            .await?;
        says(&cluster, "backlog limits", 0, &["session", "board", "link", "1 GiB"]).await?;
        run(&cluster, "link remove db --force", 0).await?;
        run(&cluster, "backlog reset --session board", 0).await?;
        says(&cluster, "backlog reset --session board", 1, &["has no limits of its own"]).await?;
        says(&cluster, "backlog limits", 0, &["no user, session or link has limits"]).await
    })
}

#[test]
fn http_api_shows_backlogs_and_applies_all_concurrent_limit_changes() -> Result<()> {
    story(LIMIT, async {
        let toml = "[http.api]\ntokens = \"tokens\"\n".to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() })?;
        std::fs::write(cluster.node_directory(0).join("tokens"), "ops 0f1e2d3c4b5a69788796a5b4\n")?;
        cluster.restart_all().await?;
        leave(&cluster, &Connect::kept(Version::V5, "away"), "t").await?;
        publish_many(&cluster, "t", 3, 10).await?;
        let description = Description::of(cluster.http_address(0)).await?;
        let ask = async |method: &str, path: &str, body: &str, status: u16| -> Result<Value> {
            let path = format!("/api/v1{path}");
            let told = http::request(cluster.http_address(0), method, &path, &[TOKEN], body).await?;
            ensure!(told.status == status, "{method} {path}: {told:?}");
            description.check(method, &path, &status.to_string(), &told.body)?;
            serde_json::from_str(&told.body).context("JSON")
        };
        ensure!(ask("GET", "/backlog", "", 200).await?["messages"] == 3);
        ensure!(ask("GET", "/nodes", "", 200).await?["backlog"]["messages"] == 3);
        ensure!(ask("GET", "/sessions/away", "", 200).await?["queue"]["limits"]["bytes"].is_null());
        tokio::try_join!(
            ask("PATCH", "/backlog/limits/user/a%2Fb", r#"{"messages": 7}"#, 200),
            ask("PATCH", "/backlog/limits/user/a%2Fb", r#"{"bytes": "unlimited"}"#, 200),
            ask("PATCH", "/backlog/limits/session/-?name=..", r#"{"when_full": "keep"}"#, 200),
        )?;
        ask("PATCH", "/backlog/limits/user/ann", r#"{"mesages": 7}"#, 400).await?;
        ask("PATCH", "/backlog/limits/group/ann", "{}", 400).await?;
        ask("DELETE", "/backlog/limits/session/-?name=..", "", 200).await?;
        ask("DELETE", "/backlog/limits/session/-?name=..", "", 404).await?;
        let rule = json!({ "holder": "user", "name": "a/b", "messages": "7", "bytes": "unlimited", "age": null, "when_full": null });
        let all = ask("GET", "/backlog/limits", "", 200).await?;
        ensure!(all == json!({ "limits": [rule] }), "{all}");
        Ok(())
    })
}

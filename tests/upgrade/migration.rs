//! Tests what behaviour 9 does to the settings and queue rules of a cluster of 0.8.0, and when it waits for `--force`.

use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, Finished, LIMIT, Version, frame, story, until,
};

use super::stored::THIRD;
use super::{cluster_version, release, replace_all, start, start_all, stop, upgraded};

/// The last release whose queues drop by default.
const OLD: &str = "0.8.0";

async fn old_cluster(settings: &str) -> Result<Cluster> {
    let toml = format!("[settings]\n{settings}\n");
    let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() })?;
    start_all(&mut cluster).await?;
    Ok(cluster)
}

async fn run(cluster: &Cluster, command: &str, code: i32) -> Result<Finished> {
    cluster.run(0, &Vec::from_iter(command.split(' '))).await?.expect_code(code)
}

/// Runs a command with the old program, and returns what it prints.
async fn run_old(cluster: &Cluster, command: &str) -> Result<String> {
    let mut old = tokio::process::Command::new(release(OLD)?);
    old.args(command.split(' ')).arg("--address").arg(cluster.peer_address(0).to_string());
    let done = old.output().await?;
    ensure!(done.status.success(), "{command}: {}", String::from_utf8_lossy(&done.stderr));
    Ok(String::from_utf8(done.stdout)?)
}

/// Writes a file for `quartet apply`, and returns the command that applies it.
fn apply_command(cluster: &Cluster, name: &str, text: &str) -> Result<String> {
    let file = cluster.directory().join(format!("{name}.toml"));
    fs::write(&file, text)?;
    Ok(format!("apply {} --prune", file.display()))
}

async fn setting(cluster: &Cluster, key: &str) -> Result<String> {
    let shown = run(cluster, &format!("settings show {key} --json"), 0).await?.json()?;
    Ok(shown["settings"][0]["value"].as_str().context("no value")?.trim_matches('"').to_owned())
}

/// Leaves a persistent session that subscribes to the topic with its own name.
async fn leave(cluster: &Cluster, name: &str) -> Result<()> {
    let mut away = Client::connect(cluster.address(0), &Connect::kept(Version::V5, name)).await?;
    away.subscribe(1, &[(name, 1)]).await?;
    drop(away);
    cluster.until_left(name).await
}

/// Publishes `count` messages of 1 kB, and returns the reason code of the last.
async fn publish(cluster: &Cluster, version: Version, topic: &str, count: u16, retain: bool) -> Result<u8> {
    let mut client = Client::connect(cluster.address(0), &Connect::clean(version, "publisher")).await?;
    let mut code = 0;
    for id in 1..=count {
        client
            .send(&frame::publish_with(version, topic, "x".repeat(1000), 1, Some(id), false, retain, &[]))
            .await?;
        code = client.receive_ack(AckKind::PubAck, id).await?;
    }
    Ok(code)
}

#[test]
fn limits_that_an_operator_has_set_go_on_dropping_and_an_unchanged_file_undoes_nothing() -> Result<()> {
    const FILE: &str = r#"
[settings]
when_link_queue_full = "drop-oldest"
[links.out]
to = "local://"
topic = "copies"
filters = ["t"]
[limits.sessions.away]
messages = 2
[limits.links.out]
messages = 10
"#;
    story(LIMIT, async {
        let mut cluster = old_cluster("").await?;
        let apply = apply_command(&cluster, "cluster", FILE)?;
        run_old(&cluster, &apply).await?;
        leave(&cluster, "away").await?;
        publish(&cluster, Version::V5, "away", 3, false).await?;
        let exported = run_old(&cluster, "export").await?;

        replace_all(&mut cluster).await?;
        run(&cluster, &apply, 0).await?.says(&["when_link_queue_full is gone"])?;
        run(&cluster, "settings set maximum_sessions=77", 0).await?;
        run(&cluster, "settings set maximum_sessions=default", 0).await?;
        ensure!(!run(&cluster, "export", 0).await?.stdout.contains("when_"), "an old default is exported");
        run(&cluster, "cluster upgrade", 0).await?.says(&[
            "when_queue_full is keep",
            r#"the session "away" has the rule drop-newest"#,
            r#"the link "out" has the rule drop-oldest"#,
        ])?;

        let migrated = run(&cluster, "export", 0).await?.stdout;
        ensure!(migrated.contains("drop-newest") && migrated.contains("drop-oldest"), "{migrated}");
        for command in [apply, apply_command(&cluster, "cluster", &exported)?] {
            run(&cluster, &command, 0).await?.says(&["keeps the rule drop-newest"])?;
            run(&cluster, &format!("{command} --dry-run"), 0).await?;
            ensure!(run(&cluster, "export", 0).await?.stdout == migrated, "{command} has changed something");
        }
        ensure!(setting(&cluster, "when_queue_full").await? == "keep");
        ensure!(publish(&cluster, Version::V5, "away", 1, false).await? == 0, "the limit stops publishers");
        ensure!(cluster.session("away").await?["queue"]["messages"] == 2);

        // The rule outlasts a change of the limit. Once the file has changed the rule itself, it can remove it too.
        for (section, drops) in [
            ("messages = 3", true),
            ("messages = 3\nwhen_full = \"drop-oldest\"", false),
            ("messages = 3", false),
        ] {
            let text = FILE.replace("messages = 2", section);
            run(&cluster, &apply_command(&cluster, "cluster", &text)?, 0).await?;
            let now = run(&cluster, "export", 0).await?.stdout;
            ensure!(now.contains("drop-newest") == drops, "{section}: {now}");
        }
        Ok(())
    })
}

#[test]
fn limits_from_before_0_4_0_are_lifted_and_an_export_does_not_bring_them_back() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = THIRD.run_in_last_release().await?;
        run_old(&cluster, "cluster upgrade").await?;
        let exported = run_old(&cluster, "export").await?;
        ensure!(exported.contains("maximum_queued_messages = 100000"), "{exported}");

        replace_all(&mut cluster).await?;
        run(&cluster, "cluster upgrade", 0).await?.says(&["maximum_queued_messages is unlimited"])?;
        run(&cluster, &apply_command(&cluster, "cluster", &exported)?, 0).await?.says(&["before 0.4.0"])?;
        for (key, value) in [
            ("maximum_queued_messages", "unlimited"),
            ("maximum_user_queued_bytes", "unlimited"),
            ("backlog_disk_percent", "50"),
            ("when_queue_full", "keep"),
        ] {
            ensure!(setting(&cluster, key).await? == value, "{key} is not {value}");
        }
        let on_purpose = apply_command(&cluster, "other", "settings.maximum_queued_messages = 100000")?;
        run(&cluster, &on_purpose, 0).await?;
        ensure!(setting(&cluster, "maximum_queued_messages").await? == "100000");
        Ok(())
    })
}

#[test]
fn retired_names_stop_no_node_and_hold_until_the_upgrade() -> Result<()> {
    story(LIMIT, async {
        let settings = "maximum_queued_messages = 2\nwhen_queue_full = \"refuse\"\nwait_for_room = false\n\
                        when_link_queue_full = \"same\"";
        let mut cluster = old_cluster(settings).await?;
        replace_all(&mut cluster).await?;
        for name in ["wait_for_room is gone", "when_link_queue_full is gone", "the rule refuse is gone"] {
            cluster.logs(0, &[name]).await?;
        }
        run(&cluster, "settings set maximum_sessions=77", 0).await?;
        run(&cluster, "settings set wait_for_room=false", 1).await?.says(&["--maximum"])?;
        leave(&cluster, "away").await?;
        ensure!(publish(&cluster, Version::V5, "away", 3, false).await? == 0x97, "a full queue had room");

        // Only the old program shows what the cluster has for the retired settings.
        stop(&mut cluster, 0).await?;
        start_all(&mut cluster).await?;
        let exported = run_old(&cluster, "export").await?;
        let is_unchanged = exported.contains("\"refuse\"") && exported.contains("\"same\"");
        ensure!(is_unchanged && !exported.contains("wait_for_room"), "{exported}");

        replace_all(&mut cluster).await?;
        run(&cluster, "cluster upgrade", 0).await?.says(&["it was refuse"])?;
        run(&cluster, &apply_command(&cluster, "cluster", &exported)?, 0).await?.says(&["refuse is gone"])?;
        run(&cluster, "settings set when_queue_full=refuse", 1).await?.says(&["write keep"])?;
        ensure!(setting(&cluster, "when_queue_full").await? == "keep");
        Ok(())
    })
}

#[test]
fn upgrade_waits_for_force_if_the_budget_or_a_retained_limit_has_dropped() -> Result<()> {
    story(LIMIT, async {
        let settings = "backlog_budget = \"16 KiB\"\nqueued_in_memory = 0\nmaximum_retained_messages = 1";
        let mut cluster = old_cluster(settings).await?;
        leave(&cluster, "away").await?;
        publish(&cluster, Version::V5, "away", 40, false).await?;

        stop(&mut cluster, 0).await?;
        let at_once = ("QUARTET__CLUSTER__UPGRADE_AFTER".to_owned(), "1s".to_owned());
        cluster.node(0).set_environment(vec![at_once]);
        start(&mut cluster, 0, None)?;
        cluster.serves().await?;
        cluster.logs(0, &["behaviour 9 waits", "disk budget"]).await?;
        let status = async || anyhow::Ok(cluster.command(&["status"]).await?.stdout);
        let said = status().await?;
        ensure!(said.contains("9 waits: the disk budget") && said.contains("--force"), "{said}");
        ensure!(!said.contains("retained messages has dropped"), "{said}");

        for topic in ["first", "second"] {
            publish(&cluster, Version::V311, topic, 1, true).await?;
        }
        until("the status names the retained limit", || async {
            Ok(status()
                .await?
                .contains("a limit of retained messages has dropped messages within the last day"))
        })
        .await?;
        run(&cluster, "cluster upgrade", 1).await?.says(&["disk budget", "--force"])?;
        ensure!(cluster_version(&cluster).await? == [8], "it has not waited");

        run(&cluster, "cluster upgrade --force", 0).await?.says(&["when_queue_full is keep"])?;
        upgraded(&cluster).await?;
        ensure!(!status().await?.contains("waits:"));
        Ok(())
    })
}

#[test]
fn leader_that_upgrades_by_itself_logs_each_change() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = old_cluster("maximum_queued_messages = 100000").await?;
        stop(&mut cluster, 0).await?;
        let at_once = ("QUARTET__CLUSTER__UPGRADE_AFTER".to_owned(), "1s".to_owned());
        cluster.node(0).set_environment(vec![at_once]);
        start(&mut cluster, 0, None)?;
        cluster.serves().await?;
        upgraded(&cluster).await?;
        cluster.logs(0, &["when_queue_full is drop-newest", "maximum_queued_messages"]).await?;
        ensure!(setting(&cluster, "when_queue_full").await? == "drop-newest");
        ensure!(setting(&cluster, "maximum_queued_messages").await? == "100000");
        Ok(())
    })
}

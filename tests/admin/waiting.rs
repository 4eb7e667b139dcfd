//! Tests that operators can see who waits for whom: in `why`, `client show`, the status, the metrics and the log.

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, LIMIT, SOON, Version, eventually, frame, http, story,
    until,
};
use serde_json::Value;

use crate::security::users::Plant;
use crate::storage::backlog_operator::{leave, one_node, run};
use crate::upgrade::release;

/// Runs a command until its output contains all `words`, and returns the output.
async fn says(cluster: &Cluster, line: &str, words: &[&str]) -> Result<String> {
    eventually(&format!("{line} says {words:?}"), SOON, || async {
        let said = cluster.run(0, &Vec::from_iter(line.split(' '))).await?.stdout;
        ensure!(words.iter().all(|words| said.contains(words)), "{said}");
        Ok(Some(said))
    })
    .await
}

async fn status(cluster: &Cluster) -> Result<Value> {
    cluster.command(&["status", "--json"]).await?.json()
}

/// Leaves the session `archive` offline, with a full queue of one message for `orders/#`.
async fn fill_archive(cluster: &Cluster) -> Result<()> {
    leave(cluster, &Connect::kept(Version::V5, "archive"), "orders/#").await?;
    run(cluster, "backlog limit --session archive --messages 1 --when-full keep", 0).await?;
    Client::connect(cluster.address(0), &Connect::clean(Version::V5, ""))
        .await?
        .publish("orders/0", "", 1, 1)
        .await
}

/// Connects to a node, and sends one message to each topic without waiting for the answers.
async fn send(cluster: &Cluster, node: usize, connect: &Connect, topics: &[&str]) -> Result<Client> {
    let mut client = Client::connect(cluster.address(node), connect).await?;
    for (id, topic) in (1..).zip(topics) {
        client.send(&frame::publish(connect.version, topic, "x", 1, Some(id), false)).await?;
    }
    Ok(client)
}

#[test]
fn wait_is_told_from_both_sides_and_through_any_node() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions::patient()).await?;
        let cluster = &plant.cluster;
        fill_archive(cluster).await?;
        let mut old =
            send(cluster, 1, &Connect::clean(Version::V311, "press-7"), &["orders/1", "other", "orders/2"])
                .await?;
        let queue = "room in the queue of the session \"archive\"";
        says(cluster, "client show press-7", &["3 messages (", queue, "the first is for orders/1"]).await?;
        let mut new = send(cluster, 2, &Connect::clean(Version::V5, "press-8"), &["orders/3"]).await?;

        says(cluster, "why press-7", &["problem", "3 messages (", queue, "also those for other topics"])
            .await?;
        says(cluster, "why press-8", &["1 message has waited", queue]).await?;
        let both = "\"press-7\", \"press-8\"";
        says(cluster, "why archive", &["It keeps publishers waiting: 2 publishers", both]).await?;
        for line in ["client show archive", "backlog show"] {
            says(cluster, line, &[queue, both]).await?;
        }
        says(cluster, "status", &["degraded: ", "publishers wait for room", queue, both]).await?;
        let session = plant.ask(2, "GET sessions/press-7", Value::Null, 200).await?;
        ensure!(
            session["wait"]["held"]["messages"] == 3
                && session["wait"]["waits_for"]["queue"]["name"] == "archive",
            "{session}"
        );
        let backlog = plant.ask(0, "GET backlog", Value::Null, 200).await?;
        ensure!(
            backlog["waiting_publishers"] == 2 && backlog["waiting_lines"][0]["first"][0] == "press-7",
            "{backlog}"
        );

        cluster.metric_becomes(0, "quartet_waiting_publishers", 2).await?;
        cluster
            .metric_becomes(0, "quartet_waiting_line_publishers{rank=\"1\",kind=\"session\",link=\"\"}", 2)
            .await?;
        cluster.metric_becomes(1, "quartet_held_messages", 3).await?;
        ensure!(cluster.metric(1, "quartet_held_longest_seconds").await? >= 2.0);
        let metrics = http::get(cluster.http_address(1), "/metrics").await?.body;
        ensure!(!metrics.contains("press-7") && !metrics.contains("archive"), "the metrics name a client");
        cluster.logs(1, &["publisher waits for", "press-7", "archive"]).await?;

        plant.run("backlog limit --session archive --messages 1000000").await?;
        for id in 1..=3 {
            old.receive_ack(AckKind::PubAck, id).await?;
        }
        new.receive_ack(AckKind::PubAck, 1).await?;
        cluster.logs(1, &["publisher no longer waits for", "press-7", "archive"]).await?;
        cluster.metric_becomes(1, "quartet_held_clients", 0).await?;
        cluster.metric_becomes(1, "quartet_messages_held_total", 3).await?;
        cluster.metric_becomes(1, "quartet_messages_refused_total", 0).await?;
        until("no alarm tells of the wait", || async {
            Ok(!status(cluster).await?.to_string().contains("publishers-wait"))
        })
        .await?;
        ensure!(!plant.run("why press-7").await?.contains("problem"));
        Ok(())
    })
}

#[test]
fn reader_that_moves_is_no_alarm_but_one_that_stands_is_named() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node("").await?;
        let connect = Connect { receive_maximum: Some(1), ..Connect::kept(Version::V5, "screen") };
        let mut reader = Client::connect(cluster.address(0), &connect).await?;
        reader.subscribe(1, &[("orders/#", 1)]).await?;
        run(&cluster, "backlog limit --session screen --messages 1 --when-full keep", 0).await?;
        let _press = send(&cluster, 0, &Connect::clean(Version::V5, "press"), &["orders/1"; 500]).await?;
        // The publisher is in the line for longer than one that stands may be.
        for _ in 0..60 {
            reader.take().await?;
            let status = status(&cluster).await?;
            ensure!(status["health"] == "healthy", "{status}");
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
        says(
            &cluster,
            "status",
            &["degraded: publishers wait for room", "the session \"screen\": \"press\""],
        )
        .await?;
        says(&cluster, "why screen", &["It keeps publishers waiting", "its program hangs"]).await.map(drop)
    })
}

#[test]
fn client_that_waits_for_us_is_not_blamed_for_its_open_deliveries() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node("").await?;
        fill_archive(&cluster).await?;
        let connect = Connect { receive_maximum: Some(1), ..Connect::kept(Version::V5, "worker") };
        let mut worker = send(&cluster, 0, &connect, &["orders/1"]).await?;
        worker.subscribe(2, &[("jobs", 1)]).await?;
        let _boss = send(&cluster, 0, &Connect::clean(Version::V5, "boss"), &["jobs"; 3]).await?;
        let said = says(&cluster, "why worker", &["only when its own waiting messages are answered"]).await?;
        ensure!(!said.contains("hangs"), "{said}");
        Ok(())
    })
}

#[test]
fn publishers_that_give_up_degrade_the_status_and_few_of_them_are_logged() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node("").await?;
        fill_archive(&cluster).await?;
        let mut devices = Vec::new();
        for number in 0..40 {
            let connect = Connect::clean(Version::V311, format!("device-{number}"));
            devices.push(send(&cluster, 0, &connect, &["orders/1"]).await?);
        }
        says(&cluster, "status", &["40 publishers have waited", "and 35 more"]).await?;
        says(&cluster, "why device-39", &["problem"]).await?;
        cluster.logs(0, &["more publishers wait for room than are logged"]).await?;
        drop(devices);
        cluster.metric_becomes(0, "quartet_waits_given_up_total", 40).await?;
        says(
            &cluster,
            "status",
            &[
                "publishers wait for room",
                "connections that ended while their messages waited (the last of \"device-",
            ],
        )
        .await?;
        says(&cluster, "why device-3", &["1 connection of it ended while its messages waited"]).await?;
        cluster.logs(0, &["no publisher on this node waits"]).await?;
        let log = cluster.log(0)?;
        let [begun, ended] =
            ["publisher waits for", "publisher no longer waits"].map(|words| log.matches(words).count());
        ensure!((1..=20).contains(&begun) && ended >= begun && ended <= 20, "{log}");
        Ok(())
    })
}

#[test]
fn short_queues_are_named_beside_many_longer_ones() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node("").await?;
        for number in 0..12 {
            leave(&cluster, &Connect::kept(Version::V5, format!("long-{number}")), "photos").await?;
        }
        leave(&cluster, &Connect::kept(Version::V5, "away"), "t").await?;
        let connect = Connect { receive_maximum: Some(1), ..Connect::kept(Version::V5, "slow") };
        let mut slow = Client::connect(cluster.address(0), &connect).await?;
        slow.subscribe(1, &[("t", 1)]).await?;
        run(&cluster, "backlog limit --session away --messages 6 --when-full keep", 0).await?;
        run(&cluster, "backlog limit --session slow --messages 2 --when-full keep", 0).await?;
        let mut sender = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "")).await?;
        sender.publish("photos", vec![7; 10_000], 1, 1).await?;
        for id in 2..=4 {
            sender.publish("t", "", 1, id).await?;
        }
        says(
            &cluster,
            "status",
            &["client delete --force away", "notice: the session \"slow\" is full with 2 messages"],
        )
        .await?;
        says(&cluster, "backlog show", &["slow"]).await.map(drop)
    })
}

#[test]
fn status_names_a_client_whose_message_can_never_fit() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node("[settings]\nmaximum_retained_bytes = 1000\n").await?;
        let mut camera = Client::connect(cluster.address(0), &Connect::kept(Version::V311, "camera")).await?;
        camera
            .send(&frame::publish_with(Version::V311, "photo", [7; 5000], 1, Some(1), false, true, &[]))
            .await?;
        camera.closed().await?;
        says(
            &cluster,
            "status",
            &["degraded: ", "can never fit (the last of \"camera\", at the limit retained): 1"],
        )
        .await?;
        says(&cluster, "why camera", &["even when nothing else is stored"]).await?;
        cluster.metric_becomes(0, "quartet_connections_ended_total{reason=\"never_fits\"}", 1).await
    })
}

#[test]
fn token_of_a_tenant_sees_no_waits() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node("").await?;
        run(&cluster, "tenant add acme", 0).await?;
        let token = cluster
            .run(0, &["token", "add", "portal", "--role", "users", "--tenant", "acme"])
            .await?
            .expect_code(0)?
            .stdout;
        let header = format!("Authorization: Bearer {}", token.trim());
        fill_archive(&cluster).await?;
        for path in ["backlog", "nodes", "alarms", "sessions/archive", "why?client_id=archive"] {
            let told =
                http::request(cluster.http_address(0), "GET", &format!("/api/v1/{path}"), &[&header], "")
                    .await?;
            // It looks for the session among those of its tenant.
            ensure!(told.status == if path == "sessions/archive" { 404 } else { 403 }, "{path}: {told:?}");
        }
        Ok(())
    })
}

#[test]
fn wait_is_told_beside_a_node_of_the_last_release() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 2, ..ClusterOptions::patient() })?;
        cluster.node(1).set_binary(Some(release("0.8.0")?));
        cluster.restart_all().await?;
        // The cluster stays at behaviour 8 at most, where only a client's own node knows that it waits.
        cluster.command(&["upgrade"]).await?;
        fill_archive(&cluster).await?;
        let _press =
            send(&cluster, 0, &Connect::clean(Version::V311, "press"), &["orders/1", "orders/2"]).await?;
        says(&cluster, "status", &["publishers wait for room on node-1", "those of \"press\" have waited"])
            .await?;
        cluster.logs(0, &["publisher waits for room", "press"]).await?;
        let token = cluster.run(0, &["token", "add", "ops", "--role", "read"]).await?.expect_code(0)?.stdout;
        let header = format!("Authorization: Bearer {}", token.trim());
        until("the new node explains it", || async {
            let told =
                http::request(cluster.http_address(0), "GET", "/api/v1/why?client_id=press", &[&header], "")
                    .await?;
            Ok(told.body.contains("It is held up as a publisher"))
        })
        .await?;
        cluster.run(1, &["why", "press"]).await?.expect_code(0)?;
        Ok(())
    })
}

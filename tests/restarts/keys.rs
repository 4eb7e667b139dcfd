//! Idempotency keys over MQTT and HTTP.

use anyhow::{Context, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, http, quartet, story};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{NEW, REPEATED, asking, publish_with, values};
use crate::security::users::Plant;

async fn keyed(client: &mut Client, topic: &str, payload: &str, key: &str) -> Result<(u8, bool)> {
    publish_with(client, topic, payload, &[("idempotency-key", key)]).await
}

/// Publishes a marker, and returns the messages that `reader` gets before it, each as `topic payload`.
async fn before_marker(publisher: &mut Client, reader: &mut Client) -> Result<Vec<String>> {
    publisher.publish("orders/marker", "marker", 1, 9).await?;
    let mut payloads = Vec::new();
    loop {
        let message = reader.take().await?;
        match String::from_utf8(message.payload)? {
            marker if marker == "marker" => return Ok(payloads),
            payload => payloads.push(format!("{} {payload}", message.topic)),
        }
    }
}

#[test]
fn repeated_idempotency_key_is_detected_on_any_node_after_a_restart_or_restore() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        plant.connect(0, &asking("reader")).await?.subscribe(1, &[("orders/#", 1)]).await?;
        let mut first = plant.connect(0, &asking("first")).await?;
        ensure!(values(first.connack().context("no CONNACK")?.properties(), "idempotency-key") == ["true"]);
        ensure!(keyed(&mut first, "orders/1", "stored", "a").await? == NEW);
        // A backup forces a checkpoint. After the restart, key `a` therefore comes from the stored state, and key `b` from the log.
        let file = plant.cluster.directory().join("backup").display().to_string();
        plant.run(&format!("backup create {file}")).await?;
        let mut old = plant.connect(1, &Connect::clean(Version::V311, "old")).await?;
        old.publish("$once/b/orders/1", "logged", 2, 1).await?;
        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;

        let mut second = plant.connect(2, &asking("second")).await?;
        ensure!(keyed(&mut second, "orders/1", "stored", "a").await? == REPEATED);
        let traced = [("traceparent", "another"), ("idempotency-key", "b")];
        ensure!(publish_with(&mut second, "orders/1", "logged", &traced).await? == REPEATED);
        ensure!(publish_with(&mut second, "$once/a/orders/1", "stored", &[]).await? == REPEATED);
        ensure!(keyed(&mut second, "orders/1", "other", "a").await? == (0x83, false));
        ensure!(keyed(&mut second, "orders/2", "stored", "a").await? == NEW);
        ensure!(publish_with(&mut second, "$once//orders/1", "no key", &[]).await? == (0x90, false));
        let got = before_marker(&mut second, &mut plant.connect(1, &asking("reader")).await?).await?;
        ensure!(got == ["orders/1 stored", "orders/1 logged", "orders/2 stored"], "{got:?}");
        plant.cluster.metric_becomes(0, "quartet_idempotency_key_repeats_total", 3).await?;
        plant.cluster.metric_becomes(0, "quartet_idempotency_key_conflicts_total", 1).await?;
        plant.tries("cluster status").await?.says(&["idempotency keys: 3 in", "they last"])?;

        let mut restored = Cluster::prepare(&ClusterOptions::default())?;
        let config = restored.node_directory(0).join("quartet.toml").display().to_string();
        quartet(["backup", "restore", &file, "--config", &config]).await?.expect_code(0)?;
        restored.restart_all().await?;
        let mut third = Client::connect(restored.address(1), &asking("third")).await?;
        ensure!(keyed(&mut third, "orders/1", "stored", "a").await? == REPEATED);
        ensure!(
            keyed(&mut third, "orders/1", "logged", "b").await? == NEW,
            "the backup has not this message"
        );
        Ok(())
    })
}

#[test]
fn acl_checks_the_topic_after_the_once_prefix_and_a_denial_leaves_the_key_unused() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let file = plant.cluster.directory().join("acl");
        let load = async |rules: &str| {
            std::fs::write(&file, rules)?;
            plant.run(&format!("acl load {}", file.display())).await
        };
        load("deny everyone publish orders/secret\nallow everyone all orders/#\n").await?;
        let (mut shop, mut reader) =
            (plant.connect(0, &asking("shop")).await?, plant.connect(0, &asking("reader")).await?);
        reader.subscribe(1, &[("orders/#", 1)]).await?;
        for topic in
            ["$once/a/orders/secret", "$delayed/1/$once/a/orders/secret", "$once/a/$delayed/1/orders/secret"]
        {
            ensure!(publish_with(&mut shop, topic, "late", &[]).await? == (0x87, false), "{topic}");
        }
        plant.tries("acl test - shop publish $once/a/orders/secret").await?.expect_code(1)?;
        ensure!(publish_with(&mut shop, "$once/a/$once/b/orders/1", "two keys", &[]).await? == (0x90, false));
        let will = Some(quartet_tests::Will::new("$once/a/orders/will", "gone", 1));
        drop(plant.connect(0, &Connect { will, ..Connect::clean(Version::V311, "device") }).await?);
        ensure!(reader.take().await?.topic == "orders/will");
        load("allow everyone all orders/#\n").await?;
        ensure!(publish_with(&mut shop, "$once/a/$delayed/1/orders/secret", "late", &[]).await? == NEW);
        ensure!(publish_with(&mut shop, "$delayed/0/$once/a/orders/secret", "late", &[]).await? == REPEATED);
        ensure!(reader.take().await?.topic == "orders/secret");
        reader.silence().await
    })
}

#[test]
fn full_idempotency_key_table_rejects_new_keys_until_its_limit_is_raised() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        plant.run("settings set idempotency_key_memory=1KB").await?;
        plant.run("queue add orders --filter orders/#").await?;
        let mut shop = plant.connect(0, &asking("shop").refused_when_full()).await?;
        let mut taken = 0;
        while keyed(&mut shop, "orders/1", "order", &taken.to_string()).await? == NEW {
            taken += 1;
            ensure!(taken < 30, "1 KB holds about 20 keys");
        }
        ensure!(keyed(&mut shop, "orders/1", "order", "next").await? == (0x97, false));
        ensure!(keyed(&mut shop, "orders/1", "order", "0").await? == REPEATED);
        ensure!(publish_with(&mut shop, "orders/1", "without a key", &[]).await? == NEW);
        let mut old = plant.connect(1, &Connect::clean(Version::V311, "old")).await?;
        old.send(&quartet_tests::frame::publish(
            Version::V311,
            "$once/late/orders/1",
            "waits",
            1,
            Some(7),
            false,
        ))
        .await?;
        let names_it =
            || async { Ok(plant.tries("status").await?.says(&["idempotency_key_memory"]).is_ok()) };
        quartet_tests::until("the status names the setting", names_it).await?;
        plant.run("settings set idempotency_key_memory=1MB").await?;
        ensure!(old.receive_ack(quartet_tests::AckKind::PubAck, 7).await? == 0);
        ensure!(keyed(&mut shop, "orders/1", "waits", "late").await? == REPEATED);
        Ok(())
    })
}

#[test]
fn mqtt_link_forwards_each_keyed_message_with_a_new_unique_idempotency_key() -> Result<()> {
    story(LIMIT, async {
        let (near, far) = (Plant::start().await?, Plant::start().await?);
        let mut reader = far.connect(0, &asking("reader")).await?;
        reader.subscribe(1, &[("orders/#", 1)]).await?;
        near.run(&format!("link add out --filter orders/# --to mqtt://{}", far.cluster.address(0))).await?;
        for user in ["ann", "bob"] {
            let connect = asking(user).with_login(user, near.run(&format!("user add {user}")).await?);
            ensure!(keyed(&mut near.connect(0, &connect).await?, "orders/1", "order", "same").await? == NEW);
        }
        let messages = [reader.take().await?, reader.take().await?];
        let keys = messages.each_ref().map(|message| values(&message.properties, "idempotency-key"));
        ensure!(
            keys.iter().all(|keys| keys.len() == 1 && keys[0] != "same") && keys[0] != keys[1],
            "{keys:?}"
        );
        Ok(())
    })
}

pub(crate) async fn post(
    cluster: &Cluster,
    login: &str,
    key: Option<&str>,
    message: Value,
) -> Result<String> {
    let login = format!("Authorization: Basic {}", BASE64_STANDARD.encode(login));
    let key = key.map(|key| format!("Idempotency-Key: {key}"));
    let headers = Vec::from_iter([Some(login.as_str()), key.as_deref()].into_iter().flatten());
    let told =
        http::request(cluster.http_address(0), "POST", "/api/v1/publish", &headers, &message.to_string())
            .await?;
    if told.status != 200 {
        return Ok(told.status.to_string());
    }
    // Only newer releases also count the receivers.
    Ok(json!({ "repeated": told.body.parse::<Value>()?["repeated"] }).to_string())
}

pub(crate) const POSTED: &str = r#"{"repeated":false}"#;
pub(crate) const POSTED_BEFORE: &str = r#"{"repeated":true}"#;

#[test]
fn http_key_repeat_compares_topic_and_payload_and_a_recreated_user_starts_afresh() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let (cluster, login) = (&plant.cluster, format!("shop:{}", plant.run("user add shop").await?));
        let order = json!({ "topic": "orders/1", "payload": "one" });
        ensure!(post(cluster, &login, Some("a"), order.clone()).await? == POSTED);
        let later = json!({ "topic": "orders/1", "payload": "one", "properties": { "message_expiry": 60 } });
        ensure!(post(cluster, &login, Some("a"), later).await? == POSTED_BEFORE);
        ensure!(
            post(cluster, &login, Some("a"), json!({ "topic": "orders/2", "payload": "one" })).await?
                == "422"
        );
        plant.run("user remove shop").await?;
        let login = format!("shop:{}", plant.run("user add shop").await?);
        ensure!(post(cluster, &login, Some("a"), order.clone()).await? == POSTED);

        plant.run("settings set idempotency_key_memory=1B").await?;
        ensure!(post(cluster, &login, Some("b"), order.clone()).await? == "429");
        ensure!(post(cluster, &login, None, order).await? == POSTED, "a request without a key needs no room");
        Ok(())
    })
}

#[test]
fn http_payload_keeps_its_line_ends() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let login = BASE64_STANDARD.encode(format!("shop:{}", plant.run("user add shop").await?));
        let mut reader = plant.connect(0, &Connect::clean(Version::V5, "reader")).await?;
        reader.subscribe(1, &[("orders/#", 2)]).await?;
        for (key, payload, answer) in [
            ("a", "[1,\n2]", r#"{"receivers":1,"repeated":false}"#),
            ("a", "[1,\r\n2]", "HTTP/1.1 422"),
            ("b", "[1,\r\n4]", r#"{"receivers":1,"repeated":false}"#),
            ("b", "[1,\r\n4]", POSTED_BEFORE),
        ] {
            let body = format!(r#"{{"topic": "orders/1", "key": "{key}", "payload": {payload}}}"#);
            let head =
                format!("POST /api/v1/publish HTTP/1.1\r\nHost: q\r\nAuthorization: Basic {login}\r\n");
            let (mut socket, mut told) =
                (TcpStream::connect(plant.cluster.http_address(0)).await?, String::new());
            socket
                .write_all(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes())
                .await?;
            // A client may close its side after the request, as `nc` does.
            socket.shutdown().await?;
            socket.read_to_string(&mut told).await?;
            ensure!(told.contains(answer), "{payload:?}: {told}");
        }
        for payload in ["[1,\n2]", "[1,\r\n4]"] {
            ensure!(reader.take().await?.payload == payload.as_bytes());
        }
        Ok(())
    })
}

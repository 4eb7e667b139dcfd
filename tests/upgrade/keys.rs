//! Tests the idempotency keys, message ids and QoS 2 window of 0.6.0 in a cluster that is upgraded from 0.5.0.

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, LIMIT, story, until};
use serde_json::json;

use super::{release, start, stop, upgrade};
use crate::restarts::keys::{POSTED, POSTED_BEFORE, post};
use crate::restarts::{NEW, REPEATED, asking, publish_with, values};

#[test]
fn http_idempotency_keys_survive_the_upgrade_and_mqtt_keys_need_their_setting() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions::default())?;
        for node in 0..3 {
            start(&mut cluster, node, Some(release("0.5.0")?))?;
        }
        cluster.healthy().await?;
        until("the cluster takes users", || async {
            Ok(cluster.run(0, &["user", "add", "first"]).await?.code == Some(0))
        })
        .await?;
        let login =
            format!("shop:{}", cluster.run(0, &["user", "add", "shop"]).await?.expect_code(0)?.stdout.trim());
        let order = |payload: &str| json!({ "topic": "orders/1", "payload": payload });
        Client::connect(cluster.address(0), &asking("books")).await?.subscribe(1, &[("orders/#", 1)]).await?;
        for node in 0..3 {
            // The first message is published through 0.5.0, and the others through this release in a mixed-version cluster.
            ensure!(post(&cluster, &login, Some(&node.to_string()), order("old")).await? == POSTED);
            stop(&mut cluster, node).await?;
            start(&mut cluster, node, None)?;
            cluster.healthy().await?;
            // These commands must find an upgraded node, because 0.5.0 does not know their requests.
            cluster.run(2, &["session", "queue", "books"]).await?.expect_code(0)?;
            cluster.run(2, &["export"]).await?.expect_code(0)?.says(&["shop"])?;
        }
        upgrade(&cluster).await?;
        for key in ["0", "1", "2"] {
            ensure!(post(&cluster, &login, Some(key), order("old")).await? == POSTED_BEFORE);
            ensure!(post(&cluster, &login, Some(key), order("other")).await? == "422");
        }
        let mut books = Client::connect(cluster.address(1), &asking("books")).await?;
        let connack = books.connack().context("no CONNACK")?.properties();
        ensure!(values(connack, "message-id") == ["true"] && values(connack, "idempotency-key").is_empty());
        let mut ids = std::collections::BTreeSet::new();
        for _ in 0..3 {
            ensure!(ids.insert(values(&books.take().await?.properties, "message-id").concat()), "{ids:?}");
        }
        ensure!(cluster.session("books").await?["qos2_window"].is_null());

        let mut shop = Client::connect(cluster.address(0), &asking("shop")).await?;
        for _ in 0..2 {
            ensure!(
                publish_with(&mut shop, "$once/a/orders/1", "new", &[("idempotency-key", "a")]).await? == NEW
            );
        }
        cluster.run(0, &["settings", "set", "idempotency_keys=true"]).await?.expect_code(0)?;
        for answer in [NEW, REPEATED] {
            ensure!(publish_with(&mut shop, "$once/a/orders/1", "new", &[]).await? == answer);
        }
        ensure!(books.take().await?.topic == "orders/1");
        books.silence().await
    })
}

//! Tests the idempotency keys, message ids and QoS 2 window of 0.6.0 in a cluster that is upgraded from 0.5.0.

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, LIMIT, story};
use serde_json::json;

use super::stored::FIFTH;
use super::{replace_all, upgrade};
use crate::restarts::keys::{POSTED, POSTED_BEFORE, post};
use crate::restarts::{NEW, REPEATED, asking, publish_with, values};

#[test]
fn http_idempotency_keys_survive_the_upgrade_and_mqtt_keys_come_with_it() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = FIFTH.run_in_last_release().await?;
        let login =
            format!("shop:{}", cluster.run(0, &["user", "add", "shop"]).await?.expect_code(0)?.stdout.trim());
        let order = |payload: &str| json!({ "topic": "orders/1", "payload": payload });
        Client::connect(cluster.address(0), &asking("books")).await?.subscribe(1, &[("orders/#", 1)]).await?;
        for key in ["0", "1", "2"] {
            ensure!(post(&cluster, &login, Some(key), order("old")).await? == POSTED);
        }
        replace_all(&mut cluster).await?;
        for key in ["0", "1", "2"] {
            ensure!(post(&cluster, &login, Some(key), order("old")).await? == POSTED_BEFORE);
            ensure!(post(&cluster, &login, Some(key), order("other")).await? == "422");
        }
        let mut books = Client::connect(cluster.address(0), &asking("books")).await?;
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
        let set = cluster.run(0, &["settings", "set", "idempotency_keys=true", "--dry-run"]).await?;
        set.says(&["idempotency_keys: false -> true"])?;
        upgrade(&cluster).await?;
        for answer in [NEW, REPEATED] {
            ensure!(publish_with(&mut shop, "$once/a/orders/1", "new", &[]).await? == answer);
        }
        ensure!(books.take().await?.topic == "orders/1");
        books.silence().await
    })
}

//! What the cluster acknowledges and may not deliver is kept, and arrives once when an operator retries it.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, LIMIT, Version, frame, quartet, story, until,
};
use serde_json::{Value, json};

use super::apply::one_node;
use crate::security::users::Plant;
use crate::storage::backlog_operator::{leave, publish_many};

async fn load_acl(cluster: &Cluster, node: usize, rules: &str) -> Result<()> {
    let file = cluster.directory().join("acl.txt");
    fs::write(&file, format!("default allow\n{rules}"))?;
    cluster.run(node, &["acl", "load", "--force", &file.display().to_string()]).await?.expect_code(0)?;
    Ok(())
}

async fn until_letters(cluster: &Cluster, node: usize, count: u32) -> Result<()> {
    cluster.metric_becomes(node, "quartet_dead_letters", count).await
}

#[test]
fn denied_messages_outlast_a_kill_of_all_nodes_and_arrive_once_after_a_retry() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        let erp = Connect::kept(Version::V5, "erp");
        leave(&plant.cluster, &erp, "meters/#").await?;
        load_acl(&plant.cluster, 0, "deny everyone publish meters/7").await?;
        let mut meter = plant.connect(1, &Connect::kept(Version::V311, "meter-7")).await?;
        meter.publish("meters/7", "1", 2, 1).await?;
        until_letters(&plant.cluster, 0, 1).await?;
        plant.tries("status").await?.expect_code(0)?.says(&[
            "1 dead letter",
            "\"meter-7\"",
            "\"meters/7\"",
        ])?;
        for number in 2..=40 {
            meter.publish("meters/7", number.to_string(), 2, number).await?;
        }

        for node in 0..3 {
            plant.cluster.kill(node)?;
        }
        plant.cluster.restart_all().await?;
        plant.tries("dead-letters retry").await?.expect_code(1)?.says(&["40 still denied"])?;
        load_acl(&plant.cluster, 0, "").await?;
        ensure!(plant.run("dead-letters retry --filter other/#").await? == "retried 0 dead letters");
        ensure!(plant.run("dead-letters retry --client meter-7").await? == "retried 40 dead letters");
        let mut erp = plant.connect(2, &erp).await?;
        for number in 1..=40 {
            ensure!(erp.take().await?.payload == number.to_string().as_bytes());
        }
        erp.silence().await?;
        ensure!(!plant.run("status").await?.contains("dead letter"));
        ensure!(plant.run("audit").await?.contains("dead-letters retry"));
        Ok(())
    })
}

/// Most of the queue is on disk, and its letters take more than one page.
#[test]
fn queue_that_a_new_acl_denies_is_in_a_backup_and_goes_back_to_its_receiver_alone() -> Result<()> {
    const MESSAGES: u16 = 1200;
    story(2 * LIMIT, async {
        let plant = one_node().await?;
        plant.run("settings set queued_in_memory=16").await?;
        let erp = Connect::kept(Version::V5, "erp");
        leave(&plant.cluster, &erp, "orders").await?;
        ensure!(publish_many(&plant.cluster, "orders", MESSAGES, 100).await? == 0);
        load_acl(&plant.cluster, 0, "deny client erp receive orders").await?;
        let _denied = plant.connect(0, &erp).await?;
        until_letters(&plant.cluster, 0, MESSAGES.into()).await?;
        ensure!(plant.ask(0, "GET backlog", Value::Null, 200).await?["used_bytes"] == 0);

        let file = plant.cluster.directory().join("backup").display().to_string();
        plant.run(&format!("backup create {file}")).await?;
        let mut restored = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let config = restored.node_directory(0).join("quartet.toml").display().to_string();
        quartet(["backup", "restore", &file, "--config", &config]).await?.expect_code(0)?;
        restored.restart_all().await?;
        load_acl(&restored, 0, "").await?;
        let mut other = Client::connect(restored.address(0), &Connect::clean(Version::V5, "other")).await?;
        other.subscribe(1, &[("orders", 1)]).await?;
        restored
            .run(0, &["dead-letters", "retry"])
            .await?
            .expect_code(0)?
            .says(&["retried 1200 dead letters"])?;
        ensure!(restored.session("erp").await?["queue"]["messages"] == MESSAGES);
        other.silence().await
    })
}

#[test]
fn retry_keeps_what_a_denied_subscriber_or_a_queue_that_drops_would_lose() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let erp = Connect::kept(Version::V5, "erp");
        leave(&plant.cluster, &erp, "meters/#").await?;
        leave(&plant.cluster, &Connect::kept(Version::V5, "abandoned"), "meters/#").await?;
        plant.run("settings set maximum_queued_messages=10 when_queue_full=drop-newest --force").await?;
        load_acl(&plant.cluster, 0, "deny everyone all meters/#").await?;
        let mut meter = plant.connect(0, &Connect::clean(Version::V311, "meter")).await?;
        for number in 1..=50 {
            meter.publish("meters/7", number.to_string(), 1, number).await?;
        }

        load_acl(&plant.cluster, 0, "deny everyone receive meters/#").await?;
        plant.tries("dead-letters retry").await?.expect_code(1)?.says(&["retried 0", "50 still denied"])?;
        load_acl(&plant.cluster, 0, "").await?;
        leave(&plant.cluster, &Connect::kept(Version::V5, "member"), "$share/g/meters/#").await?;
        plant.tries("dead-letters retry").await?.expect_code(1)?.says(&["retried 10", "finds no room"])?;
        let mut erp = plant.connect(0, &erp).await?;
        let read = async {
            for number in 1..=50 {
                ensure!(erp.take().await?.payload == number.to_string().as_bytes());
            }
            Ok(())
        };
        let retry =
            until("all are retried", async || Ok(plant.tries("dead-letters retry").await?.code == Some(0)));
        tokio::try_join!(read, retry)?;
        erp.silence().await
    })
}

#[test]
fn retry_of_all_leaves_a_guessed_repetition_out() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let mut counter = plant.connect(0, &Connect::clean(Version::V5, "counter")).await?;
        counter.subscribe(1, &[("till", 1)]).await?;
        let connect = Connect::kept(Version::V311, "till");
        let mut till = plant.connect(0, &connect).await?;
        for id in 1..=10 {
            till.publish("till", "coin", 2, id).await?;
            counter.take().await?;
        }
        till.reset()?;
        let mut till = plant.connect(0, &connect).await?;
        till.send(&frame::publish(Version::V311, "till", "coin", 2, Some(10), true)).await?;
        till.receive_ack(AckKind::PubRec, 10).await?;

        plant.tries("dead-letters retry").await?.expect_code(0)?.says(&["retried 0", "1 left out"])?;
        counter.silence().await?;
        let letter = plant.ask(0, "GET dead-letters/1", Value::Null, 200).await?;
        ensure!(letter["reason"] == "repetition" && letter["message"]["payload"] == "coin", "{letter}");
        plant.run("dead-letters retry --reason repetition").await?;
        ensure!(counter.take().await?.payload == b"coin");
        Ok(())
    })
}

#[test]
fn token_of_a_tenant_has_only_its_own_and_clearing_needs_force() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        load_acl(&plant.cluster, 0, "deny client plc publish #\ndeny user console:ops receive #").await?;
        for tenant in ["acme", "beta"] {
            plant.run(&format!("tenant add {tenant}")).await?;
            let secret = plant.run(&format!("user add of-{tenant} --tenant {tenant}")).await?;
            let connect = Connect::clean(Version::V311, "plc").with_login(format!("of-{tenant}"), secret);
            plant.connect(0, &connect).await?.publish("valve", tenant, 1, 1).await?;
        }
        let all = plant.ask(0, "GET dead-letters", Value::Null, 200).await?;
        ensure!(all["total"] == 2 && all["messages"][1]["message"]["topic"] == "beta/valve", "{all}");
        ensure!(all["messages"][1]["message"]["payload"] == "", "the ACL hides it: {all}");

        let ask = async |flags: &str, request: &str, body: Value| {
            let name = flags.replace([' ', '-'], "") + &request.len().to_string();
            let token = plant.run(&format!("token add {name} --role users {flags}")).await?;
            plant.ask_as(&format!("Authorization: Bearer {token}"), 0, request, body).await
        };
        let own: Value = ask("--tenant acme", "GET dead-letters", Value::Null).await?.body.parse()?;
        let letter = &own["messages"][0];
        ensure!(own["total"] == 1 && own["messages"][1].is_null(), "{own}");
        ensure!(letter["client_id"] == "plc" && letter["message"]["topic"] == "valve", "{own}");
        ensure!(ask("--tenant acme", "GET dead-letters/2", Value::Null).await?.status == 404);
        ensure!(ask("--tenant acme", "POST dead-letters/clear?force=true", json!({})).await?.status == 200);
        ensure!(ask("--group staff", "GET dead-letters", Value::Null).await?.status == 403);

        plant.tries("dead-letters clear").await?.expect_code(1)?.says(&["1 message", "--force"])?;
        ensure!(plant.run("dead-letters list").await?.contains("beta/valve"));
        ensure!(plant.run("dead-letters clear --force").await? == "cleared 1 dead letter");
        until_letters(&plant.cluster, 0, 0).await
    })
}

#[test]
fn client_that_is_closed_for_a_denied_message_doubles_nothing_and_is_named() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("settings set strict=true").await?;
        load_acl(&plant.cluster, 0, "deny everyone publish config").await?;
        let mut viewer = plant.connect(0, &Connect::clean(Version::V5, "viewer")).await?;
        viewer.subscribe(1, &[("#", 1)]).await?;
        let publish = |topic, id| frame::publish(Version::V311, topic, "x", 1, Some(id), false);
        for _ in 0..3 {
            let mut device = plant.connect(0, &Connect::clean(Version::V311, "lamp")).await?;
            device.send(&[publish("config", 1), publish("allowed", 2)].concat()).await?;
            device.closed().await?;
        }
        viewer.silence().await?;
        until("the status names it", || async {
            Ok(plant.tries("status").await?.stdout.contains(r#""lamp" on "config""#))
        })
        .await
    })
}

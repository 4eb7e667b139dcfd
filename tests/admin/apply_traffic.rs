//! `quartet apply` is one step for traffic.

use std::cell::Cell;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, LIMIT, Version, story};
use serde_json::Value;

use super::apply::{apply, one_node};

#[test]
fn what_both_files_deliver_is_delivered_and_what_both_deny_is_denied_also_with_thousands_of_users()
-> Result<()> {
    story(2 * LIMIT, async {
        // The two groups swap their meanings, and the fleet puts the publisher and the subscriber into different requests.
        let file = |[writers, readers]: [&str; 2], limits: &str| {
            let fleet = String::from_iter(
                (0..2100).map(|n| format!("[users.m{n}]\nno_secret = true\ngroups = [\"{writers}\"]\n")),
            );
            let user = |name, group| {
                format!("[users.{name}]\npassword_file = \"password\"\ngroups = [\"{group}\"]\n")
            };
            format!(
                "acl = \"allow group {writers} all t/#\\nallow group {readers} receive t/open\"\n{limits}{}{fleet}{}",
                user("a", writers),
                user("z", readers)
            )
        };
        let (old, new) = (
            file(["x", "y"], ""),
            file(
                ["y", "x"],
                "[settings]\nmaximum_queued_messages = 1\n[limits.sessions.z]\nmessages = 1000000\n",
            ),
        );
        let plant = one_node().await?;
        apply(&plant, &old, "", 0).await?;
        let login = |name| Connect::kept(Version::V311, name).with_login(name, "of the shop");
        crate::storage::backlog_operator::leave(&plant.cluster, &login("z"), "t/#").await?;
        let (mut publisher, is_done, mut sent) = (plant.connect(0, &login("a")).await?, Cell::new(false), 0);
        let traffic = async {
            while !is_done.get() {
                publisher.publish("t/secret", "", 1, 1).await?;
                publisher.publish("t/open", sent.to_string(), 1, 2).await?;
                sent += 1;
            }
            anyhow::Ok(())
        };
        let changes = async {
            apply(&plant, &new, "", 0).await?;
            apply(&plant, &old, "--prune", 0).await?;
            is_done.set(true);
            apply(&plant, &old, "--prune --dry-run", 0).await
        };
        tokio::try_join!(traffic, changes)?;
        let queued = plant.ask(0, "GET sessions/z/queue?limit=1", Value::Null, 200).await?["total"].take();
        ensure!(queued == sent, "{queued} of {sent}");
        let mut reader = plant.connect(0, &login("z")).await?;
        for number in 0..sent {
            ensure!(reader.take().await?.payload == number.to_string().as_bytes());
        }
        reader.silence().await
    })
}

#[test]
fn renamed_link_keeps_its_messages_its_limits_and_its_name_at_the_target() -> Result<()> {
    story(LIMIT, async {
        let mut plant = one_node().await?;
        let file = |name| {
            format!(
                "[links.{name}]\nto = \"http://127.0.0.1:9/\"\nfilters = [\"t\"]\n[limits.links.{name}]\nmessages = 7\n"
            )
        };
        apply(&plant, &file("erp"), "", 0).await?;
        plant.connect(0, &Connect::clean(Version::V5, "")).await?.publish("t", "", 1, 1).await?;
        let before = plant.ask(0, "GET links/erp", Value::Null, 200).await?;
        for name in ["orders", "erp", "sales"] {
            apply(&plant, &file(name), "--prune", 0).await?;
            apply(&plant, &file(name), "--prune --dry-run", 0).await?;
        }
        plant.run("drain node-1 --force").await?;
        plant.cluster.kill(0).ok();
        plant.cluster.restart_all().await?;
        let after = plant.ask(0, "GET links/sales", Value::Null, 200).await?;
        ensure!(
            ["stream", "waiting_messages", "position", "limits"]
                .iter()
                .all(|field| after[field] == before[field]),
            "{after}"
        );
        apply(&plant, &(file("sales") + &file("erp")), "", 0).await?;
        ensure!(plant.ask(0, "GET links/erp", Value::Null, 200).await?["stream"] != before["stream"]);
        let to_table = |name| {
            format!(
                "owner = \"db\"\n[links.{name}]\nto = \"postgresql://app@127.0.0.1:9/db\"\nfilters = [\"x\"]"
            )
        };
        apply(&plant, &to_table("v1"), "", 0).await?;
        ensure!(plant.tries("link rename v1 v2").await?.expect_code(1)?.stderr.contains("--table"));
        ensure!(apply(&plant, &to_table("v2"), "--prune", 0).await?.contains("1 new, 0 different, 1 gone"));
        Ok(())
    })
}

#[test]
fn new_name_with_another_change_warns_that_the_link_sends_its_stream_again() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let file = |name: &str, topic: &str| {
            format!(
                "[streams.log]\nfilters = [\"t\"]\nkeep = \"7d\"\n[links.{name}]\nto = \"local://\"\ntopic = \"{topic}\"\nfilters = [\"t\"]\nfrom_stream = \"log\""
            )
        };
        apply(&plant, &file("a", "x"), "", 0).await?;
        for (name, topic, warns) in [("b", "x", false), ("c", "y", true)] {
            let said = apply(&plant, &file(name, topic), "--prune", 0).await?;
            ensure!(said.contains("sends the stream log again") == warns, "{said}");
        }
        Ok(())
    })
}

#[test]
fn cluster_that_waits_for_its_first_acl_admits_nobody_before_the_file_is_applied() -> Result<()> {
    story(LIMIT, async {
        let (plant, connect) = (one_node().await?, Connect::clean(Version::V5, "early"));
        let warned = plant.tries("settings set wait_for_first_acl=true").await?.expect_code(0)?.stderr;
        ensure!(warned.contains("refuses every client"), "{warned}");
        apply(&plant, "acl = \"alow everyone all t\"", "", 1).await?;
        ensure!(Client::connect_once(plant.cluster.address(0), &connect).await.is_err());
        apply(&plant, "acl = \"allow everyone all t\"", "", 0).await?;
        Client::connect_once(plant.cluster.address(0), &connect).await.map(drop)
    })
}

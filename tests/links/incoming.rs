//! What a bridge does with a message of the other broker that it cannot publish here, and with its session there.

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Cluster, ClusterOptions, Connect, Version, frame, quartet};

use crate::links::mqtt::mosquitto;
use crate::links::stage::{Stage, on_stage, on_stage_with};

async fn there(stage: &Stage) -> Result<Client> {
    Client::connect(stage.port(1883), &Connect::clean(Version::V5, "there")).await
}

#[test]
fn messages_that_are_too_large_or_too_deep_become_dead_letters_and_stay_so_in_a_retry() -> Result<()> {
    on_stage_with("[limits]\nmaximum_packet_size = \"64 KiB\"\n", async |stage| {
        let _server = mosquitto(&stage, "").await?;
        let (mut here, mut there) = (stage.client().await?, there(&stage).await?);
        let deep = "/a".repeat(130);
        for (name, query) in [("new", ""), ("old", "?version=3.1.1")] {
            stage
                .add(name, &format!("--remote-filter {name}/# --to mqtt://{}{query}", stage.port(1883)))
                .await?;
            here.subscribe(1, &[(&format!("{name}/#"), 2)]).await?;
            for qos in 0..3 {
                there.publish(name, vec![b'x'; 100_000], qos, 1).await?;
                there.publish(&format!("{name}{deep}"), "deep", qos, 2).await?;
                there.publish(name, "small", 2, 3).await?;
                ensure!(here.take().await?.payload == b"small");
            }
            stage.refused(name, 6).await?;
            for _ in 0..2 {
                let letters = stage.set_aside(name).await?;
                let sizes = Vec::from_iter(letters.iter().map(|letter| letter["payload_bytes"].as_u64()));
                ensure!(sizes == [100_000, 4, 100_000, 4].map(Some), "QoS 1 and 2 are kept: {sizes:?}");
                ensure!(letters.iter().all(|letter| letter["reason"] == "incoming"));
                ensure!(letters[1].to_string().contains(&deep), "{}", letters[1]);
                stage.run(&format!("link retry {name}")).await?;
            }
        }
        Ok(())
    })
}

#[test]
fn retried_message_is_published_here_once_and_never_sent_back() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "").await?;
        let (mut here, mut there) = (stage.client().await?, there(&stage).await?);
        let link = format!("--remote-filter site/# --remote-prefix site/ --to mqtt://{}", stage.port(1883));
        stage.add("hub", &link).await?;
        there.publish("site/$SYS/load", "kept", 2, 1).await?;
        stage.link_where("hub", |link| link["set_aside"] == 1).await?;

        // With a local prefix the topic is allowed. The link also sends that prefix out, and its --where must not judge the retry.
        stage.add("hub", &format!("{link} --local-prefix far/ --filter far/# --where .==1")).await?;
        here.subscribe(1, &[("far/#", 2)]).await?;
        there.subscribe(1, &[("site/#", 2)]).await?;
        stage.run("link retry hub").await?;
        let found = here.take().await?;
        ensure!(
            found.topic == "far/$SYS/load" && found.payload == b"kept" && found.properties.is_empty(),
            "{found:?}"
        );
        stage.send("far/last", ["1"]).await?;
        ensure!(there.take().await?.topic == "site/last" && here.take().await?.topic == "far/last");
        let link = stage.drained("hub").await?;
        ensure!(link["set_aside"] == 0 && link["position"] == 1, "{link}");
        Ok(())
    })
}

#[test]
fn message_for_a_tenant_that_the_link_may_not_reach_waits_for_that_right() -> Result<()> {
    on_stage(async |stage| {
        let _server = mosquitto(&stage, "").await?;
        stage.run("tenant add acme").await?;
        stage.run("stream add seen --filter acme/# --keep 1d").await?;
        let link = format!("--remote-filter +/orders --to mqtt://{}", stage.port(1883));
        stage.add("hub", &link).await?;
        there(&stage).await?.publish("acme/orders", "17", 2, 1).await?;
        stage.link_where("hub", |link| link["set_aside"] == 1).await?;
        stage.run("link retry hub").await?;
        let letters = stage.set_aside("hub").await?;
        ensure!(letters.len() == 1 && letters[0].to_string().contains("may not publish"), "{letters:?}");

        stage.add("hub", &format!("{link} --all-tenants")).await?;
        stage.run("link retry hub").await?;
        stage.link_where("hub", |link| link["set_aside"] == 0).await?;
        let stream: serde_json::Value = stage.run("stream show seen --json").await?.parse()?;
        ensure!(stream["messages"] == 1, "{stream}");
        Ok(())
    })
}

#[test]
fn message_too_large_for_a_dead_letter_stops_the_link_until_a_forced_skip() -> Result<()> {
    // The first cannot be read, and the second does not fit into the budget.
    for (toml, size) in [("", 21 << 20), ("[settings]\nbacklog_budget = \"1 MiB\"\n", 2 << 20)] {
        on_stage_with(&format!("{toml}[limits]\nmaximum_packet_size = \"64 KiB\"\n"), async |stage| {
            let _server = mosquitto(&stage, "").await?;
            let (mut here, mut there) = (stage.client().await?, there(&stage).await?);
            stage.add("hub", &format!("--remote-filter down --to mqtt://{}", stage.port(1883))).await?;
            here.subscribe(1, &[("down", 2)]).await?;
            there.publish("down", vec![7; size], 2, 1).await?;
            stage.fails("hub", "quartet link skip --force").await?;
            there.publish("down", "next", 2, 2).await?;
            stage.try_run("link skip hub").await?.expect_code(1)?.says(&["keeps no copy", "--force"])?;
            stage.run("link skip hub --force").await?;
            ensure!(here.take().await?.payload == b"next");
            stage.link_where("hub", |link| link["state"] == "running" && link["refused"] == 1).await?;
            stage.try_run("link skip hub --force").await?.expect_code(1)?.says(&["cannot skip"])?;
            Ok(())
        })?;
    }
    Ok(())
}

#[test]
fn restored_bridge_loses_nothing_to_the_open_handshakes_of_the_lost_cluster() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = mosquitto(&stage, "").await?;
        stage.add("hub", &format!("--filter up --client-id north --to mqtt://{}", stage.port(1883))).await?;
        let file = stage.file("backup").display().to_string();
        stage.run(&format!("backup create {file}")).await?;
        stage.cluster.kill_all()?;
        // What the lost cluster would have done after the backup.
        let mut lost = Client::connect(stage.port(1883), &Connect::kept(Version::V5, "north")).await?;
        lost.send(&frame::publish(Version::V5, "up", "old", 2, Some(1), false)).await?;
        lost.receive_ack(AckKind::PubRec, 1).await?;
        drop(lost);

        stage.cluster = Cluster::prepare(&ClusterOptions::default())?;
        let config = stage.cluster.node_directory(0).join("quartet.toml").display().to_string();
        quartet(["backup", "restore", &file, "--config", &config]).await?.expect_code(0)?;
        stage.cluster.restart_all().await?;
        let mut there = there(&stage).await?;
        there.subscribe(1, &[("up", 1)]).await?;
        stage.run("link resume hub").await?;
        stage.drained("hub").await?;
        stage.send("up", ["new"]).await?;
        ensure!([there.take().await?.payload, there.take().await?.payload] == [b"old", b"new"]);
        Ok(())
    })
}

#[test]
fn leaving_a_subscription_at_the_other_broker_needs_force() -> Result<()> {
    on_stage(async |stage| {
        let to = format!("--to mqtt://{}", stage.port(1883));
        stage.run(&format!("link add hub --remote-filter a/b --remote-filter c {to}")).await?;
        for change in ["change hub --remove remote-filter c", "change hub --client-id other", "remove hub"] {
            let refused = stage.try_run(&format!("link {change}")).await?.expect_code(1)?;
            refused.says(&["may never get what waits", "\"c\"", "--force"])?;
        }
        stage.run(&format!("link add hub --replace --remote-filter a/# --remote-filter c {to}")).await?;
        stage.run("link remove hub --force").await.map(drop)
    })
}

//! Tests that a restored link writes nothing twice that its target has from the old cluster, and leaves out nothing else.

use anyhow::{Result, ensure};
use quartet_tests::{Cluster, ClusterOptions, quartet};

use super::server::Server;
use super::side_queues::{add_tenants, numbers, waits_aside};
use super::stage::{PASSWORD, Stage, on_stage};
use super::{kafka, postgresql};

/// Adds the link `out`, paused, with 0 to 19 waiting on this topic.
async fn add_with_backlog(stage: &Stage, flags: &str, topic: &str) -> Result<()> {
    stage.add("out", flags).await?;
    stage.run("link pause out").await?;
    stage.send(topic, numbers(0..20)).await
}

async fn back_up(stage: &Stage) -> Result<()> {
    stage.run(&format!("backup create {}", stage.file("backup").display())).await.map(drop)
}

async fn resume_until(stage: &Stage, position: u64) -> Result<()> {
    stage.run("link resume out").await?;
    stage.link_where("out", |link| link["position"] == position).await.map(drop)
}

async fn restore(stage: &mut Stage) -> Result<()> {
    stage.cluster.kill_all()?;
    let environment = vec![("QUARTET_SECRET_RIGHT".to_owned(), PASSWORD.to_owned())];
    stage.cluster = Cluster::prepare(&ClusterOptions { environment, ..ClusterOptions::default() })?;
    let file = stage.file("backup").display().to_string();
    quartet(["backup", "restore", &file, "--config", &first_config(stage)]).await?.expect_code(0)?;
    stage.cluster.restart_all().await
}

fn first_config(stage: &Stage) -> String {
    stage.cluster.node_directory(0).join("quartet.toml").display().to_string()
}

/// The old cluster writes the backup's 0 to 19, and 20 to 29. The new one gets 30 to 34, at positions that the old has used.
async fn write_across_a_restore(stage: &mut Stage, flags: &str, topic: &str) -> Result<()> {
    add_with_backlog(stage, flags, topic).await?;
    back_up(stage).await?;
    stage.send(topic, numbers(20..30)).await?;
    resume_until(stage, 30).await?;
    restore(stage).await?;
    stage.send(topic, numbers(30..35)).await?;
    resume_until(stage, 25).await
}

fn table_flags(stage: &Stage, more: &str) -> String {
    format!("--to {} --password-secret right --column n:integer=payload {more}", postgresql::url(stage, 5432))
}

async fn check_each_row_once(stage: &Stage, count: u32) -> Result<()> {
    let rows = postgresql::sql(stage, "SELECT n FROM \"out\" ORDER BY n").await?;
    ensure!(rows == numbers(0..count).join("\n"), "{rows}");
    Ok(())
}

#[test]
fn postgresql_gets_each_row_once_across_a_restore() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = postgresql::start(&stage).await?;
        add_tenants(&stage).await?;
        let flags = table_flags(&stage, "--filter +/a --order tenant");
        write_across_a_restore(&mut stage, &flags, "bolt/a").await?;
        check_each_row_once(&stage, 35).await
    })
}

#[test]
fn postgresql_gets_each_row_once_across_a_recovery() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = postgresql::start(&stage).await?;
        add_with_backlog(&stage, &table_flags(&stage, "--filter plant/a"), "plant/a").await?;
        stage.cluster.kill(0)?;
        resume_until(&stage, 20).await?;
        stage.cluster.kill_all()?;
        let config = first_config(&stage);
        quartet(["cluster", "recover", "--config", &config, "--accept-loss"]).await?.expect_code(0)?;
        stage.cluster.restart(0)?;
        stage.cluster.node_serves(0).await?;
        stage.send("plant/a", numbers(20..25)).await?;
        resume_until(&stage, 25).await?;
        check_each_row_once(&stage, 25).await
    })
}

#[test]
fn kafka_gets_each_record_once_across_a_restore() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = Server::script(&stage, "kafka.sh", 9092).await?;
        add_tenants(&stage).await?;
        let flags = format!("--filter +/a --all-tenants --to kafka://{}", stage.port(9092));
        write_across_a_restore(&mut stage, &flags, "bolt/a").await?;
        let records = kafka::records(&stage, "out", "--max-messages 35").await?;
        ensure!(records == numbers(0..35).join("\n"), "{records}");
        Ok(())
    })
}

#[test]
fn restored_link_writes_what_the_old_cluster_had_moved_to_a_side_queue() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = Server::script_with(&stage, "kafka.sh", 9092, &[("KAFKA_CREATES", "false")]).await?;
        kafka::tool(&stage, "TopicCommand", "--create --topic plant.bolt").await?;
        add_tenants(&stage).await?;
        let flags = format!("--filter +/a --kafka-topic plant.{{tenant}} --to kafka://{}", stage.port(9092));
        add_with_backlog(&stage, &flags, "acme/a").await?;
        stage.send("bolt/a", ["passes"]).await?;
        back_up(&stage).await?;
        stage.run("link resume out").await?;
        stage.link_where("out", |link| waits_aside(link, 20) && link["waiting_messages"] == 20).await?;
        restore(&mut stage).await?;
        kafka::tool(&stage, "TopicCommand", "--create --topic plant.acme --partitions 1").await?;
        resume_until(&stage, 21).await?;
        let records = kafka::records(&stage, "plant.acme", "--max-messages 20").await?;
        ensure!(records == numbers(0..20).join("\n"), "{records}");
        Ok(())
    })
}

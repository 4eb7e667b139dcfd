//! Tests that a restored link writes nothing twice that its target has from the old cluster, and leaves out nothing else.

use std::ops::Range;

use anyhow::{Result, ensure};
use quartet_tests::{Cluster, ClusterOptions, quartet};

use super::server::Server;
use super::stage::{PASSWORD, Stage, on_stage};
use super::{kafka, postgresql};

async fn send(stage: &Stage, numbers: Range<u32>) -> Result<()> {
    stage.send("plant/a", numbers.map(|number| number.to_string())).await
}

/// The backup has 0 to 19 waiting. The old cluster writes them, and 20 to 29. The new one gets 30 to 34, at positions that the old has used.
async fn write_across_a_restore(stage: &mut Stage, flags: &str) -> Result<()> {
    stage.add("out", flags).await?;
    stage.run("link pause out").await?;
    send(stage, 0..20).await?;
    let file = stage.file("backup").display().to_string();
    stage.run(&format!("backup create {file}")).await?;
    stage.run("link resume out").await?;
    send(stage, 20..30).await?;
    stage.link_where("out", |link| link["position"] == 30).await?;
    stage.cluster.kill_all()?;

    let environment = vec![("QUARTET_SECRET_RIGHT".to_owned(), PASSWORD.to_owned())];
    stage.cluster = Cluster::prepare(&ClusterOptions { environment, ..ClusterOptions::default() })?;
    let config = stage.cluster.node_directory(0).join("quartet.toml").display().to_string();
    quartet(["backup", "restore", &file, "--config", &config]).await?.expect_code(0)?;
    stage.cluster.restart_all().await?;
    send(stage, 30..35).await?;
    stage.run("link resume out").await?;
    stage.link_where("out", |link| link["position"] == 25).await.map(drop)
}

fn check_each_once(lines: &str) -> Result<()> {
    let numbers: Vec<u32> = lines.lines().map(str::parse).collect::<Result<_, _>>()?;
    ensure!(numbers.iter().copied().eq(0..35), "{numbers:?}");
    Ok(())
}

#[test]
fn postgresql_gets_each_row_once_across_a_restore() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = postgresql::start(&stage).await?;
        let flags = format!("{} --column n:integer=payload", postgresql::flags(&stage, 5432));
        write_across_a_restore(&mut stage, &flags).await?;
        check_each_once(&postgresql::sql(&stage, "SELECT n FROM \"out\" ORDER BY n").await?)
    })
}

#[test]
fn kafka_gets_each_record_once_across_a_restore() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = Server::script(&stage, "kafka.sh", 9092).await?;
        let flags = format!("--filter plant/# --to kafka://{}", stage.port(9092));
        write_across_a_restore(&mut stage, &flags).await?;
        check_each_once(&kafka::records(&stage, "out", "--max-messages 35").await?)
    })
}

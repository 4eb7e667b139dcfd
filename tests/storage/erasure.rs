//! Deleted messages leave every file of every node, and no other message does.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use quartet_tests::{Client, ClusterOptions, Connect, LIMIT, Version, frame, story, until};
use serde_json::Value;

use super::backlog_operator::{SHORT_HEADS, leave, says};
use crate::security::users::Plant;

const GONE: &str = "GONE-4f1c9a";
const STAYS: &str = "STAYS-77d20b";
const COUNT: u16 = 200;

/// The files below `path` that have this text.
fn files_with(path: &Path, text: &str) -> Result<Vec<PathBuf>> {
    if path.is_file() {
        // A running node may delete the file meanwhile.
        let content = std::fs::read(path).unwrap_or_default();
        return Ok(Vec::from_iter(String::from_utf8_lossy(&content).contains(text).then(|| path.to_owned())));
    }
    let mut found = Vec::new();
    for entry in std::fs::read_dir(path).into_iter().flatten() {
        found.extend(files_with(&entry?.path(), text)?);
    }
    Ok(found)
}

/// The log has large payloads in files of their own. The filling does not compress, so a search finds the mark in any file.
fn payload(mark: &str, number: u16) -> Vec<u8> {
    let mut state = u32::from(number);
    let filling = std::iter::repeat_with(|| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        state.to_be_bytes()[0]
    });
    let size = if number.is_multiple_of(20) { 100_000 } else { 200 };
    format!("{mark} {number} ").bytes().chain(filling.take(size)).collect()
}

/// Fills the stream `all` with the messages of two devices in turn, and that of the tenant `acme` with its own.
async fn filled() -> Result<Plant> {
    let plant = Plant::start_with(ClusterOptions::patient()).await?;
    plant.run("tenant add acme").await?;
    let secret = plant.run("user add acme --tenant acme").await?;
    plant.run("stream add all --filter plant/# --keep forever").await?;
    plant.run("stream add acme:own --filter acme/# --keep forever").await?;
    let mut own = plant.connect(1, &Connect::kept(Version::V5, "c").with_login("acme", secret)).await?;
    own.send(&frame::publish_with(Version::V5, "kept", payload("TENANT", 0), 0, None, false, true, &[]))
        .await?;
    let mut client = plant.connect(0, &Connect::clean(Version::V5, "sender")).await?;
    for number in 1..=COUNT {
        client.publish("plant/gone", payload(GONE, number), 1, 1).await?;
        client.publish("plant/stays", payload(STAYS, number), 1, 1).await?;
        own.publish("t", payload("TENANT", number), 1, 1).await?;
    }
    Ok(plant)
}

async fn expect_nowhere(plant: &Plant, mark: &str) -> Result<()> {
    let backup = plant.cluster.directory().join("new.backup");
    plant.run(&format!("backup create {}", backup.display())).await?;
    for place in
        (0..plant.cluster.size()).map(|node| plant.cluster.data_directory(node)).chain([backup.clone()])
    {
        let found = files_with(&place, mark)?;
        ensure!(found.is_empty(), "{mark} is in {found:?}");
        ensure!(!files_with(&place, STAYS)?.is_empty(), "the search finds nothing in {}", place.display());
    }
    Ok(std::fs::remove_file(backup)?)
}

async fn expect_in_stream(mut reader: Client, marks: &[&str]) -> Result<()> {
    reader.subscribe(1, &[("$stream/all@earliest", 1)]).await?;
    for number in 1..=COUNT {
        for mark in marks {
            ensure!(reader.take().await?.payload == payload(mark, number), "{mark} {number} is not next");
        }
    }
    reader.silence().await
}

#[test]
fn purged_device_and_removed_tenant_are_in_no_file_and_in_no_new_backup() -> Result<()> {
    story(2 * LIMIT, async {
        let plant = filled().await?;
        let reader = async |node| plant.connect(node, &Connect::clean(Version::V5, "reader")).await;
        ensure!(!files_with(&plant.cluster.data_directory(2), "TENANT")?.is_empty());
        says(&plant.cluster, "tenant remove acme --force --wait", 0, &["every node has erased"]).await?;
        expect_nowhere(&plant, "TENANT").await?;
        expect_in_stream(reader(1).await?, &[GONE, STAYS]).await?;

        plant.run("stream add copy --filter plant/gone --keep 1d").await?;
        reader(0).await?.publish("plant/gone", "a copy", 1, 1).await?;
        says(&plant.cluster, "stream purge all --filter plant/gone", 1, &["201 messages", "--force"]).await?;
        let said = ["201 messages deleted", "the stream copy may keep copies", "every node has erased"];
        says(&plant.cluster, "stream purge all --filter plant/gone --force --wait", 0, &said).await?;
        expect_nowhere(&plant, GONE).await?;
        expect_in_stream(reader(2).await?, &[STAYS]).await?;
        says(&plant.cluster, "stream purge all --filter plant/gone --force", 1, &["no message"]).await
    })
}

#[test]
fn node_that_is_down_is_named_and_kills_in_an_erasure_lose_nothing_else() -> Result<()> {
    story(3 * LIMIT, async {
        let mut plant = filled().await?;
        plant.cluster.kill(2)?;
        plant.cluster.node_serves(0).await?;
        let purge = "stream purge all --filter plant/gone --force --wait --wait-timeout 1s";
        says(&plant.cluster, purge, 1, &["200 messages deleted", "node-3 does not answer"]).await?;
        // An erasure begins a second after the start, so the kills fall on its different steps.
        for pause in (0..6).map(|round| std::time::Duration::from_millis(200 + 250 * round)) {
            plant.cluster.kill_all()?;
            plant.cluster.restart_all().await?;
            plant.run("cluster erase").await?;
            tokio::time::sleep(std::time::Duration::from_secs(1) + pause).await;
        }
        plant.run("cluster erase --check --wait").await?;
        expect_nowhere(&plant, GONE).await?;
        // Only the leader reads from its files.
        for node in 0..3 {
            plant.run(&format!("cluster transfer-leader {}", quartet_tests::Cluster::name(node))).await?;
            expect_in_stream(plant.connect(node, &Connect::clean(Version::V5, "reader")).await?, &[STAYS])
                .await?;
        }
        Ok(())
    })
}

#[test]
fn purge_reaches_the_copies_of_readers_and_links_and_the_last_values() -> Result<()> {
    story(2 * LIMIT, async {
        let plant =
            Plant::start_with(ClusterOptions { toml: SHORT_HEADS.to_owned(), ..ClusterOptions::default() })
                .await?;
        plant.run("stream add all --filter plant/# --keep forever").await?;
        plant.run("stream add out --filter out --keep forever").await?;
        plant.run("link add l --to local:// --topic out --stream all --filter plant/#").await?;
        plant.run("link pause l").await?;
        let kept = |id| Connect::kept(Version::V5, id);
        leave(&plant.cluster, &kept("offline"), "$stream/all/plant/#").await?;
        let mut sender = plant.connect(0, &kept("sender")).await?;
        for number in 1..=COUNT {
            sender.publish("plant/stays", payload(STAYS, number), 1, 1).await?;
            sender.publish("plant/gone", payload(GONE, number), 1, 1).await?;
        }
        // It has one message in flight, and the others are read ahead for it.
        let mut replaying =
            plant.connect(1, &Connect { receive_maximum: Some(1), ..kept("replaying") }).await?;
        replaying.subscribe(1, &[("$stream/all@earliest", 1)]).await?;
        let first = replaying.receive_publish().await?;
        plant.ask(0, "GET topics/last?topic=plant/gone", Value::Null, 200).await?;

        plant.run("stream purge all --filter plant/gone --force --wait").await?;
        expect_nowhere(&plant, GONE).await?;
        plant.ask(0, "GET topics/last?topic=plant/gone", Value::Null, 404).await?;
        plant.run("link resume l").await?;
        let mut of_link = plant.connect(2, &kept("of-link")).await?;
        of_link.subscribe(1, &[("$stream/out@earliest", 1)]).await?;
        replaying.finish(&first).await?;
        for (mut reader, from) in
            [(replaying, 2), (plant.connect(2, &kept("offline")).await?, 1), (of_link, 1)]
        {
            for number in from..=COUNT {
                ensure!(reader.take().await?.payload == payload(STAYS, number), "{number} is not next");
            }
            reader.silence().await?;
        }
        Ok(())
    })
}

#[test]
fn purge_of_copies_that_only_a_reader_still_has_needs_force() -> Result<()> {
    story(LIMIT, async {
        let plant = crate::admin::apply::one_node().await?;
        plant.run("stream add all --filter plant/# --keep forever").await?;
        let offline = Connect::kept(Version::V5, "offline");
        leave(&plant.cluster, &offline, "$stream/all/plant/#").await?;
        let mut sender = plant.connect(0, &Connect::clean(Version::V5, "sender")).await?;
        sender.publish("plant/gone", GONE, 1, 1).await?;
        sender.publish("plant/stays", STAYS, 1, 1).await?;
        plant.run("stream change all --maximum 1 --force").await?;
        until("the stream is empty", || async {
            Ok(plant.ask(0, "GET streams/all", Value::Null, 200).await?["messages"] == 0)
        })
        .await?;
        says(&plant.cluster, "stream purge all --filter plant/gone", 1, &["--force"]).await?;
        ensure!(plant.cluster.session("offline").await?["queue"]["messages"] == 2);
        says(
            &plant.cluster,
            "stream purge all --filter plant/gone --force --wait",
            1,
            &["every node has erased"],
        )
        .await?;
        expect_nowhere(&plant, GONE).await?;
        let mut reader = plant.connect(0, &offline).await?;
        ensure!(reader.take().await?.payload == STAYS.as_bytes());
        reader.silence().await
    })
}

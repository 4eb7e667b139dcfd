//! Tests that user commands are safe to repeat, and what happens when a removed user's name or client id is reused.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, story};

use super::{NOT_AUTHORIZED, Plant, WRONG_PASSWORD, login};

#[test]
fn repeating_a_user_import_disconnects_nobody_and_creates_no_new_secrets() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let [table, secrets] =
            ["table", "secrets"].map(|name| plant.cluster.directory().join(name).display().to_string());
        fs::write(&table, "name,password,note\nann,of ann,=1+1\nby-certificate,,\n")?;
        plant.run(&format!("user import {table}")).await?;
        let mut ann = plant.connect(1, &login("ann", "ann", "of ann")).await?;
        let lost = plant.run("user passwd ann --keep-old").await?;
        ensure!(
            plant.tries("user passwd ann --keep-old").await?.expect_code(1)?.stderr.contains("--replace")
        );
        let new = plant.run("user passwd ann --keep-old --replace newer").await?;
        plant.run(&format!("user import {table}")).await?;
        ann.publish("t", "x", 1, 1).await?;
        plant.connect(1, &login("new", "ann", &new)).await?;
        plant.refuses(&login("lost", "ann", &lost), WRONG_PASSWORD).await?;

        let (json, csv) = (plant.run("user export").await?, plant.run("user export --csv").await?);
        ensure!(csv.contains(",'=1+1,"), "{csv}");
        for export in [&json, &csv] {
            fs::write(&table, export)?;
            plant.run(&format!("user import {table} --secrets {secrets}")).await?;
            ensure!(fs::read(&secrets)?.is_empty() && plant.run("user export").await? == json);
            fs::remove_file(&secrets)?;
        }
        Ok(())
    })
}

#[test]
fn new_user_inherits_a_removed_users_sessions_only_with_keep_sessions() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let secret = plant.run("user add old").await?;
        for id in ["empty", "full"] {
            plant.connect(0, &login(id, "old", &secret)).await?.subscribe(1, &[(id, 1)]).await?;
        }
        plant.run("user remove old").await?;
        plant.connect(0, &Connect::clean(Version::V5, "sender")).await?.publish("full", "x", 1, 1).await?;
        ensure!(plant.tries("user add old").await?.expect_code(1)?.stderr.contains("--keep-sessions"));

        let secret = plant.run("user add new --client-id empty --client-id full --force").await?;
        ensure!(!plant.connect(0, &login("empty", "new", &secret)).await?.session_present());
        plant.refuses(&login("full", "new", &secret), NOT_AUTHORIZED).await?;
        plant.run("user remove new").await?;
        let secret = plant.run("user add old --keep-sessions").await?;
        plant.connect(0, &login("full", "old", &secret)).await?.take().await.map(drop)
    })
}

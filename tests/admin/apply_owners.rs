//! What `quartet apply` remembers of each owner's file, and of changes by hand.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, LIMIT, Version, story};

use super::apply::{apply, one_node};
use crate::security::users::Plant;

const SHOP: &str = "[users.shop]\npassword_file = \"password\"\n";

async fn gets_in(plant: &Plant, password: &str) -> bool {
    Client::connect_once(
        plant.cluster.address(0),
        &Connect::kept(Version::V5, "shop").with_login("shop", password),
    )
    .await
    .is_ok()
}

#[test]
fn overwritten_owner_is_named_and_applies_its_file_again() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("stream add by-hand --filter 1 --keep 7d").await?;
        for part in [
            "acl = \"allow everyone all N\"",
            "[settings]\nmaximum_sessions = N",
            "[streams.s]\nfilters = [\"N\"]\nkeep = \"7d\"",
            "[streams.by-hand]\nfilters = [\"N\"]",
        ] {
            let run = async |owner, value| {
                apply(
                    &plant,
                    &format!("owner = \"{owner}\"\n{}", part.replace('N', value)),
                    "--if-changed",
                    0,
                )
                .await
            };
            ensure!(!(run("plant", "1").await? + &run("shop", "1").await?).contains("overwrites"), "{part}");
            ensure!(run("plant", "1").await?.contains("applied already"), "{part}");
            ensure!(run("shop", "2").await?.contains("of the owner plant"), "{part}");
            let again = run("plant", "1").await?;
            ensure!(again.contains("1 different") && again.contains("of the owner shop"), "{again}");
        }
        Ok(())
    })
}

#[test]
fn secret_is_set_only_when_the_file_has_another() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let write = |password: &str| fs::write(plant.cluster.directory().join("password"), password);
        apply(&plant, SHOP, "", 0).await?;
        plant.run("user passwd shop").await?;
        let by_hand = plant.run("user passwd shop").await?;
        ensure!(apply(&plant, &format!("{SHOP}note = \"new\""), "", 0).await?.contains("replaced by hand"));
        ensure!(!gets_in(&plant, "of the shop").await && gets_in(&plant, &by_hand).await);

        write(&by_hand)?;
        apply(&plant, &format!("{SHOP}note = \"new\""), "", 0).await?;
        let latest = plant.run("user passwd shop").await?;
        apply(&plant, SHOP, "", 0).await?;
        ensure!(!gets_in(&plant, &by_hand).await);

        write("next")?;
        apply(&plant, &format!("{SHOP}keep_old = 2099-01-01"), "", 0).await?;
        ensure!(gets_in(&plant, "next").await && gets_in(&plant, &latest).await);
        write(&latest)?;
        for (end, stays) in [("2099-01-01", true), ("2020-01-01", false)] {
            apply(&plant, &format!("{SHOP}keep_old = {end}"), "", 0).await?;
            ensure!(gets_in(&plant, &latest).await && gets_in(&plant, "next").await == stays);
        }
        for password in ["third", "next"] {
            write(password)?;
            apply(&plant, SHOP, "", 0).await?;
            ensure!(gets_in(&plant, password).await);
        }
        Ok(())
    })
}

#[test]
fn secret_is_removed_only_when_the_file_had_one() -> Result<()> {
    story(LIMIT, async {
        let (plant, without) = (one_node().await?, "[users.shop]\nno_secret = true\n");
        for _ in 0..2 {
            apply(&plant, without, "", 0).await?;
            ensure!(!gets_in(&plant, "of the shop").await);
            let by_hand = plant.run("user passwd shop").await?;
            ensure!(apply(&plant, &format!("{without}note = \"new\""), "", 0).await?.contains("by hand"));
            ensure!(gets_in(&plant, &by_hand).await);
            apply(&plant, SHOP, "", 0).await?;
            ensure!(gets_in(&plant, "of the shop").await);
        }
        Ok(())
    })
}

#[test]
fn adopted_user_is_pruned_and_only_its_owner_takes_it_back() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let secret = plant.run("user add shop").await?;
        let of_tenant = "[tenants.acme]\n[users.device]\ntenant = \"acme\"\nno_secret = true";
        for (flag, stays) in [("", true), ("--adopt", false)] {
            apply(&plant, &format!("[users.shop]\n{of_tenant}"), flag, 0).await?;
            apply(&plant, "[users]", "--prune", 0).await?;
            ensure!(gets_in(&plant, &secret).await == stays);
        }
        apply(&plant, &format!("owner = \"other\"\n{SHOP}"), "", 1).await?;
        apply(&plant, SHOP, "", 0).await?;
        ensure!(gets_in(&plant, "of the shop").await);
        Ok(())
    })
}

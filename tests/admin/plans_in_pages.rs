//! A change that takes several requests has one plan and one consent.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::frame::publish_with;
use quartet_tests::{Connect, LIMIT, Version, story};

use super::apply::{apply, one_node};
use crate::storage::backlog_operator::leave;

/// One more than a request takes.
const USERS: usize = 2001;
const MESSAGES: usize = 1001;

#[test]
fn import_whose_last_page_would_be_refused_changes_nobody() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let cluster = "acl = \"allow anonymous all #\\nallow group staff all #\"\n[settings]\n\
            maximum_users = 2003\n[tenants.acme]\n[users.shop]\npassword_file = \"password\"\nclient_ids = [\"till\"]\ngroups = [\"staff\"]";
        apply(&plant, cluster, "", 0).await?;
        let shop = Connect::kept(Version::V5, "till").with_login("shop", "of the shop");
        leave(&plant.cluster, &shop, "orders").await?;
        plant.connect(0, &Connect::clean(Version::V5, "")).await?.publish("orders", "1", 1, 1).await?;
        let path = plant.cluster.directory().join("users.csv");
        let import = async |first: &str, last: &str, flags: &str| {
            let rows = String::from_iter((1..USERS).map(|number| format!("u{number},,,\n")));
            fs::write(&path, format!("name,groups,tenant,client_ids\n{first}{rows}{last}"))?;
            plant.tries(&format!("user import {}{flags}", path.display())).await
        };
        let before = plant.run("user export").await?;
        for (last, why, dry_run_code) in [
            ("shop,guests,,", "denies 1 message", 0),
            ("last,,acmee,", "no tenant \"acmee\"", 1),
            ("last,,,till", "belongs to the user \"shop\"", 1),
            ("last,,,acme/1", "a client id of \"last\"", 1),
            ("a,,,\nb,,,\nc,,,", "room for only 2,002", 1),
        ] {
            for (flags, code) in [(" --dry-run", dry_run_code), ("", 1)] {
                let done = import("", last, flags).await?.expect_code(code)?;
                ensure!(
                    done.stdout.contains(why) || done.stderr.contains(why),
                    "{last}{flags}: {}",
                    done.stderr
                );
            }
        }
        ensure!(plant.run("user export").await? == before);
        // The first page frees the client id that the last one takes.
        let done = import("shop,,,other\n", "last,,,till", " --force").await?.expect_code(0)?;
        ensure!(
            done.stderr.contains("withholds 1 message") && done.stdout.contains("2,001 of them new"),
            "{}",
            done.stderr
        );
        Ok(())
    })
}

#[test]
fn check_of_an_import_allows_for_a_password_that_stays_the_same() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let cluster = r#"
            acl = "allow anonymous all #\nallow group staff all #"
            settings = { maximum_inflight = 1 }
            users.shop = { password_file = "password", groups = ["staff"] }
        "#;
        apply(&plant, cluster, "", 0).await?;
        let shop = Connect::clean(Version::V5, "till").with_login("shop", "of the shop");
        let mut till = plant.connect(0, &shop).await?;
        till.subscribe(1, &[("orders", 1)]).await?;
        let mut client = plant.connect(0, &Connect::clean(Version::V5, "")).await?;
        for number in 1..=3 {
            client.publish("orders", "", 1, number).await?;
        }
        let path = plant.cluster.directory().join("users.csv");
        fs::write(&path, "name,password,groups\nshop,of the shop,guests\n")?;
        let done = plant.tries(&format!("user import {} --dry-run", path.display())).await?.expect_code(0)?;
        let said = done.stdout + &done.stderr;
        for text in ["denies up to 2 messages", "--force", r#"drops groups: "staff""#] {
            ensure!(said.contains(text), "{text}: {said}");
        }
        Ok(())
    })
}

#[test]
fn deletion_by_filter_asks_to_accept_all_its_pages() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let mut client = plant.connect(0, &Connect::clean(Version::V5, "lamps")).await?;
        for number in 0..MESSAGES {
            for topic in [format!("lamps/{number}"), format!("$delayed/3600/lamps/{number}")] {
                client.send(&publish_with(Version::V5, &topic, "on", 0, None, false, true, &[])).await?;
            }
        }
        client.publish("marker", "", 1, 1).await?;
        for command in ["retained delete lamps/# --yes", "delayed cancel --filter lamps/#"] {
            let plan = plant.run(&format!("{command} --dry-run")).await?;
            ensure!(plan.lines().count() == 2 && plan.contains("deletes 1001 messages of"), "{plan}");
            plant.tries(command).await?.expect_code(1)?.says(&["deletes 1001 messages of"])?;
            ensure!(plant.run(&format!("{command} --force")).await?.contains("1001 "));
        }
        Ok(())
    })
}

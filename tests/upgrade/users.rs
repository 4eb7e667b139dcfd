//! Tests that a cluster upgraded from 0.3.0 keeps using its password and token files, and can manage replicated users once its cluster
//! version is raised.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, SOON, Version, http, story};

use super::{replace_all, start_all, upgrade};
use crate::security::credentials::{answer, passwd};

const TOKEN: &str = "0f1e2d3c4b5a69788796a5b4";

#[test]
fn files_go_on_and_clients_from_before_can_be_withdrawn() -> Result<()> {
    story(LIMIT, async {
        let files = tempfile::tempdir()?;
        let (passwords, tokens) = (files.path().join("passwords"), files.path().join("tokens"));
        passwd(&[&passwords, Path::new("--batch")], "harness:secret\nann:secret\nbob:secret\ncy:secret\n")
            .await?;
        fs::write(&tokens, format!("ops {TOKEN}\n"))?;
        let toml = format!(
            "[http.api]\ntokens = {tokens:?}\n[authentication.password_file]\npath = {passwords:?}\n"
        );
        let login = Some(("harness".to_owned(), "secret".to_owned()));
        let mut cluster = Cluster::prepare(&ClusterOptions { toml, login, ..ClusterOptions::default() })?;
        start_all(&mut cluster, "0.3.0").await?;
        let user = |name: &str| Connect::kept(Version::V5, name).with_login(name, "secret");
        let run =
            async |cluster: &Cluster, words: &str| cluster.run(0, &Vec::from_iter(words.split(' '))).await;
        run(&cluster, "user list")
            .await?
            .expect_code(1)?
            .says(&[concat!("needs ", env!("CARGO_PKG_VERSION"))])?;
        Client::connect(cluster.address(1), &user("ann")).await?;
        replace_all(&mut cluster).await?;
        cluster.healthy().await?;
        for node in 0..3 {
            for words in ["user add press-7", "ban add --user ann", "token add enrolment --role users"] {
                cluster
                    .run(node, &Vec::from_iter(words.split(' ')))
                    .await?
                    .expect_code(1)?
                    .says(&["upgrade"])?;
            }
            // Settings can still be changed, although the old cluster version has no audit trail to record that.
            run(&cluster, &format!("settings set maximum_sessions=500{node}")).await?.expect_code(0)?;
        }
        let mut clients = Vec::new();
        for (node, name) in ["ann", "bob", "cy"].into_iter().enumerate() {
            clients.push(Client::connect(cluster.address(node), &user(name)).await?);
        }
        ensure!(clients[0].session_present(), "the session of ann is gone");
        upgrade(&cluster).await?;
        let settings = run(
            &cluster,
            "settings show close_revoked_connections maximum_user_connections limits_follow_machine",
        )
        .await?;
        ensure!(
            settings.stdout.matches(" false ").count() == 1 && settings.stdout.contains("10000"),
            "{settings:?}"
        );

        run(&cluster, &format!("user import {}", passwords.display())).await?.expect_code(0)?;
        clients[0].publish("t", "still in", 1, 1).await?;
        run(&cluster, "user disable ann").await?.expect_code(0)?;
        ensure!(clients[0].closed_within(SOON).await? == Some(0x87));
        ensure!(answer(cluster.address(2), &user("ann")).await? == 0x87);
        // Once bob's password is changed in the cluster, his old entry in the password file must no longer work.
        run(&cluster, "user passwd bob").await?.expect_code(0)?;
        ensure!(answer(cluster.address(2), &user("bob")).await? == 0x86);
        ensure!(
            clients[1].closed_within(SOON).await? == Some(0x87),
            "the old password of bob is still in use"
        );
        clients[2].publish("t", "still in", 1, 1).await?;
        run(&cluster, "ban add --ip 127.0.0.0/8").await?.expect_code(0)?;
        ensure!(clients[2].closed_within(SOON).await?.is_some());
        let told = http::request(
            cluster.http_address(1),
            "GET",
            "/api/v1/audit",
            &[&format!("Authorization: Bearer {TOKEN}")],
            "",
        )
        .await?;
        ensure!(told.status == 200 && told.body.contains("user disable"), "{told:?}");
        cluster.healthy().await
    })
}

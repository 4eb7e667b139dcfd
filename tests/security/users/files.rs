//! Tests importing users from a file, and that clients are disconnected when their password-file entry is removed or their certificate is
//! revoked.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Certificates, Client, Cluster, ClusterOptions, Connect, Issued, LIMIT, Tunnel, TunnelOptions, Version,
    story,
};
use serde_json::Value;
use tokio::process::Command;

use super::{Plant, WRONG_PASSWORD, expect_thrown_out, login, until_registry};
use crate::security::credentials::{answer, passwd};

#[test]
fn user_import_is_all_or_nothing_and_can_be_repeated() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let path = |name| plant.cluster.directory().join(name).display().to_string();
        let (table, secrets, hashes) = (path("fleet.csv"), path("secrets"), path("passwd"));
        let rows: String = (0..5_000)
            .map(|number| format!("press-{number},presses,\"hall {}, east\"\r\n", number % 7))
            .collect();
        fs::write(&table, format!("\u{feff}name,groups,note\r\n{rows}press-7,ovens,again\r\n"))?;
        plant.tries(&format!("user import {table}")).await?.expect_code(1)?.says(&["5002", "press-7"])?;
        ensure!(plant.ask(1, "GET users", Value::Null, 200).await?["total"] == 0);
        fs::write(&table, format!("\u{feff}name,groups,note\r\n{rows}"))?;
        plant.run(&format!("user import {table} --secrets {secrets}")).await?;
        ensure!(
            std::os::unix::fs::MetadataExt::mode(&fs::metadata(&secrets)?) & 0o077 == 0,
            "others can read the secrets"
        );
        plant.tries(&format!("user import {table} --secrets {secrets}")).await?.expect_code(1)?;
        plant.run(&format!("user import {table} --secrets {secrets}-2")).await?;
        ensure!(fs::read_to_string(format!("{secrets}-2"))?.is_empty(), "users that have a secret get none");
        let lines = fs::read_to_string(&secrets)?;
        ensure!(lines.lines().count() == 5_000);
        for (node, line) in lines.lines().step_by(2_400).enumerate() {
            let (name, secret) = line.split_once(':').context("NAME:SECRET")?;
            plant.connect(node, &login(name, name, secret)).await?;
        }
        ensure!(plant.run("user export --search 6,").await?.lines().count() == 714);

        fs::write(&hashes, "ann:of mosquitto\n")?;
        ensure!(Command::new("mosquitto_passwd").args(["-U", &hashes]).status().await?.success());
        fs::write(&hashes, fs::read_to_string(&hashes)? + "bob:in plain text\n")?;
        plant.run(&format!("user import {hashes}")).await?;
        plant.connect(1, &login("ann", "ann", "of mosquitto")).await?;
        plant.connect(2, &login("bob", "bob", "in plain text")).await?;
        plant.cluster.healthy().await
    })
}

#[test]
fn revoking_a_certificate_or_deleting_a_password_entry_disconnects_the_client() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let (certificates, ip) =
            (Certificates::begin(&cluster.directory().join("own"))?, cluster.address(0).ip());
        for words in ["node server localhost", "client press-7", "client press-8", "revoke"] {
            certificates.cert(&Vec::from_iter(words.split(' ')))?;
        }
        let passwords = cluster.directory().join("passwords");
        passwd(&[&passwords, Path::new("--batch")], "ann:secret\nbob:secret\ncy:secret\n").await?;
        let [certificate, key, authority, list] =
            ["server.pem", "server.key", "authority.pem", "authority.crl"]
                .map(|name| certificates.file(name));
        cluster.configure(0, &format!(
            "[[listener]]\naddress = \"{ip}:8893\"\ntls = true\ncertificate = {certificate:?}\nkey = {key:?}\nclient_certificate = \"required\"\n\
             client_authority = {authority:?}\nclient_revocation_list = {list:?}\n[authentication.password_file]\npath = {passwords:?}\n"
        ))?;
        cluster.restart_all().await?;
        until_registry(&cluster).await?;
        let (mut tunnels, mut presses, mut people) = (Vec::new(), Vec::new(), Vec::new());
        for (port, name) in [(7001, "press-7"), (7002, "press-8")] {
            let issued = Issued {
                certificate: certificates.file(&format!("{name}.pem")),
                key: certificates.file(&format!("{name}.key")),
            };
            let options = TunnelOptions { certificate: Some(&issued), ..TunnelOptions::new(&authority) };
            tunnels.push(Tunnel::open((ip, port).into(), (ip, 8893).into(), options).await?);
            presses.push(Client::connect((ip, port).into(), &Connect::clean(Version::V5, name)).await?);
        }
        for name in ["ann", "bob", "cy"] {
            people.push(Client::connect(cluster.address(0), &login(name, name, "secret")).await?);
        }
        certificates.cert(&["revoke", "press-7"])?;
        passwd(&[Path::new("-D"), &passwords, Path::new("ann")], "").await?;
        expect_thrown_out(presses.remove(0)).await?;
        expect_thrown_out(people.remove(0)).await?;
        presses[0].publish("t", "still in", 1, 1).await?;

        passwd(&[Path::new("-D"), &passwords, Path::new("bob")], "").await?;
        expect_thrown_out(people.remove(0)).await?;
        ensure!(answer(cluster.address(0), &login("other", "bob", "secret")).await? == WRONG_PASSWORD);

        // Disabling a user in the cluster disconnects it, even if it logged in by certificate or password file.
        for (name, client) in [("press-8", presses.remove(0)), ("cy", people.remove(0))] {
            cluster.run(0, &["user", "add", name, "--no-secret"]).await?.expect_code(0)?;
            cluster.run(0, &["user", "disable", name]).await?.expect_code(0)?;
            expect_thrown_out(client).await?;
        }
        Ok(())
    })
}

//! Tests adding, disabling and removing users, and how their secrets are rotated and kept confidential.

use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, quartet, story, until};
use serde_json::{Value, json};

use super::{NOT_AUTHORIZED, Plant, WRONG_PASSWORD, expect_thrown_out, login};
use crate::security::credentials::{answer, scram};

const PASSWORD: &str = "correct horse battery";

#[test]
fn adding_disabling_and_removing_a_user_take_effect_on_all_nodes_at_once() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        let secret = plant.run("user add press-7").await?;
        plant.tries("user add press-7").await?.expect_code(1)?.says(&["there is a user"])?;
        let press = |node: usize| login(&format!("press-7-{node}"), "press-7", &secret);
        plant.refuses(&login("guess", "press-7", "wrong"), WRONG_PASSWORD).await?;
        plant.refuses(&login("guess", "nobody", &secret), WRONG_PASSWORD).await?;
        for (verb, code) in [("disable", NOT_AUTHORIZED), ("remove", WRONG_PASSWORD)] {
            let mut clients = Vec::new();
            for node in 0..3 {
                clients.push(plant.connect(node, &press(node)).await?);
                ensure!(
                    clients[node].session_present() == (verb == "remove"),
                    "a disabled user keeps its sessions"
                );
            }
            plant.run(&format!("user {verb} press-7")).await?;
            plant.refuses(&press(9), code).await?;
            for client in clients {
                expect_thrown_out(client).await?;
            }
            plant.cluster.kill_all()?;
            plant.cluster.restart_all().await?;
            plant.refuses(&press(9), code).await?;
            plant.tries("user enable press-7").await?.expect_code(i32::from(verb == "remove"))?;
        }
        // Removing the last user must not make the cluster accept arbitrary logins.
        let older = Connect { version: Version::V311, ..press(9) };
        plant.refuses(&older, 4).await
    })
}

#[test]
fn plan_names_the_clients_that_it_locks_out_and_a_missing_user_says_what_works() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let old = plant.run("user add fleet").await?;
        let new = plant.run("user passwd fleet --keep-old 7d").await?;
        let _early = plant.connect(0, &login("early", "fleet", &old)).await?;
        let _late = plant.connect(0, &login("late", "fleet", &new)).await?;
        drop(plant.connect(0, &login("asleep", "fleet", &old)).await?);
        plant.cluster.until_left("asleep").await?;
        for (command, expected) in [
            (
                "user passwd fleet --end-old",
                r#"ends the secret of 2 clients: "early" (connected), "asleep" (offline)"#,
            ),
            ("user disable fleet", "locks out 3 clients: "),
            ("ban add --client-id late", r#"locks out 1 client: "late" (connected)"#),
            ("ban add --ip 127.0.0.0/8", "locks out 3 clients: "),
        ] {
            let plan = plant.run(&format!("{command} --dry-run")).await?;
            ensure!(plan.contains(expected), "{command}: {plan}");
        }
        ensure!(!plant.run("user change fleet --group g --dry-run").await?.contains("client"));

        plant.run("user remove fleet").await?;
        let refusal = plant.tries("user disable fleet").await?.expect_code(1)?.stderr;
        ensure!(refusal.contains(" session") && refusal.contains("quartet ban add --user"), "{refusal}");
        Ok(())
    })
}

#[test]
fn old_secret_works_until_it_is_ended_and_an_expired_user_is_disconnected() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let old = plant.run("user add fleet").await?;
        let early = plant.connect(1, &login("early", "fleet", &old)).await?;
        let new = plant.run("user passwd fleet --keep-old 7d").await?;
        let mut late = plant.connect(2, &login("late", "fleet", &new)).await?;
        let mut others = Vec::new();
        for (node, secret) in [&old, &new].into_iter().enumerate() {
            let connect = Connect::clean(Version::V5, format!("scram-{node}"));
            let (client, _, code) =
                scram::log_in(plant.cluster.address(node), connect, "fleet", secret).await?;
            ensure!(code == 0, "SCRAM with secret {node}: {code:#04x}");
            others.push(client);
        }
        plant.run("user passwd fleet --end-old").await?;
        plant.refuses(&login("again", "fleet", &old), WRONG_PASSWORD).await?;
        expect_thrown_out(early).await?;
        expect_thrown_out(others.remove(0)).await?;
        others[0].publish("t", "still in", 1, 1).await?;
        late.publish("t", "still in", 1, 1).await?;

        // The user must expire on time, even though no other command reaches the log by then.
        plant.run("user change fleet --until 2s").await?;
        expect_thrown_out(late).await?;
        plant.refuses(&login("again", "fleet", &new), NOT_AUTHORIZED).await?;
        plant.run("user change fleet --until never").await?;
        plant.connect(0, &login("again", "fleet", &new)).await.map(drop)
    })
}

#[test]
fn client_id_reserved_for_a_user_is_denied_to_everyone_else() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let squatter = plant.connect(2, &Connect::clean(Version::V5, "press-7")).await?;
        let secret = plant.run("user add press-7 --client-id press-7 --only-own-client-ids").await?;
        expect_thrown_out(squatter).await?;
        plant.refuses(&Connect::clean(Version::V5, "press-7"), NOT_AUTHORIZED).await?;
        plant.refuses(&login("other", "press-7", &secret), NOT_AUTHORIZED).await?;
        plant
            .tries("user add thief --client-id press-7")
            .await?
            .expect_code(1)?
            .says(&["belongs to another user"])?;
        plant.connect(1, &login("press-7", "press-7", &secret)).await.map(drop)
    })
}

#[test]
fn password_verified_by_one_node_is_not_hashed_again_by_the_others() -> Result<()> {
    story(LIMIT, async {
        const HASHES: &str = "quartet_password_hashes_total";
        let mut plant = Plant::start().await?;
        let secret = plant.run("user add device").await?;
        plant.ask(0, "POST users", json!({ "name": "ann", "password": PASSWORD }), 201).await?;
        plant.connect(0, &login("phone", "ann", PASSWORD)).await?;
        ensure!(plant.cluster.metric(0, HASHES).await? == 2.0, "one to store it, and one to check it");
        // A node that restarts after the password was verified must also learn the result.
        plant.cluster.kill(2)?;
        plant.cluster.restart(2)?;
        plant.cluster.serves().await?;
        for node in 1..3 {
            until("it has learnt the password", || async {
                Ok(plant.cluster.metric(node, "quartet_verified_passwords").await? > 0.0)
            })
            .await?;
            plant.connect(node, &login("phone", "ann", PASSWORD)).await?;
            plant.connect(node, &login("device", "device", &secret)).await?;
            ensure!(plant.cluster.metric(node, HASHES).await? == 0.0, "node {node} has computed a hash");
        }
        plant.ask(1, "POST users/ann/secret", json!({ "password": "another one" }), 200).await?;
        plant.refuses(&login("phone", "ann", PASSWORD), WRONG_PASSWORD).await
    })
}

#[test]
fn secrets_appear_in_no_output_and_password_hashes_only_in_backups() -> Result<()> {
    story(LIMIT, async {
        let environment = vec![("QUARTET__LOG__LEVEL".to_owned(), "debug".to_owned())];
        let mut plant =
            Plant::start_with(ClusterOptions { nodes: 1, environment, ..ClusterOptions::default() }).await?;
        plant.run("settings set events=true").await?;
        let mut listener = plant.connect(0, &Connect::clean(Version::V5, "events")).await?;
        listener.subscribe(1, &[("$events/#", 0)]).await?;
        let secret = plant.run("user add device").await?;
        let mut said = plant
            .ask(0, "POST users", json!({ "name": "ann", "password": PASSWORD }), 201)
            .await?
            .to_string();
        let peer = plant.cluster.any_peer()?;
        let trace =
            tokio::spawn(async move { quartet(["trace", "phone", "--for", "2s", "--address", &peer]).await });
        while !trace.is_finished() {
            plant.connect(0, &login("phone", "ann", PASSWORD)).await?.ping().await?;
        }
        let traced = trace.await??.stdout;
        ensure!(traced.contains("CONNECT"), "{traced}");
        said += &traced;
        ensure!(
            answer(plant.cluster.address(0), &login("phone", "device", PASSWORD)).await? == WRONG_PASSWORD
        );
        for request in [
            "GET users",
            "GET users/ann",
            "GET users/device",
            "GET tokens",
            "GET audit",
            "GET sessions/phone",
        ] {
            said += &plant.ask(0, request, Value::Null, 200).await?.to_string();
        }
        for (wrong, status) in [
            (json!({ "name": "ann", "password": PASSWORD }), 409),
            (json!({ "name": "bob", "hash": PASSWORD }), 400),
        ] {
            said += &plant.ask(0, "POST users", wrong, status).await?.to_string();
        }
        said += &plant.run("user export").await?;
        for _ in 0..3 {
            said += &String::from_utf8(listener.take().await?.payload)?;
        }
        let backup = plant.cluster.directory().join("backup").display().to_string();
        plant
            .tries(&format!("backup create {backup}"))
            .await?
            .expect_code(0)?
            .says(&["2, and 1 API token, with their hashes"])?;
        plant.cluster.kill(0)?;
        let config = plant.cluster.node_directory(0).join("quartet.toml").display().to_string();
        let dump = quartet(["log", "dump", "--config", &config]).await?.expect_code(0)?.stdout;
        ensure!(dump.contains("device"), "{dump}");
        said = said + &dump + &plant.cluster.log(0)?;
        for hidden in [PASSWORD, &secret, &plant.token, "$argon2", "SCRAM-SHA-256$", "Digest(["] {
            ensure!(
                !said.contains(hidden),
                "{hidden}: {:?}",
                said.lines().find(|line| line.contains(hidden))
            );
        }
        let stored = String::from_utf8_lossy(&fs::read(&backup)?).into_owned();
        ensure!([PASSWORD, &secret, &plant.token].iter().all(|hidden| !stored.contains(hidden)));
        ensure!(
            std::os::unix::fs::MetadataExt::mode(&fs::metadata(&backup)?) & 0o077 == 0,
            "others can read the backup"
        );

        let mut restored = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let config = restored.node_directory(0).join("quartet.toml");
        quartet(["backup", "restore", &backup, "--config", config.to_str().context("a path")?])
            .await?
            .expect_code(0)?;
        restored.restart_all().await?;
        for connect in [login("phone", "ann", PASSWORD), login("device", "device", &secret)] {
            Client::connect(restored.address(0), &connect).await?;
        }
        Plant { cluster: restored, ..plant }.ask(0, "GET users/ann", Value::Null, 200).await.map(drop)
    })
}

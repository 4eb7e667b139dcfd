//! Tests that sessions imported from Mosquitto's database can be resumed on any node, at each step of a handshake.

use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{AckKind, Client, Connect, SOON, Version, frame, quartet, until};
use tokio::process::Command;

use crate::admin::import::stage::{Stage, on_stage};

const PERSISTENT: &str = "persistence true\nallow_anonymous true\npassword_file passwords\n";

async fn start(stage: &mut Stage) -> Result<()> {
    stage.write("passwords", "ann:secret\nbob:secret\n")?;
    ensure!(
        Command::new("mosquitto_passwd").arg("-U").arg(stage.file("passwords")).status().await?.success()
    );
    stage.start_mosquitto(PERSISTENT).await
}

async fn move_over(stage: &mut Stage, nodes: usize) -> Result<()> {
    stage.stop_mosquitto().await?;
    stage.import("mosquitto.conf", nodes).await?.expect_code(0)?;
    stage.start_nodes(nodes).await
}

#[test]
fn imported_handshakes_resume_from_every_step_on_another_node() -> Result<()> {
    on_stage(async |stage| {
        start(stage).await?;
        let login = |version, name: &str| Connect::kept(version, name).with_login("ann", "secret");
        let (reads, writes) = (login(Version::V5, "reads"), login(Version::V311, "writes"));
        let mut subscriber = Client::connect(stage.old(), &reads).await?;
        // Subscribe with Subscription Identifier 7, which must survive the import.
        subscriber.send(&frame::subscribe_with(Version::V5, 1, &[("a/#", 2)], &[0x0B, 7])).await?;
        subscriber.receive_suback(1).await?;
        let mut publisher = Client::connect(stage.old(), &writes).await?;
        let mut sent = Vec::new();
        for (id, (payload, qos)) in (1..).zip([("received", 2), ("sent at 2", 2), ("sent at 1", 1)]) {
            publisher.publish("a/b", payload, qos, id).await?;
            sent.push(subscriber.receive_publish().await?.id.context("an identifier")?);
        }
        subscriber.send(&frame::pubrec(sent[0])).await?;
        subscriber.receive_ack(AckKind::PubRel, sent[0]).await?;
        subscriber.send(&frame::disconnect()).await?;
        subscriber.closed().await?;
        let mut other = Client::connect(stage.old(), &Connect::clean(Version::V5, "other")).await?;
        let properties = [frame::pair("unit", "bar"), frame::message_expiry(3600)].concat();
        other
            .send(&frame::publish_with(Version::V5, "a/c", "queued", 1, Some(1), false, true, &properties))
            .await?;
        other.receive_ack(AckKind::PubAck, 1).await?;
        let unreleased =
            |dup| frame::publish_with(Version::V311, "a/d", "unreleased", 2, Some(9), dup, false, &[]);
        publisher.send(&unreleased(false)).await?;
        publisher.receive_ack(AckKind::PubRec, 9).await?;

        move_over(stage, 3).await?;
        stage.nodes[0].kill().await?;

        let mut publisher = Client::connect_within(stage.node(2), &writes, SOON).await?;
        publisher.send(&unreleased(true)).await?;
        publisher.receive_ack(AckKind::PubRec, 9).await?;
        publisher.send(&frame::pubrel(9)).await?;
        publisher.receive_ack(AckKind::PubComp, 9).await?;
        publisher.publish("a/e", "new", 2, 9).await?;
        let mut subscriber = Client::connect_within(stage.node(3), &reads, SOON).await?;
        ensure!(subscriber.session_present() && publisher.session_present());
        subscriber.receive_ack(AckKind::PubRel, sent[0]).await?;
        subscriber.send(&frame::pubcomp(sent[0])).await?;
        for (payload, qos, id, properties) in [
            ("sent at 2", 2, Some(sent[1]), 1),
            ("sent at 1", 1, Some(sent[2]), 1),
            ("queued", 1, None, 3),
            ("unreleased", 2, None, 1),
            ("new", 2, None, 1),
        ] {
            let got = subscriber.take().await?;
            let is_same =
                (&got.payload[..], got.qos, got.properties.len()) == (payload.as_bytes(), qos, properties);
            ensure!(
                is_same && got.dup == id.is_some() && id.is_none_or(|_| got.id == id),
                "not once: {payload}: {got:?}"
            );
        }
        subscriber.subscribe(2, &[("a/c", 2)]).await?;
        let retained = subscriber.take().await?;
        ensure!(retained.retain && retained.qos == 1 && retained.properties.len() == 2, "{retained:?}");
        subscriber.silence().await
    })
}

/// Also covers a bug in Mosquitto 2.0.11, which stores a wrong user name for anonymous clients that follow a named client in its database.
#[test]
fn imported_session_goes_to_the_client_that_had_it_and_to_no_other_user() -> Result<()> {
    on_stage(async |stage| {
        start(stage).await?;
        let login = |name: &str, user: &str| match user {
            "" => Connect::kept(Version::V5, name),
            user => Connect::kept(Version::V5, name).with_login(user, "secret"),
        };
        let clients = [("a", "ann"), ("b", ""), ("c", ""), ("d", ""), ("e", "ann"), ("f", "bob")];
        for (name, user) in clients {
            Client::connect(stage.old(), &login(name, user)).await?.subscribe(1, &[(name, 1)]).await?;
        }
        move_over(stage, 1).await?;
        for (name, thief) in [("a", "bob"), ("a", ""), ("f", "ann"), ("b", "bob"), ("c", "bob"), ("e", "bob")]
        {
            ensure!(
                Client::connect_once(stage.node(1), &login(name, thief)).await.is_err(),
                "{thief:?} has taken {name}"
            );
        }
        // The stored users of `c` and `e` are in doubt, since each equals that of the session before it.
        for (name, user) in clients {
            let mut client = Client::connect(stage.node(1), &login(name, user)).await?;
            client.publish(name, "to itself", 1, 1).await?;
            ensure!(client.session_present() && client.take().await?.topic == name);
            ensure!(
                Client::connect_once(stage.node(1), &login(name, if user == "bob" { "" } else { "bob" }))
                    .await
                    .is_err()
            );
        }
        Ok(())
    })
}

#[test]
fn a_damaged_database_is_refused_and_nothing_is_written() -> Result<()> {
    on_stage(async |stage| {
        start(stage).await?;
        Client::connect(stage.old(), &Connect::kept(Version::V5, "a"))
            .await?
            .subscribe(1, &[("a", 1)])
            .await?;
        stage.stop_mosquitto().await?;
        let whole = fs::read(stage.file("mosquitto.db"))?;
        let said = stage.import("mosquitto.db", 0).await?.expect_code(1)?.stderr;
        ensure!(said.contains("--database"), "{said}");
        stage.write("mosquitto.db", &whole[..whole.len() - 1])?;
        let said = stage.import("mosquitto.conf", 0).await?.expect_code(1)?.stderr;
        ensure!(said.contains("cut off or damaged at byte") && !stage.file("new").exists(), "{said}");
        Ok(())
    })
}

#[test]
fn first_node_restores_the_imported_state_automatically_at_first_start() -> Result<()> {
    on_stage(async |stage| {
        start(stage).await?;
        let connect = Connect::kept(Version::V311, "kept").with_login("ann", "secret");
        Client::connect(stage.old(), &connect).await?;
        stage.stop_mosquitto().await?;
        stage.import("mosquitto.conf", 1).await?.expect_code(0)?;
        let (config, state) = (stage.path("new/node-1/quartet.toml"), stage.path("new/node-1/state.backup"));
        stage.start_node(1)?;
        quartet(["cluster", "wait", "--config", &config]).await?.expect_code(0)?;
        ensure!(Client::connect(stage.node(1), &connect).await?.session_present());

        // If `state.backup` is an ordinary backup of the cluster rather than an import's, a node with no data must still start and serve.
        fs::remove_file(&state)?;
        let create = || quartet(["backup", "create", &state, "--config", &config]);
        until("a backup is made", || async { create().await?.expect_code(0).map(|_| true) }).await?;
        stage.nodes.remove(0).kill().await?;
        fs::remove_dir_all(stage.file("new/node-1/data"))?;
        stage.start_node(1)?;
        quartet(["cluster", "wait", "--config", &config]).await?.expect_code(0)?;
        Ok(())
    })
}

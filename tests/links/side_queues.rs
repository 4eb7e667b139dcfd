//! A link that tenants share goes on for the others while one tenant's messages cannot pass.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use quartet_tests::{AckKind, Client, Cluster, Connect, SOON, Version, frame, until};
use serde_json::Value;
use tokio::io::AsyncWriteExt;

use super::kafka::{records, tool};
use super::postgresql::{sql, start, url};
use super::server::Server;
use super::sparkplug::until_rows;
use super::stage::{PASSWORD, Stage, on_stage};
use super::tenants::let_own_clients_reach_tenants;

pub(super) fn numbers(range: Range<u32>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

pub(super) fn waits_aside(link: &Value, count: u64) -> bool {
    link["side_queues"][0]["tenant"] == "acme" && link["side_queues"][0]["waiting_messages"] == count
}

pub(super) async fn add_tenants(stage: &Stage) -> Result<()> {
    let_own_clients_reach_tenants(stage).await?;
    stage.run("tenant add acme --stored-bytes 100KiB").await?;
    stage.run("tenant add bolt").await.map(drop)
}

/// Adds a link to a webhook for each tenant. That of acme is down.
async fn webhooks(stage: &Stage) -> Result<Server> {
    let server = Server::script(stage, "customers.py", 8443).await?;
    fs::write(stage.file("down-acme"), "")?;
    add_tenants(stage).await?;
    stage
        .add(
            "hooks",
            &format!("--filter +/alarm --to http://{}/{{tenant}} --format single", stage.port(8443)),
        )
        .await?;
    Ok(server)
}

/// What a webhook that drops known keys has taken. Fails if a message has come under two keys, also in a refused request.
fn taken(stage: &Stage, path: &str) -> Result<Vec<String>> {
    let (mut keys, mut taken) = (BTreeMap::new(), Vec::new());
    for line in fs::read_to_string(stage.file("calls"))?.lines().filter(|line| line.starts_with(path)) {
        let [_, status, key, body] = Vec::from_iter(line.split(' '))[..] else { continue };
        ensure!(keys.entry(body.to_owned()).or_insert(key.to_owned()) == key, "another key: {line}");
        if status == "200" && !taken.iter().any(|known| known == body) {
            taken.push(body.to_owned());
        }
    }
    Ok(taken)
}

async fn kill_runner(stage: &mut Stage, link: &Value) -> Result<()> {
    let node = (0..3).find(|node| link["node"] == Cluster::name(*node)).context("the link's node")?;
    stage.cluster.node(node).signal(Signal::SIGKILL)?;
    stage.cluster.node(node).ended(SOON).await?;
    stage.cluster.restart(node)?;
    stage.cluster.serves().await
}

#[test]
fn tenant_whose_webhook_is_down_holds_up_no_other_and_later_gets_all_in_order() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = webhooks(&stage).await?;
        stage.send("acme/alarm", numbers(0..300)).await?;
        stage.send("bolt/alarm", numbers(0..5)).await?;
        let link = stage
            .link_where("hooks", |link| waits_aside(link, 300) && link["waiting_messages"] == 300)
            .await?;
        ensure!(taken(&stage, "/bolt")? == numbers(0..5));
        until("the status names the tenant", || async {
            Ok(stage.try_run("status").await?.stdout.contains("hooks fails for the tenant acme"))
        })
        .await?;
        stage.try_run("link remove hooks").await?.expect_code(1)?.says(&["300 waiting messages"])?;

        kill_runner(&mut stage, &link).await?;
        stage.run("link rename hooks web").await?;
        stage.send("acme/alarm", numbers(300..400)).await?;
        fs::remove_file(stage.file("down-acme"))?;
        stage.send("acme/alarm", numbers(400..500)).await?;
        stage.drained("web").await?;
        ensure!(taken(&stage, "/acme")? == numbers(0..500));
        ensure!(stage.set_aside("web").await?.is_empty());
        Ok(())
    })
}

#[test]
fn new_tenant_gets_no_message_of_the_removed_one_with_its_name() -> Result<()> {
    on_stage(async |stage| {
        let _server = webhooks(&stage).await?;
        stage.run("stream add past --filter +/alarm --keep 7d").await?;
        stage.add("copies", "--filter +/alarm --to local:// --topic {tenant}/copy").await?;
        stage
            .add(
                "archive",
                &format!(
                    "--filter +/alarm --all-tenants --to http://{}/own --format single",
                    stage.port(8443)
                ),
            )
            .await?;
        stage.run("link pause copies").await?;
        stage.run("link pause archive").await?;
        stage.send("acme/alarm", numbers(0..5)).await?;
        stage.link_where("hooks", |link| waits_aside(link, 5)).await?;

        stage
            .try_run("tenant remove acme")
            .await?
            .expect_code(0)?
            .says(&["15 messages", "become dead letters"])?;
        stage.try_run("tenant add acme").await?.expect_code(0)?.says(&["15 messages"])?;
        stage.run("stream add acme:seen --filter acme/copy --keep 7d").await?;
        fs::remove_file(stage.file("down-acme"))?;
        stage.run("link resume copies").await?;
        stage.run("link resume archive").await?;
        // This link is younger than the removal.
        let late = "--stream past --since earliest --filter +/alarm --to local:// --topic {tenant}/copy";
        stage.add("late", late).await?;
        stage.send("acme/alarm", ["new"]).await?;
        for name in ["hooks", "copies", "late"] {
            let is_done = |link: &Value| link["set_aside"] == 5 && link["waiting_messages"] == 0;
            stage.link_where(name, is_done).await?;
            stage.run(&format!("link retry {name}")).await?;
            stage.link_where(name, is_done).await?;
        }
        stage.drained("archive").await?;
        ensure!(taken(&stage, "/acme")? == ["new"]);
        ensure!(taken(&stage, "/own")?.len() == 6);
        let seen: Value = stage.run("stream show acme:seen --json").await?.parse()?;
        ensure!(seen["messages"] == 2, "{seen}");
        Ok(())
    })
}

#[test]
fn open_request_of_a_slow_tenant_holds_up_no_other_and_is_not_sent_again() -> Result<()> {
    on_stage(async |stage| {
        let _server = webhooks(&stage).await?;
        fs::rename(stage.file("down-acme"), stage.file("slow-acme"))?;
        // More than the link's window, so that it has to look behind it.
        stage.send("acme/alarm", numbers(0..250)).await?;
        stage.send("bolt/alarm", numbers(0..5)).await?;
        stage.link_where("hooks", |link| waits_aside(link, 250) && link["waiting_messages"] == 250).await?;
        ensure!(taken(&stage, "/bolt")? == numbers(0..5));

        fs::remove_file(stage.file("slow-acme"))?;
        stage.drained("hooks").await?;
        ensure!(taken(&stage, "/acme")? == numbers(0..250));
        ensure!(fs::read_to_string(stage.file("calls"))?.lines().count() == 255, "a request has come twice");
        Ok(())
    })
}

#[test]
fn tenant_whose_kafka_topic_is_deleted_waits_aside_and_keeps_its_order() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script_with(&stage, "kafka.sh", 9092, &[("KAFKA_CREATES", "false")]).await?;
        let topic = async |words| tool(&stage, "TopicCommand", words).await;
        let create_acme = "--create --topic plant.acme --partitions 1";
        tokio::try_join!(topic(create_acme), topic("--create --topic plant.bolt"), add_tenants(&stage))?;
        let url = format!("kafka://{}", stage.port(9092));
        stage.add("states", &format!("--filter +/state --kafka-topic plant.{{tenant}} --to {url}")).await?;
        stage.send("acme/state", ["before"]).await?;
        stage.drained("states").await?;

        topic("--delete --topic plant.acme").await?;
        for number in numbers(0..5) {
            stage.send("acme/state", [number]).await?;
            stage.send("bolt/state", ["on"]).await?;
        }
        let link =
            stage.link_where("states", |link| waits_aside(link, 5) && link["waiting_messages"] == 5).await?;
        ensure!(
            !link["last_error"].to_string().contains("timed out"),
            "bolt has waited for a time-out: {link}"
        );

        topic(create_acme).await?;
        stage.send("acme/state", numbers(5..10)).await?;
        stage.drained("states").await?;
        ensure!(stage.set_aside("states").await?.is_empty());
        ensure!(records(&stage, "plant.acme", "--max-messages 10").await? == numbers(0..10).join("\n"));
        Ok(())
    })
}

#[test]
fn full_side_queue_refuses_only_its_tenant_until_the_operator_gives_its_messages_up() -> Result<()> {
    on_stage(async |stage| {
        let _server = webhooks(&stage).await?;
        stage.send("acme/alarm", ["x".repeat(110_000)]).await?;
        stage.link_where("hooks", |link| waits_aside(link, 1)).await?;
        let login = Connect {
            more_properties: frame::pair("when-full", "refuse"),
            ..Connect::clean(Version::V5, "asks")
        };
        let mut client = Client::connect(stage.cluster.address(0), &login).await?;
        let mut code = async |topic| {
            client.send(&frame::publish(Version::V5, topic, b"1", 1, Some(1), false)).await?;
            client.receive_ack(AckKind::PubAck, 1).await
        };
        ensure!((code("acme/alarm").await?, code("bolt/alarm").await?) == (0x97, 0));
        let tenant: Value = serde_json::from_str(&stage.run("tenant show acme --json").await?)?;
        ensure!(tenant["link_bytes"].as_u64() > Some(110_000), "{tenant}");

        stage.run("link skip hooks --tenant acme").await?;
        stage.drained("hooks").await?;
        ensure!(stage.set_aside("hooks").await?[0]["position"] == 1);
        ensure!(code("acme/alarm").await? == 0x97, "its dead letters count too");
        stage.run("link refused hooks --clear --force").await?;
        ensure!(code("acme/alarm").await? == 0);
        Ok(())
    })
}

#[test]
fn locked_row_of_one_tenant_holds_up_no_other_and_each_message_is_written_once() -> Result<()> {
    on_stage(async |mut stage| {
        let _database = start(&stage).await?;
        add_tenants(&stage).await?;
        let table =
            "CREATE TABLE gates (tenant text PRIMARY KEY); INSERT INTO gates VALUES ('acme'), ('bolt');
            CREATE TABLE meters (position bigint, tenant text REFERENCES gates, kwh integer, arrival serial)";
        sql(&stage, table).await?;
        let flags = "--filter +/meter --order tenant --column tenant=tenant --column kwh=payload --password-secret right";
        stage.add("meters", &format!("{flags} --to {}", url(&stage, 5432))).await?;
        let mut locker = tokio::process::Command::new("psql")
            .env("PGPASSWORD", PASSWORD)
            .args([&url(&stage, 5432), "-Xq"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let mut input = locker.stdin.take().context("a pipe")?;
        input.write_all(b"BEGIN; SELECT * FROM gates WHERE tenant = 'acme' FOR UPDATE;\n").await?;
        until_rows(&stage, "SELECT tenant FROM gates FOR KEY SHARE SKIP LOCKED", "bolt").await?;

        stage.send("acme/meter", numbers(0..100)).await?;
        stage.send("bolt/meter", numbers(100..110)).await?;
        until_rows(&stage, "SELECT tenant, count(*) FROM meters GROUP BY 1", "bolt|10").await?;
        let link = stage.link_where("meters", |link| waits_aside(link, 100)).await?;
        kill_runner(&mut stage, &link).await?;
        drop(input);
        stage.send("acme/meter", numbers(110..200)).await?;
        let link = stage.drained("meters").await?;
        let order = "SELECT string_agg(kwh::text, ' ' ORDER BY arrival) FROM meters WHERE tenant = 'acme' AND position = kwh + 1";
        until_rows(&stage, order, &[numbers(0..100), numbers(110..200)].concat().join(" ")).await?;
        until_rows(&stage, "SELECT count(*) FROM meters_refused", "0").await?;
        ensure!(link["lost"] == 0, "{link}");
        Ok(())
    })
}

/// Subscribes and leaves. Returns the CONNECT that resumes the session.
pub(super) async fn absent_reader(
    node: std::net::SocketAddr,
    filter: &str,
    login: Connect,
) -> Result<Connect> {
    let mut reader = Client::connect(node, &login).await?;
    reader.subscribe(1, &[(filter, 2)]).await?;
    reader.send(&frame::disconnect()).await?;
    reader.closed().await?;
    Ok(login)
}

#[test]
fn tenant_that_cannot_take_in_what_another_broker_sends_holds_up_no_other() -> Result<()> {
    on_stage(async |stage| {
        let _hub = super::mqtt::mosquitto(&stage, "").await?;
        add_tenants(&stage).await?;
        let secret = stage.run("user add erp --tenant acme").await?;
        let login = Connect::kept(Version::V5, "erp").with_login("erp", secret.trim());
        let erp = absent_reader(stage.cluster.address(0), "orders", login).await?;
        stage.run("backlog limit --session acme/erp --messages 10 --when-full keep").await?;
        let mut bolt = stage.client().await?;
        bolt.subscribe(1, &[("bolt/orders", 1)]).await?;
        stage
            .add(
                "hub",
                &format!(
                    "--remote-filter +/orders --filter +/orders --all-tenants --to mqtt://{}",
                    stage.port(1883)
                ),
            )
            .await?;

        let mut sender = Client::connect(stage.port(1883), &Connect::clean(Version::V5, "sender")).await?;
        for number in numbers(0..200) {
            sender.publish("acme/orders", number, 2, 1).await?;
        }
        sender.publish("bolt/orders", "1", 2, 1).await?;
        ensure!(bolt.take().await?.payload == b"1");
        stage.link_where("hub", |link| waits_aside(link, 190)).await?;

        let mut erp = Client::connect(stage.cluster.address(1), &erp).await?;
        let mut reader = Vec::new();
        while reader.len() < 200 {
            match erp.receive().await? {
                quartet_tests::Packet::Publish(publish) => {
                    erp.send(&frame::pubrec(publish.id.context("an identifier")?)).await?;
                    reader.push(String::from_utf8(publish.payload)?);
                }
                quartet_tests::Packet::Ack { id, .. } => erp.send(&frame::pubcomp(id)).await?,
                _ => {}
            }
        }
        ensure!(reader == numbers(0..200), "{reader:?}");
        let link = stage.drained("hub").await?;
        ensure!(link["position"] == 0, "nothing goes back to where it came from: {link}");

        // A full side queue holds up the link, unless it may drop.
        drop(erp);
        stage.run("backlog limit --link hub --when-full drop-newest --force").await?;
        for _ in 0..40 {
            sender.publish("acme/orders", "x".repeat(10_000), 2, 1).await?;
        }
        sender.publish("bolt/orders", "2", 2, 1).await?;
        ensure!(bolt.take().await?.payload == b"2");
        Ok(())
    })
}

#[test]
fn on_request_a_tenant_for_which_the_other_broker_stays_full_holds_up_no_other() -> Result<()> {
    on_stage(async |stage| {
        let hub = Cluster::start().await?;
        absent_reader(hub.address(0), "acme/#", Connect::kept(Version::V5, "erp")).await?;
        let limit =
            ["backlog", "limit", "--session", "erp", "--messages", "10", "--when-full", "keep", "--address"];
        quartet_tests::quartet(limit.into_iter().chain([hub.any_peer()?.as_str()])).await?.expect_code(0)?;
        let mut bolt = Client::connect(hub.address(1), &Connect::clean(Version::V5, "bolt")).await?;
        bolt.subscribe(1, &[("bolt/#", 1)]).await?;
        add_tenants(&stage).await?;
        stage.run("tenant change acme --stored-bytes unlimited").await?;
        stage.add("hub", &format!("--filter +/orders --order tenant --to mqtt://{}", hub.address(0))).await?;
        // More than the other broker takes in flight.
        stage.send("acme/orders", numbers(0..1100)).await?;
        stage.send("bolt/orders", ["1"]).await?;
        stage.link_where("hub", |link| link["waiting_messages"] == 0 && link["set_aside"] == 1090).await?;
        ensure!(bolt.take().await?.payload == b"1");
        Ok(())
    })
}

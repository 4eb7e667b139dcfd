//! Tests that two tenants stay isolated when they use the same names in features beyond plain MQTT, such as streams, work queues and the
//! ACL.

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Connect, LIMIT, Version, frame, story};
use serde_json::{Value, json};

use super::{Hosting, TENANTS, gets};
use crate::security::users::backends::publish;

#[test]
fn streams_queues_delayed_messages_and_idempotency_keys_are_isolated_per_tenant() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        plant.run("stream add log --filter # --keep 7d").await?;
        hosting.fails("stream add acme:all --filter # --keep 7d", "begin with acme/").await?;
        hosting.fails("stream add none:log --filter none/# --keep 7d", "no tenant").await?;
        let mut clients = Vec::new();
        for (tenant, name) in TENANTS.into_iter().enumerate() {
            let mut client = hosting.connect(tenant, "plc").await?;
            ensure!(
                client.subscribe(1, &[("$stream/log", 1), ("$stream/acme:log", 1), ("$SYS/#", 0)]).await?
                    == [0x83, 0x83, 0x87]
            );
            plant.run(&format!("stream add {name}:log --filter {name}/log/# --keep 7d")).await?;
            plant
                .run(&format!(
                    "queue add {name}:jobs --filter {name}/jobs/# --attempts 1 --dead-letters {name}/dead"
                ))
                .await?;
            for topic in ["$once/7/log/1", "$once/7/log/1", "jobs/1"] {
                client.publish(topic, name, 1, 1).await?;
            }
            for repeated in ["false", "true"] {
                let told = publish(
                    plant,
                    0,
                    &hosting.basic(tenant),
                    "7",
                    json!({"topic": "log/2", "payload": name}),
                )
                .await?;
                ensure!(told.contains(repeated), "{told}");
            }
            client.publish("$delayed/3600:timer/later", name, 1, 1).await?;
            clients.push(client);
        }
        hosting
            .fails("queue add all --filter +/jobs/# --dead-letters bolt/dead", "failed jobs of others")
            .await?;
        hosting.fails("queue change acme:jobs --dead-letters bolt/dead", "begin with acme/").await?;
        for (mut client, name) in clients.into_iter().zip(TENANTS) {
            client.subscribe(1, &[("$stream/log@earliest;notify", 1)]).await?;
            gets(&mut client, "log/1", name).await?;
            gets(&mut client, "log/2", name).await?;
            let notice = r##"{"event":"caught-up","stream":"log","filter":"#","next_position":3}"##;
            gets(&mut client, "$stream/log/caught-up", notice).await?;

            client.subscribe(2, &[("dead", 1), ("later", 1), ("$queue/jobs", 1)]).await?;
            let job = client.receive_publish().await?;
            let [high, low] = job.id.unwrap_or_default().to_be_bytes();
            client.send(&frame::packet(0x40, &[high, low, 0x80])).await?;
            let letter = client.take().await?;
            ensure!(
                (&*job.topic, &*letter.topic, &*letter.payload) == ("jobs/1", "dead", name.as_bytes()),
                "{letter:?}"
            );
            ensure!(client.unsubscribe(3, &["$stream/log", "$queue/jobs"]).await? == [0, 0]);

            hosting.shows("delayed list", &format!("{name}/later")).await?;
            client.publish("$delayed/1:timer/later", "reset", 1, 1).await?;
            gets(&mut client, "later", "reset").await?;
            client.silence().await?;
        }
        Ok(())
    })
}

#[test]
fn acl_checks_a_tenants_topics_without_the_tenant_prefix() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        hosting.load_acl("allow user acme all own/%c\nallow no-tenant anonymous all +/own/#\n").await?;
        let (mut device, mut service) =
            (hosting.connect(0, "plc").await?, plant.connect(0, &Connect::clean(Version::V5, "plc")).await?);
        ensure!(device.subscribe(1, &[("acme/own/plc", 1)]).await? == [0x87]);
        service.subscribe(1, &[("#", 1)]).await?;
        for qos in [0, 1] {
            ensure!(device.publish("own/other", "denied", qos, 1).await.is_err() == (qos == 1));
            device.publish("own/plc", "up", qos, 1).await?;
            gets(&mut service, "acme/own/plc", "up").await?;
        }
        service.unsubscribe(2, &["#"]).await?;
        device.subscribe(1, &[("#", 1)]).await?;
        for qos in [0, 1] {
            for topic in ["bolt/own/plc", "acme/own/other", "acme/own/plc"] {
                service.publish(topic, topic, qos, 1).await?;
            }
            gets(&mut device, "own/plc", "acme/own/plc").await?;
        }
        plant.run("acl test acme plc publish own/plc").await?;
        for (topic, allowed) in [("acme/own/plc", true), ("own/plc", false)] {
            let request =
                format!("GET access/decision?user=acme&client_id=acme/plc&action=receive&topic={topic}");
            ensure!(plant.ask(0, &request, json!(null), 200).await?["allowed"] == allowed, "{topic}");
        }
        Ok(())
    })
}

#[test]
fn identical_qos_2_handshakes_of_two_tenants_stay_separate_across_a_failover() -> Result<()> {
    story(LIMIT, async {
        let mut hosting = Hosting::start(3).await?;
        let mut open = Vec::new();
        for (tenant, name) in TENANTS.into_iter().enumerate() {
            let (mut reader, mut writer) =
                (hosting.connect(tenant, "reader").await?, hosting.connect(tenant, "plc").await?);
            reader.subscribe(1, &[("#", 2)]).await?;
            writer.send(&frame::publish(Version::V5, "t", name, 2, Some(7), false)).await?;
            writer.receive_ack(AckKind::PubRec, 7).await?;
            reader.receive_publish().await?;
            open.push((name, reader, writer));
        }
        let cluster = &mut hosting.plant.cluster;
        cluster.kill(0)?;
        for (name, mut reader, mut writer) in open {
            writer.resume(cluster.address(1), LIMIT).await?;
            writer.send(&frame::publish(Version::V5, "t", name, 2, Some(7), true)).await?;
            writer.receive_ack(AckKind::PubRec, 7).await?;
            reader.resume(cluster.address(2), LIMIT).await?;
            gets(&mut reader, "t", name).await?;
            reader.silence().await?;
        }
        Ok(())
    })
}

#[test]
fn event_names_the_tenant_of_a_login_but_not_one_that_a_refused_client_claims() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        plant.run("settings set events=true").await?;
        hosting.load_acl("default allow\nallow no-tenant client listener receive $events/#").await?;
        let mut listener = plant.connect(0, &Connect::kept(Version::V5, "listener")).await?;
        listener.subscribe(1, &[("$events/refused/#", 1), ("$events/connected/#", 1)]).await?;
        let mut next = async || anyhow::Ok(serde_json::from_slice::<Value>(&listener.take().await?.payload)?);
        let _client = hosting.connect(0, "plc").await?;
        ensure!(next().await?["tenant"] == "acme");
        plant.refuses(&Connect::clean(Version::V5, "bolt/plc").with_login("acme", "wrong"), 0x86).await?;
        let event = next().await?;
        ensure!(event["event"] == "refused" && event["tenant"].is_null(), "{event}");
        Ok(())
    })
}

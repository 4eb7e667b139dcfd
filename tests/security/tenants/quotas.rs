//! Tests a tenant that has reached its quotas: what its clients get, that another tenant is unaffected, and what the operator sees.

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use quartet_tests::{Connect, LIMIT, Will, http, story, until};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::Hosting;
use crate::security::users::backends::publish;

const QUOTA_EXCEEDED: u8 = 0x97;
const OPEN_REQUESTS: &str = "quartet_http_publish_requests_open";

#[test]
fn quotas_limit_only_their_own_tenant_and_are_reported_to_operators() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        hosting.fails("tenant change acme --sessions 0", "is no quota").await?;
        plant.run("tenant change acme --connections 1 --stored-bytes 10KiB --retained-messages 1").await?;
        let mut clients = [hosting.connect(0, "plc").await?, hosting.connect(1, "plc").await?];
        plant.refuses(&hosting.login(0, "second"), QUOTA_EXCEEDED).await?;
        hosting.connect(1, "second").await?;
        for (tenant, name, second) in [(0, "acme", "429"), (1, "bolt", "200")] {
            plant.run(&format!("queue add {name}:jobs --filter {name}/jobs")).await?;
            let job = json!({"topic": "jobs", "payload": "x".repeat(6000)});
            let [a, b] = ["a", "b"].map(|topic| json!({"topic": topic, "payload": "x", "retain": true}));
            for (key, message, status) in
                [("1", job.clone(), "200"), ("2", job, second), ("3", a, "200"), ("4", b, second)]
            {
                let told = publish(plant, 0, &hosting.basic(tenant), key, message).await?;
                ensure!(told.starts_with(status), "{name}, {key}: {told}");
            }
        }
        hosting.fails("tenant change acme --stored-bytes 1KiB", "--force").await?;
        plant.tries("tenant show acme").await?.says(&["1 of 1", "of 10 KiB", "4 messages"])?;
        plant.cluster.metric_becomes(0, r#"quartet_tenant_retained_messages{tenant="bolt"}"#, 2).await?;
        hosting.shows("status", "not each has a quota of connections").await?;

        plant.run("tenant change acme --publishes-per-second 5").await?;
        let client = tokio::sync::Mutex::new(&mut clients[0]);
        until("the connected client is slowed", || async {
            client.lock().await.send(&[0x30, 4, 0, 1, b't', 0].repeat(7)).await?;
            client.lock().await.ping().await?;
            Ok(plant.ask(0, "GET tenants/acme", json!(null), 200).await?["traffic"]["slowed"] != 0)
        })
        .await?;
        plant.tries("why acme/plc").await?.says(&["Its tenant was slowed", "5 messages a second"])?;
        ensure!(!plant.run("why bolt/plc").await?.contains("slowed"));
        let messages =
            Vec::from_iter((0..6).map(|key| json!({"key": format!("k{key}"), "topic": "t", "payload": "x"})));
        let (login, body) = (
            format!("Authorization: Basic {}", BASE64_STANDARD.encode(hosting.basic(0))),
            json!({"messages": messages}).to_string(),
        );
        let told =
            http::request(plant.cluster.http_address(0), "POST", "/api/v1/publish/batch", &[&login], &body)
                .await?;
        ensure!(told.status == 413 && told.body.contains("5 messages a second"), "{}", told.body);
        Ok(())
    })
}

/// Begins a request whose body lacks its last byte.
async fn stall(hosting: &Hosting, bytes: usize) -> Result<TcpStream> {
    let (login, length) = (BASE64_STANDARD.encode(hosting.basic(0)), bytes + 1);
    let head = format!(
        "POST /api/v1/publish HTTP/1.1\r\nHost: q\r\nAuthorization: Basic {login}\r\nContent-Length: {length}\r\n\r\n"
    );
    let mut socket = TcpStream::connect(hosting.plant.cluster.http_address(0)).await?;
    socket.write_all(&[head.into_bytes(), vec![b' '; bytes]].concat()).await?;
    Ok(socket)
}

#[test]
fn tenant_that_holds_all_open_requests_or_bodies_does_not_shut_out_another() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let (plant, message) = (&hosting.plant, json!({"topic": "t", "payload": "x".repeat(1000)}));
        quartet_edge::limits::open_files::raise_limit();
        for (requests, bytes) in [(1536, 0), (64, (1 << 20) - 1)] {
            let (mut stalled, key) = (Vec::new(), requests.to_string());
            while stalled.len() < requests {
                stalled.push(stall(&hosting, bytes).await?);
                // All at once would overflow the checks of one login.
                if stalled.len() % 64 == 0 {
                    plant.cluster.metric_becomes(0, OPEN_REQUESTS, stalled.len() as u32).await?;
                }
            }
            let stalled = tokio::sync::Mutex::new(stalled);
            until("the first tenant has filled the node", || async {
                let told = publish(plant, 0, &hosting.basic(0), &key, message.clone()).await?;
                if !told.starts_with("429") {
                    // This probe may have taken the last bytes from a body that was still arriving. Replace that refused request.
                    stalled.lock().await.push(stall(&hosting, bytes).await?);
                }
                Ok(told.starts_with("429"))
            })
            .await?;
            let told = publish(plant, 0, &hosting.basic(1), &key, message.clone()).await?;
            ensure!(told.starts_with("200"), "beside {requests} requests: {told}");
            drop(stalled);
            plant.cluster.metric_becomes(0, OPEN_REQUESTS, 0).await?;
        }
        Ok(())
    })
}

#[test]
fn metrics_list_at_most_200_tenants_and_status_warns_of_overcommitted_quotas() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let (plant, file) = (&hosting.plant, hosting.plant.cluster.directory().join("tenants.toml"));
        let quotas = "connections = 1\nsessions = 2\nsubscriptions = 9\nstored_bytes = \"1KiB\"\nretained_messages = 1\nretained_bytes = 100\n";
        let names = (0..298).map(|number| format!("a{number}")).chain(super::TENANTS.map(String::from));
        std::fs::write(&file, String::from_iter(names.map(|name| format!("[tenants.{name}]\n{quotas}"))))?;
        plant.run(&format!("apply {}", file.display())).await?;
        let _client = hosting.connect(1, "plc").await?;
        let metrics = http::get(plant.cluster.http_address(0), "/metrics").await?.body;
        ensure!(metrics.matches("\nquartet_tenant_sessions{").count() == 200);
        let fullest = plant.ask(0, "GET tenants?fullest=true&limit=3", json!(null), 200).await?;
        ensure!(fullest["tenants"][0]["name"] == "bolt" && fullest["tenants"][3].is_null(), "{fullest}");
        ensure!(
            metrics.contains("\nquartet_tenant_sessions{tenant=\"bolt\"} 1")
                && metrics.contains("\nquartet_tenants 300")
        );
        let status = plant.tries("status").await?.stdout;
        ensure!(!status.contains("tenant"), "{status}");
        plant.run("link add copy --filter acme/t --to local:// --topic alarms/t").await?;
        hosting.shows("status", "through the link copy").await?;
        plant
            .tries("tenant add alarms")
            .await?
            .says(&[r#"the link copy leaves out the topics of tenants that match "alarms/t""#])?;
        plant.run("tenant remove alarms").await?;
        plant.run("settings set maximum_sessions=599").await?;
        hosting.shows("status", "sessions add up to 600").await
    })
}

#[test]
fn own_quotas_are_notices_that_name_their_tenant() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        plant.run("tenant change acme --subscriptions 1 --stored-bytes 1KiB --qos0-bytes 20KiB").await?;
        plant.run("queue add acme:jobs --filter acme/jobs").await?;
        let mut client = hosting.connect(0, "plc").await?;
        ensure!(client.subscribe(1, &[("picture", 0), ("more", 0)]).await? == [0, QUOTA_EXCEEDED]);
        // More than the socket of a client takes that does not read.
        let mut camera = hosting.connect(0, "camera").await?;
        for _ in 0..100 {
            camera.publish("picture", vec![0; 200_000], 0, 0).await?;
        }
        for (key, topic, size) in [("2", "jobs", 600), ("3", "jobs", 600)] {
            publish(plant, 0, &hosting.basic(0), key, json!({"topic": topic, "payload": "x".repeat(size)}))
                .await?;
        }
        for cause in [
            "subscriptions refused at their tenant's quota",
            "dropped at their tenant's quota",
            "stored bytes",
        ] {
            hosting.shows("status --json", &format!("{cause} (acme)")).await?;
        }
        plant.run("status").await.map(drop)
    })
}

#[test]
fn slowed_device_that_reconnects_has_all_messages_published_or_counted() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        hosting.plant.run("tenant change acme --publishes-per-second 1").await?;
        let mut reader = hosting.connect(0, "reader").await?;
        reader.subscribe(1, &[("#", 0)]).await?;
        let login = Connect { will: Some(Will::new("state", "dead", 0)), ..hosting.login(0, "meter") };
        let mut meter = hosting.plant.connect(0, &login).await?;
        meter.send(&[[0x30, 4, 0, 1, b't', 0].repeat(200), vec![0xE0, 0]].concat()).await?;
        hosting.shows("status --json", "rate (acme)").await?;
        let _again = hosting.connect(0, "meter").await?;
        let tenant = hosting.plant.ask(0, "GET tenants/acme", json!(null), 200).await?;
        let published = tenant["traffic"]["publishes"].to_string().parse::<u32>()?;
        ensure!((21..200).contains(&published), "{published}");
        for _ in 0..published {
            super::gets(&mut reader, "t", "").await?;
        }
        hosting
            .plant
            .cluster
            .metric_becomes(0, r#"quartet_messages_dropped_total{reason="tenant_quota"}"#, 200 - published)
            .await?;
        reader.silence().await
    })
}

#[test]
fn removing_a_user_with_its_sessions_frees_the_quota() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        for tenant in 0..2 {
            hosting.connect(tenant, "plc").await?;
        }
        hosting.plant.run("user remove acme --end-sessions").await?;
        hosting.plant.run("user remove bolt").await?;
        for (name, sessions) in [("acme", 0), ("bolt", 1)] {
            ensure!(
                hosting.plant.ask(0, &format!("GET tenants/{name}"), json!(null), 200).await?["sessions"]["used"]
                    == sessions,
                "{name}"
            );
        }
        Ok(())
    })
}

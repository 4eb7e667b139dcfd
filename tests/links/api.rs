//! Tests managing links (bridges to other systems) through the HTTP API, publishing over HTTP with an idempotency key, and `$events`
//! topics.

use anyhow::{Result, ensure};
use quartet_tests::{
    Client, Connect, Expected, History, Reader, SOON, Version, eventually, frame, http, numbered, until,
};
use serde_json::{Value, json};

use crate::links::stage::{api, on_stage};

#[test]
fn links_are_managed_over_http_and_have_metrics() -> Result<()> {
    on_stage(async |stage| {
        let definition = json!({ "to": format!("http://{}", stage.port(1)), "filters": ["plant/#"] });
        for (method, path, body, expected) in [
            ("PUT", "links/hook", definition.clone(), 201),
            ("PUT", "links/hook", definition.clone(), 200),
            ("PUT", "links/a%20b", definition.clone(), 400),
            (
                "PUT",
                "links/hook",
                json!({ "to": format!("kafka://{}", stage.port(1)), "filters": ["a"] }),
                409,
            ),
            ("PUT", "links/other", json!({ "filter": "a" }), 400),
            ("POST", "links/none/pause", Value::Null, 404),
            ("POST", "links/hook/pause", Value::Null, 200),
            ("DELETE", "sessions/$link%2Fhook", Value::Null, 409),
            ("POST", "publish", json!({ "topic": "plant/a", "payload": "x" }), 200),
            ("POST", "publish", json!({ "topic": "plant/#", "payload": "x" }), 400),
            ("POST", "publish", json!({ "topic": "$events/connected/a", "payload": "x" }), 400),
            ("POST", "publish", json!({ "topic": "plant/\n", "payload": "x" }), 400),
            ("POST", "publish", json!({ "topic": "plant/a" }), 400),
        ] {
            let (status, answer) = stage.api(method, path, &body).await?;
            ensure!(status == expected, "{method} {path} {body}: {status} {answer}");
        }
        let link = stage.api("GET", "links", &Value::Null).await?.1["links"][0].take();
        ensure!(
            link["definition"] == definition && link["state"] == "paused" && link["waiting_messages"] == 1,
            "{link}"
        );
        let node = stage.cluster.http_address(0);
        let description: Value = serde_json::from_str(&http::get(node, "/openapi.json").await?.body)?;
        let is_always_there =
            |key: &&String| !["plan", "shortfall", "side_queues", "terms"].contains(&key.as_str());
        let keys = |value: &Value| {
            value.as_object().map(|fields| fields.keys().filter(is_always_there).cloned().collect::<Vec<_>>())
        };
        ensure!(
            keys(&link) == keys(&description["components"]["schemas"]["Link"]["properties"]),
            "{link} is not as described"
        );
        let lag = "quartet_link_lag_seconds{link=\"hook\"}";
        until("the lag grows", || async { Ok(stage.cluster.metric(0, lag).await? > 0.0) }).await?;
        stage.api("POST", "links/hook/resume", &Value::Null).await?;
        stage.link_where("hook", |link| link["state"] == "failing").await?;
        let nodes = stage.api("GET", "nodes", &Value::Null).await?.1;
        ensure!(nodes["health"] == "degraded" && nodes["troubles"][0]["kind"] == "link-fails", "{nodes}");
        ensure!(stage.api("DELETE", "links/hook", &Value::Null).await?.0 == 409, "messages wait");
        stage.api("DELETE", "links/hook?force=true", &Value::Null).await?;
        ensure!(stage.api("GET", "links/hook", &Value::Null).await?.0 == 404);
        stage.cluster.agrees_and_is_drained().await
    })
}

#[test]
fn http_publish_with_idempotency_key_is_delivered_once_across_nodes_and_kills() -> Result<()> {
    on_stage(async |mut stage| {
        const MESSAGES: u64 = 60;
        let cluster = &mut stage.cluster;
        let reader =
            Reader::start(cluster.addresses_from(0), Connect::kept(Version::V5, "reader"), "orders", 2)
                .await?;
        let nodes = [0, 1, 2].map(|node| cluster.http_address(node));
        let post = move |node: usize, key: u64, number: u64| async move {
            // The payloads are large enough to trigger checkpoints, so that after a restart some keys are loaded from a checkpoint rather
            // than from the log.
            let message =
                json!({ "topic": "orders", "payload": String::from_utf8(numbered("shop", number, 20_000))? });
            api(nodes[node], "POST", "publish", &key.to_string(), &message).await
        };
        for number in 1..=MESSAGES {
            let victim = if number % 25 == 0 { Some(cluster.leader().await?) } else { None };
            let copies = [0, 1, 2].map(|node| tokio::spawn(post(node, number, number)));
            if let Some(leader) = victim {
                cluster.kill(leader).and_then(|()| cluster.restart(leader))?;
            }
            let published = || async { Ok((post(0, number, number).await?.0 == 200).then_some(())) };
            eventually("it is published", SOON, published).await?;
            for copy in copies {
                copy.await?.ok();
            }
        }
        cluster.kill_all()?;
        cluster.restart_all().await?;
        ensure!(post(1, 1, 1).await? == (200, json!({ "repeated": true })));
        ensure!(post(2, 1, 2).await?.0 == 422);
        stage.publish(json!({ "topic": "orders", "payload": "last" })).await?;
        History::of(reader.until("last").await?.delivered()).judge("shop", Expected::ExactlyOnce(MESSAGES))
    })
}

#[test]
fn client_activity_is_published_as_events_to_authorized_subscribers() -> Result<()> {
    on_stage(async |mut stage| {
        std::fs::write(
            stage.file("acl"),
            "default deny\nallow client watcher receive $events/#\nallow everyone all open/#\n",
        )?;
        stage.run(&format!("acl load {}", stage.file("acl").display())).await?;
        let mut watcher =
            Client::connect(stage.cluster.address(0), &Connect::clean(Version::V5, "watcher")).await?;
        watcher.subscribe(1, &[("$events/+/a%2F\"b", 1)]).await?;
        let (address, device) = (stage.cluster.address(1), Connect::kept(Version::V5, "a/\"b"));
        let mut client = Client::connect(address, &device).await?;
        stage.run("settings set events=true").await?;
        // Wait until the client's node has applied the setting, because that node emits the `refused` events.
        stage.cluster.node_serves(1).await?;
        let mut next = async |kind: &str, field: &str, expected: Value| {
            let event: Value = serde_json::from_slice(&watcher.take().await?.payload)?;
            ensure!(
                event["event"] == kind && event["client_id"] == "a/\"b" && event[field] == expected,
                "not {kind} {expected}: {event}"
            );
            Ok(event)
        };
        ensure!(client.subscribe(1, &[("open/a", 1), ("$events/#", 1)]).await? == [1, 0x87]);
        next("subscribed", "filters", json!(["open/a"])).await?;
        next("refused", "action", json!("subscribe")).await?;
        client.publish("closed", "", 0, 0).await?;
        next("refused", "reason", json!("not-authorized")).await?;
        client.send(&frame::disconnect()).await?;
        next("disconnected", "reason", json!("normal")).await?;
        let will = Some(quartet_tests::Will::new("closed", "", 0));
        ensure!(Client::connect_once(address, &Connect { will, ..device.clone() }).await.is_err());
        next("refused", "action", json!("connect")).await?;
        let _silent = Client::connect(address, &Connect { keep_alive: 1, ..device.clone() }).await?;
        let connected = next("connected", "session_present", json!(true)).await?;
        ensure!(
            connected["address"].as_str().is_some_and(|address| address.starts_with("127.")),
            "{connected}"
        );
        next("disconnected", "reason", json!("keep-alive-timeout")).await?;
        let _last = Client::connect(address, &device).await?;
        next("connected", "protocol_level", json!(5)).await?;
        stage.cluster.kill(1).and_then(|()| stage.cluster.restart(1))?;
        next("disconnected", "reason", json!("node-lost")).await?;
        stage.run("session delete a/\"b").await?;
        next("session-ended", "reason", json!("operator")).await.map(drop)
    })
}

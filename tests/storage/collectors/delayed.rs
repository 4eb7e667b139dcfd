//! Tests delayed messages (`$delayed/…`): when they are published, how a key replaces one, and how operators list and cancel them.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, frame, http, story, until};
use serde_json::{Value, json};

use super::{messages, one_node, publish, subscribed};
use crate::security::users::Plant;

#[test]
fn delayed_messages_arrive_once_and_not_early_after_all_nodes_are_killed() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        drop(subscribed(&plant, 0, "lamp", "lamps/#", 2).await?);
        let begun = Instant::now();
        publish(&plant, (0..1000).map(|number| ("$delayed/6/lamps/7".to_owned(), number.to_string())))
            .await?;
        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;
        until("all are published", || async {
            Ok(plant.cluster.metric(1, "quartet_delayed_messages").await? < 1000.0)
        })
        .await?;
        ensure!(begun.elapsed() >= Duration::from_secs(6), "the first came after {:?}", begun.elapsed());
        let mut lamp = plant.connect(2, &Connect::kept(Version::V5, "lamp")).await?;
        for number in 0..1000 {
            let got = lamp.take().await?;
            ensure!(
                got.topic == "lamps/7" && got.payload == number.to_string().as_bytes(),
                "{got:?} in place of {number}"
            );
        }
        lamp.silence().await
    })
}

#[test]
fn delayed_messages_can_be_listed_replaced_by_key_and_cancelled() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let mut lamp = subscribed(&plant, 0, "lamp", "lamps/#", 1).await?;
        publish(&plant, (0..2500).map(|number| (format!("$delayed/900/many/{number}"), String::new())))
            .await?;
        publish(&plant, messages([("$delayed/600:off/lamps/7", "first"), ("$delayed/700/lamps/8", "")]))
            .await?;
        let page = plant.ask(0, "GET delayed?limit=2", Value::Null, 200).await?;
        let [seven, eight] = [0, 1].map(|at| &page["messages"][at]);
        ensure!(
            page["total"] == 2502
                && seven["topic"] == "lamps/7"
                && seven["key"] == "off"
                && page["next"].is_string(),
            "{page}"
        );
        ensure!(plant.run("delayed list").await?.matches("many/").count() == 2500);
        ensure!(plant.run("delayed cancel --filter many/# --force").await? == "cancelled 2500 messages");
        ensure!(
            plant
                .ask(0, "POST delayed/cancel?force=true", json!({ "numbers": [eight["number"]] }), 200)
                .await?["cancelled"]
                == 1
        );

        // Delayed publishing also works at QoS 0 (here replacing the message with the key `off`) and over HTTP.
        lamp.send(&frame::packet(0x30, &[&frame::field("$delayed/1:off/lamps/7")[..], b"\0second"].concat()))
            .await?;
        ensure!(lamp.take().await?.payload == b"second");
        let token = format!("Authorization: Bearer {}", plant.run("token add web --role write").await?);
        let body = json!({ "topic": "$delayed/1/lamps/9", "payload": "third" }).to_string();
        let told =
            http::request(plant.cluster.http_address(0), "POST", "/api/v1/publish", &[&token], &body).await?;
        ensure!(told.status < 300 && lamp.take().await?.topic == "lamps/9", "{told:?}");
        plant.cluster.metric_becomes(0, "quartet_delayed_messages", 0).await
    })
}

//! Tests Sparkplug B support: retained birth certificates, and links that decode metrics into rows.

use std::collections::BTreeSet;
use std::fs::{self, File};

use anyhow::{Result, ensure};
use quartet_tests::{SOON, eventually, package, quartet, size};
use serde_json::json;
use tokio::process::Command;

use super::postgresql::{sql, start, url};
use crate::links::faults::Target;
use crate::links::server::output;
use crate::links::stage::{Stage, on_stage};

/// Encodes a Sparkplug birth message with one Int8 metric, which has the one-letter `name` and the alias 1. `DATA` is a data message that
/// refers to the metric only by that alias.
pub(super) fn birth(name: char) -> String {
    format!("\x12\x09\x0a\x01{name}\x10\x01\x20\x01\x50\x01")
}
pub(super) const DATA: &str = "\x12\x04\x10\x01\x50\x07";

/// Waits until a query has this result.
pub(super) async fn until_rows(stage: &Stage, query: &str, expected: &str) -> Result<()> {
    eventually("the table has its rows", SOON, || async {
        let found = sql(stage, query).await?;
        ensure!(found == expected, "{query}: {found}");
        Ok(Some(()))
    })
    .await
}

#[test]
fn each_sparkplug_value_becomes_one_named_row_while_nodes_and_database_are_killed() -> Result<()> {
    on_stage(async |mut stage| {
        let (mut database, tahu) = (
            start(&stage).await?,
            output(Command::new(package().join("clients/setup.sh")).arg("tahu")).await?,
        );
        stage.run("settings set sparkplug_aware=true").await?;
        stage.run("stream add plant --filter spBv1.0/plant/# --keep 1d").await?;
        let flags = format!(
            "--decode sparkplug --filter spBv1.0/# --password-secret right --to {}",
            url(&stage, 5432)
        );
        stage.add("live", &flags).await?;
        let node = || {
            let mut node = Command::new("node");
            node.env("NODE_PATH", format!("{tahu}/node_modules"))
                .arg(package().join("links/sparkplug/edges.cjs"))
                .kill_on_drop(true);
            node
        };
        let mut edges = node().args((0..3).map(|node| stage.cluster.address(node).to_string())).spawn()?;
        let (seen, addresses) = (stage.file("host"), stage.cluster.addresses_from(0));
        let start_host = |node: usize| {
            Command::new("java")
                .args([
                    "-XX:TieredStopAtLevel=1",
                    "-cp",
                    &format!("{tahu}:{tahu}/*"),
                    "Host",
                    &format!("tcp://{}", addresses[node]),
                ])
                .stdout(File::options().create(true).append(true).open(&seen)?)
                .kill_on_drop(true)
                .spawn()
        };
        let (mut hosts_node, mut host) = (2, start_host(2)?);
        let of_host = || {
            fs::read_to_string(&seen).map(|text| {
                Vec::from_iter(
                    text.lines()
                        .filter_map(|line| line.strip_prefix("metric "))
                        .map(|line| line.trim_end_matches(".0").to_owned()),
                )
            })
        };
        for round in 0..size(4, 24) {
            let before = of_host()?.len();
            eventually("the host gets data", SOON, || async {
                Ok((of_host()?.len() > before + 300).then_some(()))
            })
            .await?;
            let link = stage.link_where("live", |link| link["state"] == "running").await?;
            if round % 2 == 1 {
                database.kill().await?;
                stage.link_where("live", |link| link["waiting_messages"].as_u64() > Some(600)).await?;
            }
            let node = (0..3).find(|node| link["node"] == quartet_tests::Cluster::name(*node)).unwrap_or(0);
            // A host that loses its connection can miss a birth, and keeps the old aliases. A new one waits for a birth.
            if node == hosts_node {
                host.kill().await?;
                hosts_node = (node + 1) % 3;
                host = start_host(hosts_node)?;
            }
            stage.cluster.kill(node).and_then(|()| stage.cluster.restart(node))?;
            stage.cluster.serves().await?;
            if round % 2 == 1 {
                database.restart().await?;
            }
        }
        edges.kill().await?;
        host.kill().await?;
        stage.add("past", &format!("{flags} --stream plant")).await?;

        let address = stage.cluster.address(0);
        let words = format!(
            "sub -h {} -p {} --stream plant --since earliest --until now -F %x",
            address.ip(),
            address.port()
        );
        fs::write(stage.file("stream"), quartet(words.split(' ')).await?.expect_code(0)?.stdout)?;
        let values = output(node().stdin(File::open(stage.file("stream"))?)).await?;
        let all = BTreeSet::from_iter(values.lines());
        ensure!(all.len() > 3000, "the stream has only {} values", all.len());
        let other = Vec::from_iter(of_host()?.into_iter().filter(|metric| !all.contains(metric.as_str())));
        ensure!(other.is_empty(), "Tahu's host has other names than the stream: {other:?}");
        for table in ["live", "past"] {
            eventually("each value is one row", SOON, || async {
                let rows = sql(
                    &stage,
                    &format!("SELECT name, value_number::bigint FROM {table} WHERE name LIKE 'm_'"),
                )
                .await?;
                ensure!(
                    rows.lines().count() == all.len() && BTreeSet::from_iter(rows.lines()) == all,
                    "{table} has {} rows for {} values: {:?}",
                    rows.lines().count(),
                    all.len(),
                    stage.set_aside(table).await?.first()
                );
                Ok(Some(()))
            })
            .await?;
        }
        Ok(())
    })
}

#[test]
fn sparkplug_data_is_dead_lettered_if_its_birth_message_was_dropped() -> Result<()> {
    on_stage(async |stage| {
        let mut client = stage.client().await?;
        client.subscribe(1, &[("tags/#", 1)]).await?;
        stage
            .add(
                "tags",
                "--decode sparkplug --filter spBv1.0/# --to local:// --topic tags/{.name} --body .value",
            )
            .await?;
        stage.run("link pause tags").await?;
        stage.run("backlog limit --link tags --messages 2").await?;
        let publish = async |kind, payload: &str| {
            stage
                .publish(json!({ "topic": format!("spBv1.0/g/{kind}/n"), "payload": payload, "qos": 0 }))
                .await
        };
        publish("NBIRTH", &birth('a')).await?;
        publish("NDATA", DATA).await?;
        stage.link_where("tags", |link| link["waiting_messages"] == 2).await?;
        publish("NBIRTH", &birth('b')).await?;
        stage.run("link resume tags").await?;
        stage.drained("tags").await?;
        publish("NDATA", DATA).await?;
        publish("NBIRTH", &birth('c')).await?;
        publish("NDATA", DATA).await?;
        for (topic, value) in [("tags/a", "1"), ("tags/a", "7"), ("tags/c", "1"), ("tags/c", "7")] {
            let found = client.take().await?;
            ensure!(found.topic == topic && found.payload == value.as_bytes(), "{found:?}");
        }
        ensure!(
            json!(stage.set_aside("tags").await?)
                .to_string()
                .contains("has dropped the last spBv1.0/g/NBIRTH/n")
        );
        Ok(())
    })
}

#[test]
fn sparkplug_certificates_hold_the_latest_birth_and_obey_publish_and_receive_acls() -> Result<()> {
    on_stage(async |mut stage| {
        fs::write(
            stage.file("acl"),
            "default allow\ndeny everyone receive spBv1.0/hidden/#\ndeny everyone publish spBv1.0/denied/#\n",
        )?;
        stage.run(&format!("acl load {}", stage.file("acl").display())).await?;
        stage.send("spBv1.0/before/NBIRTH/n", ["unaware"]).await?;
        stage.run("settings set sparkplug_aware=true maximum_retained_bytes=1000").await?;
        for (action, group, code) in [("publish", "z", 1), ("receive", "hidden", 1), ("receive", "z", 0)] {
            let words = format!("acl test - c {action} $sparkplug/certificates/spBv1.0/{group}/NBIRTH/n");
            let said = stage.try_run(&words).await?.expect_code(code)?.stdout;
            ensure!(said.starts_with("denied") == (code == 1), "{said}");
        }
        let (mut edge, mut host) = (stage.client().await?, stage.client().await?);
        host.subscribe(1, &[("spBv1.0/z/#", 0), ("$sparkplug/certificates/+/hidden/#", 0)]).await?;
        let large = "x".repeat(2000);
        for (topic, payload) in [
            ("hidden/NBIRTH/n", "x"),
            ("denied/NBIRTH/n", "x"),
            ("large/NBIRTH/n", "stale"),
            ("large/NBIRTH/n", &large),
            ("z/NBIRTH/n", "old"),
            ("z/NBIRTH/n", "node"),
            ("z/DBIRTH/n/d", "device"),
            ("z/DDATA/n/d", "data"),
        ] {
            edge.publish("$sparkplug/certificates/spBv1.0/hidden/forged", "x", 0, 0).await?;
            edge.publish(&format!("spBv1.0/{topic}"), payload, 0, 0).await?;
        }
        for payload in ["old", "node", "device", "data"] {
            let found = host.take().await?;
            ensure!(found.payload == payload.as_bytes() && !found.retain, "{found:?}");
        }
        ensure!(
            stage.api("POST", "publish", &json!({ "topic": "$sparkplug/x", "payload": "x" })).await?.0 == 400
        );
        stage.cluster.kill(0).and_then(|()| stage.cluster.restart(0))?;
        stage.cluster.serves().await?;
        let mut late = stage.client().await?;
        late.subscribe(1, &[("$sparkplug/#", 1)]).await?;
        for (topic, payload) in [("DBIRTH/n/d", "device"), ("NBIRTH/n", "node")] {
            let found = late.take().await?;
            ensure!(
                found.topic == format!("$sparkplug/certificates/spBv1.0/z/{topic}")
                    && found.payload == payload.as_bytes()
                    && found.retain,
                "{found:?}"
            );
        }
        Ok(())
    })
}

#[test]
fn link_added_after_a_devices_birth_requests_a_rebirth_to_learn_metric_names() -> Result<()> {
    on_stage(async |stage| {
        let tahu = output(Command::new(package().join("clients/setup.sh")).arg("tahu")).await?;
        let (mut host, mut reader) = (stage.client().await?, stage.client().await?);
        host.subscribe(1, &[("spBv1.0/plant/DBIRTH/#", 0)]).await?;
        reader.subscribe(1, &[("tags/#", 0)]).await?;
        let _edge = Command::new("node")
            .envs([("NODE_PATH", &*format!("{tahu}/node_modules")), ("BIRTHS_ON_REQUEST", "1")])
            .arg(package().join("links/sparkplug/edges.cjs"))
            .arg(stage.cluster.address(1).to_string())
            .kill_on_drop(true)
            .spawn()?;
        host.take().await?;
        let flags = "--decode sparkplug --rebirth --filter spBv1.0/plant/DDATA/edge-0/press --to local://";
        stage.run(&format!("link add tags {flags} --topic tags/{{.kind}}/{{.name}} --body .value")).await?;
        for _ in 0..2 {
            host.take().await?;
            for _ in 0..200 {
                let found = reader.take().await?;
                let value: f64 = str::from_utf8(&found.payload)?.parse()?;
                ensure!(found.topic == format!("tags/DDATA/m{}", value % 10.0), "{found:?}");
            }
            stage.run("link rebirth plant/edge-0").await?;
        }
        let aside = stage.set_aside("tags").await?;
        ensure!(
            !aside.is_empty() && aside.iter().all(|one| one.to_string().contains("has not got")),
            "{aside:?}"
        );
        stage.try_run("link rebirth plant/#").await?.expect_code(1).map(drop)
    })
}

#[test]
fn link_uses_the_retained_certificate_when_a_queue_limit_dropped_the_birth() -> Result<()> {
    on_stage(async |stage| {
        let mut client = stage.client().await?;
        client.subscribe(1, &[("tags/#", 1)]).await?;
        stage.run("settings set sparkplug_aware=true").await?;
        stage
            .add("tags", "--decode sparkplug --filter spBv1.0/+/NDATA/+ --to local:// --topic tags/{.name}")
            .await?;
        stage.send("spBv1.0/g/NBIRTH/n", [birth('a')]).await?;
        stage.link_where("tags", |link| link["position"] == 2).await?;
        stage.run("link pause tags").await?;
        stage.run("backlog limit --link tags --messages 2 --when-full drop-oldest").await?;
        stage.send("spBv1.0/g/NBIRTH/n", [birth('b')]).await?;
        stage.send("spBv1.0/g/NDATA/n", [DATA; 3]).await?;
        stage.run("link resume tags").await?;
        ensure!(client.take().await?.topic == "tags/b");
        let test = json!({ "message": { "topic": "spBv1.0/g/NDATA/n", "payload": DATA } });
        let (_, tested) = stage.api("POST", "links/tags/test", &test).await?;
        ensure!(tested["outputs"][0]["topic"] == "tags/b", "{tested}");
        stage.run("settings set sparkplug_aware=false --force").await?;
        eventually("the certificates are gone", SOON, || async {
            Ok((!stage.run("retained list $sparkplug/#").await?.contains("NBIRTH")).then_some(()))
        })
        .await
    })
}

#[test]
fn new_sparkplug_tables_record_deaths_and_bad_metrics_and_old_tables_are_unaltered() -> Result<()> {
    on_stage(async |stage| {
        let _database = start(&stage).await?;
        let flags = format!(
            "--decode sparkplug --filter spBv1.0/# --password-secret right --to {}",
            url(&stage, 5432)
        );
        stage.run("settings set sparkplug_aware=true").await?;
        stage.send("spBv1.0/g/DBIRTH/n/oven", [birth('a')]).await?;
        stage.add("latest", &format!("{flags} --upsert group_id,node_id,device_id,name")).await?;
        for name in ["history", "old"] {
            stage.add(name, &flags).await?;
        }
        sql(&stage, "ALTER TABLE old DROP quality, DROP online, DROP problem").await?;
        stage.add("old", &format!("{flags} --batch 5")).await?;
        stage.run("link pause latest").await?;
        // The device `oven` sends timestamps from 1970, as if its clock had been reset. The device `saw` sends a string for a numeric
        // metric.
        for (topic, payload) in [
            ("DDATA/n/oven", format!("\x08\x05{DATA}")),
            ("DDEATH/n/oven", "\x08\x05".to_owned()),
            ("DBIRTH/n/saw", birth('b')),
            ("DDEATH/n/saw", "\x08\x05".to_owned()),
            ("DBIRTH/n/saw", birth('c')),
            ("DBIRTH/n/saw", birth('b')),
            ("DDATA/n/saw", "\x12\x05\x10\x01\x7a\x01x".to_owned()),
        ] {
            stage.send(&format!("spBv1.0/g/{topic}"), [payload]).await?;
        }
        stage.run("link resume latest").await?;
        for (query, expected) in [
            (
                "SELECT device_id, value_number, online, quality, problem FROM latest ORDER BY name",
                "oven|7|f||\nsaw||t|0|its value is no Int8\nsaw|1|f||",
            ),
            ("SELECT count(*), count(*) FILTER (WHERE NOT online) FROM history", "8|2"),
            ("SELECT count(*), bool_or(to_jsonb(old) ? 'online') FROM old", "6|f"),
        ] {
            until_rows(&stage, query, expected).await?;
        }
        Ok(())
    })
}

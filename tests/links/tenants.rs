//! Tests links that forward the messages of several tenants at once.

use anyhow::{Result, ensure};
use quartet_tests::{Client, Connect, SOON, Version, eventually, quartet};
use serde_json::json;

use super::postgresql::{start, url};
use super::sparkplug::{DATA, birth, until_rows};
use super::stage::{Stage, on_stage};

/// Gives the test's own clients, which have no tenant, the right to the topics of all tenants.
pub(super) async fn let_own_clients_reach_tenants(stage: &Stage) -> Result<()> {
    let rules =
        ["#", "$x/#", "$sparkplug/#"].map(|filter| format!("allow no-tenant anonymous all {filter}\n"));
    std::fs::write(stage.file("rules"), format!("default allow\n{}", rules.concat()))?;
    stage.run(&format!("acl load {}", stage.file("rules").display())).await.map(drop)
}

/// Adds a tenant and a user in it, and returns a client connected as that user.
async fn tenant(stage: &Stage, name: &str) -> Result<Client> {
    stage.run(&format!("tenant add {name}")).await?;
    let secret = stage.run(&format!("user add {name}-plc --tenant {name}")).await?;
    let connect = Connect::clean(Version::V5, "plc").with_login(format!("{name}-plc"), secret.trim());
    Client::connect(stage.cluster.address(0), &connect).await
}

#[test]
fn tenant_column_is_filled_even_if_the_tenant_was_removed_after_publishing() -> Result<()> {
    on_stage(async |stage| {
        let _database = start(&stage).await?;
        let_own_clients_reach_tenants(&stage).await?;
        let flags = format!(
            "--column tenant=tenant --column own=tenant_topic --password-secret right --to {}",
            url(&stage, 5432)
        );
        stage.add("every", &format!("--filter # --filter $x/# {flags}")).await?;
        for words in [
            "link pause every",
            "tenant add acme",
            "tenant add bolt",
            "stream add acme:orders --filter acme/orders/# --keep 1d",
        ] {
            stage.run(words).await?;
        }
        for topic in ["acme/orders/1", "$x/acme/a", "acme/$hidden", "x/orders/1", "bolt/orders/1"] {
            stage.send(topic, ["1"]).await?;
        }
        stage.run("tenant remove bolt").await?;
        eventually("the tenant is gone", SOON, || async {
            Ok((!stage.run("tenant list").await?.contains("bolt")).then_some(()))
        })
        .await?;
        stage.run("link resume every").await?;
        stage.add("orders", &format!("--stream acme:orders --filter # {flags}")).await?;
        stage.send("bolt/later", ["1"]).await?;
        let all = "acme|orders/1\nacme|$x/a\n|acme/$hidden\n|x/orders/1\nbolt|orders/1\n|bolt/later";
        until_rows(&stage, "SELECT tenant, own FROM every ORDER BY position", all).await?;
        stage.send("acme/orders/2", ["1"]).await?;
        until_rows(
            &stage,
            "SELECT tenant, own FROM orders ORDER BY position",
            "acme|orders/1\nacme|orders/2",
        )
        .await?;
        let test = json!({ "message": { "topic": "acme/a", "payload": "1" } });
        let (_, tested) = stage.api("POST", "links/every/test", &test).await?;
        ensure!(tested["outputs"][0]["tenant"] == "acme", "{tested}");
        Ok(())
    })
}

#[test]
fn sparkplug_edge_nodes_with_the_same_name_in_two_tenants_are_kept_apart() -> Result<()> {
    on_stage(async |stage| {
        let _database = start(&stage).await?;
        stage.run("settings set sparkplug_aware=true").await?;
        let_own_clients_reach_tenants(&stage).await?;
        let (mut acme, mut bolt) = (tenant(&stage, "acme").await?, tenant(&stage, "bolt").await?);
        for client in [&mut acme, &mut bolt] {
            client.subscribe(1, &[("$sparkplug/#", 0), ("spBv1.0/+/NCMD/+", 0)]).await?;
        }
        for (client, name) in [(&mut acme, 'a'), (&mut bolt, 'b')] {
            client.publish("spBv1.0/g/DBIRTH/n/d", &birth(name), 0, 0).await?;
            let found = client.take().await?;
            ensure!(
                found.topic == "$sparkplug/certificates/spBv1.0/g/DBIRTH/n/d"
                    && found.payload == birth(name).as_bytes(),
                "{found:?}"
            );
        }
        stage.send("spBv1.0/g/DBIRTH/n/d", [birth('c')]).await?;
        let flags = format!("--decode sparkplug --password-secret right --to {}", url(&stage, 5432));
        let (key, column) = ("--upsert group_id,node_id,device_id,name", "--column tenant=tenant");
        stage.add("latest", &format!("{flags} --filter # {column} {key},tenant --rebirth")).await?;
        stage.add("unaware", &format!("{flags} --filter # --all-tenants {key}")).await?;
        stage.add("narrow", &format!("{flags} --filter +/spBv1.0/g/DDATA/n/d {column}")).await?;
        let latest =
            "SELECT name, tenant, value_number, online FROM latest WHERE kind <> 'NCMD' ORDER BY name";
        until_rows(&stage, latest, "a|acme|1|\nb|bolt|1|\nc||1|").await?;
        for first in ["", "x/", "acme/", "bolt/"] {
            stage.send(&format!("{first}spBv1.0/g/DDATA/n/d"), [DATA]).await?;
        }
        stage.send("bolt/spBv1.0/g/DDEATH/n/d", ["\x08\x05"]).await?;
        until_rows(&stage, latest, "a|acme|7|t\nb|bolt|7|f\nc||7|t").await?;
        until_rows(&stage, "SELECT name, tenant FROM narrow ORDER BY name", "a|acme\nb|bolt").await?;
        stage.drained("unaware").await?;
        until_rows(&stage, "SELECT name, online FROM unaware", "c|t").await?;
        ensure!(json!(stage.set_aside("unaware").await?).to_string().contains("--column tenant=tenant"));

        // Each tenant's next message must be its own rebirth request (NCMD). That shows that it received neither the other tenant's birth
        // certificate nor its request.
        stage.send("bolt/spBv1.0/g/DDATA/n/d", [DATA]).await?;
        ensure!(bolt.take().await?.topic == "spBv1.0/g/NCMD/n");
        stage.run("link rebirth acme/g/other").await?;
        ensure!(acme.take().await?.topic == "spBv1.0/g/NCMD/other");
        stage.try_run("link rebirth x/g/n").await?.expect_code(1)?;

        let data = json!({ "topic": "acme/spBv1.0/g/DDATA/n/d", "payload": DATA });
        let (_, tested) = stage.api("POST", "links/latest/test", &json!({ "message": data })).await?;
        ensure!(tested["outputs"][0]["name"] == "a", "{tested}");
        let node = stage.cluster.address(0);
        let words = format!(
            "sub -h {} -p {} --decode sparkplug --tenants -t $sparkplug/bolt/# -C 1",
            node.ip(),
            node.port()
        );
        ensure!(quartet(words.split(' ')).await?.expect_code(0)?.stdout.trim() == "b = 1");
        stage.run("settings set sparkplug_aware=false --force").await?;
        eventually("the certificates are gone", SOON, || async {
            Ok((!stage.run("retained list $sparkplug/#").await?.contains("BIRTH")).then_some(()))
        })
        .await
    })
}

//! What the HTTP API returns can be sent back, and then changes nothing.

use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{LIMIT, story};
use serde_json::{Value, json};

use super::apply::one_node;

const OBJECTS: &str = "\
    stream add plant --filter plant/# --keep 36h --maximum 3MiB
    stream add endless --filter endless/# --keep forever
    queue add jobs --filter jobs/# --key topic.2 --attempts 3 --timeout 90s --dead-letters failed
    queue add plain --filter plain/#
    tenant add acme --connections 7 --stored-bytes 1500KiB --note hello --force
    tenant add idle
    tenant disable idle
    user add press --tenant acme --group presses --client-id press-7 --until 2030-01-01 --force
    user add ann --no-secret
    link add hook --filter orders/# --to http://127.0.0.1:1/in --batch 5
    link pause hook
    backlog limit --link hook --messages 9 --bytes 1GiB --age 7d --when-full keep
    backlog limit --session bob --bytes 1MiB --when-full drop-oldest
    ban add --client-id eve --reason floods --until 2030-01-01
    settings set maximum_sessions=500 maximum_session_expiry=7d";

#[test]
fn each_object_is_accepted_as_it_was_read_and_stays_the_same() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let acl = plant.cluster.directory().join("acl");
        fs::write(&acl, "default allow\ndeny everyone publish secret\n")?;
        plant.run(&format!("acl load {} --force", acl.display())).await?;
        for line in OBJECTS.lines() {
            plant.run(line.trim()).await?;
        }
        let described = async || {
            anyhow::Ok((plant.run("export").await?, plant.ask(0, "GET access", Value::Null, 200).await?))
        };
        let before = described().await?;
        for (read, part, write) in [
            ("streams/plant", "", "PATCH streams/plant"),
            ("streams/endless", "", "PATCH streams/endless"),
            ("queues/jobs", "", "PATCH queues/jobs"),
            ("queues/plain", "", "PATCH queues/plain"),
            ("tenants/acme", "", "PATCH tenants/acme"),
            ("tenants/idle", "", "PATCH tenants/idle"),
            ("users/press", "", "PATCH users/press"),
            ("users/ann", "", "PATCH users/ann"),
            ("users", "", "PUT users"),
            ("links/hook", "", "PUT links/hook"),
            ("links/hook", "", "PATCH links/hook"),
            ("backlog/limits", "/limits/0", "PATCH backlog/limits/link/hook"),
            ("backlog/limits", "/limits/1", "PATCH backlog/limits/session/bob"),
            ("links/hook", "/limits", "PATCH backlog/limits/link/hook"),
            ("access", "", "PUT access"),
            ("settings", "", "PATCH settings"),
            ("bans", "/bans/0", "POST bans"),
        ] {
            let whole = plant.ask(0, &format!("GET {read}"), Value::Null, 200).await?;
            let object = whole.pointer(part).context(read)?.clone();
            let plan = plant.plan(&format!("{write}?force=false"), object.clone()).await?;
            // A ban has no other way to be changed than to be added again.
            let is_added = write.starts_with("POST");
            ensure!(is_added || plan["differences"] == json!([]), "{write}: {plan}");
            plant.ask(0, write, object, if is_added { 201 } else { 200 }).await?;
            ensure!(described().await? == before, "{write} has changed something");
        }

        for is_strict in ["true", "false"] {
            let mut all = plant.ask(0, "GET settings", Value::Null, 200).await?;
            let list = all["settings"].as_array_mut().context("a list")?;
            list.iter_mut().find(|setting| setting["key"] == "strict").context("strict")?["value"] =
                json!(is_strict);
            plant.ask(0, "PATCH settings", all, 200).await?;
            let shown: Value = plant.run("settings show strict --json").await?.parse()?;
            ensure!(shown["settings"][0]["value"] == is_strict, "{shown}");
        }

        let mut stream = plant.ask(0, "GET streams/plant", Value::Null, 200).await?;
        stream["keep_seconds"] = json!(200_000.0);
        ensure!(plant.ask(0, "PATCH streams/plant", stream.clone(), 200).await?["keep_seconds"] == 200_000);
        plant.ask(0, "PATCH streams/endless", stream.clone(), 400).await?;
        stream["kepe"] = json!("1d");
        let refused = plant.ask(0, "PATCH streams/plant", stream, 400).await?;
        ensure!(refused.to_string().contains("kepe"), "{refused}");
        Ok(())
    })
}

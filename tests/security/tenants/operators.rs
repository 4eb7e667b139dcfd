//! Operators add, disable and remove tenants, move users, and hand out tokens.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, Will, quartet, story};
use serde_json::{Value, json};

use super::{Hosting, gets};
use crate::security::users::backends::publish;
use crate::security::users::{NOT_AUTHORIZED, expect_thrown_out};

#[test]
fn tenant_add_rejects_a_prefix_in_use_and_warns_of_wildcards_that_cover_it() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let (plant, will) = (&hosting.plant, Some(Will::new("will/x", "gone", 1)));
        let mut client = plant.connect(0, &Connect { will, ..Connect::kept(Version::V5, "id/plc") }).await?;
        client.subscribe(1, &[("filter/#", 1), ("$aws/dollar/#", 1), ("$share/group:g/t", 1)]).await?;
        client.publish("$delayed/3600/timer/x", "x", 1, 1).await?;
        plant.ask(0, "POST publish", json!({"topic": "kept/x", "payload": "x", "retain": true}), 200).await?;
        plant.run("user add owner --client-id owned/plc").await?;
        for name in ["id", "will", "filter", "dollar", "group", "timer", "kept", "owned"] {
            hosting.fails(&format!("tenant add {name}"), &format!("{name}/ is in use")).await?;
        }
        hosting.fails("tenant add a/b", "the name of a tenant").await?;
        hosting.fails("tenant add acme", "there is a tenant").await?;
        plant.run("stream add all --filter +/heat --keep 7d").await?;
        let added = plant.ask(0, "POST tenants", json!({"name": "fil", "sessions": 5}), 201).await?;
        ensure!(added["warnings"].to_string().contains("the stream all"), "{added}");
        hosting.load_acl("allow everyone all #\nallow no-tenant user archive receive +/heat").await?;
        let added = plant.ask(0, "POST tenants", json!({"name": "cog"}), 201).await?["warnings"].to_string();
        ensure!(added.contains("line 2") && !added.contains("line 1"), "{added}");
        Ok(())
    })
}

#[test]
fn disabled_tenant_keeps_its_data_and_a_recreated_tenant_inherits_nothing() -> Result<()> {
    story(LIMIT, async {
        let mut hosting = Hosting::start(3).await?;
        let message = json!({"topic": "t", "payload": "x", "retain": true});
        let mut client = hosting.connect(0, "plc").await?;
        client.subscribe(1, &[("t", 1)]).await?;
        client.publish("$delayed/3600/t", "x", 1, 1).await?;
        hosting.plant.run("tenant disable acme").await?;
        expect_thrown_out(client).await?;
        hosting.plant.refuses(&hosting.login(0, "plc"), NOT_AUTHORIZED).await?;
        let told = publish(&hosting.plant, 0, &hosting.basic(0), "1", message.clone()).await?;
        ensure!(told.starts_with("403") && told.contains("the tenant of this user is disabled"), "{told}");
        hosting.shows("why acme/plc", "Its tenant is disabled").await?;
        hosting.plant.ask(0, "POST tenants/acme/enable", Value::Null, 200).await?;
        publish(&hosting.plant, 0, &hosting.basic(0), "1", message.clone()).await?;
        gets(&mut hosting.connect(0, "plc").await?, "t", "x").await?;

        for words in [
            "stream add acme:log --filter acme/# --keep 7d",
            "token add own --role users --tenant acme",
            "ban add --client-id acme/plc",
        ] {
            hosting.plant.run(words).await?;
        }
        hosting
            .plant
            .tries("tenant remove acme")
            .await?
            .expect_code(1)?
            .says(&["1 user, 1 token, 1 session, 1 stream", "1 delayed message, 1 retained message"])?;
        hosting.plant.ask(0, "DELETE tenants/acme?force=true", Value::Null, 200).await?;
        hosting.plant.cluster.kill_all()?;
        hosting.plant.cluster.restart_all().await?;
        hosting.shows("tenant add acme", "is added").await?;
        hosting.secrets[0] = hosting.plant.run("user add acme --tenant acme").await?;
        let mut client = hosting.connect(0, "plc").await?;
        ensure!(
            !client.session_present()
                && client.subscribe(1, &[("#", 1), ("$stream/log", 1)]).await? == [1, 0x83]
        );
        client.silence().await?;
        hosting.fails("tenant remove acme", "deletes 1 user, 1 session;").await?;
        ensure!(publish(&hosting.plant, 0, &hosting.basic(0), "1", message).await?.contains("false"));
        Ok(())
    })
}

#[test]
fn a_token_manages_only_the_users_of_its_tenant() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let plant = &hosting.plant;
        hosting.fails("token add own --role read --tenant acme", "only the role users").await?;
        plant.run("user add service").await?;
        plant.run("user change bolt --client-id plc --group presses").await?;
        let own =
            format!("Authorization: Bearer {}", plant.run("token add own --role users --tenant acme").await?);
        let of_group = format!(
            "Authorization: Bearer {}",
            plant.run("token add old --role users --group presses").await?
        );
        for (token, request, body, status) in [
            (&own, "POST users", json!({"name": "press", "client_ids": ["plc"]}), 201),
            (&own, "POST users/press/disable", Value::Null, 200),
            (&own, "POST users", json!({"name": "spy", "tenant": "bolt"}), 403),
            (&own, "PATCH users/press", json!({"tenant": ""}), 403),
            (&own, "PUT users", json!({"users": [{"name": "service", "note": "mine"}]}), 403),
            (&own, "POST users/bolt/secret", json!({}), 403),
            (&own, "DELETE users/bolt", Value::Null, 403),
            (&own, "GET users/bolt", Value::Null, 404),
            (&own, "GET users?tenant=bolt", Value::Null, 403),
            (&own, "GET tenants/acme", Value::Null, 403),
            (&own, "GET subscriptions", Value::Null, 403),
            (&of_group, "GET clients", Value::Null, 403),
            (&of_group, "POST users/bolt/secret", json!({}), 403),
        ] {
            let told = plant.ask_as(token, 0, request, body).await?;
            ensure!(told.status == status, "{request}: {told:?}");
        }
        let list: Value = plant.ask_as(&own, 0, "GET users", Value::Null).await?.body.parse()?;
        ensure!(
            list["total"] == 2 && list["users"][1]["name"] == "press" && list["users"][1]["tenant"] == "acme",
            "{list}"
        );
        Ok(())
    })
}

#[test]
fn moving_a_user_to_another_tenant_requires_ending_its_sessions() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let client = hosting.connect(0, "plc").await?;
        hosting.fails("user change acme --tenant none", "no tenant").await?;
        hosting.fails("user change acme --tenant bolt", "--end-sessions").await?;
        hosting.plant.run("user change acme --tenant bolt --end-sessions").await?;
        expect_thrown_out(client).await?;
        ensure!(!hosting.connect(0, "plc").await?.session_present());
        hosting.plant.run("tenant remove acme").await?;
        hosting.plant.tries("user export --csv").await?.says(&["no_secret,tenant", "false,bolt"])
    })
}

#[test]
fn apply_creates_a_tenant_from_a_file_and_needs_force_to_prune_it_with_its_data() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let (plant, file) = (&hosting.plant, hosting.plant.cluster.directory().join("cluster.toml"));
        let apply = |text: &str, flags: &str| {
            fs::write(&file, text).map(|()| format!("apply {}{flags}", file.display()))
        };
        let (tenant, stream) = (
            "[tenants.cog]\nstored_bytes = \"1 GiB\"\n",
            "[streams.\"cog:log\"]\nfilters = [\"cog/#\"]\nkeep = \"7d\"\n",
        );
        let [loose, member] =
            ["", "tenant = \"cog\"\n"].map(|line| format!("[users.cog]\nno_secret = true\n{line}"));
        hosting.fails(&apply(&member, "")?, "it needs [tenants.cog]").await?;
        plant.run(&apply(&[&member, stream, tenant].concat(), "")?).await?;
        let export = plant.run("export").await?;
        ensure!(export.contains(tenant) && export.contains("tenant = \"cog\""), "{export}");
        plant.run(&apply(&export, " --dry-run")?).await?;
        hosting.fails(&apply(&loose, "")?, "sees all tenants").await?;
        plant.run("user add by-hand --tenant cog").await?;
        hosting.fails(&apply("[tenants.acme]\n", " --prune")?, "it deletes 2 users, 1 stream").await?;
        plant.run(&apply("[tenants.acme]\n", " --prune --force")?).await?;
        hosting.shows("tenant list --json", r#""total":2"#).await
    })
}

#[test]
fn topic_that_has_too_many_levels_with_the_tenant_prefix_is_rejected() -> Result<()> {
    story(LIMIT, async {
        let hosting = Hosting::start(1).await?;
        let (address, topic) = (hosting.plant.cluster.address(0), ["a"; 128].join("/"));
        let (host, port, secret) = (address.ip(), address.port(), &hosting.secrets[0]);
        let flags = format!("-h {host} -p {port} -u acme -P={secret} -q 1 -t {topic}");
        let cause = "the topic is too long, or has too many levels";
        quartet(format!("pub -i writer -m x {flags}").split(' ')).await?.expect_code(1)?.says(&[cause])?;
        hosting.shows("why acme/writer", cause).await?;
        quartet(format!("sub -i reader {flags}").split(' ')).await?.expect_code(1)?;
        hosting.shows("why acme/reader", "too many levels").await
    })
}

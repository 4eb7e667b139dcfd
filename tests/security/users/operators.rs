//! Tests API tokens and their roles, signing out, the audit trail, and user names with characters that need escaping.

use std::fs;

use anyhow::{Context, Result, ensure};
use quartet_tests::{ClusterOptions, Connect, LIMIT, Version, quartet, story};
use serde_json::{Value, json};

use super::{Plant, login};
use crate::admin::answers::description::Description;

const HOSTILE: [&str; 11] =
    ["-", "..", "a/b", "%2F", "a+b #?&=", "<script>", "=cmd|' /C'!A0", "\"a\",b", "Zoë", "$SYS", "a:b"];

fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}")
}

#[test]
fn read_and_users_tokens_are_forbidden_on_every_route_outside_their_role() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let (reader, enroller) =
            (plant.run("token add r --role read").await?, plant.run("token add u --role users").await?);
        let routes = Description::of(plant.cluster.http_address(0)).await?.routes();
        let routes = Vec::from_iter(
            routes.iter().filter_map(|(method, path)| Some((method, path.strip_prefix("/api/v1/")?))),
        );
        ensure!(routes.len() > 50, "{routes:?}");
        for (method, route) in routes {
            let path = route
                .replace("{number}", "1")
                .split('/')
                .map(|part| if part.starts_with('{') { "user" } else { part })
                .collect::<Vec<_>>()
                .join("/");
            let is_sign_in = path == "sign-in";
            for (token, may) in [
                (&reader, method == "GET" && path != "backup" || is_sign_in),
                (&enroller, path.starts_with("users") || is_sign_in),
            ] {
                // `X-HTTP-Method-Override` exists so that a long query can be sent as a POST. It must not bypass the role check.
                let overriding = format!("{}\r\nX-HTTP-Method-Override: {method}", bearer(token));
                let direct =
                    plant.ask_as(&bearer(token), 0, &format!("{method} {path}"), Value::Null).await?.status;
                let indirect =
                    plant.ask_as(&overriding, 0, &format!("POST {path}"), Value::Null).await?.status;
                ensure!(
                    (direct == 403) != may && direct != 401 && (may || indirect >= 400),
                    "{method} {path}: {direct}, {indirect}"
                );
            }
            ensure!(
                plant
                    .ask_as(&bearer("0123456789abcdef"), 0, &format!("{method} {path}"), Value::Null)
                    .await?
                    .status
                    == 401
            );
        }
        let trail = plant.ask(0, "GET audit", Value::Null, 200).await?;
        ensure!(
            [0, 1, 2].map(|at| &trail["records"][at]["action"]) == ["forbidden", "forbidden", "token add"],
            "something was changed"
        );
        Ok(())
    })
}

#[test]
fn api_tokens_and_sign_outs_take_effect_on_all_nodes_and_survive_a_restart() -> Result<()> {
    story(LIMIT, async {
        let mut plant =
            Plant::start_with(ClusterOptions { certificates: true, ..ClusterOptions::default() }).await?;
        let added = plant.ask(1, "POST tokens", json!({ "name": "ann", "role": "write" }), 201).await?;
        let token = bearer(added["secret"].as_str().context("no secret")?);
        let mut cookies = Vec::new();
        for _ in 0..2 {
            let head = plant.ask_as(&token, 2, "POST sign-in", Value::Null).await?.head;
            let cookie = head.lines().find_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
            cookies.push(format!("Cookie: {}", cookie.context(head.clone())?));
        }
        let statuses = async |plant: &Plant, header: &str| {
            let mut all = Vec::new();
            for node in 0..3 {
                all.push(plant.ask_as(header, node, "GET users", Value::Null).await?.status);
            }
            anyhow::Ok(all)
        };
        ensure!(statuses(&plant, &cookies[0]).await? == [200; 3]);
        ensure!(plant.ask_as(&cookies[0], 0, "DELETE sign-in", Value::Null).await?.status == 200);
        ensure!(statuses(&plant, &cookies[0]).await? == [401; 3]);
        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;
        ensure!(
            (statuses(&plant, &cookies[0]).await?, statuses(&plant, &cookies[1]).await?)
                == (vec![401; 3], vec![200; 3])
        );
        plant.ask(0, "DELETE tokens/ann", Value::Null, 200).await?;
        ensure!(
            (statuses(&plant, &cookies[1]).await?, statuses(&plant, &token).await?)
                == (vec![401; 3], vec![401; 3])
        );
        let first = &plant.ask(2, "GET audit?search=ops,", Value::Null, 200).await?["records"][0];
        ensure!(first["who"] == "tester" && first["proof"] == "certificate", "{first}");
        Ok(())
    })
}

#[test]
fn every_operator_change_is_recorded_in_the_audit_trail_and_published_as_an_event() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        plant.run("settings set events=true").await?;
        let mut listener = plant.connect(2, &Connect::kept(Version::V5, "listener")).await?;
        listener.subscribe(1, &[("$events/audit/ops", 1)]).await?;
        let _kicked = plant.connect(0, &Connect::kept(Version::V5, "phone")).await?;
        let changes = [
            ("POST users", json!({ "name": "ann" }), 201, "user add"),
            ("PATCH users/ann", json!({ "groups": ["g"] }), 200, "user change"),
            ("POST users/ann/secret", json!({ "keep_old_until": "1h" }), 200, "user passwd"),
            ("DELETE users/ann/secret", Value::Null, 200, "user passwd --end-old"),
            ("POST users/ann/disable", Value::Null, 200, "user disable"),
            ("POST users/ann/enable", Value::Null, 200, "user enable"),
            ("PUT users", json!({ "users": [{ "name": "bob" }] }), 200, "user import"),
            ("DELETE users/ann", Value::Null, 200, "user remove"),
            ("PUT access", json!({ "text": "default allow" }), 200, "acl load"),
            ("DELETE clients/phone", Value::Null, 202, "client kick"),
            ("DELETE sessions/phone", Value::Null, 200, "session delete"),
            ("POST reload", Value::Null, 200, "reload"),
        ];
        for (request, body, status, action) in changes {
            plant.ask(1, request, body, status).await?;
            let event: Value = serde_json::from_slice(&listener.take().await?.payload)?;
            let record = &plant.ask(2, "GET audit?limit=1", Value::Null, 200).await?["records"][0];
            let expected = json!({ "action": action, "who": "ops", "proof": "token", "node": "node-2", "failed": false });
            for (field, value) in expected.as_object().into_iter().flatten() {
                ensure!(record[field] == *value && event[field] == *value, "{request}: {record} {event}");
            }
            ensure!(
                record["number"] == event["number"]
                    && record["from"].as_str().is_some_and(|from| from.starts_with("127."))
            );
        }
        plant.tries("link remove none").await?.expect_code(1)?;
        let last = plant.run("audit -n 1").await?;
        ensure!(!last.contains("link remove") || last.contains("failed"), "{last}");
        Ok(())
    })
}

#[test]
fn user_names_with_special_characters_round_trip_safely_or_are_rejected() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let note = "\u{1b}[31m\nforged";
        for name in HOSTILE {
            let added = plant
                .ask(0, "POST users", json!({ "name": name, "groups": [name], "note": note }), 201)
                .await?;
            plant.connect(0, &login(name, name, added["secret"].as_str().context("no secret")?)).await?;
            let encoded: String = name.bytes().map(|byte| format!("%{byte:02X}")).collect();
            ensure!(
                plant.ask(0, &format!("GET users/-?name={encoded}"), Value::Null, 200).await?["groups"][0]
                    == name
            );
            let shown = quartet(["user", "show", "--address", &plant.cluster.any_peer()?, "--", name])
                .await?
                .expect_code(0)?;
            ensure!(!shown.stdout.contains(['\u{1b}']) && !shown.stdout.contains("\nforged"), "{shown:?}");
        }
        for name in
            ["", " ann", "ann\n", "a\0", "\u{202e}nna", "ann\u{200b}", "console:ops", &"a".repeat(257)]
        {
            plant.ask(0, "POST users", json!({ "name": name }), 400).await?;
        }
        plant.ask(0, "POST bans", json!({ "kind": "client-id", "value": note, "reason": note }), 201).await?;
        for text in [
            plant.run("user list").await?,
            plant.run("ban list").await?,
            plant.run("audit").await?,
            plant.cluster.log(0)?,
        ] {
            ensure!(!text.contains('\u{1b}') && !text.contains("\nforged"), "{text}");
        }
        let (exported, file) = (plant.run("user export").await?, plant.cluster.directory().join("users"));
        fs::write(&file, &exported)?;
        let other = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        other.run(&format!("user import {} --secrets -", file.display())).await?;
        ensure!(exported.lines().count() == HOSTILE.len() && other.run("user export").await? == exported);
        Ok(())
    })
}

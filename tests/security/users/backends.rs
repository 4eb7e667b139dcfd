//! Tests the HTTP API as backends use it: publishing as an MQTT user, rejection of requests with unknown parameters, and tokens that are
//! limited to a group.

use std::fs;

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use quartet_tests::{Connect, LIMIT, Version, http, story};
use serde_json::{Value, json};

use super::Plant;

/// Publishes `message` over HTTP with Basic authentication and an idempotency key. Returns the response as `STATUS BODY`.
pub(in crate::security) async fn publish(
    plant: &Plant,
    node: usize,
    login: &str,
    key: &str,
    message: Value,
) -> Result<String> {
    let headers = [
        format!("Authorization: Basic {}", BASE64_STANDARD.encode(login)),
        format!("Idempotency-Key: {key}"),
    ];
    let told = http::request(
        plant.cluster.http_address(node),
        "POST",
        "/api/v1/publish",
        &[&headers[0], &headers[1]],
        &message.to_string(),
    )
    .await?;
    Ok(format!("{} {}", told.status, told.body.trim()))
}

#[test]
fn http_publish_is_deduplicated_by_key_and_checked_against_the_users_acl() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        let rules = plant.cluster.directory().join("rules");
        for text in ["default deny", "allow everyone publish %u/#\nallow anonymous receive #\n"] {
            fs::write(&rules, text)?;
            plant.run(&format!("acl load {} --force", rules.display())).await?;
        }
        plant.run("settings set maximum_user_retained_messages=1").await?;
        let (shop, erp) = (
            format!("shop:{}", plant.run("user add shop").await?),
            format!("erp:{}", plant.run("user add erp").await?),
        );
        plant.run("token remove ops").await?;
        let mut reader = plant.connect(0, &Connect::clean(Version::V5, "reader")).await?;
        reader.subscribe(1, &[("#", 2)]).await?;
        let to = |topic: &str| json!({"topic": topic, "payload": "x", "retain": topic.starts_with("erp")});
        for (node, login, key, topic, answer) in [
            (1, shop.as_str(), "1", "shop/1", r#"200 {"receivers":1,"repeated":false}"#),
            (2, &shop, "1", "shop/1", r#"200 {"repeated":true}"#),
            (2, &shop, "1", "shop/2", "422"),
            (1, &shop, "2", "erp/1", "403"),
            (1, &shop, "2", "$delayed/1/erp/1", "403"),
            (1, "shop:guess", "2", "shop/2", "401"),
            (1, ":", "2", "shop/2", "401"),
            (1, &erp, "1", "erp/1", "200"),
            (1, &erp, "2", "erp/2", "429"),
            (1, &shop, "2", "$delayed/1/shop/later", "200"),
        ] {
            let told = publish(&plant, node, login, key, to(topic)).await?;
            ensure!(told.starts_with(answer), "{topic}: {told}");
        }
        for topic in ["shop/1", "erp/1", "shop/later"] {
            ensure!(reader.take().await?.topic == topic);
        }

        // A graceful stop writes a checkpoint, from which the restarted node must load the idempotency keys and the earlier ACLs.
        plant.run("drain node-2").await?;
        plant.cluster.kill(1).ok();
        plant.cluster.restart(1)?;
        plant.cluster.node_serves(1).await?;
        ensure!(publish(&plant, 1, &shop, "1", to("shop/1")).await?.contains("true"));
        plant.run("user disable shop").await?;
        ensure!(publish(&plant, 1, &shop, "3", to("shop/3")).await?.starts_with("403"));
        Ok(())
    })
}

#[test]
fn api_change_with_an_unknown_or_conflicting_parameter_is_rejected() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let (list, token) =
            (json!({"text": "default deny"}), format!("Authorization: Bearer {}", plant.token));
        for (request, body, words) in [
            ("PUT access?dry-run=true", list.clone(), "did you mean dry_run"),
            ("PUT access?dry_run=true&dry_run=false", list, "two values"),
            ("DELETE retained?filter=a&preview=true", Value::Null, "it has dry_run, filter"),
            ("DELETE retained?filter=a", json!({"dry_run": true}), "no body"),
        ] {
            let told = plant.ask_as(&token, 0, request, body).await?;
            ensure!(told.status == 400 && told.body.contains(words), "{request}: {told:?}");
        }
        ensure!(plant.ask(0, "GET access?cache=1", Value::Null, 200).await?["loaded"] == 0);
        Ok(())
    })
}

#[test]
fn group_token_cannot_manage_users_outside_its_group() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        plant.run("user add erp --group services").await?;
        plant.ask(0, "PUT access", json!({"text": "allow user boss all #"}), 200).await?;
        let token = format!(
            "Authorization: Bearer {}",
            plant.run("token add line --role users --group presses").await?
        );
        let user = |name: &str, groups: &[&str]| json!({"name": name, "groups": groups});
        for (request, body, status) in [
            ("POST users", user("press-1", &["presses"]), 201),
            ("POST users/press-1/secret", json!({}), 200),
            ("POST users/erp/secret", json!({}), 403),
            ("DELETE users/erp", Value::Null, 403),
            ("PUT users", json!({"users": [user("erp", &["presses"])]}), 403),
            ("PATCH users/press-1", user("press-1", &["presses", "services"]), 403),
            ("POST users", user("boss", &["presses"]), 403),
            ("POST users", json!({"name": "x"}), 403),
        ] {
            let told = plant.ask_as(&token, 1, request, body).await?;
            ensure!(told.status == status, "{request}: {told:?}");
        }
        let trail = plant.run("audit --json").await?;
        ensure!(trail.matches("forbidden").count() == 1 && trail.contains("users/erp/secret"), "{trail}");
        Ok(())
    })
}

#[test]
fn group_token_cannot_claim_others_client_ids_or_undo_an_operators_disable() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let secret = plant.run("user add erp --group services").await?;
        let bearer = |token| format!("Authorization: Bearer {token}");
        let any = bearer(plant.run("token add any --role users --group presses").await?);
        let narrow =
            bearer(plant.run("token add narrow --role users --group presses --prefix press-").await?);
        let operator = bearer(plant.token.clone());
        let _erp = plant.connect(1, &super::login("erp-1", "erp", &secret)).await?;
        let user = |name: &str, id: &str| json!({"name": name, "groups": ["presses"], "client_ids": [id]});
        for (token, request, body, status) in [
            (&operator, "DELETE sessions/erp-1", Value::Null, 200),
            (&any, "POST users", user("a", "erp-1"), 403),
            (&any, "POST users", user("a", "$http"), 403),
            (&any, "POST users", user("a", "a-1"), 201),
            (&narrow, "POST users", user("shop", "press-1"), 403),
            (&narrow, "POST users", user("press-1", "shop"), 403),
            (&narrow, "POST users", user("press-1", "press-1"), 201),
            (&any, "GET users/erp", Value::Null, 404),
            (&any, "POST users/a/disable", Value::Null, 200),
            (&any, "POST users/a/enable", Value::Null, 200),
            (&any, "POST users/a/disable", Value::Null, 200),
            (&operator, "POST users/a/disable", Value::Null, 200),
            (&any, "POST users/a/disable", Value::Null, 200),
            (&any, "POST users/a/enable", Value::Null, 403),
            (&any, "PUT users", json!({"users": [{"name": "a", "disabled": false}]}), 403),
            (&any, "DELETE users/a", Value::Null, 403),
        ] {
            let told = plant.ask_as(token, 1, request, body.clone()).await?;
            ensure!(told.status == status, "{request} {body}: {told:?}");
        }
        let listed = plant.ask_as(&any, 1, "GET users", Value::Null).await?.body;
        ensure!(listed.contains(r#""total":2"#) && !listed.contains("erp"), "{listed}");
        Ok(())
    })
}

//! Tests how a client's tenant is derived from its user, its listener or a JWT claim. If the tenant is missing or these sources conflict,
//! the client is rejected.

use std::fs;
use std::net::SocketAddr;

use anyhow::{Result, ensure};
use aws_lc_rs::hmac;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use quartet_tests::{Client, Connect, LIMIT, Version, story};
use serde_json::{Value, json};

use super::Hosting;
use crate::security::credentials::answer;
use crate::security::users::backends::publish;
use crate::security::users::{NOT_AUTHORIZED, WRONG_PASSWORD, expect_thrown_out, login};

const KEY: &str = "a key for tests that is long enough";

fn token(user: &str, organization: &Value) -> String {
    let claims = json!({"sub": user, "exp": 4_000_000_000_u64, "organization": organization});
    let signed = [json!({"alg": "HS256", "typ": "JWT"}), claims]
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, KEY.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

/// Restarts the single node with JWT authentication, appending `lines` to its configuration.
async fn check_tokens(hosting: &mut Hosting, lines: &str) -> Result<()> {
    let cluster = &mut hosting.plant.cluster;
    let key = cluster.directory().join("key");
    fs::write(&key, KEY)?;
    cluster
        .configure(0, &format!("[authentication.jwt]\nkey = {key:?}\nalgorithms = [\"HS256\"]\n{lines}"))?;
    cluster.kill(0)?;
    cluster.restart_all().await
}

#[test]
fn client_is_rejected_unless_user_listener_and_jwt_claim_agree_on_its_tenant() -> Result<()> {
    story(LIMIT, async {
        let mut hosting = Hosting::start(1).await?;
        let plain = hosting.plant.cluster.address(0);
        let [of_acme, of_late] = [1701, 1702].map(|port| SocketAddr::new(plain.ip(), port));
        let listeners = [(of_acme, "acme"), (of_late, "late")].map(|(address, tenant)| {
            format!("[[listener]]\naddress = \"{address}\"\nanonymous = \"allow\"\ntenant = \"{tenant}\"\n")
        });
        check_tokens(&mut hosting, &format!("tenant_claim = \"organization\"\n{}", listeners.concat()))
            .await?;
        let (plant, anonymous) = (&hosting.plant, |id| Connect::kept(Version::V5, id));
        let with = |user, organization| login("phone", "-", &token(user, &organization));
        plant.run("settings set maximum_user_sessions=1").await?;
        plant.run("ban add --client-id phone").await?;
        for (address, connect, code) in [
            (of_acme, anonymous("door"), 0),
            (of_acme, hosting.login(0, "plc"), 0),
            (plain, with("ann", json!("acme")), 0),
            (plain, with("ann", json!(["bolt"])), 0),
            (plain, anonymous("hall/door"), 0),
            (plain, anonymous("acme/door"), NOT_AUTHORIZED),
            (of_acme, hosting.login(1, "other"), NOT_AUTHORIZED),
            (of_acme, with("ann", json!("bolt")), NOT_AUTHORIZED),
            (of_late, anonymous("door"), NOT_AUTHORIZED),
            (plain, with("acme", json!("bolt")), NOT_AUTHORIZED),
            (plain, with("ann", json!("late")), NOT_AUTHORIZED),
            (plain, with("ann", json!("")), NOT_AUTHORIZED),
            (plain, with("ann", json!(null)), WRONG_PASSWORD),
            (plain, with("ann", json!(["acme", "bolt"])), WRONG_PASSWORD),
        ] {
            let answered = answer(address, &connect).await?;
            ensure!(answered == code, "{address} answers {connect:?} with {answered:#04x}");
        }
        for client_id in ["acme/door", "acme/plc", "acme/phone", "bolt/phone"] {
            plant.run(&format!("session show {client_id}")).await?;
        }
        for (tenant, status) in [
            ("acme", r#"200 {"receivers":0,"repeated":false}"#),
            ("bolt", r#"200 {"receivers":0,"repeated":false}"#),
            ("late", "403"),
        ] {
            let told = publish(
                plant,
                0,
                &format!("-:{}", token("ann", &json!(tenant))),
                "1",
                json!({"topic": "t", "payload": "x"}),
            )
            .await?;
            ensure!(told.starts_with(status), "{tenant}: {told}");
        }
        plant.run("tenant add late").await?;
        let client = Client::connect(of_late, &with("ann", json!("late"))).await?;
        plant.run("ban add --user ann").await?;
        expect_thrown_out(client).await
    })
}

#[test]
fn removed_tenant_user_cannot_log_in_by_jwt_as_a_client_without_a_tenant() -> Result<()> {
    story(LIMIT, async {
        let mut hosting = Hosting::start(1).await?;
        check_tokens(&mut hosting, "").await?;
        let plant = &hosting.plant;
        for (user, removal) in [("acme", "user remove acme"), ("bolt", "tenant remove bolt --force")] {
            let connect = login("plc", "-", &token(user, &json!(null)));
            let client = plant.connect(0, &connect).await?;
            plant.run(removal).await?;
            expect_thrown_out(client).await?;
            plant.refuses(&connect, NOT_AUTHORIZED).await?;
        }
        Ok(())
    })
}

#[test]
fn listener_that_requires_a_tenant_refuses_a_name_that_the_cluster_does_not_know() -> Result<()> {
    story(LIMIT, async {
        let mut hosting = Hosting::start(1).await?;
        let plain = hosting.plant.cluster.address(0);
        let strict = SocketAddr::new(plain.ip(), 1701);
        check_tokens(&mut hosting, &format!("[[listener]]\naddress = \"{strict}\"\nrequire_tenant = true\n"))
            .await?;
        for (address, user, code) in
            [(strict, "acme", 0), (strict, "late", NOT_AUTHORIZED), (plain, "late", 0)]
        {
            ensure!(
                answer(address, &login("plc", user, &token(user, &Value::Null))).await? == code,
                "{user} at {address}"
            );
        }
        Ok(())
    })
}

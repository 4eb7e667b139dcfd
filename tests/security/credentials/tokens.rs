//! Tests JWTs used as MQTT passwords. A token is valid until it expires, and only for the topics that its claims list.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use quartet_tests::{AckKind, Client, Connect, Version, frame, story, unique, until};
use serde_json::json;

use crate::security::credentials::{Known, LIMIT, SECRET, answer, signing};

/// Returns a JWT for the user "ann" that expires `seconds` from now. A negative value gives an expired token.
pub(super) async fn token(seconds: i64) -> Result<String> {
    token_for(seconds, &["up/%u", "up/%u/#"], &["down/#"]).await
}

pub(crate) async fn token_for(seconds: i64, publish: &[&str], subscribe: &[&str]) -> Result<String> {
    let claims = json!({
        "sub": "ann",
        "exp": i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs())? + seconds,
        "publish": publish,
        "subscribe": subscribe,
    });
    signing(&["token", SECRET, &claims.to_string()]).await
}

#[test]
fn jwt_restricts_topics_and_its_expiry_disconnects_the_client() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        let address = known.cluster.address(0);
        let id = unique("token");
        let connect = |token: String| Connect::kept(Version::V5, &id).with_login("any", token);
        let mut client = Client::connect(address, &connect(token(600).await?)).await?;
        let codes = client.subscribe(1, &[("down/#", 1), ("up/#", 1)]).await?;
        ensure!(codes == [1, 0x87], "SUBACK {codes:02x?}");
        client.publish("up/ann/state", "1", 1, 2).await?;
        client.send(&frame::publish(Version::V5, "up/bob", "1", 1, Some(3), false)).await?;
        let code = client.receive_ack(AckKind::PubAck, 3).await?;
        ensure!(code == 0x87, "PUBACK 0x{code:02x} for another's topic");
        drop(client);

        // When its token expires, the client is disconnected with 0xA0. It can resume its session with a new token.
        let mut seconds = 3;
        let mut client = loop {
            match Client::connect(address, &connect(token(seconds).await?)).await {
                // On a slow machine the token may expire before the CONNECT is checked, so retry with a longer lifetime.
                Err(_) if seconds < 24 => seconds *= 2,
                connected => break connected?,
            }
        };
        let code = client.closed_within(Duration::from_secs(60)).await?;
        ensure!(code == Some(0xa0), "ended with {code:02x?}");
        let client = Client::connect(address, &connect(token(600).await?)).await?;
        ensure!(client.session_present(), "its session is gone");

        let mut forged = token(600).await?;
        forged.replace_range(forged.len() - 4.., "AAAA");
        for password in [forged, token(-10).await?] {
            let code = answer(address, &connect(password)).await?;
            ensure!(code == 0x86, "answered with 0x{code:02x}");
        }
        Ok(())
    })
}

#[test]
fn a_worker_needs_all_topics_of_its_queue_in_its_token() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        for (name, filter) in [("own", "down/jobs/#"), ("wide", "+/jobs/#")] {
            known.cluster.run(0, &["queue", "add", name, "--filter", filter]).await?.expect_code(0)?;
        }
        let connect = Connect::clean(Version::V5, "worker").with_login("any", token(600).await?);
        let filters = ["$queue/own", "$queue/wide", "$queue/wide/+/jobs/#", "$share/wide/+/jobs/#"];
        let mut worker = Client::connect(known.cluster.address(0), &connect).await?;
        let codes = worker.subscribe(1, &filters.map(|filter| (filter, 1))).await?;
        ensure!(codes == [1, 0x87, 0x87, 0x87], "SUBACK {codes:02x?}");
        Ok(())
    })
}

/// A client whose token lets it publish everywhere, and receive these topics.
async fn limited(known: &Known, node: usize, client_id: &str, topics: &[&str]) -> Result<Client> {
    let connect =
        Connect::kept(Version::V5, client_id).with_login("any", token_for(600, &["#"], topics).await?);
    Client::connect(known.cluster.address(node), &connect).await
}

#[test]
fn sparkplug_certificate_is_delivered_only_if_the_token_allows_its_birth_topic() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        known.cluster.run(0, &["settings", "set", "sparkplug_aware=true"]).await?.expect_code(0)?;
        let certificates = "$sparkplug/certificates/#";
        let mut north = limited(&known, 0, "north", &[certificates, "spBv1.0/north/#"]).await?;
        let mut edge = limited(&known, 0, "edge", &[]).await?;
        edge.publish("spBv1.0/east/NBIRTH/edge", "retained", 1, 1).await?;
        north.subscribe(1, &[(certificates, 1)]).await?;
        edge.publish("spBv1.0/south/NBIRTH/edge", "live", 1, 2).await?;
        edge.publish("spBv1.0/north/NBIRTH/edge", "its own", 1, 3).await?;
        let first = north.take().await?;
        ensure!(first.payload == b"its own", "it reads {first}");
        Ok(())
    })
}

#[test]
fn shared_subscription_skips_a_member_whose_new_token_denies_the_topic() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(3).await?;
        let share = [("$share/billing/orders/#", 1)];
        limited(&known, 0, "old", &["orders/#"]).await?.subscribe(1, &share).await?;
        let _old = limited(&known, 1, "old", &["other/#"]).await?;
        let mut new = limited(&known, 2, "new", &["#"]).await?;
        new.subscribe(1, &share).await?;
        let mut shop = limited(&known, 0, "shop", &[]).await?;
        for (number, qos) in (1..=30).zip([0, 1, 2].into_iter().flat_map(|qos| [qos; 10])) {
            shop.publish("orders/1", number.to_string(), qos, number).await?;
            let message = new.take().await?;
            ensure!(message.payload == number.to_string().as_bytes(), "{message} in place of {number}");
        }
        Ok(())
    })
}

#[test]
fn why_command_reports_whether_the_clients_token_allows_a_topic() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        limited(&known, 0, "old", &["orders/#"]).await?.subscribe(1, &[("orders/#", 1)]).await?;
        let _old = limited(&known, 0, "old", &["orders/north"]).await?;
        for (topic, answer) in [("orders/south", "denied"), ("orders/north", "allowed")] {
            let said = known.cluster.run(0, &["why", "old", topic]).await?.stdout;
            ensure!(said.contains(&format!("Receiving {topic:?} is {answer} by its token")), "{said}");
        }
        Ok(())
    })
}

#[test]
fn why_command_reports_a_shared_subscription_that_the_token_denies() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        limited(&known, 0, "old", &["orders/#"]).await?.subscribe(1, &[("$share/g/orders/#", 1)]).await?;
        let _old = limited(&known, 0, "old", &["orders/north"]).await?;
        let said = known.cluster.run(0, &["why", "old", "orders/north"]).await?;
        said.says(&["It gets nothing of \"$share/g/orders/#\": that is denied by its token"])
    })
}

#[test]
fn failed_job_is_kept_if_its_only_dead_letter_subscriber_is_an_offline_jwt_client() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        let add =
            ["queue", "add", "jobs", "--filter", "jobs", "--attempts", "1", "--dead-letters", "failed/jobs"];
        known.cluster.run(0, &add).await?.expect_code(0)?;
        limited(&known, 0, "away", &["failed/other"]).await?.subscribe(1, &[("failed/#", 1)]).await?;
        known.cluster.until_left("away").await?;
        let mut worker = limited(&known, 0, "worker", &["#"]).await?;
        worker.publish("jobs", "work", 1, 1).await?;
        worker.subscribe(2, &[("$queue/jobs", 1)]).await?;
        worker.receive_publish().await?;
        drop(worker);
        known.cluster.metric_becomes(0, "quartet_work_queue_failed_jobs{work_queue=\"jobs\"}", 1).await
    })
}

#[test]
fn stored_message_that_a_token_denies_is_only_a_notice() -> Result<()> {
    story(LIMIT, async {
        let known = Known::start(1).await?;
        let (cluster, token) = (&known.cluster, token_for(600, &["up"], &["down/mine"]).await?);
        let connect = Connect::kept(Version::V5, "wide").with_login("any", token);
        crate::storage::backlog_operator::leave(cluster, &connect, "down/#").await?;
        let publisher = Connect::clean(Version::V5, "publisher").with_login("harness", "secret");
        let mut publisher = Client::connect(cluster.address(0), &publisher).await?;
        publisher.publish("down/other", "other", 1, 1).await?;
        publisher.publish("down/mine", "mine", 1, 2).await?;
        let mut client = Client::connect(cluster.address(0), &connect).await?;
        ensure!(client.take().await?.payload == b"mine");
        until("the status has a notice", || async {
            let status = cluster.run(0, &["status", "--json"]).await?.json()?;
            ensure!(!status.to_string().contains("has lost its right"), "{status}");
            Ok(status["notices"].to_string().contains("token_denied"))
        })
        .await
    })
}

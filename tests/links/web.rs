//! Tests links that send messages to an HTTP server.

use quartet_tests::{eventually, size};

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::links::faults::{endure_with_bad, judge};
use crate::links::network::Network;
use crate::links::server::Server;
use crate::links::stage::{PASSWORD, Stage, on_stage, on_stage_with};

fn flags(stage: &Stage, port: u16) -> String {
    format!("--filter plant/# --authority-secret authority.crt --to https://{}/in?a=b", stage.port(port))
}

/// All requests that the server has got, in order.
fn requests(stage: &Stage) -> Result<Vec<Value>> {
    let mut files: Vec<_> = fs::read_dir(stage.file("requests"))?.flatten().map(|file| file.path()).collect();
    files.sort();
    files.iter().map(|file| Ok(serde_json::from_slice(&fs::read(file)?)?)).collect()
}

fn accepted(requests: &[Value]) -> impl Iterator<Item = &Value> {
    requests
        .iter()
        .filter(|request| request["status"] == 200)
        .filter_map(|request| request["messages"].as_array())
        .flatten()
}

#[test]
fn a_server_that_drops_known_keys_has_every_message_once_through_all_faults() -> Result<()> {
    on_stage(async |mut stage| {
        let mut server = Server::script(&stage, "receiver.py", 8443).await?;
        let network = Network::start(stage.port(9443), vec![stage.port(8443)]).await?;
        stage.add("hook", &flags(&stage, 9443)).await?;
        let reports = endure_with_bad(&mut stage, "hook", &mut server, &network).await?;
        let (requests, mut known, mut payloads) = (requests(&stage)?, BTreeMap::new(), Vec::new());
        for message in accepted(&requests) {
            match known.insert(message["idempotency_key"].as_str(), message) {
                Some(first) => ensure!(first == message, "one key for {first} and {message}"),
                None => payloads.extend(message["payload"].as_str()),
            }
        }
        judge(&reports, payloads)
    })
}

#[test]
fn http_link_honours_retry_after_and_rejects_only_the_bad_message_of_a_batch() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage
            .add(
                "hook",
                &format!("{} --password-secret right --header-secret X-Key=wrong", flags(&stage, 8443)),
            )
            .await?;
        stage.publish(json!({ "topic": "plant/a", "payload": "busy" })).await?;
        stage
            .link_where("hook", |link| link["last_error"].as_str().is_some_and(|error| error.contains("503")))
            .await?;
        for payload in ["one", "bad", "two"] {
            stage.publish(json!({ "topic": "plant/a", "payload": payload })).await?;
        }
        stage.publish(json!({ "topic": "plant/a", "payload_base64": "/wA=" })).await?;
        stage.refused("hook", 1).await?;
        let requests = requests(&stage)?;
        let (first, again) = (&requests[0], &requests[1]);
        ensure!(again["at"].as_f64() >= first["at"].as_f64().map(|at| at + 2.0), "{first}\n{again}");
        ensure!(
            first["headers"] == again["headers"] && first["messages"] == again["messages"],
            "{first}\n{again}"
        );
        let headers = &first["headers"];
        ensure!(
            headers["authorization"] == format!("Bearer {PASSWORD}")
                && headers["x-key"] == "guessed"
                && first["path"] == "/in?a=b",
            "{first}"
        );
        let payloads: Vec<_> = accepted(&requests)
            .map(|message| message.get("payload").unwrap_or(&message["payload_base64"]))
            .collect();
        ensure!(payloads == ["busy", "one", "two", "/wA="], "{payloads:?}");
        Ok(())
    })
}

#[test]
fn no_message_is_dead_lettered_while_the_server_rejects_every_request() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage.add("hook", &flags(&stage, 8443)).await?;
        fs::write(stage.file("broken"), "")?;
        for payload in ["one", "bad", "two"] {
            stage.publish(json!({ "topic": "plant/a", "payload": payload })).await?;
        }
        let has_decided = |link: &Value| link["state"] == "failing" || link["refused"] != 0;
        let link = stage.link_where("hook", has_decided).await?;
        ensure!(link["refused"] == 0 && link["last_error"].to_string().contains("422"), "{link}");
        fs::remove_file(stage.file("broken"))?;
        stage.refused("hook", 1).await?;
        let requests = requests(&stage)?;
        let mut payloads: Vec<_> =
            accepted(&requests).filter_map(|message| message["payload"].as_str()).collect();
        payloads.sort_unstable();
        ensure!(payloads == ["one", "two"], "{payloads:?}");
        Ok(())
    })
}

#[test]
fn message_that_ends_a_long_search_is_not_sent_again() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage.add("hook", &flags(&stage, 8443)).await?;
        fs::write(stage.file("broken"), "")?;
        // To reach this message the link widens its window. It narrows it right after the success.
        let payloads = Vec::from_iter((0..600).map(|number| if number == 210 { "mend" } else { "other" }));
        stage.send("plant/a", payloads.iter().copied()).await?;
        stage.drained("hook").await?;
        let count = accepted(&requests(&stage)?).count();
        ensure!(count == payloads.len(), "{count}");
        Ok(())
    })
}

#[test]
fn link_skip_dead_letters_the_message_that_blocks_the_link() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage.add("hook", &flags(&stage, 8443)).await?;
        stage.try_run("link skip hook").await?.expect_code(1)?;
        stage.send("plant/a", ["one", "bad"]).await?;
        stage.fails("hook", "no later message has come").await?;
        stage.run("link skip hook").await?;
        stage.drained("hook").await?;
        let (_, page) = stage.api("GET", "links/hook/refused", &Value::Null).await?;
        let only = &page["messages"][0];
        ensure!(
            page["total"] == 1 && only["reason"] == "skipped" && only["message"]["payload"] == "bad",
            "{page}"
        );
        ensure!(stage.api("POST", "links/hook/retry", &Value::Null).await?.1["retried"] == 1);
        stage.fails("hook", "(position 3)").await.map(drop)
    })
}

#[test]
fn erratic_server_gets_each_good_message_once_and_bad_ones_are_dead_lettered_once() -> Result<()> {
    (0..size(1, 6)).try_for_each(|seed| {
        on_stage(async |stage| {
            let variables = [("SEED", &*seed.to_string()), ("SILENT", if seed > 0 { "1" } else { "" })];
            let _server = Server::script_with(&stage, "moody.py", 8443, &variables).await?;
            let format = if seed % 2 == 0 { "single" } else { "lines" };
            stage
                .add(
                    "hook",
                    &format!(
                        "--filter plant/# --patience 3s --each . --body . --format {format} --to http://{}",
                        stage.port(8443)
                    ),
                )
                .await?;
            let elements = |nth| {
                if nth % 10 == 4 {
                    vec![format!("bad-{nth}")]
                } else {
                    Vec::from_iter((0..3).map(|element| format!("good-{nth}.{element}")))
                }
            };
            let messages = Vec::from_iter((0..size(20, 60)).map(elements));
            stage.send("plant/a", messages.iter().map(|elements| json!(elements).to_string())).await?;
            eventually("the link is through", Duration::from_secs(size(300, 2000)), || async {
                stage.link_where("hook", |link| link["position"] == messages.len()).await.map(Some)
            })
            .await?;
            let (bad, mut good): (Vec<_>, Vec<_>) =
                messages.concat().into_iter().partition(|element| element.starts_with("bad"));
            let mut taken =
                Vec::from_iter(fs::read_to_string(stage.file("taken"))?.lines().map(str::to_owned));
            taken.sort();
            good.sort();
            let listed = stage.set_aside("hook").await?;
            ensure!(taken == good && listed.len() == bad.len(), "seed {seed}: {taken:?}\n{listed:?}");
            Ok(())
        })
    })
}

#[test]
fn batch_is_sent_when_it_is_full_or_its_linger_time_has_passed() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage.add("hook", &format!("{} --linger 8s --batch 5", flags(&stage, 8443))).await?;
        for _ in 0..7 {
            stage.send("plant/a", ["x"]).await?;
        }
        stage.link_where("hook", |link| link["position"] == 7).await?;
        let sizes = Vec::from_iter(
            requests(&stage)?.iter().filter_map(|request| request["messages"].as_array().map(Vec::len)),
        );
        ensure!(sizes == [5, 2], "{sizes:?}");
        Ok(())
    })
}

#[test]
fn link_tries_a_later_message_even_if_a_failing_one_fills_its_send_window() -> Result<()> {
    // Use long failure timeouts, because on a busy machine a 17 MiB log entry stalls a node for seconds. The link would then move to
    // another node, where it would need another good message to identify the bad one.
    let toml = "election_timeout_maximum = \"8s\"\nno_leader_after = \"60s\"\nnode_down_after = \"90s\"\n\
                [limits]\nmaximum_packet_size = \"32 MiB\"\n";
    on_stage_with(toml, async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage.add("hook", &format!("{} --format batch --body $topic", flags(&stage, 8443))).await?;
        stage.send("plant/bad/film", [vec![0; 17 << 20]]).await?;
        stage.send("plant/a", ["later"]).await?;
        stage.link_where("hook", |link| link["position"] == 2 && link["set_aside"] == 1).await.map(drop)
    })
}

#[test]
fn message_keeps_its_id_and_its_key_when_it_is_dead_lettered_and_retried() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script(&stage, "receiver.py", 8443).await?;
        stage
            .add(
                "hook",
                &format!(
                    "{} --header X-Id={{message_id}} --body {{messages:[{{topic:$topic}}]}}",
                    flags(&stage, 8443)
                ),
            )
            .await?;
        fs::write(stage.file("broken"), "")?;
        let id = stage.send_for_id("plant/a").await?;
        stage.fails("hook", "422").await?;
        stage.run("link skip hook").await?;
        stage.refused("hook", 1).await?;
        fs::remove_file(stage.file("broken"))?;
        stage.run("link retry hook").await?;
        stage.link_where("hook", |link| link["position"] == 2).await?;
        let requests = requests(&stage)?;
        ensure!(accepted(&requests).count() == 1, "{requests:?}");
        ensure!(requests.iter().all(|request| request["headers"]["x-id"] == id), "{id}: {requests:?}");
        let has_first_key = |request: &Value| {
            request["headers"]["idempotency-key"].as_str().is_some_and(|key| key.ends_with(":1-1"))
        };
        ensure!(requests.iter().all(has_first_key), "{requests:?}");
        Ok(())
    })
}

#[test]
fn flaky_url_gets_all_messages_in_order_and_failing_url_dead_letters_only_its_own() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script_with(&stage, "moody.py", 8443, &[("SEED", "0")]).await?;
        let flags = format!("--filter plant/# --to http://{}/{{topic.2}}", stage.port(8443));
        stage.add("hook", &flags).await?;
        let good = Vec::from_iter((0..40).map(|nth| format!("good-{nth}")));
        stage.send("plant/flaky", &good[..30]).await?;
        for payload in &good[30..] {
            stage.send("plant/sick", ["other"]).await?;
            stage.send("plant/well", [payload]).await?;
        }
        let link = stage.fails("hook", "the messages wait in their order, for up to 15m").await?;
        ensure!(link["set_aside"] == 0, "{link}");
        stage.fails("hook", "says \"later\"").await?;
        // The position is in the log a moment after the runner has met the next message.
        stage.link_where("hook", |link| link["position"] == 30).await?;
        stage.run(&format!("link add hook --replace {flags} --patience 1s")).await?;
        stage.link_where("hook", |link| link["position"] == 50 && link["set_aside"] == 10).await?;
        let taken = fs::read_to_string(stage.file("taken"))?;
        ensure!(taken.lines().eq(&good), "{taken}");
        Ok(())
    })
}

#[test]
fn message_that_expires_while_the_server_fails_is_not_sent_afterwards() -> Result<()> {
    on_stage(async |stage| {
        let _server = Server::script_with(&stage, "moody.py", 8443, &[("SEED", "0")]).await?;
        stage.add("hook", &format!("--filter plant/# --to http://{}/{{topic.2}}", stage.port(8443))).await?;
        stage
            .publish(
                json!({ "topic": "plant/sick", "payload": "other", "properties": { "message_expiry": 2 } }),
            )
            .await?;
        stage.send("plant/well", ["good-1"]).await?;
        stage
            .link_where("hook", |link| {
                link["position"] == 2 && link["expired"] == 1 && link["set_aside"] == 0
            })
            .await
            .map(drop)
    })
}

//! Links that republish inside the cluster.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, Reader, Version};
use serde_json::json;

use crate::links::faults::{Target, endure_with_bad, judge};
use crate::links::network::Network;
use crate::links::stage::on_stage;

/// A `Target` whose faults do nothing, because a link within the cluster has no external system that could fail.
struct Nothing;

impl Target for Nothing {
    async fn kill(&mut self) -> Result<()> {
        Ok(())
    }

    async fn restart(&mut self) -> Result<()> {
        Ok(())
    }

    async fn set_stopped(&mut self, _: bool) -> Result<()> {
        Ok(())
    }
}

#[test]
fn every_message_is_republished_once_through_all_faults() -> Result<()> {
    on_stage(async |mut stage| {
        let network = Network::start(stage.port(1), vec![stage.port(2)]).await?;
        let condition = r#"if $levels[1] == "bad" then error("bad") else true end"#;
        stage
            .add(
                "copy",
                &format!("--filter plant/# --where ‹{condition}› --to local:// --topic copy/{{topic}}"),
            )
            .await?;
        let reader =
            Reader::start(stage.cluster.addresses_from(2), Connect::kept(Version::V5, "reader"), "copy/#", 2)
                .await?;
        let reports = endure_with_bad(&mut stage, "copy", &mut Nothing, &network).await?;
        stage.send("plant/last", ["last"]).await?;
        judge(&reports, reader.until("last").await?.delivered().iter().map(|delivery| &delivery.payload))
    })
}

#[test]
fn local_links_do_not_loop_and_wait_while_a_receivers_queue_is_full() -> Result<()> {
    on_stage(async |stage| {
        stage
            .add("ping", "--filter a --to local:// --topic b --each . --body ‹{n: ., by: $client[:6]}›")
            .await?;
        stage.add("pong", "--filter b --to local:// --topic a").await?;
        stage
            .run(
                "link add full --filter b --to http://127.0.0.1:1"
                    .replace("127.0.0.1:1", &stage.port(1).to_string())
                    .as_str(),
            )
            .await?;
        stage.run("backlog limit --link full --messages 2").await?;
        let mut client = stage.client().await?;
        client.subscribe(1, &[("b", 2)]).await?;
        stage.send("a", ["[1, 2]", "[3]"]).await?;
        stage.fails("ping", "no room").await?;
        stage.run("link remove full --force").await?;
        for number in 1..=3 {
            let payload = client.take().await?.payload;
            ensure!(payload == format!(r#"{{"n":{number},"by":"sender"}}"#).as_bytes(), "{payload:?}");
        }
        stage.link_where("pong", |link| link["filtered"] == 3).await?;
        ensure!(stage.drained("ping").await?["position"] == 2);
        Ok(())
    })
}

#[test]
fn retry_replaces_no_newer_retained_value() -> Result<()> {
    on_stage(async |stage| {
        stage.add("copy", "--filter a --to local:// --topic b --body .t").await?;
        for payload in ["old", r#"{"t": "new"}"#] {
            stage.publish(json!({ "topic": "a", "payload": payload, "retain": true })).await?;
        }
        stage.link_where("copy", |link| link["position"] == 2).await?;
        stage.run("link change copy --unset body").await?;
        stage.run("link retry copy").await?;
        stage.link_where("copy", |link| link["position"] == 3).await?;
        let mut client = stage.client().await?;
        client.subscribe(1, &[("b", 1)]).await?;
        ensure!(client.take().await?.payload == b"new");
        Ok(())
    })
}

#[test]
fn link_counts_what_it_has_yet_to_read_of_a_stream_and_what_is_gone() -> Result<()> {
    on_stage(async |stage| {
        stage.run("stream add past --filter a --keep 1d").await?;
        stage.send("a", ["x"; 300]).await?;
        stage.run(&format!("link add late --stream past --filter a --to http://{}", stage.port(1))).await?;
        stage.link_where("late", |link| link["waiting_messages"] == 300).await?;
        stage.run("stream change past --keep 1s --force").await?;
        stage
            .link_where("late", |link| link["waiting_messages"] == 0 && link["dropped"] == 300)
            .await
            .map(drop)
    })
}

//! Tests HTTP links to services that expect their own request format: a real InfluxDB, and a real ntfy notification server.

use std::fs;
use std::process::Command;

use anyhow::{Result, bail, ensure};
use quartet_tests::package;
use serde_json::{Value, json};

use crate::links::server::{Server, output};
use crate::links::stage::on_stage;

#[test]
fn influxdb_link_writes_line_protocol_and_dead_letters_a_field_type_conflict() -> Result<()> {
    on_stage(async |stage| {
        let (address, files) = (stage.port(8086), stage.file("influx").display().to_string());
        let configuration = format!(
            "reporting-disabled = true\nbind-address = '{}'\n[meta]\ndir = '{files}/meta'\n[data]\ndir = '{files}/data'\nwal-dir = '{files}/wal'\n\
             [monitor]\nstore-enabled = false\n[http]\nbind-address = '{address}'\n",
            stage.port(8088)
        );
        fs::write(stage.file("influx.conf"), configuration)?;
        let mut command = Command::new("influxd");
        command.arg("-config").arg(stage.file("influx.conf"));
        let _server = Server::start(&stage, command, 8086).await?;
        let body = r#"influx("air"; {machine: $levels[1]}; {celsius}; .at)"#;
        stage.add("influx", &format!("--filter plant/# --to http://{address}/write?db=plant&precision=s --format lines --body ‹{body}›")).await?;
        stage
            .send(
                "plant/press 7,line=9",
                [
                    r#"{"celsius": 71.5, "at": 1}"#,
                    r#"{"celsius": "hot", "at": 2}"#,
                    r#"{"celsius": 72, "at": 3}"#,
                ],
            )
            .await?;
        stage.fails("influx", "database not found").await?;
        let create = ["-sf", &format!("http://{address}/query"), "-d", "q=CREATE DATABASE plant"];
        output(tokio::process::Command::new("curl").args(create)).await?;
        stage.link_where("influx", |link| link["position"] == 3).await?;
        let listed = stage.set_aside("influx").await?;
        ensure!(
            listed.len() == 1 && listed[0]["answer"].to_string().contains("field type conflict"),
            "{listed:?}"
        );
        let url = format!("http://{address}/query?db=plant&epoch=s&q=SELECT%20*%20FROM%20air");
        let found: Value =
            serde_json::from_str(&output(tokio::process::Command::new("curl").args(["-s", &url])).await?)?;
        ensure!(
            found["results"][0]["series"][0]["values"]
                == json!([[1, 71.5, "press 7,line=9"], [3, 72, "press 7,line=9"]]),
            "{found}"
        );
        let example = include_str!("../../docs/links-http.md")
            .split('\'')
            .find(|quoted| quoted.starts_with("influx("))
            .unwrap_or_default();
        stage
            .add(
                "burst",
                &format!(
                    "--filter burst/# --to http://{address}/write?db=plant --format lines --body ‹{example}›"
                ),
            )
            .await?;
        stage.send("burst/press", [r#"{"temperature": 1}"#; 1000]).await?;
        stage.link_where("burst", |link| link["position"] == 1000).await?;
        let counted = output(
            tokio::process::Command::new("curl").args(["-s", &url.replace('*', "count(temperature)")]),
        )
        .await?;
        ensure!(counted.contains("[0,1000]"), "the manual's example loses points: {counted}");
        Ok(())
    })
}

#[test]
fn ntfy_link_sends_each_message_as_its_own_request_with_templated_url_and_title() -> Result<()> {
    on_stage(async |stage| {
        let program =
            output(&mut tokio::process::Command::new(package().join("links/setup-ntfy.sh"))).await?;
        if program.is_empty() {
            bail!("this test needs ntfy, which micromamba installs");
        }
        let (address, mut command) = (stage.port(8090), Command::new(program));
        command.args(["serve", "--listen-http", &address.to_string()]);
        let _server = Server::start(&stage, command, 8090).await?;
        fs::write(stage.file("hook"), format!("http://{address}/a-secret-topic"))?;
        let each = format!(
            "--to http://{address}/{{topic.2}} --method PUT --header ‹Title=Alarm of {{json.machine}}› --body .text"
        );
        stage.add("each", &format!("--filter alarms/# {each}")).await?;
        stage
            .add("all", &format!("--filter alarms/# --to http://{address} --url-secret hook --format single"))
            .await?;
        let payload = r#"{"machine": "Prüfstand\r\nPriority: 5", "text": "too hot"}"#;
        stage.send("alarms/hall", [payload]).await?;
        for (link, topic, title, message) in [
            ("each", "hall", json!("Alarm of Prüfstand\r\nPriority: 5"), "too hot"),
            ("all", "a-secret-topic", Value::Null, payload),
        ] {
            stage.link_where(link, |link| link["position"] == 1).await?;
            let url = format!("http://{address}/{topic}/json?poll=1");
            let found: Value = serde_json::from_str(
                &output(tokio::process::Command::new("curl").args(["-s", &url])).await?,
            )?;
            ensure!(
                found["title"] == title && found["message"] == message && found["priority"].is_null(),
                "{found}"
            );
        }
        Ok(())
    })
}

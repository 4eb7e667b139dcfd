//! Tests links that write messages as rows into a real PostgreSQL.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quartet_tests::{Cluster, Connect, Load, Publisher, SOON, Version, eventually, size, tell, unique};
use serde_json::json;
use tokio::process::Command;

use crate::links::faults::{Target, endure_with_bad, judge};
use crate::links::network::Network;
use crate::links::server::{Server, output};
use crate::links::stage::{PASSWORD, Stage, on_stage, on_stage_with};

pub(crate) async fn start(stage: &Stage) -> Result<Server> {
    let server = Server::script(stage, "postgresql.sh", 5432).await?;
    eventually("PostgreSQL answers", SOON, || async { sql(stage, "SELECT 1").await.map(Some) }).await?;
    Ok(server)
}

pub(crate) fn url(stage: &Stage, port: u16) -> String {
    format!("postgresql://app@{}/plant", stage.port(port))
}

pub(crate) fn flags(stage: &Stage, port: u16) -> String {
    format!("--filter plant/# --password-secret right --to {}", url(stage, port))
}

pub(crate) async fn sql(stage: &Stage, statement: &str) -> Result<String> {
    output(Command::new("psql").env("PGPASSWORD", PASSWORD).env("PGTZ", "UTC").args([
        &url(stage, 5432),
        "-XAtc",
        statement,
    ]))
    .await
}

pub(crate) async fn expect(stage: &Stage, statement: &str, expected: &str) -> Result<()> {
    let found = sql(stage, statement).await?;
    ensure!(found == expected, "{statement}:\n{found}\nand not:\n{expected}");
    Ok(())
}

/// PostgreSQL behind the connection pooler PgBouncer. Kills alternate between both processes and the pooler alone.
struct Pooled {
    pooler: Server,
    database: Server,
    kills: u32,
}

impl Target for Pooled {
    async fn kill(&mut self) -> Result<()> {
        self.kills += 1;
        if self.kills % 2 == 1 {
            self.database.kill().await?;
        }
        self.pooler.kill().await
    }

    async fn restart(&mut self) -> Result<()> {
        if self.kills % 2 == 1 {
            self.database.restart().await?;
        }
        self.pooler.restart().await
    }

    async fn set_stopped(&mut self, stopped: bool) -> Result<()> {
        self.database.set_stopped(stopped).await
    }
}

#[test]
fn every_message_is_one_row_through_all_faults() -> Result<()> {
    on_stage(async |mut stage| {
        let database = start(&stage).await?;
        // With this setting a crash loses commits, unless the link overrides it.
        sql(&stage, "ALTER DATABASE plant SET synchronous_commit = off").await?;
        let mut server =
            Pooled { pooler: Server::script(&stage, "pgbouncer.sh", 6432).await?, database, kills: 0 };
        let network = Network::start(stage.port(7432), vec![stage.port(6432)]).await?;
        stage.add("rows", &flags(&stage, 7432)).await?;
        sql(&stage, "ALTER TABLE rows ADD CHECK (topic NOT LIKE 'plant/bad/%')").await?;
        let reports = endure_with_bad(&mut stage, "rows", &mut server, &network).await?;
        judge(
            &reports,
            sql(&stage, "SELECT convert_from(payload, 'UTF8') FROM rows ORDER BY position").await?.lines(),
        )?;
        expect(
            &stage,
            "SELECT count(DISTINCT position) = count(*) AND max(position) = count(*) FROM (SELECT \
             position FROM rows UNION ALL SELECT position FROM rows_refused) AS both_tables",
            "t",
        )
        .await
    })
}

/// Uses the nodes' default settings. In long runs the database is down for 30 minutes and 3,600,000 messages.
#[test]
fn database_outage_loses_no_message_while_nodes_are_killed_and_one_is_replaced() -> Result<()> {
    on_stage_with("", async |mut stage| {
        let mut server = start(&stage).await?;
        stage.add("rows", &flags(&stage, 5432)).await?;
        server.kill().await?;
        let (seconds, begun) = (size(12, 1800), Instant::now());
        let mut loads = [0, 1].map(|node| {
            let publisher = Publisher::new(Connect::kept(Version::V5, unique("load")));
            Load::paced(
                stage.cluster.addresses_from(node),
                publisher,
                ("plant/t", 2),
                100,
                Duration::from_millis(1),
            )
        });
        for quarter in 1..=4 {
            while loads[0].count() < seconds * 250 * quarter {
                loads[0].acknowledged(loads[0].count() + 100).await?;
            }
            let node = stage.cluster.leader().await?;
            stage.cluster.kill(node)?;
            if quarter == 3 {
                fs::remove_dir_all(stage.cluster.data_directory(node))?;
            }
            stage.cluster.restart(node)?;
            if quarter == 3 {
                let replace = ["cluster", "replace", &Cluster::name(node), "--timeout", "120s"];
                stage.cluster.run((node + 1) % 3, &replace).await?.expect_code(0)?;
            }
            stage.cluster.serves().await?;
        }
        let mut reports = Vec::new();
        for load in loads {
            reports.push(load.stop().await?);
        }
        let (away, sent) = (begun.elapsed(), reports.iter().map(|report| report.sent).sum::<u64>());
        server.restart().await?;
        let back = Instant::now();
        for part in 1..=20 {
            stage.link_where("rows", |link| link["position"].as_u64() >= Some(sent * part / 20)).await?;
        }
        tell(format!("    away for {away:.0?}: {sent} messages, carried in {:.0?}", back.elapsed()));
        judge(
            &reports,
            sql(&stage, "SELECT convert_from(payload, 'UTF8') FROM rows ORDER BY position").await?.lines(),
        )
    })
}

#[test]
fn columns_are_filled_from_message_fields_and_invalid_rows_are_dead_lettered() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        let columns = "--column machine=topic.2 --column c:numeric=json.a.c --column at:timestamptz=json.at --column un\"it=property.unit";
        stage.add("rows", &format!("{} {columns}", flags(&stage, 5432))).await?;
        sql(
            &stage,
            "ALTER TABLE rows ADD UNIQUE (c) DEFERRABLE INITIALLY DEFERRED, ALTER machine TYPE varchar(12)",
        )
        .await?;
        stage.run("link pause rows").await?;
        for (machine, payload) in [
            ("m1", r#"{"a":{"c":1.000000000000000000001},"at":1700000000500}"#),
            ("m2", "no JSON"),
            ("m3", r#"{"a":{"c":"warm"}}"#),
            ("'); DROP--", r#"{"a":{"c":"2"},"at":"2026-01-02T03:04:05Z"}"#),
            ("m5", r#"{"a":{"c":2}}"#),
            ("longer-than-its-column", "{}"),
            ("m7", r#"{"at":"\u0000"}"#),
        ] {
            stage.publish(json!({ "topic": format!("plant/{machine}"), "payload": payload, "properties": { "user": [["unit", "C"]] } })).await?;
        }
        let mut client = stage.client().await?;
        client.publish("plant/at-qos-0", "[]", 0, 0).await?;
        stage.link_where("rows", |link| link["waiting_messages"] == 8 && link["state"] == "paused").await?;
        let resumed = sql(&stage, "SELECT now()").await?;
        stage.run("link resume rows").await?;
        stage.refused("rows", 5).await?;
        let rows = "1|m1|1.000000000000000000001|2023-11-14 22:13:20.5+00|C\n4|'); DROP--|2|2026-01-02 03:04:05+00|C\n8|at-qos-0|||";
        expect(&stage, r#"SELECT position, machine, c, at, "un""it" FROM rows ORDER BY 1"#, rows).await?;
        let refused =
            "2|the payload is\n3|invalid input \n5|duplicate key \n6|value too long\n7|invalid byte s";
        expect(&stage, "SELECT position, left(reason, 14) FROM rows_refused ORDER BY 1", refused).await?;
        let first = format!(
            "SELECT properties, '{resumed}' - time BETWEEN '0s' AND '2min' FROM rows WHERE position = 1"
        );
        expect(&stage, &first, r#"{"user": [["unit", "C"]]}|t"#).await?;

        // A link that is removed and added again must not resume from the position that its predecessor stored in the database.
        stage.run("link remove rows --force").await?;
        sql(&stage, "CREATE SCHEMA own; CREATE TABLE own.t (id serial, payload jsonb)").await?;
        stage.add("rows", &flags(&stage, 5432)).await?;
        stage.add("own", &format!("{} --table own.t", flags(&stage, 5432))).await?;
        client.publish("plant/again", r#"{"n":5}"#, 2, 1).await?;
        stage.drained("rows").await.and(stage.drained("own").await)?;
        expect(&stage, "SELECT position, t.payload->'n' FROM rows, own.t WHERE topic = 'plant/again'", "1|5")
            .await
    })
}

#[test]
fn misconfigured_link_explains_the_error_and_loses_no_message() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        sql(&stage, "CREATE TABLE narrow (payload bytea, site text NOT NULL)").await?;
        let (url, right) = (url(&stage, 5432), flags(&stage, 5432));
        let later =
            format!("--filter plant/# --to {url} --authority-secret authority.crt --password-secret later");
        let mistakes = [
            (flags(&stage, 1), "check the host and the port"),
            (format!("{right}s"), "database \"plants\" does not exist"),
            (format!("--filter plant/# --to {url}"), "name it with --password-secret"),
            (right.replace("right", "wrong"), "password authentication failed"),
            (format!("{right}?sslmode=verify-full"), "--authority-secret"),
            (format!("{right} --table none.t"), "schema \"none\" does not exist"),
            (format!("{right} --table narrow"), "the column \"site\" of \"narrow\" needs a value"),
            (format!("{right} --table narrow --column site=topic --column x=topic"), "has no column \"x\""),
            (later, "set QUARTET_SECRET_LATER or write"),
        ];
        for (flags, words) in &mistakes {
            stage.add_failing("rows", &format!("{flags} --force"), words).await?;
            stage.publish(json!({ "topic": "plant/a", "payload": "" })).await?;
        }
        fs::write(stage.file("later"), format!("\u{feff}{PASSWORD}\r\n"))?;
        stage.drained("rows").await?;
        expect(&stage, "SELECT count(*) FROM rows", &mistakes.len().to_string()).await?;

        let in_url = stage
            .try_run(&format!("link add x --filter a --to {}", url.replace('@', &format!(":{PASSWORD}@"))))
            .await?;
        stage.run(&format!("backup create {}", stage.cluster.directory().join("backup").display())).await?;
        let shown = in_url.expect_code(1)?.stderr
            + &stage.run("link show rows").await?
            + &stage.run("link list --json").await?;
        ensure!(!shown.contains(PASSWORD), "{shown}");
        let files =
            Command::new("grep").args(["-rl", PASSWORD]).arg(stage.cluster.directory()).output().await?;
        ensure!(
            files.status.code() == Some(1),
            "the password is in a log, in the state or in the backup: {files:?}"
        );
        Ok(())
    })
}

#[test]
fn link_queue_obeys_its_limit_and_survives_a_restart_while_the_database_is_down() -> Result<()> {
    on_stage(async |mut stage| {
        let mut server = start(&stage).await?;
        server.kill().await?;
        stage.add_failing("rows", &flags(&stage, 5432), "Connection refused").await?;
        stage.run("backlog limit --link rows --messages 60 --when-full drop-newest").await?;
        let mut client = stage.client().await?;
        for number in 1..=70 {
            client.publish("plant/large", vec![number; 500_000], 2, 1).await?;
        }
        stage.link_where("rows", |link| link["waiting_messages"] == 60 && link["dropped"] == 10).await?;
        ensure!(
            stage.try_run("link remove rows").await?.expect_code(1)?.stderr.contains("60 waiting messages")
        );
        stage.cluster.kill_all()?;
        (0..3).try_for_each(|node| stage.cluster.restart(node))?;
        server.restart().await?;
        stage.cluster.serves().await?;
        stage.drained("rows").await?;
        expect(&stage, "SELECT count(*), bool_and(get_byte(payload, 499999) = position AND time > '2020-01-01') FROM rows", "60|t").await
    })
}

#[test]
fn rows_invalid_for_the_database_encoding_or_column_type_are_dead_lettered() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        sql(&stage, "CREATE DATABASE plant_latin ENCODING 'LATIN1' TEMPLATE template0").await?;
        sql(&stage, "CREATE TABLE words (payload tsvector)").await?;
        stage.add("latin", &format!("{}_latin", flags(&stage, 5432))).await?;
        stage.add("words", &flags(&stage, 5432)).await?;
        for (topic, payload) in [("plant/温度", "'open"), ("plant/wärme", "good")] {
            stage.publish(json!({ "topic": topic, "payload": payload })).await?;
        }
        for name in ["latin", "words"] {
            ensure!(stage.link_where(name, |link| link["position"] == 2).await?["refused"] == 1, "{name}");
        }
        Ok(())
    })
}

#[test]
fn link_skips_an_unresponsive_host_and_reports_the_error_of_each_host() -> Result<()> {
    on_stage(async |stage| {
        let (_server, _hangs) = (start(&stage).await?, std::net::TcpListener::bind(stage.port(5433))?);
        let flags = format!(
            "--filter a --to postgresql://app@{},{},{}/plant?connect_timeout=2",
            stage.port(5433),
            stage.port(5432),
            stage.port(1)
        );
        stage.run(&format!("link add rows {flags} --password-secret wrong")).await?;
        for words in ["no answer within 2 s", "password authentication failed", "Connection refused"] {
            stage.fails("rows", words).await?;
        }
        stage.add("rows", &format!("{flags} --password-secret right")).await
    })
}

#[test]
fn rows_lost_by_the_database_are_counted_once_and_reported_until_dismissed() -> Result<()> {
    on_stage(async |mut stage| {
        let _server = start(&stage).await?;
        stage.add("rows", &flags(&stage, 5432)).await?;
        stage.send("plant/a", ["x"; 5]).await?;
        stage.link_where("rows", |link| link["position"] == 5).await?;
        // Move the position stored in the database backwards, as a failover to a lagging standby would.
        sql(&stage, "UPDATE quartet_links SET position = 2").await?;
        for _ in 0..2 {
            (0..3).try_for_each(|node| stage.cluster.kill(node))?;
            (0..3).try_for_each(|node| stage.cluster.restart(node))?;
            stage.cluster.serves().await?;
            stage.link_where("rows", |link| link["state"] == "running" && link["lost"] == 3).await?;
        }
        let status = stage.try_run("cluster status").await?.stdout;
        ensure!(status.contains("degraded") && status.contains("positions 3 to 5"), "{status}");
        stage.run("link dismiss rows").await?;
        stage
            .link_where("rows", |link| {
                link["state"] == "running" && link["lost"] == 0 && link["last_loss"].is_null()
            })
            .await?;
        eventually("it leaves the status", SOON, || async {
            Ok((!stage.run("cluster status").await?.contains("positions")).then_some(()))
        })
        .await
    })
}

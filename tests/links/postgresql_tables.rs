//! Tests links to PostgreSQL in realistic setups: behind a connection pooler, with user-defined tables, and with schema changes.

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::links::postgresql::{expect, flags, sql, start};
use crate::links::server::{Server, output};
use crate::links::stage::{PASSWORD, on_stage};

#[test]
fn links_leave_no_settings_or_prepared_statements_on_pooled_connections() -> Result<()> {
    on_stage(async |stage| {
        let _servers = (start(&stage).await?, Server::script(&stage, "pgbouncer.sh", 6432).await?);
        let names = ["one", "two", "three", "four"];
        for name in names {
            stage.add(name, &flags(&stage, 6432).replace("plant/#", name)).await?;
        }
        for name in names.repeat(3) {
            stage.send(name, ["a", "b"]).await?;
        }
        for name in names {
            stage.drained(name).await?;
            expect(&stage, &format!("SELECT topic, count(*) FROM {name} GROUP BY 1"), &format!("{name}|6"))
                .await?;
        }
        let left =
            "SELECT current_setting('statement_timeout'), (SELECT count(*) FROM pg_prepared_statements)";
        let pool = crate::links::postgresql::url(&stage, 6432);
        let found = output(
            tokio::process::Command::new("psql")
                .env("PGPASSWORD", PASSWORD)
                .args([&pool, "-XAt", "-c", left, "-c", left]),
        )
        .await?;
        ensure!(found == "0|0\n0|0", "{found}");
        Ok(())
    })
}

#[test]
fn missing_table_partition_blocks_the_link_but_bad_values_are_kept_for_retry() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        sql(&stage, "CREATE TABLE rows (position bigint, time timestamptz, payload integer) PARTITION BY RANGE (time)").await?;
        stage.add("rows", &flags(&stage, 5432)).await?;
        stage
            .send(
                "plant/a",
                (1..=1500)
                    .map(|number| if number % 5 == 1 { format!("{number}.5") } else { number.to_string() }),
            )
            .await?;
        let link = stage.fails("rows", "messages that were tried fail").await?;
        ensure!(link["position"] == 0 && link["set_aside"] == 0, "{link}");
        sql(&stage, "CREATE TABLE always PARTITION OF rows DEFAULT").await?;
        stage.link_where("rows", |link| link["position"] == 1500 && link["set_aside"] == 300).await?;
        let listed = stage.set_aside("rows").await?;
        ensure!(
            listed.iter().map(|refused| refused["position"].as_u64()).eq((1..1500).step_by(5).map(Some)),
            "{listed:?}"
        );
        let is_told = |first: &Value| {
            first["answer"].to_string().contains("1.5 would be rounded") && first["client_id"].is_string()
        };
        ensure!(
            is_told(&listed[0])
                && stage.run("link refused rows").await?.contains("20 of 300 refused messages"),
            "{}",
            listed[0]
        );
        ensure!(
            stage.try_run("link remove rows").await?.expect_code(1)?.stderr.contains("300 refused messages")
        );

        sql(&stage, "ALTER TABLE rows ALTER payload TYPE numeric").await?;
        stage.run("link retry rows --count 290").await?;
        stage.link_where("rows", |link| link["position"] == 1790 && link["set_aside"] == 10).await?;
        let retried = "SELECT count(DISTINCT payload), min(time) FILTER (WHERE position > 1500) <= \
            min(time) FILTER (WHERE position <= 1500) FROM rows";
        expect(&stage, retried, "1490|t").await?;
        ensure!(stage.run("link refused rows --clear --force").await?.contains("dropped 10"));
        stage.run("link remove rows").await?;
        stage.cluster.agrees_and_is_drained().await
    })
}

#[test]
fn values_are_never_truncated_and_timestamps_respect_the_time_zone() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        let table = "CREATE DOMAIN code AS varchar(5); CREATE TABLE SensorLog (time timestamp, published \
            timestamp, c code, at timestamptz, wall timestamp, n numeric[])";
        sql(&stage, table).await?;
        let columns = "--column published=time --column c=.c --column at=.at --column wall=.at --column n=.n";
        stage
            .add(
                "rows",
                &format!("{} --table SensorLog --time-zone Europe/Berlin {columns}", flags(&stage, 5432)),
            )
            .await?;
        let payloads = [
            r#"{"c": "PRESS-17"}"#,
            r#"{"at": "2026-03-29 02:30"}"#,
            r#"{"c": "P-17", "at": "2026-07-01 12:00", "n": [1.10, 2]}"#,
            r#"{"at": 1782900000123456789}"#,
        ];
        stage.send("plant/a", payloads).await?;
        stage.refused("rows", 2).await?;
        let rows = "t|P-17|2026-07-01 10:00:00+00|2026-07-01 12:00:00|{1.10,2}\nt||2026-07-01 10:00:00.123456+00|2026-07-01 12:00:00.123456|";
        expect(&stage, "SELECT time = published, c, at, wall, n FROM sensorlog ORDER BY at", rows).await
    })
}

#[test]
fn upsert_where_and_each_options_update_filter_and_split_rows() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        let columns = r#"--column id=.id --column value:real=.["PM2.5"] --upsert id --where .ok --each .all"#;
        let latest = format!("{} {columns}", flags(&stage, 5432));
        let tested = stage
            .run(&format!(
                r#"link test latest {latest} -t plant/a -m {{"ok":true,"all":[{{"id":"a","PM2.5":1.5}}]}}"#
            ))
            .await?;
        ensure!(tested.contains("CREATE TABLE") && tested.contains(r#""value":1.5"#), "{tested}");
        expect(&stage, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'", "0").await?;

        stage.add("latest", &latest).await?;
        let message = |number: u32| {
            format!(
                r#"{{"ok": {}, "all": [{{"id": "a", "PM2.5": {number}}}, {{"id": "b{}", "PM2.5": {number}}}]}}"#,
                number < 100,
                number % 2
            )
        };
        stage.send("plant/a", (1..=100).map(message)).await?;
        stage.link_where("latest", |link| link["position"] == 100 && link["filtered"] == 1).await?;
        expect(&stage, "SELECT id, value FROM latest ORDER BY id", "a|99\nb0|98\nb1|99").await?;

        // The rows that `--each` makes from one message are written either all or not at all.
        stage.add("latest", &format!("{latest} --column who=user")).await?;
        for payload in
            [r#"{"ok": true, "all": [{"id": "c"}, {"id": null}]}"#, r#"{"ok": true, "all": [{"id": "d"}]}"#]
        {
            stage.publish(serde_json::json!({ "topic": "plant/a", "payload": payload })).await?;
        }
        stage.refused("latest", 1).await?;
        expect(&stage, "SELECT id, who FROM latest WHERE id > 'b1'", "d|service").await?;
        let tested = stage
            .try_run(r#"link test latest -t plant/a -m {"ok":true,"all":[{"PM2.5":"much"}]}"#)
            .await?
            .expect_code(1)?
            .stdout;
        ensure!(
            tested.contains("would become a dead letter: invalid input syntax for type real"),
            "{tested}"
        );
        Ok(())
    })
}

#[test]
fn each_sslmode_accepts_the_same_certificates_as_psql() -> Result<()> {
    on_stage(async |stage| {
        stage.use_old_certificate().await?;
        let _server = start(&stage).await?;
        for (mode, authority, works) in [
            ("allow", "", true),
            ("prefer", "", true),
            ("require&channel_binding=require", "", true),
            ("verify-ca", "old.crt", true),
            ("verify-full", "old.crt", true),
            ("verify-ca", "authority.crt", false),
            ("verify-ca", "", false),
        ] {
            let secret =
                if authority.is_empty() { String::new() } else { format!("--authority-secret {authority}") };
            let tested = stage
                .try_run(&format!("link test rows {secret} {}?sslmode={mode}", flags(&stage, 5432)))
                .await?;
            ensure!(
                tested.stdout.contains("works") == works,
                "{mode} with {authority:?}: {}{}",
                tested.stdout,
                tested.stderr
            );
        }
        Ok(())
    })
}

#[test]
fn row_that_causes_an_internal_error_or_kills_the_backend_is_dead_lettered() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        sql(&stage, "CREATE TABLE odd (payload text);
            CREATE FUNCTION judge() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
              IF NEW.payload = 'fatal' THEN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(1); END IF;
              IF NEW.payload = 'XX000' THEN RAISE internal_error; END IF;
              RETURN NEW; END $$;
            CREATE TRIGGER judge BEFORE INSERT ON odd FOR EACH ROW EXECUTE FUNCTION judge()").await?;
        stage.add("odd", &flags(&stage, 5432)).await?;
        stage.send("plant/a", ["1", "XX000", "2", "fatal", "3", "4"]).await?;
        stage.link_where("odd", |link| link["position"] == 6 && link["set_aside"] == 2).await?;
        expect(&stage, "SELECT string_agg(payload, '') FROM odd", "1234").await
    })
}

#[test]
fn upsert_keeps_the_newest_row_per_key_and_inserts_every_row_with_a_null_key() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        for kind in ["text", "timestamptz"] {
            sql(&stage, &format!("CREATE TABLE by_{kind} (id text UNIQUE, time {kind}, n text)")).await?;
            stage
                .add(
                    kind,
                    &format!(
                        "{} --table by_{kind} --upsert id --column id=.id --column time=.ts --column \
                         n=.n --linger 1s",
                        flags(&stage, 5432)
                    ),
                )
                .await?;
            let older = r#"{"id": 1, "ts": 9, "n": "old"}"#;
            stage
                .send(
                    "plant/a",
                    [r#"{"id": 1, "ts": 10, "n": "new"}"#, older, r#"{"n": "x"}"#, r#"{"n": "y"}"#],
                )
                .await?;
            stage.link_where(kind, |link| link["position"] == 4).await?;
            stage.send("plant/a", [older]).await?;
            stage.link_where(kind, |link| link["position"] == 5).await?;
            expect(&stage, &format!("SELECT n FROM by_{kind} ORDER BY n"), "new\nx\ny").await?;
        }
        Ok(())
    })
}

#[test]
fn message_id_column_matches_the_id_that_subscribers_receive() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        let columns = "--column id=message_id --column by_jq=$message_id";
        stage.add("rows", &format!("{} {columns}", flags(&stage, 5432))).await?;
        let id = stage.send_for_id("plant/a").await?;
        stage.link_where("rows", |link| link["position"] == 1).await?;
        expect(&stage, "SELECT id, by_jq FROM rows", &format!("{id}|{id}")).await
    })
}

#[test]
fn offsets_have_the_signs_of_iso_8601_and_the_time_fits_days_and_numbers() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        sql(&stage, "CREATE TABLE log (time bigint, payload jsonb, at timestamptz, day date)").await?;
        for (name, zone) in [("east", "+12:00"), ("west", "UTC-12")] {
            stage
                .add(
                    name,
                    &format!(
                        "{} --table log --time-zone {zone} --column at=.at --column day=time",
                        flags(&stage, 5432)
                    ),
                )
                .await?;
        }
        stage
            .send(
                "plant/a",
                [
                    "\u{feff}{\"at\": \"2027-01-01 13:00\", \"n\": nan}\0",
                    r#"{"at": "Fri Jan 01 2027 18:30:00 GMT+0100"}"#,
                ],
            )
            .await?;
        for name in ["east", "west"] {
            stage.link_where(name, |link| link["position"] == 2).await?;
        }
        expect(
            &stage,
            "SELECT DISTINCT at, payload->>'n' FROM log ORDER BY at",
            "2027-01-01 01:00:00+00|NaN\n2027-01-01 17:30:00+00|\n2027-01-02 01:00:00+00|NaN",
        )
        .await?;
        expect(&stage, "SELECT max(day) - min(day), now() - to_timestamp(min(time) / 1000) BETWEEN '-1 min' AND '5 min' FROM log WHERE payload ? 'n'", "1|t").await
    })
}

#[test]
fn upsert_warns_of_the_users_own_columns_and_can_leave_them_alone() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        sql(&stage, "CREATE TABLE machines (id text PRIMARY KEY, position text, t real); INSERT INTO machines VALUES ('a', 'hall 2')").await?;
        stage
            .add(
                "machines",
                &format!("{} --column id=topic.2 --column t=.t*1.8+32 --upsert id", flags(&stage, 5432)),
            )
            .await?;
        stage
            .link_where("machines", |link| {
                link["last_error"].as_str().is_some_and(|text| text.contains("--skip-column position"))
            })
            .await?;
        stage.run("link change machines --skip-column position").await?;
        stage.send("plant/a", [r#"{"t": 21.4}"#]).await?;
        stage.link_where("machines", |link| link["position"] == 1).await?;
        expect(&stage, "SELECT * FROM machines", "a|hall 2|70.52").await
    })
}

#[test]
fn good_row_gets_past_more_bad_ones_than_any_window_holds() -> Result<()> {
    on_stage(async |stage| {
        let _server = start(&stage).await?;
        stage.add("rows", &format!("{} --column n:integer=payload", flags(&stage, 5432))).await?;
        stage.send("plant/a", std::iter::repeat_n("bad", 12_000).chain(["7"])).await?;
        stage.link_where("rows", |link| link["position"] == 12_001 && link["set_aside"] == 12_000).await?;
        expect(&stage, "SELECT position, n FROM rows", "12001|7").await
    })
}

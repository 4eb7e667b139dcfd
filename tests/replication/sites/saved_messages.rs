//! Tests the recovery of data that never reached a promoted standby. `site rejoin` saves it from the old main site to a file, and `site
//! publish` republishes that file.

use quartet_tests::frame;

use super::mistakes::run;
use super::*;

/// Publishes each message, given as (topic, payload, RETAIN, encoded properties), at QoS 1 through `node`.
async fn publish(cluster: &Cluster, node: usize, messages: &[(&str, &str, bool, &[u8])]) -> Result<()> {
    let mut client = Client::connect(cluster.address(node), &Connect::clean(Version::V5, "press")).await?;
    for (topic, payload, retain, properties) in messages {
        client
            .send(&frame::publish_with(Version::V5, topic, payload, 1, Some(1), false, *retain, properties))
            .await?;
        client.receive().await?;
    }
    Ok(())
}

async fn lose_east(cluster: &mut Cluster) -> Result<Finished> {
    cluster.kill(0)?;
    cluster.restart(1)?;
    promote_with_loss(cluster, 1).await?;
    on_machine(cluster, 0, &["site", "rejoin"]).await?.expect_code(0)
}

#[test]
fn republished_message_keeps_its_age_and_publisher_and_overwrites_nothing_newer() -> Result<()> {
    story(LIMIT, async {
        const EXPIRES_AT_ONCE: &[u8] = &[2, 0, 0, 0, 0];
        let mut cluster = start(&[EAST, WEST]).await?;
        run(&cluster, 0, "link add by --filter in --to local:// --topic out/{client}").await?;
        publish(&cluster, 0, &["r/stale", "r/newer", "r/deleted"].map(|topic| (topic, "old", true, &[][..])))
            .await?;
        until_caught_up(&cluster, 1).await?;
        cluster.kill(1)?;
        publish(
            &cluster,
            0,
            &["r/stale", "r/newer", "r/deleted"].map(|topic| (topic, "saved", true, &[][..])),
        )
        .await?;
        let timers =
            ["$delayed/cancel:newer/out/t", "$delayed/600:ended/out/t", "$delayed/600:kept/out/t", "in"];
        publish(&cluster, 0, &timers.map(|topic| (topic, "saved", false, &[][..]))).await?;
        publish(&cluster, 0, &[("out/gate", "open", false, EXPIRES_AT_ONCE)]).await?;
        let said = lose_east(&mut cluster).await?;

        publish(&cluster, 1, &[("r/newer", "new", true, &[]), ("r/deleted", "", true, &[])]).await?;
        publish(
            &cluster,
            1,
            &["$delayed/600:newer/out/t", "$delayed/cancel:ended/out/t"]
                .map(|topic| (topic, "", false, &[][..])),
        )
        .await?;
        let mut reader = Client::connect(cluster.address(1), &asking("reader")).await?;
        reader.subscribe(1, &[("out/#", 1)]).await?;
        let command = format!("site publish {}", saved_file(&said)?);
        run(&cluster, 1, &command)
            .await?
            .says(&["5 published, 0 published before, 0 denied, 3 outdated", "--retain"])?;
        run(&cluster, 1, &format!("{command} --retain")).await?.says(&["0 published, 5 published before"])?;
        status_says(&cluster, 1, &["a link is paused", "since the promotion"]).await?;
        run(&cluster, 1, "link resume by").await?;
        ensure!(reader.take().await?.topic == "out/press");
        reader.subscribe(2, &[("r/#", 1)]).await?;
        for expected in ["new", "saved"] {
            ensure!(reader.take().await?.payload == expected.as_bytes());
        }
        let timers = run(&cluster, 1, "delayed list").await?.stdout;
        ensure!(
            ["newer", "kept", "ended"].map(|key| timers.contains(key)) == [true, true, false],
            "{timers}"
        );

        let (file, line) = (
            cluster.directory().join("0.5.0.jsonl"),
            r#"{"key":"1-1-9-0","time":"2026-03-01 08:15:00.120","client_id":"old","message":{"topic":"in","payload":"x"}}"#,
        );
        fs::write(&file, line)?;
        run(&cluster, 1, &format!("site publish {}", file.display())).await?;
        ensure!(reader.take().await?.topic == "out/old");
        reader.silence().await
    })
}

#[test]
fn site_publish_replays_retained_deletions_and_large_values_in_their_order() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[EAST, WEST]).await?;
        cluster.kill(1)?;
        // JSON escapes each NUL as six bytes, so this payload is very large in the file of saved messages.
        let image = "\0".repeat(900_000);
        publish(&cluster, 0, &["r/gone", "r/again"].map(|topic| (topic, "old", true, &[][..]))).await?;
        for topic in ["r/gone", "r/again"] {
            run(&cluster, 0, &format!("retained delete {topic} --force")).await?;
        }
        publish(&cluster, 0, &[("r/again", &image, true, &[])]).await?;
        let said = lose_east(&mut cluster).await?;
        run(&cluster, 1, &format!("site publish --retain {}", saved_file(&said)?)).await?;
        let mut reader = Client::connect(cluster.address(1), &asking("reader")).await?;
        reader.subscribe(1, &[("r/#", 1)]).await?;
        ensure!(reader.take().await?.payload == image.as_bytes());
        reader.silence().await
    })
}

#[test]
fn site_rejoin_lists_unreplicated_operator_changes_as_runnable_commands() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[EAST, WEST]).await?;
        cluster.kill(1)?;
        let acl = cluster.directory().join("acl");
        fs::write(&acl, "topic readwrite plant/#\n")?;
        let load = format!("acl load {}", acl.display());
        let changes = [
            "user add o'neil --group hall --client-id c7",
            "user change o'neil --note left --until 2099-01-01",
            "user passwd o'neil --keep-old",
            "user passwd o'neil --end-old",
            "user add gate --no-secret",
            "user disable o'neil",
            "ban add --ip 192.0.2.0/24",
            "token add ops --role read",
            "settings set events=true backlog_budget=1GiB",
            "stream add s --filter s/# --keep 1d",
            "queue add q --filter q/+ --key topic.1 --attempts 3",
            "backlog limit --queue q --messages 5",
            "backlog reset --queue q",
            "link add l --filter a --to local:// --topic b/{client}",
            &load,
        ];
        for change in changes {
            run(&cluster, 0, change).await?;
        }
        let said = lose_east(&mut cluster).await?;
        let commands = Vec::from_iter(
            said.stdout.lines().filter_map(|line| line.strip_prefix("  quartet ")?.split("  # ").next()),
        );
        ensure!(commands.len() == changes.len() && !said.stdout.contains("\n  #"), "{}", said.stdout);
        said.says(&["--no-secret gate", "--keep-old", "--end-old"])?;
        for command in commands {
            let mut shell = Command::new("sh");
            shell
                .args(["-c", &format!(r#""$0" {command} --config "$1""#)])
                .arg(quartet_binary()?)
                .arg(cluster.node_directory(1).join("quartet.toml"));
            Finished::from(shell.output()?).expect_code(0)?;
        }
        run(&cluster, 1, "user show o'neil").await?.says(&["disabled", "hall", "c7", "left", "2099"])?;
        run(&cluster, 1, "acl show").await?.says(&["plant/#"])
    })
}

#[test]
fn each_message_of_an_unreplicated_http_batch_is_saved_with_its_idempotency_key() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = start(&[EAST, WEST]).await?;
        let token = format!(
            "Authorization: Bearer {}",
            run(&cluster, 0, "token add ops --role write").await?.stdout.trim()
        );
        until_caught_up(&cluster, 1).await?;
        cluster.kill(1)?;
        let send = async |address, messages: &str| {
            let told = http::request(
                address,
                "POST",
                "/api/v1/publish/batch",
                &[&token],
                &format!(r#"{{"messages": [{messages}]}}"#),
            )
            .await?;
            ensure!(told.status == 200, "{told:?}");
            Ok(())
        };
        let (keyed, plain) = (r#"{"key": 1, "topic": "a", "payload": 0}"#, r#"{"topic": "b", "payload": 0}"#);
        send(cluster.http_address(0), &[plain, keyed, plain].join(",")).await?;
        let said = lose_east(&mut cluster).await?;
        let mut reader = Client::connect(cluster.address(1), &asking("reader")).await?;
        reader.subscribe(1, &[("+", 1)]).await?;
        send(cluster.http_address(1), keyed).await?;
        run(&cluster, 1, &format!("site publish {}", saved_file(&said)?)).await?;
        for topic in ["a", "b", "b"] {
            ensure!(reader.take().await?.topic == topic);
        }
        reader.silence().await
    })
}

//! End-to-end tests of streams (replayable message histories): reading them, feeding links from them, retention limits, and error messages.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, LIMIT, Subscriber, Version, frame, quartet, story, until,
};
use serde_json::{Value, json};

use super::{messages, one_node, property, publish, subscribed};
use crate::security::users::Plant;

/// Generates a (topic, payload) for each number, spread over ten devices. The payload is the number, padded to `size` bytes.
fn readings(numbers: std::ops::Range<u32>, size: usize) -> impl Iterator<Item = (String, String)> {
    numbers.map(move |number| (format!("plant/press-{}/heat", number % 10), format!("{number:<size$}")))
}

/// Reads the stream `plant` with `quartet sub` and these extra flags, and returns the output lines.
async fn read(cluster: &Cluster, node: usize, flags: &str) -> Result<Vec<String>> {
    let address = cluster.address(node);
    let words = format!("sub -h {} -p {} -q 1 --stream plant {flags}", address.ip(), address.port());
    Ok(quartet(words.split(' '))
        .await?
        .expect_code(0)?
        .stdout
        .lines()
        .map(|line| line.trim().to_owned())
        .collect())
}

fn numbers(all: impl Iterator<Item = u32>) -> Vec<String> {
    all.map(|number| number.to_string()).collect()
}

#[test]
fn stream_history_survives_node_kills_and_a_backup_restore() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        plant.run("stream add plant --filter plant/# --keep 7d").await?;
        plant.run("queue add jobs --filter jobs/#").await?;
        publish(
            &plant,
            readings(0..12_000, 2000).chain(messages([("jobs/1", "job"), ("$delayed/3600/late", "late")])),
        )
        .await?;

        // While this client reads the stream, first its node is killed, and later all nodes.
        let mut reader =
            Subscriber::new(Connect { receive_maximum: Some(200), ..Connect::kept(Version::V5, "reader") });
        let leader = plant.cluster.leader().await?;
        reader.join(plant.cluster.address(leader)).await?;
        reader.subscribe("$stream/plant@earliest", 2).await?;
        for (part, node) in [3000, 7000, 12_100].into_iter().zip([(leader + 1) % 3, leader, leader]) {
            while reader.delivered().len() < part {
                reader.turn().await?;
            }
            match part {
                3000 => plant.cluster.kill(leader)?,
                7000 => {
                    ensure!(
                        plant.cluster.session("reader").await?["subscriptions"][0]["position"].as_u64()
                            > Some(7000)
                    );
                    plant.cluster.kill_all()?;
                    plant.cluster.restart_all().await?;
                    publish(&plant, readings(12_000..12_100, 10)).await?;
                }
                _ => break,
            }
            reader.join(plant.cluster.address(node)).await?;
            reader.subscribe("$stream/plant@earliest", 2).await?;
        }
        let got = reader
            .delivered()
            .iter()
            .map(|delivery| String::from_utf8_lossy(&delivery.payload).trim().to_owned());
        ensure!(got.eq(numbers(0..12_100)), "the reader has not got each message once, in order");

        let file = plant.cluster.directory().join("backup").display().to_string();
        let made = plant.tries(&format!("backup create {file} --json")).await?.json()?;
        ensure!(made["stream_messages"] == 12_100 && made["delayed_messages"] == 1, "{made}");
        let mut second = Cluster::prepare(&ClusterOptions::default())?;
        let config = second.node_directory(0).join("quartet.toml").display().to_string();
        quartet(["backup", "restore", &file, "--config", &config]).await?.expect_code(0)?;
        second.restart_all().await?;
        ensure!(
            read(&second, 2, "--since 1h --until now -t plant/press-7/#").await?
                == numbers((7..12_100).step_by(10))
        );
        ensure!(read(&second, 1, "--since last:2 --until now").await? == numbers(12_080..12_100));
        ensure!(
            read(&second, 0, "--since position:5001 --until position:5003").await? == numbers(5000..5003)
        );
        second.run(1, &["delayed", "list"]).await?.says(&["late"])?;
        let mut worker =
            quartet_tests::Client::connect(second.address(2), &Connect::kept(Version::V311, "worker"))
                .await?;
        worker.subscribe(1, &[("$queue/jobs", 1)]).await?;
        ensure!(worker.take().await?.payload == b"job");

        // The original cluster may have used further stream positions after the backup. A reader that saved such a position must still get
        // every new message of the restored cluster.
        worker.publish("plant/press-9/heat", "12100", 1, 1).await?;
        let mut reader =
            quartet_tests::Client::connect(second.address(2), &Connect::clean(Version::V5, "saved")).await?;
        reader.subscribe(1, &[("$stream/plant@position:12200", 1)]).await?;
        ensure!(
            reader.take().await?.topic == "$stream/plant/missed" && reader.take().await?.payload == b"12100"
        );
        ensure!(read(&second, 2, "--since position:12099 --until now").await? == numbers(12_098..12_101));
        ensure!(
            read(&second, 2, "--since last:1 --until now -t plant/press-8/#").await?
                == numbers(12_098..12_099)
        );
        Ok(())
    })
}

#[test]
fn all_stream_subscription_syntaxes_deliver_the_same_and_can_be_unsubscribed() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("stream add plant --filter plant/# --keep 7d").await?;
        publish(&plant, messages([("plant/a", "before")])).await?;
        let mut first = subscribed(&plant, 0, "first", "$stream/plant@earliest", 1).await?;
        let later = property(&first.take().await?, "ts").parse::<u64>()? + 1000;
        until("a later millisecond", || async {
            publish(&plant, messages([("other", "")])).await?;
            Ok(std::time::UNIX_EPOCH.elapsed()?.as_micros() > u128::from(later) + 20_000)
        })
        .await?;
        publish(&plant, messages([("plant/b", "other topic"), ("plant/a", "after")])).await?;
        let pair =
            |name: &str, value: &str| [&[0x26][..], &frame::field(name), &frame::field(value)].concat();
        let offset = pair("stream-offset", &later.to_string());
        let ways = [
            (format!("$stream/plant@{later}/plant/a"), vec![]),
            (format!("$share/$stream:plant@{later}/plant/a"), vec![]),
            ("$stream/plant/plant/a".to_owned(), offset.clone()),
            ("plant/a".to_owned(), [pair("stream-name", "plant"), offset].concat()),
        ];
        let mut readers = Vec::new();
        for (at, (filter, properties)) in ways.iter().enumerate() {
            let mut reader = plant.connect(0, &Connect::kept(Version::V5, format!("reader-{at}"))).await?;
            reader.send(&frame::subscribe_with(Version::V5, 1, &[(filter, 2)], properties)).await?;
            ensure!(reader.receive_suback(1).await? == [2], "{filter}");
            let got = reader.take().await?;
            ensure!(
                (&*got.topic, &*got.payload, property(&got, "stream-position")) == ("plant/a", b"after", "3"),
                "{filter}: {got:?}"
            );
            readers.push(reader);
        }
        publish(&plant, messages([("plant/a", "live")])).await?;
        for (reader, (filter, _)) in readers.iter_mut().zip(&ways) {
            ensure!(property(&reader.take().await?, "stream-position") == "4", "{filter}");
            ensure!(reader.unsubscribe(2, &[filter]).await? == [0], "{filter}");
        }
        publish(&plant, messages([("plant/a", "too late")])).await?;
        for reader in &mut readers {
            reader.silence().await?;
        }
        Ok(())
    })
}

#[test]
fn acl_is_checked_for_each_message_replayed_from_a_stream() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let list = plant.cluster.directory().join("acl");
        // Load the ACL before publishing, so that no later ACL change triggers the check of these messages.
        fs::write(&list, "deny everyone receive plant/secret\nallow everyone all plant/#\n")?;
        plant.run(&format!("acl load {}", list.display())).await?;
        plant.run("stream add plant --filter # --keep 7d").await?;
        let both = || messages([("plant/secret", "no"), ("plant/open", "yes")]);
        publish(&plant, both()).await?;
        for qos in 0..3 {
            let mut reader =
                subscribed(&plant, 0, &format!("reader-{qos}"), "$stream/plant@last:1;notify/plant/#", qos)
                    .await?;
            ensure!(
                reader.take().await?.topic == "plant/open"
                    && reader.take().await?.topic == "$stream/plant/caught-up"
            );
            publish(&plant, both()).await?;
            ensure!(reader.take().await?.topic == "plant/open");
            ensure!(
                reader
                    .subscribe(2, &[("$stream/plant/elsewhere", qos), ("$stream/plant/plant/secret", qos)])
                    .await?[0]
                    == 0x87
            );
        }
        Ok(())
    })
}

#[test]
fn stream_retention_frees_disk_space_and_notifies_a_reader_of_missed_messages() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let added =
            plant.ask(0, "PUT streams/plant", json!({ "filters": ["plant/#"], "keep": "1h" }), 200).await?;
        ensure!(added["keep_seconds"] == 3600 && added["maximum_bytes"].is_null(), "{added}");
        publish(&plant, readings(0..4000, 20_000)).await?;
        let on_disk = async || plant.cluster.metric(0, "quartet_backlog_file_bytes").await;
        until("the stream is on disk", || async { Ok(on_disk().await? > 30e6) }).await?;
        plant.ask(0, "PATCH streams/plant?force=true", json!({ "maximum": "1 MiB" }), 200).await?;
        until("its disk is back", || async { Ok(on_disk().await? < 10e6) }).await?;
        let stream = &plant.ask(0, "GET streams", Value::Null, 200).await?["streams"][0];
        ensure!(
            stream["next_position"] == 4001 && (40..53).contains(&stream["messages"].as_u64().unwrap_or(0)),
            "{stream}"
        );

        let mut reader = subscribed(&plant, 0, "reader", "$stream/plant@position:7", 1).await?;
        let notice = reader.take().await?;
        ensure!(
            notice.topic == "$stream/plant/missed"
                && serde_json::from_slice::<Value>(&notice.payload)?["next_position"]
                    == stream["first_position"]
        );
        ensure!(
            property(&reader.take().await?, "stream-position").parse().ok()
                == stream["first_position"].as_u64()
        );
        plant.run("stream change plant --keep 1s --force").await?;
        plant.cluster.metric_becomes(0, "quartet_stream_messages{stream=\"plant\"}", 0).await?;
        plant.ask(0, "DELETE streams/plant", Value::Null, 200).await.map(drop)
    })
}

#[test]
fn link_forwards_a_stream_from_a_past_position_exactly_once_across_a_failover() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        plant.run("stream add plant --filter plant/# --keep 7d").await?;
        publish(&plant, readings(0..20_000, 10)).await?;
        let leader = plant.cluster.leader().await?;
        let mut copies = Subscriber::new(Connect::kept(Version::V5, "copies"));
        copies.join(plant.cluster.address((leader + 1) % 3)).await?;
        copies.subscribe("copy", 2).await?;
        let add = "link add copy --stream plant --filter plant/# --to local:// --topic copy --batch 20 --since position:";
        plant.run(&format!("{add}101")).await?;
        plant.cluster.kill(leader)?;
        plant.cluster.restart(leader)?;
        plant.cluster.healthy().await?;
        publish(&plant, readings(20_000..20_100, 10)).await?;
        while copies.delivered().len() < 20_000 {
            copies.turn().await?;
        }
        let got = copies
            .delivered()
            .iter()
            .map(|delivery| String::from_utf8_lossy(&delivery.payload).trim().to_owned());
        ensure!(got.eq(numbers(100..20_100)), "the link has not carried each message once, in order");
        plant.tries(&format!("{add}1 --replace")).await?.expect_code(1)?.says(&["add another link"])?;
        plant
            .tries("stream remove plant --force")
            .await?
            .expect_code(1)?
            .says(&["the link copy reads"])
            .map(drop)
    })
}

#[test]
fn invalid_stream_and_queue_commands_fail_with_a_helpful_message() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        for words in [
            "stream add plant --filter plant/# --keep 7d",
            "stream add plant --filter plant/# --keep 7d",
            "queue add jobs --filter jobs/#",
        ] {
            plant.run(words).await?;
        }
        publish(&plant, messages([("plant/a", "1"), ("jobs/a", "1")])).await?;
        for (words, answer) in [
            ("stream add plant --filter other --keep 7d", "quartet stream change"),
            ("stream add a/b --filter a --keep 7d", "letters, digits"),
            ("stream add a --filter a/#/b --keep 7d", "no topic filter"),
            ("stream add a --filter $share/g/a --keep 7d", "shared subscription"),
            ("stream add a --filter $SYS/# --keep 7d", "only $events"),
            ("stream add a --filter a", "--keep forever or --maximum"),
            ("stream add a --filter a --keep 7", "or forever"),
            ("stream add a --filter a --maximum much", "50GiB"),
            ("stream show jobs", "quartet stream list"),
            ("stream change none --keep 1d", "quartet stream list"),
            ("stream remove plant", "--force"),
            ("queue add a --filter a --key topic.0", "topic.1"),
            ("queue add a --filter a --attempts 0", "unlimited"),
            ("queue add a --filter a/# --dead-letters a/dead", "outside the queue's filter"),
            ("queue add a --filter a --dead-letters $SYS/a", "a client could publish"),
            ("queue show plant", "quartet queue list"),
            ("queue remove jobs", "--force"),
            ("link remove jobs/queue", "no link"),
            ("session delete $link/plant/stream", "quartet stream remove plant"),
            ("backlog limit --queue none --messages 1", "quartet queue list"),
            ("link add a --to local:// --topic t --filter a --stream none", "quartet stream list"),
            ("link add a --to local:// --topic t --filter a --stream plant --since yesterday", "earliest"),
            ("link add a --to local:// --topic t --filter a --stream plant --since position:3", "only 2"),
            ("link add a --to local:// --topic t --filter a --since 1h", "--stream"),
            ("delayed cancel 7", "quartet delayed list"),
        ] {
            plant.tries(words).await?.expect_code(1)?.says(&[answer])?;
        }
        let address = plant.cluster.address(0);
        for (flags, code, answer) in [
            ("--stream none", 1, "quartet stream list"),
            ("--stream plant --since position:9", 1, "no such stream or position"),
            ("--stream plant --since 1800000000", 2, "earliest"),
            ("--stream plant --since 1h --until 2999-01-01T00:00:00Z", 2, "has passed"),
            ("-t $stream/plant@soon", 1, "@START"),
            ("-t $queue/jobs", 1, "-q 1"),
        ] {
            quartet(format!("sub -h {} -p {} {flags}", address.ip(), address.port()).split(' '))
                .await?
                .expect_code(code)?
                .says(&[answer])?;
        }
        Ok(())
    })
}

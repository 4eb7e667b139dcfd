//! An operator looks at one device, and changes its queue, its subscriptions and its rate.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quartet_tests::{AckKind, Client, ClusterOptions, Connect, LIMIT, Version, frame, story, until};
use serde_json::{Value, json};

use super::apply::one_node;
use crate::security::users::Plant;
use crate::storage::backlog_operator::{SHORT_HEADS, leave, publish_many, says};

fn kept(client_id: &str) -> Connect {
    Connect::kept(Version::V5, client_id)
}

/// The client ids in the list `field` of an answer of the API.
async fn listed(plant: &Plant, path: &str, field: &str) -> Result<Vec<String>> {
    let page = plant.ask(0, &format!("GET {path}"), Value::Null, 200).await?;
    let all = page[field].as_array().context("a list")?.iter();
    Ok(all.filter_map(|one| one["client_id"].as_str().map(str::to_owned)).collect())
}

async fn take_number(client: &mut Client) -> Result<u16> {
    Ok(String::from_utf8(client.take().await?.payload)?.trim().parse()?)
}

#[test]
fn any_node_says_since_when_a_device_is_offline_and_why_also_after_a_restart() -> Result<()> {
    story(LIMIT, async {
        let mut plant = Plant::start().await?;
        plant.run("stream add all --filter # --keep 1d").await?;
        let secret = plant.run("user add press").await?;
        let mut press = plant.connect(1, &kept("press-7").with_login("press", secret)).await?;
        press.subscribe(1, &[("t", 1)]).await?;
        press.send(&frame::publish(Version::V5, "t", "12345", 0, None, false)).await?;
        press.take().await?;
        until("the traffic is counted", || async {
            let session = plant.ask(2, "GET sessions/press-7", Value::Null, 200).await?;
            Ok(session["traffic"]
                == json!({ "messages_in": 1, "bytes_in": 5, "messages_out": 1, "bytes_out": 5 }))
        })
        .await?;
        plant.run("client kick press-7").await?;
        plant.cluster.until_left("press-7").await?;
        plant.run("user passwd press --keep-old 1d").await?;
        let left = plant.ask(0, "GET sessions/press-7", Value::Null, 200).await?["presence"]["since"].take();

        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;
        let _other = plant.connect(0, &kept("other")).await?;
        let presence = plant.ask(2, "GET sessions/press-7", Value::Null, 200).await?["presence"].take();
        let facts = json!([presence["since"], presence["reason"], presence["address"], presence["secret"]]);
        ensure!(left.is_string() && facts == json!([left, "operator", "127.0.0.1", "old"]), "{presence}");
        says(&plant.cluster, "client show press-7", 0, &["an operator closed its connection", "127.0.0.1"])
            .await?;
        until("it has been offline for a second", || async {
            Ok(listed(&plant, "sessions?offline_for=1s", "sessions").await? == ["press-7"])
        })
        .await?;
        ensure!(listed(&plant, "sessions?offline_for=1h", "sessions").await?.is_empty());
        ensure!(listed(&plant, "sessions?old_secret=true", "sessions").await? == ["press-7"]);
        ensure!(
            listed(&plant, "sessions", "sessions").await? == ["other", "press-7"],
            "a stream is no client"
        );
        says(&plant.cluster, "user list --old-secret", 0, &["press"]).await
    })
}

#[test]
fn client_that_floods_is_found_and_slowed_without_a_loss() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions::patient()).await?;
        let _quiet = plant.connect(0, &kept("a-quiet")).await?;
        let mut flooder = plant.connect(2, &kept("z-flood")).await?;
        let flood = async {
            loop {
                flooder.publish("t", "x", 1, 1).await?;
            }
        };
        let found = until("the flood is first", || async {
            Ok(listed(&plant, "connections?sort=in", "connections").await? == ["z-flood", "a-quiet"])
        });
        tokio::select! { ended = flood => return ended, found = found => found? }

        let mut reader = plant.connect(0, &kept("reader")).await?;
        reader.subscribe(1, &[("slowed", 1)]).await?;
        let mut flooder = plant.connect(2, &kept("z-flood")).await?;
        plant.run("client limit z-flood --rate 10").await?;
        flooder.catch_up().await?;
        let began = Instant::now();
        for id in 1..=40 {
            flooder.publish("slowed", id.to_string(), 1, id).await?;
        }
        ensure!(began.elapsed() > Duration::from_secs(2), "40 messages took {:?}", began.elapsed());
        for id in 1..=40 {
            ensure!(take_number(&mut reader).await? == id);
        }
        says(&plant.cluster, "client limit z-flood --rate default", 0, &["no rate of its own"]).await
    })
}

#[test]
fn withdrawn_messages_never_arrive_and_the_others_keep_their_order_after_a_restart() -> Result<()> {
    story(LIMIT, async {
        let mut plant =
            Plant::start_with(ClusterOptions { toml: SHORT_HEADS.to_owned(), ..ClusterOptions::default() })
                .await?;
        for id in ["press", "neighbour"] {
            leave(&plant.cluster, &kept(id), "t").await?;
        }
        publish_many(&plant.cluster, "t", 300, 10).await?;
        let first =
            plant.ask(0, "GET sessions/press/queue", Value::Null, 200).await?["messages"][0]["position"]
                .take();
        let position = |number: u64| first.as_u64().map(|first| first + number - 1).context("a position");
        // The range begins in memory, and ends on disk.
        let range =
            format!("client withdraw press --position {} --last-position {}", position(10)?, position(200)?);
        says(&plant.cluster, &range, 1, &["191 messages", "--force"]).await?;
        says(&plant.cluster, &format!("{range} --force"), 0, &["191 messages withdrawn"]).await?;
        says(&plant.cluster, &format!("{range} --force"), 1, &["too late"]).await?;
        plant.run(&format!("client withdraw press --position {} --force", position(250)?)).await?;
        says(&plant.cluster, "audit", 0, &["client withdraw"]).await?;

        plant.cluster.kill_all()?;
        plant.cluster.restart_all().await?;
        for (id, is_spared) in [("press", false), ("neighbour", true)] {
            let mut client = plant.connect(1, &kept(id)).await?;
            for number in (1..=300).filter(|number| is_spared || !matches!(number, 10..=200 | 250)) {
                ensure!(take_number(&mut client).await? == number, "{id} lacks {number}");
            }
            client.silence().await?;
        }
        plant.cluster.agrees_and_is_drained().await
    })
}

#[test]
fn withdrawal_spares_a_message_in_flight_and_lets_a_held_publisher_go_on() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        let mut press = plant.connect(0, &kept("press")).await?;
        press.subscribe(1, &[("t", 2)]).await?;
        let mut sender = plant.connect(0, &kept("sender")).await?;
        sender.publish("t", "1", 2, 1).await?;
        press.receive_publish().await?;
        drop(press);
        plant.cluster.until_left("press").await?;
        plant.run("backlog limit --session press --messages 2").await?;
        sender.publish("t", "2", 1, 2).await?;
        sender.publish("t", "3", 1, 3).await?;
        sender.send(&frame::publish(Version::V5, "t", "4", 1, Some(4), false)).await?;
        until("the publisher waits", || async {
            Ok(plant.cluster.session("sender").await?["wait"].is_object())
        })
        .await?;

        let done = plant.ask(0, "DELETE sessions/press/queue?all=true&force=true", Value::Null, 200).await?;
        ensure!(done["withdrawn"] == 2 && done["in_flight"] == 1, "{done}");
        ensure!(sender.receive_ack(AckKind::PubAck, 4).await? == 0);
        let mut press = plant.connect(0, &kept("press")).await?;
        let (open, next) = (press.receive_publish().await?, press.receive_publish().await?);
        ensure!(open.payload == b"1" && next.payload == b"4", "{open:?}, {next:?}");
        Ok(())
    })
}

#[test]
fn operator_subscribes_a_client_within_its_rights_whether_it_is_connected_or_not() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start().await?;
        let rules = "allow everyone all #\ndeny client press all secret/#";
        plant.ask(0, "PUT access?force=true", json!({ "text": rules }), 200).await?;
        let mut sender = plant.connect(0, &kept("sender")).await?;
        sender.send(&frame::publish_with(Version::V5, "new/kept", "1", 0, None, false, true, &[])).await?;
        sender.catch_up().await?;
        let mut press = plant.connect(2, &kept("press")).await?;
        says(&plant.cluster, "client subscribe press secret/# --qos 1", 1, &["may not subscribe"]).await?;
        plant.run("client subscribe press new/# --qos 1").await?;
        ensure!(take_number(&mut press).await? == 1, "the retained message comes");
        // QoS 0 goes beside the log, by the routes of each node.
        sender.send(&frame::publish(Version::V5, "new/a", "2", 0, None, false)).await?;
        ensure!(take_number(&mut press).await? == 2);
        drop(press);
        plant.cluster.until_left("press").await?;

        sender.publish("new/a", "3", 1, 1).await?;
        plant.run("client unsubscribe press new/#").await?;
        plant.run("client subscribe press later --qos 1").await?;
        sender.publish("new/a", "4", 1, 1).await?;
        sender.publish("later", "5", 1, 1).await?;
        let mut press = plant.connect(1, &kept("press")).await?;
        ensure!([take_number(&mut press).await?, take_number(&mut press).await?] == [3, 5]);
        press.silence().await?;
        says(&plant.cluster, "client unsubscribe press new/#", 1, &["has no subscription"]).await
    })
}

#[test]
fn withdrawal_of_a_large_message_on_disk_frees_its_whole_size() -> Result<()> {
    story(LIMIT, async {
        let cluster = crate::storage::backlog_operator::one_node(SHORT_HEADS).await?;
        leave(&cluster, &kept("press"), "t").await?;
        for (count, size) in [(200, 10), (1, 50_000), (200, 10)] {
            publish_many(&cluster, "t", count, size).await?;
        }
        says(&cluster, "client withdraw press --position 200 --force", 0, &["1 message withdrawn"]).await?;
        let queue = cluster.session("press").await?["queue"].take();
        ensure!(queue["messages"] == 400 && queue["bytes"].as_u64() < Some(10_000), "{queue}");
        Ok(())
    })
}

#[test]
fn slowed_client_that_reconnects_loses_no_qos_0_message() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("client limit press --rate 5").await?;
        let mut reader = plant.connect(0, &kept("reader")).await?;
        reader.subscribe(1, &[("t", 0)]).await?;
        let mut press = plant.connect(0, &kept("press")).await?;
        for number in 1..=400 {
            press.send(&frame::publish(Version::V5, "t", format!("{number:<100}"), 0, None, false)).await?;
        }
        ensure!(take_number(&mut reader).await? == 1);
        let _again = plant.connect(0, &kept("press")).await?;
        for number in 2..=400 {
            ensure!(take_number(&mut reader).await? == number);
        }
        Ok(())
    })
}

#[test]
fn operator_subscribes_to_a_stream_in_each_spelling_of_a_client() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("stream add past --filter t --keep 1d").await?;
        let mut press = plant.connect(0, &kept("press")).await?;
        press.publish("t", "1", 1, 1).await?;
        for filter in ["$share/$stream:past@earliest/t", "$stream/past@earliest"] {
            plant.run(&format!("client subscribe press {filter} --qos 1")).await?;
            ensure!(take_number(&mut press).await? == 1);
            plant.run(&format!("client unsubscribe press {filter}")).await?;
        }
        Ok(())
    })
}

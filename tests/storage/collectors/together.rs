//! Tests how streams, work queues and delayed messages interact with users, the ACL and storage accounting, as seen in operator commands.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, LIMIT, Version, story};
use serde_json::Value;

use super::{one_node, subscribed};

#[test]
fn backlog_lists_streams_and_delayed_messages_and_user_removal_cancels_the_latter() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("stream add plant --filter plant/# --keep 7d").await?;
        let mut lamp = subscribed(&plant, 0, "lamp", "lamps/#", 1).await?;
        let mut other = plant.connect(0, &Connect::clean(Version::V5, "other")).await?;
        let secret = plant.run("user add timer").await?;
        let mut timer =
            plant.connect(0, &Connect::clean(Version::V5, "timer").with_login("timer", secret)).await?;
        timer.publish("plant/1", [0; 1000], 1, 1).await?;
        timer.publish("$delayed/3600/lamps/7", "much later", 1, 1).await?;
        let backlog = plant.ask(0, "GET backlog", Value::Null, 200).await?;
        let owners =
            [0, 1].map(|at| format!("{} {}", backlog["others"][at]["kind"], backlog["others"][at]["name"]));
        ensure!(owners == [r#""stream" "plant""#, r#""delayed" "timer""#], "{backlog}");
        plant.tries("backlog show").await?.says(&["plant", "timer"])?;
        ensure!(!plant.run("client list --all").await?.contains("$link/"), "a stream is no client");
        for command in ["session show", "why"] {
            plant.tries(&format!("{command} $link/plant/stream")).await?.says(&["a stream, not a client"])?;
        }

        timer.publish("$delayed/8/lamps/7", "of the removed user", 1, 1).await?;
        other.publish("$delayed/8/lamps/7", "of another", 1, 1).await?;
        plant.ask(0, "DELETE users/timer?force=true", Value::Null, 200).await?;
        ensure!(lamp.take().await?.payload == b"of another");
        Ok(())
    })
}

#[test]
fn acl_test_command_agrees_with_real_clients_on_queue_stream_and_delayed_topics() -> Result<()> {
    story(LIMIT, async {
        let plant = one_node().await?;
        plant.run("stream add past --filter jobs/# --keep 7d").await?;
        plant.run("queue add jobs --filter jobs/#").await?;
        let rules = plant.cluster.node_directory(0).join("acl");
        let denials =
            ["queue", "stream", "delayed"].map(|name| format!("deny client eve all ${name}/#\n")).concat();
        std::fs::write(
            &rules,
            denials + "allow client eve all #\nallow client crew all #\nallow client one all jobs/1\n",
        )?;
        plant.run(&format!("acl load {}", rules.display())).await?;
        for (id, expected) in [
            ("crew", [true; 5]),
            ("one", [false, false, true, true, true]),
            ("eve", [false; 5]),
            ("nobody", [false; 5]),
        ] {
            let mut client = plant.connect(0, &Connect::clean(Version::V5, id)).await?;
            let topics = [
                "$queue/jobs",
                "$share/jobs/jobs/#",
                "$stream/past@1h",
                "$share/$stream:past/#",
                "$delayed/600/jobs/1",
            ];
            for (topic, expected) in topics.into_iter().zip(expected) {
                let (action, met) = match topic.starts_with("$delayed") {
                    true => ("publish", client.publish(topic, "", 1, 1).await.is_ok()),
                    false => ("subscribe", client.subscribe(1, &[(topic, 1)]).await? == [1]),
                };
                ensure!(met == expected, "{id} {action} {topic}: {met}");
                plant.tries(&format!("acl test - {id} {action} {topic}")).await?.says(&[if expected {
                    "allowed"
                } else {
                    "denied"
                }])?;
            }
        }
        Ok(())
    })
}

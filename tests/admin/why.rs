//! Tests that `quartet why` explains each common cause of a missing message. It is asked after the event, and through a node that the
//! client was not connected to.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{
    Client, Cluster, ClusterOptions, Connect, LIMIT, SOON, Version, eventually, frame, story,
};

const RULES: &str = "default allow\ndeny client ruled receive plant/secret\ndeny client nosy receive shut/#\ndeny client old publish orders/#\n";

/// Runs `quartet why` with the arguments `question` until its output contains all `words`, and returns the output.
async fn says(cluster: &Cluster, question: &[&str], words: &[&str]) -> Result<String> {
    eventually(&format!("why {question:?} says {words:?}"), SOON, || async {
        let said = cluster.run(0, &[&["why"], question].concat()).await?.expect_code(0)?.stdout;
        ensure!(words.iter().all(|words| said.contains(words)), "{said}");
        Ok(Some(said))
    })
    .await
}

async fn subscriber(cluster: &Cluster, connect: Connect, filter: &str) -> Result<Client> {
    let mut client = Client::connect(cluster.address(1), &connect).await?;
    client.subscribe(1, &[(filter, 1)]).await?;
    Ok(client)
}

#[test]
fn why_command_explains_each_common_cause_of_a_missing_message() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start_with(ClusterOptions::default()).await?;
        let rules = cluster.directory().join("rules");
        fs::write(&rules, RULES)?;
        cluster.run(0, &["acl", "load", &rules.display().to_string()]).await?.expect_code(0)?;
        let kept = |id| Connect::kept(Version::V5, id);
        let mut sender = Client::connect(cluster.address(2), &kept("sender")).await?;

        let _ruled = subscriber(&cluster, kept("ruled"), "plant/#").await?;
        sender.publish("plant/secret", "x", 1, 1).await?;
        let words = [
            "Receiving \"plant/secret\" is denied by line 2",
            "\"plant/#\" matches",
            "missed 1 message: the subscriber was not allowed",
        ];
        says(&cluster, &["ruled", "plant/secret"], &words).await?;
        let fine =
            says(&cluster, &["sender"], &["has been connected to node-3 for", "No message waits"]).await?;
        ensure!(!fine.contains("problem"), "{fine}");

        subscriber(&cluster, kept("away"), "away/#").await?.send(&frame::disconnect()).await?;
        cluster.until_left("away").await?;
        sender.publish("away/1", "kept", 1, 2).await?;
        sender.publish("away/2", "not kept", 0, 0).await?;
        let mut expiring = vec![0x32, 17, 0, 6];
        expiring.extend(
            [b"away/3".as_slice(), &[0, 3], &frame::properties(&frame::message_expiry(1)), b"x"].concat(),
        );
        sender.send(&expiring).await?;
        let words = [
            "\"away\" is offline",
            "ago at node-2: the client sent DISCONNECT",
            "Its queue keeps 1 message",
            "missed 1 message: the messages expired",
            "published at QoS 0 while it is offline is neither kept nor counted",
        ];
        says(&cluster, &["away"], &words).await?;

        let _silent =
            subscriber(&cluster, Connect { keep_alive: 1, ..Connect::clean(Version::V311, "silent") }, "a")
                .await?;
        says(
            &cluster,
            &["silent"],
            &["has no session", "Its last connection ended", "keep alive", "messages were dropped"],
        )
        .await?;

        let _small =
            subscriber(&cluster, Connect { maximum_packet_size: Some(100), ..kept("small") }, "large")
                .await?;
        sender.publish("large", [0; 200], 1, 4).await?;
        says(&cluster, &["small"], &["1 message: the messages were larger than the subscriber's Maximum"])
            .await?;

        let _nosy = subscriber(&cluster, kept("nosy"), "shut/door").await?;
        says(&cluster, &["nosy"], &["SUBSCRIBE to \"shut/door\" was refused", "0x87", "denied by line 3"])
            .await?;

        let _spaced = subscriber(&cluster, kept("spaced"), "orders/7 ").await?;
        says(&cluster, &["spaced"], &["\"orders/7 \" has a space"]).await?;
        says(&cluster, &["spaced", "orders/7"], &["No subscription matches", "would match, but for a space"])
            .await?;

        let _waiting = subscriber(&cluster, kept("waiting"), "orders/+").await?;
        let mut old = Client::connect(cluster.address(2), &Connect::clean(Version::V311, "old")).await?;
        old.publish("orders/8", "x", 1, 1).await?;
        old.publish("orders/8", "x", 0, 0).await?;
        for question in [&["old"][..], &["waiting"], &["waiting", "orders/8"]] {
            says(
                &cluster,
                question,
                &["A PUBLISH of \"old\" to \"orders/8\" was refused 2 times at node-3", "denied by line 4"],
            )
            .await?;
        }

        cluster.run(0, &["user", "add", "press-7"]).await?.expect_code(0)?;
        ensure!(
            Client::connect_once(cluster.address(1), &kept("press").with_login("press-7", "wrong"))
                .await
                .is_err()
        );
        says(&cluster, &["press"], &["as user \"press-7\" was refused", "check its user name and password"])
            .await?;
        says(
            &cluster,
            &["no\u{1b}body"],
            &["\"no\\u{1b}body\" is not connected", "No node has seen this client id"],
        )
        .await?;

        cluster.kill(1)?;
        says(
            &cluster,
            &["away"],
            &["Its queue keeps 1 message", "No node remembers", "node-2 does not answer"],
        )
        .await
        .map(drop)
    })
}

#[test]
fn why_command_explains_client_mistakes_while_cluster_status_stays_healthy() -> Result<()> {
    story(LIMIT, async {
        let plant = crate::security::users::Plant::start().await?;
        let (cluster, kept) = (&plant.cluster, |id| Connect::kept(Version::V5, id));
        plant.ask(0, "PUT access", serde_json::json!({"text": RULES}), 200).await?;
        subscriber(cluster, kept("member"), "$share/crew/t").await?;
        cluster.until_left("member").await?;
        let mut sender = plant.connect(1, &Connect::clean(Version::V311, "old")).await?;
        sender.publish("t", "x", 1, 1).await?;
        says(cluster, &["member"], &["\"$share/crew/t\" keeps 1 message"]).await?;
        says(cluster, &["old", "typo"], &["Nobody subscribes to \"typo\""]).await?;
        ensure!(!says(cluster, &["old", "t"], &[]).await?.contains("Nobody"));

        plant.run("queue add jobs --filter jobs/#").await?;
        let mut slow = plant.connect(1, &kept("slow")).await?;
        slow.subscribe(1, &[("$queue/jobs", 0), ("camera", 0)]).await?;
        let picture = frame::publish(Version::V311, "camera", vec![0; 60_000], 0, None, false);
        for _ in 0..1000 {
            sender.send(&picture).await?;
        }
        says(cluster, &["slow"], &["a worker at QoS 0", "read too slowly"]).await?;
        drop(slow);
        says(cluster, &["slow"], &["Its last connection ended", "read too slowly"]).await?;

        plant.run("user add press-7").await?;
        ensure!(
            Client::connect_once(cluster.address(2), &kept("random").with_login("press-7", "wrong"))
                .await
                .is_err()
        );
        for question in [&["press-7"][..], &["--user", "press-7"]] {
            says(cluster, question, &["\"random\"", "Its CONNECT"]).await?;
        }
        sender.publish("orders/1", "x", 1, 2).await?;
        cluster.run(0, &["status"]).await?.expect_code(0)?.says(&["notice: ", "dead letter", "\"orders/1\""])
    })
}

#[test]
fn why_command_explains_bad_queue_or_stream_filters_and_missing_acknowledgements() -> Result<()> {
    story(LIMIT, async {
        let plant = crate::security::users::Plant::start().await?;
        let (cluster, kept) = (&plant.cluster, |id| Connect::kept(Version::V5, id));
        plant.run("queue add jobs --filter jobs/#").await?;
        plant.run("stream add plant --filter plant/# --keep 7d").await?;
        for (id, filter, cause) in [
            ("a", "$queue/nope", ": there is no work queue of this name"),
            ("b", "$queue/jobs/other", ": the work queue has another filter"),
            ("c", "$stream/nope/#", ": there is no stream of this name"),
            ("d", "$stream/plant@position:99/#", ": the stream has not reached this position"),
            ("e", "$stream/plant@earliest/press-7/#", "problem  Its filter \"press-7/#\" matches no topic"),
        ] {
            let _client = subscriber(cluster, kept(id), filter).await?;
            says(cluster, &[id], &[cause]).await?;
        }
        let mut reader = subscriber(cluster, kept("reader"), "$stream/plant/+/press-7/#").await?;
        ensure!(!says(cluster, &["reader"], &["It is subscribed"]).await?.contains("problem"));

        let _hanging =
            subscriber(cluster, Connect { receive_maximum: Some(2), ..kept("hanging") }, "t").await?;
        for id in 1..=3 {
            reader.publish("t", "x", 1, id).await?;
        }
        says(cluster, &["hanging"], &["problem  It has not acknowledged 2 messages"]).await.map(drop)
    })
}

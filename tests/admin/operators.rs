//! Tests operator actions, both on the command line and over HTTP with a token: listing, disconnecting and tracing clients, and deleting
//! sessions and retained messages.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use quartet_tests::{
    AckKind, Client, Cluster, ClusterOptions, Connect, Expected, History, Load, Publisher, Reader, Version,
    eventually, frame, http, quartet, story, unique,
};
use serde_json::Value;

use crate::admin::answers::description::Description;

const LIMIT: Duration = Duration::from_secs(240);

/// The timeout for one test step, generous enough for a loaded machine.
const SOON: Duration = Duration::from_secs(60);

const TOKEN: &str = "0f1e2d3c4b5a69788796a5b4";

/// The DISCONNECT reason code "Administrative action".
const ADMINISTRATIVE: u8 = 0x98;

async fn ask(cluster: &Cluster, node: usize, method: &str, path: &str) -> Result<http::Told> {
    let header = format!("Authorization: Bearer {TOKEN}");
    http::request(cluster.http_address(node), method, path, &[&header], "").await
}

/// Waits until all nodes report cluster version 2 or later, which is needed to delete sessions and retained messages. A new cluster reaches
/// it shortly after it starts serving.
async fn until_removals_work(cluster: &Cluster) -> Result<()> {
    eventually("every node has the behaviour that removes", SOON, || async {
        let status = cluster.status_from(0).await?;
        Ok(status.iter().all(|node| node.all["behaviour"].as_u64() >= Some(2)).then_some(()))
    })
    .await
}

/// Sends a GET for `path`, validates the response against the OpenAPI description, and returns its JSON body.
async fn described(cluster: &Cluster, path: &str) -> Result<Value> {
    let told = ask(cluster, 0, "GET", path).await?;
    ensure!(told.status == 200, "{path}: {told:?}");
    Description::of(cluster.http_address(0)).await?.check("GET", path, "200", &told.body)?;
    Ok(serde_json::from_str(&told.body)?)
}

#[test]
fn http_api_responses_match_the_openapi_description() -> Result<()> {
    story(LIMIT, async {
        let toml = "[http.api]\ntokens = \"tokens\"\n".to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { toml, ..ClusterOptions::default() })?;
        let file = cluster.node_directory(0).join("tokens");
        for node in 0..3 {
            fs::write(cluster.node_directory(node).join("tokens"), format!("# us\nops {TOKEN}\n"))?;
            cluster.restart(node)?;
        }
        cluster.serves().await?;
        fs::rename(&file, file.with_extension("away"))?;
        ensure!(ask(&cluster, 0, "GET", "/api/v1/node").await?.status == 503, "without a file of tokens");
        fs::rename(file.with_extension("away"), &file)?;
        let wrong = "Authorization: Bearer 0f1e2d3c4b5a69788796a5b5";
        for headers in [&[][..], &[wrong], &["Authorization: Basic b3BzOm9wcw=="]] {
            let told = http::request(cluster.http_address(0), "GET", "/api/v1/node", headers, "").await?;
            ensure!(told.status == 401 && told.has("www-authenticate", "Bearer"), "{headers:?}: {told:?}");
        }

        let name = unique("alice/ä");
        let path = name.replace('/', "%2F").replace('ä', "%C3%A4");
        let mut client = Client::connect(cluster.address(1), &Connect::kept(Version::V5, &name)).await?;
        client.subscribe(1, &[("a/#", 2)]).await?;
        client.send(&frame::publish_with(Version::V5, "kept/x", "y", 2, Some(7), false, true, &[])).await?;
        client.receive_ack(AckKind::PubRec, 7).await?;

        let node = described(&cluster, "/api/v1/node").await?;
        ensure!(node["members"].as_array().is_some_and(|members| members.len() == 3), "{node}");
        cluster.healthy().await?;
        let nodes = described(&cluster, "/api/v1/nodes").await?;
        ensure!(nodes["health"] == "healthy" && nodes["nodes"][2]["name"] == "node-3", "{nodes}");
        let at = format!("/api/v1/sessions/{path}");
        eventually("node 1 has applied the handshake", SOON, || async {
            let session = described(&cluster, &at).await?;
            Ok((session["handshakes"][0]["step"] == "awaiting-pubrel").then_some(()))
        })
        .await?;
        for route in ["/api/v1/sessions", "/api/v1/clients"] {
            let page = described(&cluster, route).await?;
            let listed = page["sessions"].as_array().into_iter().flatten();
            let found = listed.into_iter().find(|session| session["client_id"] == name.as_str());
            ensure!(found.is_some_and(|found| found["node"] == "node-2"), "{route}: {page}");
        }
        let route = "/api/v1/subscriptions";
        for (query, found) in [("", true), ("?topic=a/b", true), ("?topic=b", false)] {
            let page = described(&cluster, &format!("{route}{query}")).await?;
            let listed = page["subscriptions"].as_array().into_iter().flatten();
            let own = listed.into_iter().find(|one| one["client_id"] == name.as_str());
            let (filter, node) =
                own.map_or((&Value::Null, &Value::Null), |own| (&own["filter"], &own["node"]));
            ensure!(own.is_some() == found && (!found || (filter == "a/#" && node == "node-2")), "{page}");
        }
        let page = described(&cluster, "/api/v1/retained?filter=kept/%2B").await?;
        ensure!(page["messages"][0]["topic"] == "kept/x", "{page}");
        for path in [
            "connections",
            "retained/message?topic=kept/x",
            "access",
            "access/decision?action=publish&topic=a",
            "settings",
            "sign-in",
        ] {
            let path = format!("/api/v1/{path}");
            described(&cluster, &path).await?;
            let head = ask(&cluster, 0, "HEAD", &path).await?;
            ensure!(head.status == 200 && head.body.is_empty(), "{head:?}");
        }
        for path in
            ["retained?filter=a%23", "subscriptions?topic=%23", "sessions?sort=age", "connections?slow=1"]
        {
            ensure!(ask(&cluster, 0, "GET", &format!("/api/v1/{path}")).await?.status == 400, "{path}");
        }
        ensure!(ask(&cluster, 0, "PUT", "/api/v1/retained").await?.has("allow", "GET, HEAD, DELETE"));

        let at = format!("/api/v1/clients/{path}");
        let told = ask(&cluster, 0, "DELETE", &at).await?;
        ensure!(told.status == 202 && told.body.contains("node-2"), "{told:?}");
        ensure!(client.closed_within(SOON).await? == Some(ADMINISTRATIVE), "not told why");
        eventually("it is connected nowhere", SOON, || async {
            Ok((ask(&cluster, 2, "DELETE", &at).await?.status == 404).then_some(()))
        })
        .await?;
        until_removals_work(&cluster).await?;
        let at = format!("/api/v1/sessions/{path}?force=true");
        for (status, ended) in [(200, "true"), (404, "false")] {
            let told = ask(&cluster, 2, "DELETE", &at).await?;
            ensure!(told.status == status && told.body.contains(ended), "{told:?}");
        }
        for (filter, status, said) in [
            ("", 400, "no topic filter"),
            ("$SYS/%23", 409, "$SYS"),
            ("kept/%23&limit=1O", 400, "limit is a number"),
            ("kept/%23", 409, "force=true"),
            ("kept/%23&force=true", 200, "\"removed\":1"),
        ] {
            let told = ask(&cluster, 2, "DELETE", &format!("/api/v1/retained?filter={filter}")).await?;
            ensure!(told.status == status && told.body.contains(said), "{filter}: {told:?}");
        }
        ensure!(ask(&cluster, 0, "POST", "/api/v1/reload").await?.body.contains("\"changes\":[]"));
        ensure!(ask(&cluster, 0, "GET", "/api/v1/reload").await?.status == 405);
        ensure!(ask(&cluster, 0, "GET", "/api/v1/nothing").await?.status == 404);
        Ok(())
    })
}

#[test]
fn cli_can_list_trace_and_disconnect_a_client() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let peer = cluster.any_peer()?;
        let name = unique("watched");
        let mut client = Client::connect(cluster.address(2), &Connect::kept(Version::V5, &name)).await?;
        let listed = quartet(["client", "list", "--address", &peer]).await?.expect_code(0)?;
        let line = listed.stdout.lines().find(|line| line.starts_with(&name));
        ensure!(line.is_some_and(|line| line.contains("node-3")), "{listed:?}");

        let (who, at) = (name.clone(), peer.clone());
        let trace =
            tokio::spawn(async move { quartet(["trace", &who, "--for", "3s", "--address", &at]).await });
        let mut id = 0;
        while !trace.is_finished() {
            id = id % 1000 + 1;
            client.send(&frame::publish(Version::V5, "traced/topic", "secret", 1, Some(id), false)).await?;
            client.receive_ack(AckKind::PubAck, id).await?;
        }
        let traced = trace.await??.expect_code(0)?;
        for words in ["node-3", "← PUBLISH", "QoS 1 \"traced/topic\", 6 B", "→ PUBACK"] {
            ensure!(traced.stdout.contains(words), "no {words}: {traced:?}");
        }
        ensure!(!traced.stdout.contains("secret"), "payloads are told");

        quartet(["client", "kick", &name, "--address", &peer]).await?.expect_code(0)?;
        ensure!(client.closed_within(SOON).await? == Some(ADMINISTRATIVE), "not told why");
        quartet(["client", "kick", &unique("nobody"), "--address", &peer]).await?.expect_code(1)?;
        Ok(())
    })
}

/// Deletes a session that has open handshakes and queued messages. Its client gets a fresh session, and other clients still get every
/// message exactly once.
#[test]
fn deleting_a_busy_session_does_not_disturb_other_clients() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::shared().await?;
        let addresses: Vec<_> = (0..3).map(|node| cluster.address(node)).collect();
        let (topic, name, peer) = (unique("work"), unique("deleted"), cluster.any_peer()?);
        let reader = Connect::kept(Version::V5, unique("reader"));
        let reader = Reader::start(addresses.clone(), reader, &format!("{topic}/#"), 2).await?;
        let publisher = Publisher::new(Connect::kept(Version::V5, unique("load")));
        let mut load = Load::start(addresses, publisher, &format!("{topic}/load"), 2, 20);
        load.acknowledged(100).await?;

        let connect = Connect::kept(Version::V5, &name);
        let mut client = Client::connect(cluster.address(1), &connect).await?;
        client.subscribe(1, &[(&format!("{topic}/load"), 2)]).await?;
        let begun = client.receive_publish().await?;
        let own = frame::publish(Version::V5, format!("{topic}/own"), "begun", 2, Some(7), false);
        client.send(&own).await?;
        client.receive_ack(AckKind::PubRec, 7).await?;

        let delete = ["session", "delete", &name, "--force", "--address", &peer];
        quartet(delete).await?.expect_code(0)?;
        ensure!(client.closed_within(SOON).await? == Some(ADMINISTRATIVE), "not told why");
        let again = quartet(delete).await?.expect_code(1)?;
        ensure!(again.stderr.contains("there is no session"), "{again:?}");

        let mut client = Client::connect(cluster.address(2), &connect).await?;
        ensure!(!client.session_present(), "the session is there");
        // The deleted session's packet ids must be free again, and none of its queued messages may arrive.
        client.publish(&format!("{topic}/own"), "anew", 2, 7).await?;
        client.silence().await?;
        ensure!(begun.id.is_some(), "{begun:?}");

        load.acknowledged(load.count() + 100).await?;
        let report = load.stop().await?;
        client.publish(&format!("{topic}/last"), "last", 2, 8).await?;
        let reader = reader.until("last").await?;
        History::of(reader.delivered()).judge(&report.name, Expected::ExactlyOnce(report.sent))
    })
}

/// Returns the topics under `root` for which a new subscriber on `node` receives a retained message.
async fn kept(cluster: &Cluster, node: usize, root: &str) -> Result<Vec<String>> {
    let connect = Connect::clean(Version::V5, unique("subscriber"));
    let mut client = Client::connect(cluster.address(node), &connect).await?;
    client.subscribe(1, &[(&format!("{root}/#"), 1)]).await?;
    // Publish an end marker, which arrives after all retained messages.
    client.publish(&format!("{root}/last"), "", 1, 9).await?;
    let mut topics = Vec::new();
    loop {
        let publish = client.take().await?;
        if !publish.retain {
            return Ok(topics);
        }
        topics.push(publish.topic.trim_start_matches(root).to_owned());
    }
}

#[test]
fn deleted_retained_messages_are_gone_on_all_nodes_even_after_a_restart() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start().await?;
        let (root, peer) = (unique("house"), cluster.any_peer()?);
        let mut client =
            Client::connect(cluster.address(0), &Connect::clean(Version::V5, unique("p"))).await?;
        for topic in ["/door", "/hall/door", "/hall/lamp", "/loft/door"] {
            let topic = format!("{root}{topic}");
            client.send(&frame::publish_with(Version::V5, &topic, "x", 1, Some(7), false, true, &[])).await?;
            client.receive_ack(AckKind::PubAck, 7).await?;
        }
        until_removals_work(&cluster).await?;
        let delete = async |words: &[&str]| {
            quartet([&["retained", "delete", "--force", "--address", peer.as_str()], words].concat()).await
        };
        let (one, some) = (format!("{root}/hall/lamp"), format!("{root}/+/door"));
        delete(&[&one]).await?.expect_code(0)?;
        delete(&[&one]).await?.expect_code(1)?;
        // A wildcard deletion needs confirmation. Without a terminal the command fails and asks for `--yes`.
        let asked = delete(&[&some]).await?.expect_code(1)?;
        ensure!(asked.stderr.contains("remove 2 retained messages, add --yes"), "{asked:?}");
        ensure!(kept(&cluster, 1, &root).await? == ["/door", "/hall/door", "/loft/door"]);
        let done = delete(&[&some, "--yes"]).await?.expect_code(0)?;
        ensure!(done.stdout == "2 retained messages removed\n", "{done:?}");
        for node in 0..3 {
            let kept = kept(&cluster, node, &root).await?;
            ensure!(kept == ["/door"], "node {node}: {kept:?}");
        }
        cluster.kill_all()?;
        (0..3).try_for_each(|node| cluster.restart(node))?;
        cluster.healthy().await?;
        for node in 0..3 {
            let kept = kept(&cluster, node, &root).await?;
            ensure!(kept == ["/door"], "node {node} after a restart: {kept:?}");
        }
        Ok(())
    })
}

/// A client id that contains a newline or terminal escapes must not be able to forge a log line.
#[test]
fn client_id_cannot_inject_lines_or_escape_codes_into_the_log() -> Result<()> {
    story(LIMIT, async {
        let debug = ("QUARTET__LOG__LEVEL".to_owned(), "debug".to_owned());
        let options = ClusterOptions { nodes: 1, environment: vec![debug], ..ClusterOptions::default() };
        let cluster = Cluster::start_with(options).await?;
        let name = format!("{}\nERROR forged\u{1b}[31m", unique("forger"));
        let mut client = Client::connect(cluster.address(0), &Connect::clean(Version::V311, &name)).await?;
        client.send(&frame::disconnect()).await?;
        eventually("the log tells of the client", SOON, || async {
            Ok(cluster.log(0)?.contains("forger").then_some(()))
        })
        .await?;
        let log = cluster.log(0)?;
        ensure!(!log.lines().any(|line| line.starts_with("ERROR forged")), "a line is forged");
        ensure!(!log.contains("\u{1b}[31m"), "a colour is forged");
        Ok(())
    })
}

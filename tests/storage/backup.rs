//! A cluster is backed up under load and restored as a second cluster beside the first. Handshakes that were open at
//! every step, in both directions, are finished there: nothing is lost or doubled.

use std::fs;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, Expected, Finished, History, LIMIT, Load, Publisher, Reader,
    Subscriber, Version, frame, numbered, parse_numbered, quartet, size, story, tell, unique, until,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The number of messages that the background publisher keeps in flight.
const WINDOW: usize = 20;

const TOKEN: &str = "0f1e2d3c4b5a69788796a5b4";

const RULES: &str = "default allow\ndeny everyone publish secret/#\n";

/// Runs `quartet backup` with the arguments `words`.
async fn backup(words: &[&str]) -> Result<Finished> {
    quartet(["backup"].iter().chain(words)).await
}

async fn create(file: &str, cluster: &Cluster) -> Result<Finished> {
    backup(&["create", file, "--json", "--address", &cluster.any_peer()?]).await
}

async fn restore(file: &str, cluster: &Cluster, node: usize) -> Result<Finished> {
    let config = cluster.node_directory(node).join("quartet.toml").display().to_string();
    backup(&["restore", file, "--config", &config]).await
}

/// Clients that stopped in the middle of their handshakes, one at each step.
struct Stopped {
    topic: String,
    publishers: Vec<Publisher>,
    subscribers: Vec<Subscriber>,
}

impl Stopped {
    async fn begin(cluster: &Cluster) -> Result<Self> {
        let topic = unique("stopped");
        let mut subscribers = Vec::new();
        for (step, version) in
            [Version::V5, Version::V311, Version::V5, Version::V311].into_iter().enumerate()
        {
            let mut subscriber = Subscriber::new(Connect::kept(version, unique(&format!("to-{step}"))));
            subscriber.join(cluster.address(step % 3)).await?;
            subscriber.subscribe(&format!("{topic}/#"), 2).await?;
            subscribers.push(subscriber);
        }
        let mut publishers = Vec::new();
        for step in 0..3 {
            let mut publisher = Publisher::new(Connect::kept(Version::V5, unique(&format!("from-{step}"))));
            publisher.join(cluster.address(step)).await?;
            let first = numbered(publisher.name(), 1, 0);
            let id = publisher.publish(&format!("{topic}/{step}"), first, 2).await?;
            if step == 0 {
                // The client never reads this PUBREC.
                let name = publisher.name();
                until("the PUBLISH is applied", || async {
                    Ok(cluster.session(name).await?.to_string().contains("awaiting-pubrel"))
                })
                .await?;
            } else {
                publisher.read().await?;
            }
            if step == 2 {
                publisher.answer(id).await?;
            }
            drop(publisher.detach());
            publishers.push(publisher);
        }
        // Stop each subscriber at a different step: before reading anything, after reading PUBLISH, after sending PUBREC, and after reading
        // PUBREL.
        for (step, subscriber) in subscribers.iter_mut().enumerate() {
            if step > 0 {
                let id = subscriber.read().await?;
                if step > 1 {
                    subscriber.answer(id).await?;
                }
                while step > 2 && subscriber.read().await? != id {}
            }
            drop(subscriber.detach());
        }
        Ok(Self { topic, publishers, subscribers })
    }

    /// Reconnects all clients to the restored `cluster`, completes their handshakes, and checks that each message arrives exactly once.
    async fn finish(mut self, cluster: &Cluster) -> Result<()> {
        for (node, publisher) in self.publishers.iter_mut().enumerate() {
            publisher.join(cluster.address(node)).await?;
            publisher.finish_down_to(0).await?;
            for number in 2..=3 {
                let next = numbered(publisher.name(), number, 0);
                publisher.publish(&format!("{}/{node}", self.topic), next, 2).await?;
            }
            publisher.finish_down_to(0).await?;
        }
        for (node, subscriber) in self.subscribers.iter_mut().enumerate() {
            subscriber.join(cluster.address(node % 3)).await?;
            subscriber.drain(3 * self.publishers.len()).await?;
            let history = History::of(subscriber.delivered());
            for publisher in &self.publishers {
                let judged = history.judge(publisher.name(), Expected::ExactlyOnce(3));
                judged.with_context(|| format!("what came to {}", subscriber.name()))?;
            }
        }
        Ok(())
    }
}

/// Adds state that the backup must preserve: a retained message, an ACL and a setting.
async fn furnish(cluster: &Cluster) -> Result<()> {
    let mut keeper = Publisher::new(Connect::clean(Version::V5, unique("keeper")));
    keeper.join(cluster.address(0)).await?;
    let kept = frame::publish_with(Version::V5, "kept/door", "open", 1, Some(1), false, true, &[]);
    keeper.client()?.send(&kept).await?;
    keeper.client()?.receive_ack(quartet_tests::AckKind::PubAck, 1).await?;
    let file = cluster.directory().join("acl");
    fs::write(&file, RULES)?;
    cluster.run(0, &["acl", "load", &file.display().to_string()]).await?.expect_code(0)?;
    cluster.run(0, &["settings", "set", "maximum_sessions=4321"]).await?.expect_code(0)?;
    Ok(())
}

/// Returns the command-line listings of the retained messages, the ACL and the settings, for comparing two clusters.
async fn furniture(cluster: &Cluster) -> Result<Vec<String>> {
    let mut seen = Vec::new();
    for words in [&["retained", "list", "kept/#"][..], &["acl", "show"], &["settings"]] {
        seen.push(cluster.run(0, words).await?.expect_code(0)?.stdout);
    }
    Ok(seen)
}

/// Downloads a backup from the HTTP API of `node` into the file `to`.
async fn over_http(cluster: &Cluster, node: usize, to: &Path) -> Result<()> {
    let mut socket = TcpStream::connect(cluster.http_address(node)).await?;
    let request = format!("GET /api/v1/backup HTTP/1.0\r\nAuthorization: Bearer {TOKEN}\r\n\r\n");
    socket.write_all(request.as_bytes()).await?;
    let mut answer = Vec::new();
    socket.read_to_end(&mut answer).await?;
    let end = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").context("no head")?;
    let head = String::from_utf8_lossy(&answer[..end]).into_owned();
    ensure!(head.contains(" 200 ") && head.contains("application/octet-stream"), "{head}");
    Ok(fs::write(to, &answer[end + 4..])?)
}

#[test]
fn backup_taken_under_load_restores_to_a_second_cluster_with_its_open_handshakes() -> Result<()> {
    story(LIMIT, async {
        // Raise the queue limits, so that the offline subscriber misses nothing however fast this machine publishes.
        let toml = "[settings]\nmaximum_queued_messages = 10000000\nmaximum_queued_bytes = \"4 GiB\"\n";
        let first =
            Cluster::start_with(ClusterOptions { toml: toml.to_owned(), ..ClusterOptions::default() });
        let first = first.await?;
        furnish(&first).await?;
        let stopped = Stopped::begin(&first).await?;

        let mut away = Subscriber::new(Connect::kept(Version::V5, unique("away")));
        away.join(first.address(0)).await?;
        away.subscribe("load/#", 2).await?;
        drop(away.detach());
        let addresses: Vec<_> = (0..3).map(|node| first.address(node)).collect();
        let reader = Connect::kept(Version::V5, unique("reader"));
        let reader = Reader::start(addresses.clone(), reader, "load/#", 2).await?;
        let publisher = Publisher::new(Connect::kept(Version::V311, unique("load")));
        let name = publisher.name().to_owned();
        let mut load = Load::start(addresses, publisher, "load/x", 2, WINDOW);
        load.acknowledged(500).await?;

        let file = first.directory().join("full.backup");
        let at = file.display().to_string();
        let (owed, began) = (load.count(), Instant::now());
        let made = create(&at, &first).await?.expect_code(0)?;
        let creating = began.elapsed();
        create(&at, &first).await?.expect_code(1)?.says(&["exists already"])?;
        load.acknowledged(load.count() + 200).await?;
        let shown = backup(&["show", &at, "--json"]).await?.expect_code(0)?.json()?;
        ensure!(shown == made.json()?, "{shown} is shown, made was {made:?}");
        // The backup must contain the open handshakes. The publishers `from-0` and `from-1` have not sent their PUBREL.
        ensure!(shown["unreleased"].as_u64() >= Some(2) && shown["inflight"].as_u64() >= Some(4), "{shown}");
        ensure!(shown["access_rules"] == 1 && shown["retained_messages"] == 1, "{shown}");

        // The new cluster: the first and the last seed wait with empty disks; the second one gets the backup.
        let options = ClusterOptions { certificates: true, ..ClusterOptions::default() };
        let mut second = Cluster::prepare(&options)?;
        for node in [0, 2] {
            second.restart(node)?;
        }
        let began = Instant::now();
        let restored = restore(&at, &second, 1).await?.expect_code(0)?;
        let restoring = began.elapsed();
        restored.says(&["start this node, and node-1 and node-3 with empty data directories"])?;
        restore(&at, &second, 1).await?.expect_code(1)?.says(&["holds a node's disk"])?;
        second.restart(1)?;
        second.node_serves(1).await?;
        let serving = began.elapsed();
        second.run(1, &["cluster", "wait"]).await?.expect_code(0)?;
        let voters = second.status_from(1).await?;
        let votes = |node: &&quartet_tests::NodeStatus| node.all["voter"] == true && node.role != "down";
        ensure!(voters.iter().filter(votes).count() == 3, "the wait is over before all vote: {voters:?}");
        let whole = began.elapsed();
        second.serves().await?;
        ensure!(voters.iter().all(|node| node.all["node_id"].as_u64() > Some(3)), "old ids: {voters:?}");

        stopped.finish(&second).await?;
        let mut last = Publisher::new(Connect::clean(Version::V5, unique("last")));
        last.join(second.address(0)).await?;
        last.publish("load/last", "last", 2).await?;
        last.finish_down_to(0).await?;
        away.join(second.address(2)).await?;
        away.drain_to(b"last").await?;
        let came = away.delivered().iter().filter_map(|delivery| parse_numbered(&delivery.payload));
        let came = came.map(|(_, number)| number).max().unwrap_or_default();
        ensure!(came >= owed, "{owed} were acknowledged before the backup began, {came} are in it");
        History::of(away.delivered()).judge(&name, Expected::ExactlyOnce(came))?;
        let (given, restored) = (furniture(&first).await?, furniture(&second).await?);
        ensure!(given == restored, "{given:#?} became {restored:#?}");

        // The restored cluster is an ordinary one: it can be backed up, and it survives the loss of the node on which it was restored.
        let again = second.directory().join("again.backup").display().to_string();
        second.run(0, &["backup", "create", &again]).await?.expect_code(0)?;
        second.kill(1)?;
        second.node_serves(0).await?;

        // The first cluster was not disturbed.
        let report = load.stop().await?;
        let mut end = Publisher::new(Connect::clean(Version::V5, unique("end")));
        end.join(first.address(0)).await?;
        end.publish("load/end", "end", 2).await?;
        end.finish_down_to(0).await?;
        let reader = reader.until("end").await?;
        History::of(reader.delivered()).judge(&report.name, Expected::ExactlyOnce(report.sent))?;
        ensure!(report.reconnects == 0, "{} connections were lost", report.reconnects);
        tell(format!(
            "    backup {creating:.2?} ({} KiB); restore {restoring:.2?}, first node serves after {serving:.2?}, three \
             vote after {whole:.2?}; 0 lost, 0 doubled of {}, longest gap {:.2?}",
            shown["bytes"].as_u64().unwrap_or_default() >> 10,
            report.sent,
            report.longest_gap
        ));
        first.healthy().await
    })
}

#[test]
fn truncated_or_corrupted_backup_is_rejected() -> Result<()> {
    story(LIMIT, async {
        let options = ClusterOptions {
            nodes: 1,
            toml: "[http.api]\ntokens = \"tokens\"\n".to_owned(),
            ..ClusterOptions::default()
        };
        let mut cluster = Cluster::prepare(&options)?;
        fs::write(cluster.node_directory(0).join("tokens"), format!("ops {TOKEN}\n"))?;
        cluster.restart(0)?;
        cluster.serves().await?;
        let mut away = Subscriber::new(Connect::kept(Version::V5, unique("away")));
        away.join(cluster.address(0)).await?;
        away.subscribe("a/#", 2).await?;
        drop(away.detach());
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("p")));
        publisher.join(cluster.address(0)).await?;
        for number in 1..=50 {
            publisher.publish("a/b", numbered("p", number, 500), 2).await?;
        }
        publisher.finish_down_to(0).await?;

        let file = cluster.directory().join("whole.backup");
        over_http(&cluster, 0, &file).await?;
        let shown = backup(&["show", &file.display().to_string()]).await?.expect_code(0)?;
        shown.says(&["50 messages queued"])?;
        let whole = fs::read(&file)?;
        let target = Cluster::prepare(&ClusterOptions { nodes: 1, ..ClusterOptions::default() })?;
        let damaged = cluster.directory().join("damaged.backup");
        let at = damaged.display().to_string();
        let middle = whole.len() / 2;
        let flipped = whole.iter().enumerate().map(|(at, byte)| if at == middle { byte ^ 4 } else { *byte });
        for (bytes, words) in [
            (whole[..whole.len() - 1].to_vec(), "it ends early, after"),
            (flipped.collect(), "from byte "),
            ([&whole[..], b"more"].concat(), "bytes behind its end"),
            (b"# not a backup\n".to_vec(), "it does not start like a backup"),
        ] {
            fs::write(&damaged, bytes)?;
            backup(&["show", &at]).await?.expect_code(1)?.says(&[words])?;
            restore(&at, &target, 0).await?.expect_code(1)?.says(&[words])?;
        }
        // The failed restores left nothing behind, so the intact backup can be restored into the same directory.
        restore(&file.display().to_string(), &target, 0).await?.expect_code(0)?;
        Ok(())
    })
}

/// Backs up and restores 1,000 sessions (100,000 with `QUARTET_LONG=1`), and prints how long that takes.
#[test]
fn many_sessions_are_backed_up_and_restored() -> Result<()> {
    /// The number of clients that connect concurrently.
    const AT_ONCE: u64 = 50;
    story(4 * LIMIT, async {
        let sessions = size(1_000, 100_000);
        let first = Cluster::start().await?;
        let mut comers = tokio::task::JoinSet::new();
        for comer in 0..AT_ONCE {
            let address = first.address(usize::try_from(comer % 3)?);
            comers.spawn(async move {
                for number in (comer..sessions).step_by(usize::try_from(AT_ONCE)?) {
                    let mut client = Subscriber::new(Connect::kept(Version::V5, format!("many-{number}")));
                    client.join(address).await?;
                    client.subscribe(&format!("many/{number}"), 1).await?;
                    client.client()?.send(&frame::disconnect()).await?;
                }
                anyhow::Ok(())
            });
        }
        while let Some(come) = comers.join_next().await {
            come??;
        }
        let file = first.directory().join("many.backup").display().to_string();
        let began = Instant::now();
        let made = create(&file, &first).await?.expect_code(0)?;
        let creating = began.elapsed();
        let made = made.json()?;
        ensure!(made["sessions"] == sessions && made["subscriptions"] == sessions, "{made}");
        let mut second = Cluster::prepare(&ClusterOptions::default())?;
        let began = Instant::now();
        restore(&file, &second, 0).await?.expect_code(0)?;
        let restoring = began.elapsed();
        (0..3).try_for_each(|node| second.restart(node))?;
        second.node_serves(0).await?;
        let serving = began.elapsed();
        second.serves().await?;
        let whole = began.elapsed();
        ensure!(second.status_number(2, "sessions").await? >= sessions, "some are not there");
        tell(format!(
            "    {sessions} sessions, {} MiB: backup {creating:.2?}; restore {restoring:.2?}, first node serves after \
             {serving:.2?}, all three after {whole:.2?}",
            made["bytes"].as_u64().unwrap_or_default() >> 20
        ));
        Ok(())
    })
}

#[test]
fn backup_metrics_count_only_backups_that_were_written_successfully() -> Result<()> {
    story(LIMIT, async {
        let toml = "[http.api]\ntokens = \"tokens\"\n".to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() })?;
        fs::write(cluster.node_directory(0).join("tokens"), format!("ops {TOKEN}\n"))?;
        cluster.restart_all().await?;
        let mut failing = tokio::process::Command::new(quartet_tests::quartet_binary()?);
        failing.args(["backup", "create", "-", "--address", &cluster.any_peer()?]);
        ensure!(
            !failing.stdout(fs::File::options().write(true).open("/dev/full")?).status().await?.success()
        );
        cluster.logs(0, &["a backup "]).await?;
        cluster.metric_becomes(0, "quartet_last_backup_timestamp_seconds", 0).await?;

        create(&cluster.directory().join("stored").display().to_string(), &cluster).await?.expect_code(0)?;
        cluster.metric_becomes(0, "quartet_backups_made_total", 1).await?;
        ensure!(cluster.metric(0, "quartet_last_backup_timestamp_seconds").await? > 0.0);
        over_http(&cluster, 0, &cluster.directory().join("fetched")).await?;
        cluster.metric_becomes(0, "quartet_backups_made_total", 2).await
    })
}

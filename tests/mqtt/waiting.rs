//! Tests publishers that wait for room (docs/full-queues.md), with default settings apart from a small budget or limit. The detailed rules
//! are tested in `crates/core/broker` and `crates/core/connection`.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quartet_tests::{
    AckKind, BOTH, Client, Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Packet, Publisher,
    SOON, Step, Subscriber, Version, WillWatcher, frame, numbered, quartet, story, unique, until, with_will,
};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::security::users::Plant;
use crate::storage::backlog_operator::one_node;

const TOPIC: &str = "orders";

/// The messages of one publisher, and the bytes of each. [`SMALL_BUDGET`] has room for less than a third of them.
const COUNT: u16 = 400;
const SIZE: usize = 1000;

const SMALL_BUDGET: &str = "[settings]\nbacklog_budget = \"128 KiB\"\n";
const SHORT_QUEUES: &str = "[settings]\nmaximum_queued_messages = 5\n";

/// Returns a subscriber of [`TOPIC`] that has gone away. `session` is the name by which operators know it.
async fn absent(cluster: &Cluster, connect: Connect, session: &str) -> Result<Subscriber> {
    let mut subscriber = Subscriber::new(Connect { receive_maximum: Some(20), ..connect });
    subscriber.join(cluster.address(0)).await?;
    subscriber.subscribe(TOPIC, 2).await?;
    drop(subscriber.detach());
    cluster.until_left(session).await?;
    Ok(subscriber)
}

async fn absent_archive(cluster: &Cluster) -> Result<Subscriber> {
    absent(cluster, Connect::kept(Version::V5, "archive"), "archive").await
}

/// Returns a publisher that has sent `count` numbered messages at QoS 2, and has read no answer.
async fn burst(address: SocketAddr, connect: Connect, count: u16) -> Result<Publisher> {
    let name = connect.client_id.clone();
    let mut publisher = Publisher::new(connect);
    publisher.join(address).await?;
    for number in 1..=count {
        publisher.publish(TOPIC, numbered(&name, number.into(), SIZE), 2).await?;
    }
    Ok(publisher)
}

/// Finishes the handshakes of all messages that have got in. Fails on a refusal, and if no message is left to wait.
async fn finish_all_but_held(publisher: &mut Publisher) -> Result<()> {
    let mut has_read = true;
    while has_read {
        has_read = false;
        publisher.client()?.catch_up().await?;
        while let Some((id, step)) = publisher.read_within(Duration::ZERO).await? {
            has_read = true;
            if step == Some(Step::Received) {
                publisher.answer(id).await?;
            }
        }
    }
    ensure!(publisher.unfinished() > 0, "no message of {} waits", publisher.name());
    Ok(())
}

/// Checks that the session holds exactly as many messages as were acknowledged, and has dropped none.
async fn holds_all_acknowledged(cluster: &Cluster, session: &str, acknowledged: u64) -> Result<()> {
    let queue = cluster.session(session).await?["queue"].take();
    ensure!(
        acknowledged > 0 && queue["messages"] == acknowledged && queue["overflowed"] == 0,
        "{acknowledged} were acknowledged: {queue}"
    );
    Ok(())
}

/// Lets both finish, and checks that each message of the burst has come once and in order.
async fn all_arrives(publisher: &mut Publisher, subscriber: &mut Subscriber, count: u16) -> Result<()> {
    let total = subscriber.delivered().len() + usize::from(count);
    tokio::try_join!(publisher.finish_down_to(0), subscriber.drain(total))?;
    subscriber.client()?.silence().await?;
    History::of(subscriber.delivered()).judge(publisher.name(), Expected::ExactlyOnce(count.into()))
}

#[test]
fn full_budget_loses_no_acknowledged_message_and_the_rest_follows() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node(SMALL_BUDGET).await?;
        let mut archive = absent_archive(&cluster).await?;
        for address in [cluster.address(0), cluster.websocket_address(0)] {
            for version in BOTH {
                let mut desk = burst(address, Connect::kept(version, unique("desk")), COUNT).await?;
                finish_all_but_held(&mut desk).await?;
                holds_all_acknowledged(&cluster, "archive", desk.completed()).await?;

                archive.join(address).await?;
                all_arrives(&mut desk, &mut archive, COUNT).await?;
                drop(archive.detach());
                cluster.until_left("archive").await?;
            }
        }
        cluster.agrees_and_is_drained().await
    })
}

#[test]
fn waiting_messages_come_once_after_the_leader_and_their_own_node_are_killed() -> Result<()> {
    story(LIMIT, async {
        let patient = ClusterOptions::patient();
        let toml = format!("{}\n{SMALL_BUDGET}", patient.toml);
        let mut cluster = Cluster::start_with(ClusterOptions { toml, ..patient }).await?;
        let mut archive = absent_archive(&cluster).await?;
        let leader = cluster.leader().await?;
        let (own, third) = ((leader + 1) % 3, (leader + 2) % 3);
        let mut old = burst(cluster.address(own), Connect::kept(Version::V311, "old"), COUNT).await?;
        let mut new = burst(cluster.address(own), Connect::kept(Version::V5, "new"), COUNT).await?;
        finish_all_but_held(&mut old).await?;
        finish_all_but_held(&mut new).await?;

        cluster.kill(leader)?;
        cluster.serves().await?;
        finish_all_but_held(&mut old).await?;
        finish_all_but_held(&mut new).await?;
        holds_all_acknowledged(&cluster, "archive", old.completed() + new.completed()).await?;
        cluster.restart(leader)?;
        cluster.serves().await?;

        // The publishers do not read the answers of these turns. So they later resend both stored messages and waiting ones.
        archive.join(cluster.address(third)).await?;
        while archive.delivered().len() < 200 {
            archive.turn().await?;
        }
        cluster.kill(own)?;
        cluster.serves().await?;
        old.join(cluster.address(leader)).await?;
        new.join(cluster.address(third)).await?;
        tokio::try_join!(
            old.finish_down_to(0),
            new.finish_down_to(0),
            archive.drain(2 * usize::from(COUNT))
        )?;
        let history = History::of(archive.delivered());
        history.judge("old", Expected::ExactlyOnce(COUNT.into()))?;
        history.judge("new", Expected::ExactlyOnce(COUNT.into()))?;
        cluster.agrees_and_is_drained().await
    })
}

/// Counts the commands in the Raft log that are from clients with `desk` in their ids.
async fn commands_of_desks(cluster: &Cluster) -> Result<usize> {
    let config = cluster.node_directory(0).join("quartet.toml").display().to_string();
    let dump = quartet(["log", "dump", "--config", &config]).await?.expect_code(0)?.stdout;
    Ok(dump.lines().filter(|line| line.contains("desk")).count())
}

#[test]
fn held_clients_have_their_pings_answered_and_cause_no_log_entry() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node(SHORT_QUEUES).await?;
        absent_archive(&cluster).await?;
        let mut desks = Vec::new();
        for version in BOTH.into_iter().cycle().take(10) {
            let mut desk = burst(cluster.address(0), Connect::kept(version, unique("desk")), 10).await?;
            finish_all_but_held(&mut desk).await?;
            desks.push(desk);
        }
        let before = commands_of_desks(&cluster).await?;
        // That is longer than the pause between two tries in a cluster that cannot call its waiters.
        for _ in 0..6 {
            sleep(Duration::from_secs(1)).await;
            for desk in &mut desks {
                desk.client()?.ping().await?;
            }
        }
        // Nor does the leader make entries for them. It makes one every few seconds even without clients, so this looks for a gap.
        until("the log stands still", async || {
            let index = cluster.status_number(0, "last_log").await?;
            sleep(Duration::from_secs(2)).await;
            Ok(cluster.status_number(0, "last_log").await? == index)
        })
        .await?;
        let after = commands_of_desks(&cluster).await?;
        ensure!(
            before > 0 && after == before,
            "the log had {before} commands of theirs, and now has {after}"
        );
        holds_all_acknowledged(&cluster, "archive", 5).await
    })
}

#[test]
fn will_comes_when_a_socket_is_reset_that_the_node_no_longer_reads() -> Result<()> {
    const PHOTO: usize = 64 << 10;
    /// One connection may hold 30 % of an eighth of `memory_mark`, which is a few photos more than this.
    const BELOW_THE_BOUND: u16 = 140;
    /// Twice the node's whole account.
    const FAR_TOO_MANY: u16 = 1024;
    story(LIMIT, async {
        let cluster = one_node(&format!("[limits]\nmemory_mark = \"256 MiB\"\n{SHORT_QUEUES}")).await?;
        let mut archive = absent_archive(&cluster).await?;
        let mut watcher = WillWatcher::new(cluster.address(0), "gone").await?;
        for (name, address) in [("tcp", cluster.address(0)), ("websocket", cluster.websocket_address(0))] {
            // With this Keep Alive, nothing but the reset ends the connection during the test.
            let connect = Connect { keep_alive: 3600, ..with_will(Version::V311, "gone", name, 1, 0) };
            let mut camera = Client::connect(address, &connect).await?;
            let photo = |id: u16| {
                frame::publish(Version::V311, TOPIC, numbered(name, id.into(), PHOTO), 1, Some(id), false)
            };
            for id in 1..=BELOW_THE_BOUND {
                camera.send(&photo(id)).await?;
            }
            camera.ping().await?;
            let mut id = BELOW_THE_BOUND + 1;
            while let Ok(sent) = timeout(Duration::from_secs(3), camera.send(&photo(id))).await {
                sent?;
                id += 1;
                ensure!(id < FAR_TOO_MANY, "the node does not stop reading");
            }
            ensure!(!watcher.heard(cluster.address(0)).await?.contains_key(name), "the node has closed it");
            camera.reset()?;
            watcher.waits_for(name, SOON).await?;
        }
        // The waiting messages have gone with their connections.
        archive.join(cluster.address(0)).await?;
        archive.drain(5).await?;
        archive.client()?.silence().await?;
        History::of(archive.delivered()).judge("tcp", Expected::ExactlyOnce(5))
    })
}

#[test]
fn client_that_receives_its_own_burst_does_not_block_itself() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node(&format!("{SHORT_QUEUES}maximum_inflight = 5\n")).await?;
        for version in BOTH {
            let name = unique("echo");
            let mut client = Client::connect(cluster.address(0), &Connect::kept(version, &name)).await?;
            client.subscribe(1, &[(&name, 1)]).await?;
            for id in 1..=100 {
                client.send(&frame::publish(version, &name, id.to_string(), 1, Some(id), false)).await?;
            }
            for id in 1..=100 {
                let message = client.take().await?;
                ensure!(message.payload == id.to_string().as_bytes(), "{message} in place of {id}");
                ensure!(client.receive_ack(AckKind::PubAck, id).await? == 0);
            }
            client.silence().await?;
        }
        Ok(())
    })
}

#[test]
fn client_that_acknowledges_only_after_its_own_puback_does_not_block_itself() -> Result<()> {
    story(LIMIT, async {
        // Three jobs fill the worker's window and its queue, which also has to take the results.
        let cluster = one_node("[settings]\nmaximum_queued_messages = 2\nmaximum_inflight = 1\n").await?;
        let mut desk = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "desk")).await?;
        for version in BOTH {
            let name = unique("worker");
            let mut worker = Client::connect(cluster.address(0), &Connect::kept(version, &name)).await?;
            worker.subscribe(1, &[(&name, 1)]).await?;
            for id in 1..=3 {
                desk.publish(&name, format!("job {id}"), 1, id).await?;
            }
            for id in 1..=3 {
                let job = worker.receive_publish().await?;
                ensure!(job.payload == format!("job {id}").as_bytes(), "{job} in place of job {id}");
                worker.publish(&name, format!("result {id}"), 1, id).await?;
                worker.finish(&job).await?;
            }
            for id in 1..=3 {
                ensure!(worker.take().await?.payload == format!("result {id}").as_bytes());
            }
            worker.silence().await?;
        }
        Ok(())
    })
}

#[test]
fn deaf_clean_session_is_closed_and_the_publisher_goes_on() -> Result<()> {
    const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
    story(LIMIT, async {
        let toml = format!("[limits]\nwrite_timeout = \"{}s\"\n{SHORT_QUEUES}", WRITE_TIMEOUT.as_secs());
        let cluster = one_node(&toml).await?;
        let mut archive = absent_archive(&cluster).await?;
        archive.join(cluster.address(0)).await?;
        let connect = Connect { receive_maximum: Some(1), ..Connect::clean(Version::V5, "deaf") };
        let mut deaf = Client::connect(cluster.address(0), &connect).await?;
        deaf.subscribe(1, &[(TOPIC, 1)]).await?;

        let began = Instant::now();
        let mut desk = burst(cluster.address(0), Connect::kept(Version::V5, "desk"), 50).await?;
        all_arrives(&mut desk, &mut archive, 50).await?;
        ensure!(began.elapsed() >= WRITE_TIMEOUT, "the publisher has not waited for the deaf client");
        let code = deaf.closed().await?;
        ensure!(code == Some(0x97), "closed with {code:02x?}");
        Ok(())
    })
}

#[test]
fn tenant_at_its_quota_waits_while_another_goes_on() -> Result<()> {
    story(LIMIT, async {
        let plant = Plant::start_with(ClusterOptions { nodes: 1, ..ClusterOptions::default() }).await?;
        let cluster = &plant.cluster;
        plant.run("tenant add acme --stored-bytes 128KiB").await?;
        plant.run("tenant add bolt").await?;
        let acme_secret = plant.run("user add acme --tenant acme").await?;
        let bolt_secret = plant.run("user add bolt --tenant bolt").await?;
        let acme = |name| Connect::kept(Version::V5, name).with_login("acme", acme_secret.as_str());
        let bolt = |name| Connect::kept(Version::V5, name).with_login("bolt", bolt_secret.as_str());
        let mut archive = absent(cluster, acme("archive"), "acme/archive").await?;
        absent(cluster, bolt("archive"), "bolt/archive").await?;

        let mut desk = burst(cluster.address(0), acme("desk"), COUNT).await?;
        finish_all_but_held(&mut desk).await?;
        burst(cluster.address(0), bolt("desk"), COUNT).await?.finish_down_to(0).await?;
        holds_all_acknowledged(cluster, "acme/archive", desk.completed()).await?;
        holds_all_acknowledged(cluster, "bolt/archive", COUNT.into()).await?;

        archive.join(cluster.address(0)).await?;
        all_arrives(&mut desk, &mut archive, COUNT).await
    })
}

/// Acknowledges each message only when the result that it has published for it is acknowledged.
async fn pass_on(mut worker: Client, to: String, hops: u16) -> Result<Client> {
    for hop in 1..=hops {
        let Packet::Publish(job) = worker.receive().await? else { bail!("no job for hop {hop} to {to}") };
        worker.publish(&to, "result", 1, hop).await?;
        worker.send(&frame::puback(job.id.context("a job at QoS 1")?)).await?;
    }
    Ok(worker)
}

#[test]
fn long_ring_of_workers_with_full_queues_keeps_moving() -> Result<()> {
    const WORKERS: usize = 70;
    const HOPS: u16 = 10;
    story(LIMIT, async {
        let cluster = one_node(SHORT_QUEUES).await?;
        let mut feeder = Client::connect(cluster.address(0), &Connect::clean(Version::V5, "feeder")).await?;
        let mut workers = Vec::new();
        for place in 0..WORKERS {
            let name = format!("ring-{place}");
            let connect = Connect { receive_maximum: Some(1), ..Connect::kept(Version::V5, &name) };
            let mut worker = Client::connect(cluster.address(0), &connect).await?;
            worker.subscribe(1, &[(&name, 1)]).await?;
            // One is in flight, and five fill the queue.
            for id in 1..=6 {
                feeder.publish(&name, "job", 1, id).await?;
            }
            workers.push(pass_on(worker, format!("ring-{}", (place + 1) % WORKERS), HOPS));
        }
        let finished = JoinSet::from_iter(workers).join_all().await;
        finished.into_iter().try_for_each(|worker| worker.map(drop))
    })
}

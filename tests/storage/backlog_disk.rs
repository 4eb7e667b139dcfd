//! Tests the files that hold queued messages (backlogs) on real nodes: catching up by snapshot, reclaiming disk space, backups, and
//! repairing damage.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quartet_tests::{
    Cluster, ClusterOptions, Connect, Expected, History, LIMIT, Publisher, Subscriber, Version, numbered,
    quartet, story, unique, until,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The payload size in bytes. 64 messages make one MiB.
const BYTES: usize = 16 << 10;

/// The index of the node that its peers reach only through the throttling [`Relay`].
const FAR: usize = 2;

const MIB: f64 = (1 << 20) as f64;

/// Cluster options that store every queue on disk and keep only 1 MiB of Raft log.
fn options(nodes: usize) -> ClusterOptions {
    let toml =
        "[settings]\nqueued_in_memory = 0\n[storage]\ncheckpoint_after = \"1 MiB\"\nlog_kept = \"1 MiB\"\n";
    ClusterOptions { nodes, toml: toml.to_owned(), ..ClusterOptions::default() }
}

/// An offline subscriber, and the publisher that fills its queue.
struct Waiting {
    subscriber: Subscriber,
    publisher: Publisher,
    topic: String,
    sent: u32,
}

impl Waiting {
    async fn begin(cluster: &Cluster) -> Result<Self> {
        let (topic, mut subscriber) =
            (unique("t"), Subscriber::new(Connect::kept(Version::V5, unique("away"))));
        subscriber.join(cluster.address(0)).await?;
        subscriber.subscribe(&topic, 2).await?;
        drop(subscriber.detach());
        cluster.until_left(subscriber.name()).await?;
        let mut publisher = Publisher::new(Connect::kept(Version::V5, unique("p")));
        publisher.join(cluster.address(0)).await?;
        Ok(Self { subscriber, publisher, topic, sent: 0 })
    }

    async fn add(&mut self, mebibytes: u32) -> Result<()> {
        for _ in 0..mebibytes * 64 {
            self.sent += 1;
            let payload = numbered(self.publisher.name(), self.sent.into(), BYTES);
            self.publisher.publish(&self.topic, payload, 2).await?;
            self.publisher.finish_down_to(16).await?;
        }
        self.publisher.finish_down_to(0).await
    }

    /// Reconnects the subscriber to the node at `address`, and checks that all queued messages arrive once and in order.
    async fn read(&mut self, address: SocketAddr) -> Result<()> {
        self.subscriber.join(address).await?;
        self.subscriber.drain(self.sent as usize).await?;
        let history = History::of(self.subscriber.delivered());
        history.judge(self.publisher.name(), Expected::ExactlyOnce(self.sent.into())).map(drop)
    }
}

/// A TCP proxy in front of the node [`FAR`]. It forwards about 8 MiB per second, and cuts each connection after `cut_after` bytes.
#[derive(Clone)]
struct Relay {
    cut_after: Arc<AtomicU64>,
    /// New connections wait while this is locked.
    entrance: Arc<tokio::sync::Mutex<()>>,
}

impl Relay {
    /// Starts three nodes with the relay in front of the node `FAR`, and makes node 0 the leader.
    async fn in_cluster() -> Result<(Cluster, Self)> {
        let mut cluster = Cluster::prepare(&options(3))?;
        let target = cluster.peer_address(FAR);
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        for node in 0..3 {
            let path = cluster.node_directory(node).join("quartet.toml");
            // Refer to the relay by host name, because a node rejects a seed entry that has its own name but a different numeric address.
            let through = format!("=localhost:{}\"", listener.local_addr()?.port());
            fs::write(&path, fs::read_to_string(&path)?.replace(&format!("={target}\""), &through))?;
        }
        let cut_after = Arc::new(AtomicU64::new(u64::MAX));
        let relay = Self { cut_after, entrance: Arc::default() };
        let Self { cut_after, entrance } = relay.clone();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                drop(entrance.lock().await);
                tokio::spawn(Self::carry(near, target, Arc::clone(&cut_after)));
            }
        });
        cluster.restart_all().await?;
        if cluster.leader().await? != 0 {
            cluster.run(0, &["cluster", "transfer-leader", &Cluster::name(0)]).await?;
        }
        until("the first node leads", || async { Ok(cluster.leader().await? == 0) }).await?;
        Ok((cluster, relay))
    }

    async fn carry(mut near: TcpStream, target: SocketAddr, cut_after: Arc<AtomicU64>) -> Result<()> {
        let mut far = TcpStream::connect(target).await?;
        near.set_nodelay(true).and(far.set_nodelay(true))?;
        let ((mut near_in, mut near_out), (mut far_in, mut far_out)) = (near.split(), far.split());
        let requests = async {
            let (mut buffer, mut carried) = (vec![0; 256 << 10], 0);
            while let count @ 1.. = near_in.read(&mut buffer).await?
                && carried < cut_after.load(Ordering::Relaxed)
            {
                far_out.write_all(&buffer[..count]).await?;
                carried += count as u64;
                tokio::time::sleep(Duration::from_micros(count as u64 / 8)).await;
            }
            Ok(())
        };
        tokio::select! {
            ended = requests => ended,
            ended = tokio::io::copy(&mut far_in, &mut near_out) => Ok(ended.map(drop)?),
        }
    }
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<_> =
        paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

/// Returns the sorted paths of a node's files of queued messages, without unfinished `.part` files.
fn message_files(cluster: &Cluster, node: usize) -> Vec<PathBuf> {
    let mut files = files_below(&cluster.data_directory(node));
    files.retain(|path| path.parent().is_some_and(|parent| parent.ends_with("backlog")));
    files.retain(|path| path.extension().is_some_and(|ending| ending != "part"));
    files
}

fn mebibytes(files: &[PathBuf]) -> f64 {
    files.iter().flat_map(fs::metadata).map(|about| about.len()).sum::<u64>() as f64 / MIB
}

async fn until_on_disk(cluster: &Cluster, node: usize, least: f64) -> Result<()> {
    until("the backlog is in files", || async { Ok(mebibytes(&message_files(cluster, node)) >= least) }).await
}

/// Waits until the leader has purged its log past the index `beyond`, so that a node that stopped there needs a snapshot.
async fn purges(cluster: &Cluster, beyond: f64) -> Result<()> {
    let (dir, next) = (cluster.data_directory(0).display().to_string(), (beyond + 10.0).to_string());
    until("the log is purged", || async {
        let dump = quartet(["log", "dump", "--data-dir", &dir, "--json", "--to", &next]).await?;
        Ok(!dump.stdout.contains("\"index\""))
    })
    .await
}

async fn kill_far(cluster: &mut Cluster) -> Result<f64> {
    cluster.kill(FAR)?;
    cluster.metric(0, "quartet_raft_commit_index").await
}

async fn received(cluster: &Cluster) -> Result<f64> {
    Ok(cluster.metric(FAR, "quartet_snapshot_received_bytes_total").await? / MIB)
}

#[test]
fn a_node_catches_up_under_load_with_one_snapshot() -> Result<()> {
    story(LIMIT, async {
        let (mut cluster, _relay) = Relay::in_cluster().await?;
        let mut waiting = Waiting::begin(&cluster).await?;
        let stopped_at = kill_far(&mut cluster).await?;
        waiting.add(24).await?;
        purges(&cluster, stopped_at).await?;
        cluster.restart(FAR)?;
        // Publish 4 MiB per second, half of the relay's bandwidth. During the snapshot transfer this writes far more log than is normally
        // kept.
        for _ in 0..20 {
            let pause = tokio::time::sleep(Duration::from_millis(250));
            tokio::join!(waiting.add(1), pause).0?;
        }
        cluster.node_serves(FAR).await?;
        waiting.read(cluster.address(FAR)).await?;
        cluster.metric_becomes(FAR, "quartet_snapshots_installed_total", 1).await
    })
}

#[test]
fn a_node_that_accepts_a_snapshot_late_needs_no_second_one() -> Result<()> {
    story(LIMIT, async {
        let (mut cluster, relay) = Relay::in_cluster().await?;
        let mut waiting = Waiting::begin(&cluster).await?;
        let stopped_at = kill_far(&mut cluster).await?;
        waiting.add(4).await?;
        purges(&cluster, stopped_at).await?;
        let closed = relay.entrance.lock().await;
        cluster.restart(FAR)?;
        // The leader writes several checkpoints while its offer of a snapshot waits in the relay.
        for _ in 0..6 {
            let pause = tokio::time::sleep(Duration::from_millis(250));
            tokio::join!(waiting.add(2), pause).0?;
        }
        drop(closed);
        cluster.node_serves(FAR).await?;
        waiting.read(cluster.address(FAR)).await?;
        cluster.metric_becomes(FAR, "quartet_snapshots_installed_total", 1).await
    })
}

#[test]
fn repeatedly_interrupted_snapshot_transfer_resumes_where_it_stopped() -> Result<()> {
    story(LIMIT, async {
        let (mut cluster, relay) = Relay::in_cluster().await?;
        let mut waiting = Waiting::begin(&cluster).await?;
        let stopped_at = kill_far(&mut cluster).await?;
        // Fill both parts of the snapshot: database rows (retained messages) and message files (the queue). Each exceeds the 4 MiB after
        // which the relay cuts a connection.
        for number in 0..8 {
            let retained = quartet_tests::frame::publish_with(
                Version::V5,
                format!("r/{number}"),
                vec![7; 900 << 10],
                0,
                None,
                false,
                true,
                &[],
            );
            waiting.publisher.client()?.send(&retained).await?;
        }
        waiting.add(10).await?;
        purges(&cluster, stopped_at).await?;
        relay.cut_after.store(4 << 20, Ordering::Relaxed);
        cluster.restart(FAR)?;
        cluster.node_serves(FAR).await?;
        relay.cut_after.store(u64::MAX, Ordering::Relaxed);
        cluster.logs(0, &["broke off, and goes on"]).await?;
        let received = received(&cluster).await?;
        ensure!((16.0..24.0).contains(&received), "{received} MiB were received for 17");
        waiting.read(cluster.address(FAR)).await
    })
}

#[test]
fn snapshot_transfer_skips_messages_that_the_node_already_has_on_disk() -> Result<()> {
    story(LIMIT, async {
        let (mut cluster, _relay) = Relay::in_cluster().await?;
        let mut waiting = Waiting::begin(&cluster).await?;
        waiting.add(12).await?;
        until_on_disk(&cluster, FAR, 10.0).await?;
        let stopped_at = kill_far(&mut cluster).await?;
        waiting.add(4).await?;
        purges(&cluster, stopped_at).await?;
        cluster.restart(FAR)?;
        cluster.node_serves(FAR).await?;
        let received = received(&cluster).await?;
        ensure!((1.0..8.0).contains(&received), "{received} MiB were received, and it lacked 4 to 6");
        let collected = cluster.data_directory(FAR).join("checkpoints/received");
        until("the links to its files are removed", || async { Ok(!collected.exists()) }).await?;
        waiting.read(cluster.address(FAR)).await
    })
}

#[test]
fn disk_space_of_delivered_messages_is_reclaimed_in_an_idle_cluster() -> Result<()> {
    story(LIMIT, async {
        // Run once with queues on disk, and once with queues in memory, whose messages are checkpointed as database rows and blobs.
        for in_memory in ["0", "1_000_000_000"] {
            let toml = format!(
                "[settings]\nqueued_in_memory = {in_memory}\n[storage]\ncheckpoint_after = \"4 MiB\"\n"
            );
            let cluster = Cluster::start_with(ClusterOptions { toml, ..options(1) }).await?;
            let used = || mebibytes(&files_below(&cluster.data_directory(0).join("checkpoints")));
            let (mut first, mut second) = (Waiting::begin(&cluster).await?, Waiting::begin(&cluster).await?);
            // Interleave the two queues, so that every file holds messages of both.
            for _ in 0..4 {
                first.add(3).await?;
                second.add(1).await?;
            }
            until("they are on disk", || async { Ok(used() > 12.0) }).await?;
            first.read(cluster.address(0)).await?;
            until("the first queue's disk is back", || async { Ok(used() < 7.0) }).await?;
            second.read(cluster.address(0)).await?;
            until("all disk is back", || async { Ok(used() < 2.5 && message_files(&cluster, 0).is_empty()) })
                .await?;
        }
        Ok(())
    })
}

#[test]
fn backup_includes_queued_messages_that_are_on_disk() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(options(1)).await?;
        let mut waiting = Waiting::begin(&cluster).await?;
        waiting.add(4).await?;
        let file = cluster.directory().join("backup").display().to_string();
        let made = cluster.run(0, &["backup", "create", &file, "--json"]).await?.json()?;
        ensure!(made["queued_messages"] == waiting.sent, "{made}");

        let mut second = Cluster::prepare(&options(3))?;
        let config = second.node_directory(0).join("quartet.toml").display().to_string();
        quartet(["backup", "restore", &file, "--config", &config]).await?.expect_code(0)?;
        second.restart_all().await?;
        waiting.read(second.address(2)).await
    })
}

#[test]
fn damaged_and_missing_message_files_are_repaired_from_a_peer() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start_with(options(3)).await?;
        let mut waiting = Waiting::begin(&cluster).await?;
        for mebibytes in [2.0, 4.0, 6.0] {
            waiting.add(2).await?;
            until_on_disk(&cluster, 1, mebibytes - 1.0).await?;
        }
        // In the first round nobody reads, so the background checks must find the damaged and the missing file. In the second round a
        // subscriber may hit them first.
        for is_read in [false, true] {
            cluster.kill(1)?;
            let files = message_files(&cluster, 1);
            let [changed, missing, ..] = &files[..] else { anyhow::bail!("too few files: {files:?}") };
            let mut bytes = fs::read(changed)?;
            *bytes.get_mut(10_000).context("a short file")? ^= 1;
            fs::write(changed, bytes)?;
            fs::remove_file(missing)?;
            cluster.restart(1)?;
            cluster.node_serves(1).await?;
            if is_read {
                waiting.read(cluster.address(1)).await?;
            } else {
                until("both are repaired", || async {
                    Ok(cluster.log(1)?.matches("were repaired from").count() == 2)
                })
                .await?;
            }
        }
        cluster.logs(1, &["has a wrong checksum"]).await?;
        cluster.logs(1, &["is missing"]).await?;
        cluster.agrees_and_is_drained().await
    })
}

#[test]
fn cluster_recover_loses_only_the_messages_in_a_damaged_block() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::start_with(options(1)).await?;
        let mut waiting = Waiting::begin(&cluster).await?;
        waiting.add(1).await?;
        let first = cluster.metric(0, "quartet_raft_commit_index").await?;
        waiting.add(3).await?;
        // Files come before their checkpoint. Until that is durable, the log has their messages, and damage to them loses nothing.
        until("a checkpoint has the first messages", || async {
            Ok(cluster.metric(0, "quartet_checkpoint_index").await? >= first)
        })
        .await?;
        cluster.kill(0)?;
        let damaged = message_files(&cluster, 0).into_iter().min().context("no file")?;
        let mut bytes = fs::read(&damaged)?;
        *bytes.get_mut(10_000).context("a short file")? ^= 1;
        fs::write(damaged, bytes)?;

        let config = cluster.node_directory(0).join("quartet.toml").display().to_string();
        let files = || {
            std::process::Command::new("find")
                .arg(cluster.data_directory(0))
                .args(["-printf", "%p %s %T@\n"])
                .output()
        };
        let before = files()?;
        let told = quartet(["cluster", "recover", "--config", &config]).await?.expect_code(1)?;
        ensure!(files()? == before, "it has written without its flag");
        told.says(&[waiting.subscriber.name()])?;
        let lost: usize = told
            .stdout
            .split_whitespace()
            .skip_while(|word| *word != "damaged")
            .nth(1)
            .context("no damage")?
            .parse()?;
        ensure!((1..=8).contains(&lost), "{}", told.stdout);

        quartet(["cluster", "recover", "--config", &config, "--accept-loss"]).await?.expect_code(0)?;
        cluster.restart_all().await?;
        waiting.subscriber.join(cluster.address(0)).await?;
        waiting.subscriber.drain_to(&numbered(waiting.publisher.name(), waiting.sent.into(), BYTES)).await?;
        ensure!(waiting.subscriber.delivered().len() + lost == waiting.sent as usize);
        Ok(())
    })
}

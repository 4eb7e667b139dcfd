//! Tests of backlogs on a replica's disk: after crashes, in a recovery, under pressure, and with damage that no peer can fix.

use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use quartet_broker::LogIndex;
use quartet_replica::{Config, ConnectionAction, DiskInspector, recover};

use crate::harness::{Client, Cluster, until};

fn on_disk(config: &mut Config) {
    config.settings.queued_in_memory = 0;
}

fn payload(number: usize) -> Bytes {
    number.to_be_bytes().repeat(500).into()
}

/// Starts one node with an offline subscriber, whose connection ended in a crash. Returns the cluster and a connected publisher.
async fn with_absent_subscriber(change: fn(&mut Config)) -> (Cluster, Client) {
    let mut cluster = Cluster::start(1, change).await;
    Client::connect(cluster.node(0), 1, "away").await.subscribe(cluster.node(0), "t").await;
    restart(&mut cluster).await;
    let publisher = Client::connect(cluster.node(0), 1, "publisher").await;
    (cluster, publisher)
}

async fn restart(cluster: &mut Cluster) {
    cluster.abort(0).await;
    cluster.start_node(0).await;
    cluster.node(0).serving().await;
}

async fn publish(cluster: &Cluster, publisher: &mut Client, numbers: std::ops::Range<usize>) {
    let (node, end) = (cluster.node(0), numbers.end);
    for number in numbers {
        publisher.publish(node, "t", payload(number)).await;
    }
    until("all are acknowledged", async || (publisher.pubacks(node) == end).then_some(())).await;
}

async fn assert_has_all(cluster: &Cluster, count: usize) {
    let back = Client::connect(cluster.node(0), 9, "away").await;
    assert!(back.take(cluster.node(0), count).await.into_iter().eq((0..count).map(payload)));
}

fn files(cluster: &Cluster) -> Vec<PathBuf> {
    let found = fs::read_dir(cluster.dir(0).join("checkpoints/1/backlog")).unwrap();
    let mut files: Vec<_> = found.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_between_writing_message_files_and_the_checkpoint_loses_no_message() {
    let (mut cluster, mut publisher) = with_absent_subscriber(on_disk).await;
    publish(&cluster, &mut publisher, 0..100).await;
    cluster.node(0).replica.checkpoint().await.unwrap();
    publish(&cluster, &mut publisher, 100..200).await;
    // Plant a file for the newer messages, as an unfinished checkpoint would have left it.
    let next = cluster.node(0).replica.read(|broker| broker.next_message().0);
    let left = files(&cluster)[0].with_file_name(format!("{:016x}-{next:016x}.7", next - 50));
    fs::copy(&files(&cluster)[0], &left).unwrap();
    restart(&mut cluster).await;
    assert!(!left.exists());
    cluster.node(0).replica.checkpoint().await.unwrap();
    assert_has_all(&cluster, 200).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_keeps_queued_messages_from_both_backlog_files_and_the_log() {
    let (mut cluster, mut publisher) = with_absent_subscriber(on_disk).await;
    publish(&cluster, &mut publisher, 0..100).await;
    cluster.node(0).replica.checkpoint().await.unwrap();
    publish(&cluster, &mut publisher, 100..150).await;
    cluster.abort(0).await;
    assert_eq!(recover(&cluster.config(0)).await.unwrap().disk.queued_messages, 150);
    fs::remove_dir_all(cluster.dir(0).join("before-recovery")).unwrap();
    cluster.start_node(0).await;
    cluster.node(0).serving().await;
    assert_has_all(&cluster, 150).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_replay_loads_payloads_from_backlog_files() {
    let (mut cluster, mut publisher) = with_absent_subscriber(on_disk).await;
    publish(&cluster, &mut publisher, 0..5).await;
    cluster.node(0).replica.checkpoint().await.unwrap();
    assert_has_all(&cluster, 5).await;
    cluster.abort(0).await;
    let look = DiskInspector::open(cluster.dir(0)).unwrap();
    let mut replay = look.replay(look.replay_start(LogIndex(u64::MAX)).unwrap()).unwrap();
    let events = std::iter::from_fn(|| replay.step().unwrap()).flat_map(|entry| entry.events);
    let sent = events.filter_map(|event| match event.what {
        ConnectionAction::Sent { message, .. } => message.map(|message| message.payload.clone()),
        ConnectionAction::Closed(_) => None,
    });
    assert!(sent.eq((0..5).map(payload)));
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_waits_when_backlogs_grow_faster_than_checkpoints_write_them() {
    let (cluster, mut publisher) = with_absent_subscriber(|config| {
        on_disk(config);
        config.limits.memory = 32 << 20;
    })
    .await;
    publish(&cluster, &mut publisher, 0..4000).await;
    let replica = &cluster.node(0).replica;
    let (written, waits) = (replica.backlog_files().bytes, replica.status().counters.backlog_waits);
    assert!(waits > 0 && written > 8 << 20, "{waits} waits, and {written} of 16 MB are in files");
    assert_has_all(&cluster, 4000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sweep_merges_small_backlog_files_and_reports_their_live_bytes() {
    let (cluster, mut publisher) = with_absent_subscriber(on_disk).await;
    let replica = &cluster.node(0).replica;
    for number in 0..12 {
        publish(&cluster, &mut publisher, number..number + 1).await;
        replica.checkpoint().await.unwrap();
    }
    let is_measured = || replica.backlog_files().measure.is_some_and(|measure| measure.live == 12 * 4009);
    until("they are swept", async || (files(&cluster).len() < 6 && is_measured()).then_some(())).await;
    assert_has_all(&cluster, 12).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unrepaired_backlog_damage_is_reported_and_makes_backups_fail() {
    let (mut cluster, mut publisher) = with_absent_subscriber(on_disk).await;
    publish(&cluster, &mut publisher, 0..20).await;
    cluster.node(0).replica.checkpoint().await.unwrap();
    let (path, whole) = (files(&cluster).remove(0), fs::read(&files(&cluster)[0]).unwrap());
    fs::write(&path, [&whole[..99], &[!whole[99]], &whole[100..]].concat()).unwrap();
    restart(&mut cluster).await;
    let replica = &cluster.node(0).replica;
    until("it is found", async || (replica.backlog_files().damaged == 1).then_some(())).await;
    let mut backup = replica.backup().unwrap();
    let refused = loop {
        if let Err(error) = backup.next().await.expect("it is not completed") {
            break error.to_string();
        }
    };
    assert!(refused.contains("wrong checksum"), "{refused}");
    // Restore the file, as if the disk error had been transient.
    fs::write(&path, whole).unwrap();
    until("it can be read again", async || {
        replica.checkpoint().await.unwrap();
        (replica.backlog_files().damaged == 0).then_some(())
    })
    .await;
    assert_has_all(&cluster, 20).await;
}

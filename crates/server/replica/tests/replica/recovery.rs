//! Tests of a node after a restart, a snapshot, or a command that panics.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use quartet_broker::{CloseReason, NEWEST_CLUSTER_VERSION, Settings};
use quartet_replica::{CloseAllReason, Error, Replica, Role, recover, restore, summarise_disk};

use crate::harness::{self, Client, Cluster, until};

async fn publish(cluster: &Cluster, at: usize, client: &mut Client, count: usize, bytes: usize) {
    let before = client.pubacks(cluster.node(at));
    for n in 0..count {
        client.publish(cluster.node(at), "t", vec![n as u8; bytes]).await;
    }
    until("all are acknowledged", async || {
        (client.pubacks(cluster.node(at)) == before + count).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_cluster_continues_from_checkpoint_and_log() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let mut subscriber = Client::connect(cluster.node(0), 1, "subscriber").await;
    subscriber.subscribe(cluster.node(0), "t").await;
    let mut publisher = Client::connect(cluster.node(1), 1, "publisher").await;
    publish(&cluster, 1, &mut publisher, 20, 10).await;
    cluster.node(0).replica.checkpoint().await.unwrap();
    cluster.node(2).replica.checkpoint().await.unwrap();
    publish(&cluster, 1, &mut publisher, 30, 10).await;
    cluster.same_state().await;
    for at in 0..3 {
        cluster.abort(at).await;
    }
    for at in 0..3 {
        cluster.start_node(at).await;
    }
    for at in 0..3 {
        cluster.node(at).serving().await;
    }
    cluster.same_state().await;
    assert!(cluster.node(0).replica.status().checkpoint.0 > 0);
    assert_eq!(cluster.node(1).replica.status().checkpoint.0, 0, "this one had only its log");
    let again = Client::connect(cluster.node(2), 7, "subscriber").await;
    assert_eq!(again.take(cluster.node(2), 50).await.len(), 50, "all that was owed before is owed still");
}

/// The node that forms a cluster notes on disk that the first settings are pending, and clears the note once they are in force. This test
/// plants such a note.
#[tokio::test(flavor = "multi_thread")]
async fn pending_initial_settings_are_proposed_after_a_restart() {
    const NOTE: &[u8] = &[1, 0, 1];
    let sessions = Arc::new(AtomicU32::new(Settings::default().maximum_sessions));
    let configured = Arc::clone(&sessions);
    let mut cluster = Cluster::start(1, move |config| {
        // The settings that an empty state has after its upgrade are not proposed.
        let empty = Settings::of_empty_state_at(NEWEST_CLUSTER_VERSION);
        config.settings = Settings { maximum_sessions: configured.load(Ordering::Relaxed), ..empty };
    })
    .await;
    sessions.store(1111, Ordering::Relaxed);
    let in_force = async |cluster: &Cluster| {
        cluster.node(0).serving().await;
        cluster.node(0).replica.inspect(|broker| broker.settings().maximum_sessions).await
    };
    for (note, expected) in [(&[][..], Settings::default().maximum_sessions), (NOTE, 1111)] {
        cluster.shutdown(0).await;
        let log = quartet_raft_log::Config::new(cluster.dir(0).join("raft-log"));
        let log = quartet_raft_log::open(&log).unwrap().log;
        assert_eq!(log.slot(1).unwrap().unwrap(), [], "nothing is left to do");
        log.save_slot(1, note).await.unwrap();
        drop(log);
        cluster.start_node(0).await;
        assert_eq!(in_force(&cluster).await, expected, "noted: {note:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_left_behind_the_purged_log_gets_a_snapshot() {
    let mut cluster = Cluster::start(3, |config| {
        config.checkpoint_bytes = 64 << 10;
        config.log_kept = 0;
    })
    .await;
    let at = cluster.follower().await;
    let others: Vec<usize> = (0..3).filter(|other| *other != at).collect();
    cluster.abort(at).await;
    let mut publisher = Client::connect(cluster.node(others[0]), 1, "publisher").await;
    let mut subscriber = Client::connect(cluster.node(others[1]), 1, "subscriber").await;
    subscriber.subscribe(cluster.node(others[1]), "t").await;
    let behind = cluster.node(others[0]).replica.applied();
    until("the log is purged beyond it", async || {
        publish(&cluster, others[0], &mut publisher, 50, 2000).await;
        let purged = others.iter().all(|other| cluster.node(*other).replica.status().purged > behind);
        purged.then_some(())
    })
    .await;
    cluster.start_node(at).await;
    cluster.node(at).serving().await;
    cluster.same_state().await;
    let status = cluster.node(at).replica.status();
    assert!(status.counters.snapshots_installed >= 1);
    assert!(cluster.node(at).told.0.lock().all_closed.contains(&CloseAllReason::SnapshotInstalled));
    assert_eq!(status.sizes.messages, cluster.node(others[0]).replica.status().sizes.messages);
    // After a restart, the node continues from the installed snapshot.
    cluster.abort(at).await;
    cluster.start_node(at).await;
    cluster.node(at).serving().await;
    cluster.same_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn panicking_command_is_skipped_on_all_nodes_and_disconnects_only_its_client() {
    let mut cluster = Cluster::start(3, |config| config.panic_on_topic = Some("poison".to_owned())).await;
    let at = cluster.follower().await;
    let mut healthy = Client::connect(cluster.node(at), 1, "healthy").await;
    healthy.subscribe(cluster.node(at), "t").await;
    let mut sick = Client::connect(cluster.node(at), 2, "sick").await;
    publish(&cluster, at, &mut healthy, 5, 10).await;
    cluster.node(at).replica.checkpoint().await.unwrap();
    publish(&cluster, at, &mut healthy, 5, 10).await;
    sick.publish(cluster.node(at), "poison", "boom").await;
    publish(&cluster, at, &mut healthy, 5, 10).await;
    until("the client is closed", async || {
        (cluster.node(at).told.0.lock().closed.get(&2) == Some(&CloseReason::Poisoned)).then_some(())
    })
    .await;
    assert_eq!(healthy.take(cluster.node(at), 15).await.len(), 15);
    cluster.same_state().await;
    for node in 0..3 {
        until("every node skips it", async || {
            (cluster.node(node).replica.status().counters.poisoned == 1).then_some(())
        })
        .await;
        assert_eq!(
            cluster.node(node).replica.inspect(|broker| broker.statistics().counters.poisoned).await,
            1
        );
    }
    // A restart replays the log and skips the panicking command again.
    for node in 0..3 {
        cluster.abort(node).await;
    }
    for node in 0..3 {
        cluster.start_node(node).await;
    }
    for node in 0..3 {
        cluster.node(node).serving().await;
    }
    cluster.same_state().await;
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_restored_from_an_old_copy_is_refused() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let at = cluster.follower().await;
    cluster.abort(at).await;
    let yesterday = tempfile::tempdir().unwrap();
    copy(cluster.dir(at), yesterday.path());
    cluster.start_node(at).await;
    cluster.node(at).serving().await;
    cluster.abort(at).await;
    std::fs::remove_dir_all(cluster.dir(at)).unwrap();
    copy(yesterday.path(), cluster.dir(at));
    cluster.start_node(at).await;
    let error = cluster.node(at).replica.failed().await;
    assert!(matches!(error, Error::StaleBoot { .. }), "{error}");
    assert_eq!(cluster.node(at).replica.status().role, Role::Stopped);
    assert!(!cluster.node(at).replica.serving().borrow().is_yes());
}

/// A node that waits to join a cluster may be formatted at any moment, so no other process may use its directory.
#[tokio::test(flavor = "multi_thread")]
async fn node_waiting_to_join_a_cluster_locks_its_empty_data_directory() {
    let mut cluster = Cluster::stopped(2, |_| {});
    cluster.start_node(0).await;
    let restored = async |cluster: &Cluster| restore(&cluster.config(0), std::io::empty()).await.unwrap_err();
    let error = restored(&cluster).await;
    assert!(error.to_string().contains("is in use by another process"), "{error}");
    cluster.abort(0).await;
    let error = restored(&cluster).await;
    assert!(matches!(error, Error::Backup { .. }), "{error}");
}

/// If a node that is not a seed were recovered, the seeds, with their empty disks, would ask only each other and form a second cluster.
#[tokio::test(flavor = "multi_thread")]
async fn recovery_is_rejected_on_a_node_that_is_not_a_seed() {
    let mut cluster = Cluster::start(1, |_| {}).await;
    cluster.abort(0).await;
    let seed = cluster.config(0);
    let mut joined = seed.clone();
    joined.seeds[0].name = "another".to_owned();
    assert!(!summarise_disk(&joined).await.unwrap().is_seed);
    let error = recover(&joined).await.unwrap_err();
    assert!(error.to_string().contains("is not among its cluster.seeds"), "{error}");
    assert!(!cluster.dir(0).join("before-recovery").exists(), "something was changed");
    let recovered = recover(&seed).await.unwrap();
    assert!(recovered.disk.is_seed && recovered.identity.node_id > 1, "{recovered:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_refuses_to_start_with_a_damaged_or_missing_checkpoint() {
    let mut cluster = Cluster::start(1, |config| config.log_kept = 0).await;
    let mut publisher = Client::connect(cluster.node(0), 1, "publisher").await;
    publisher.subscribe(cluster.node(0), "t").await;
    for _ in 0..3 {
        publish(&cluster, 0, &mut publisher, 5, 10).await;
        cluster.node(0).replica.checkpoint().await.unwrap();
    }
    let checkpoint = cluster.node(0).replica.status().checkpoint;
    until("the log is purged behind it", async || {
        (cluster.node(0).replica.status().purged == checkpoint).then_some(())
    })
    .await;
    cluster.abort(0).await;
    let dir = cluster.dir(0).join("checkpoints");
    let whole = tempfile::tempdir().unwrap();
    copy(&dir, whole.path());
    let refused = async |cluster: &Cluster| {
        let sink = Arc::new(harness::Recorder::default());
        match Replica::start(cluster.config(0), sink) {
            Err(error) => error,
            Ok(replica) => {
                let error = replica.failed().await;
                replica.abort().await;
                error
            }
        }
    };
    // Damage a byte in the middle of each file of RocksDB.
    let database = dir.join("1");
    let mut harmed = 0;
    for file in std::fs::read_dir(&database).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        let written = path.extension().is_some_and(|extension| extension == "sst" || extension == "log");
        if written && bytes.len() > 200 {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 0xff;
            std::fs::write(&path, bytes).unwrap();
            harmed += 1;
        }
    }
    assert!(harmed > 0);
    // Either RocksDB detects it, or the recovered state ends before the log starts.
    let error = refused(&cluster).await;
    assert!(matches!(error, Error::Hole { .. } | Error::DamagedCheckpoint { .. }), "{error}");
    // Without the state the log does not reach back far enough: the node refuses to start with an empty state.
    std::fs::remove_dir_all(&dir).unwrap();
    let error = refused(&cluster).await;
    assert!(matches!(error, Error::Hole { .. }), "{error}");
    std::fs::remove_dir_all(&dir).unwrap();
    copy(whole.path(), &dir);
    cluster.start_node(0).await;
    cluster.node(0).serving().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_queue_on_disk_is_delivered_in_order() {
    let mut cluster = Cluster::start(3, |config| {
        config.limits.message_memory = 64 << 10;
        config.checkpoint_bytes = 64 << 10;
    })
    .await;
    let mut away = Client::connect(cluster.node(1), 1, "away").await;
    away.subscribe(cluster.node(1), "t").await;
    cluster.abort(1).await;
    let mut publisher = Client::connect(cluster.node(0), 1, "publisher").await;
    publish(&cluster, 0, &mut publisher, 1500, 1000).await;
    for at in [0, 2] {
        until("messages leave the memory", async || {
            let status = cluster.node(at).replica.status();
            (status.sizes.messages >= 1500 && status.sizes.message_bytes < 500_000).then_some(())
        })
        .await;
    }
    cluster.start_node(1).await;
    cluster.node(1).serving().await;
    let again = Client::connect(cluster.node(2), 2, "away").await;
    let payloads = again.take(cluster.node(2), 1500).await;
    let expected = (0..1500).map(|n| bytes::Bytes::from(vec![n as u8; 1000]));
    assert!(
        payloads.into_iter().take(100).eq(expected.take(100)),
        "the oldest, read from disk, and in order"
    );
    let read = cluster.node(2).replica.status().counters.messages_on_disk;
    assert!(read > 500, "{read} were read from disk");
    cluster.same_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_dies_while_it_receives_a_snapshot_gets_it_again() {
    let mut cluster = Cluster::start(3, |config| {
        config.checkpoint_bytes = 512 << 10;
        config.log_kept = 0;
    })
    .await;
    let at = cluster.follower().await;
    let others: Vec<usize> = (0..3).filter(|other| *other != at).collect();
    let mut subscriber = Client::connect(cluster.node(others[1]), 1, "subscriber").await;
    subscriber.subscribe(cluster.node(others[1]), "t").await;
    cluster.abort(at).await;
    let behind = cluster.node(others[0]).replica.applied();
    let mut publisher = Client::connect(cluster.node(others[0]), 1, "publisher").await;
    publish(&cluster, others[0], &mut publisher, 6000, 1000).await;
    for other in &others {
        cluster.node(*other).replica.checkpoint().await.unwrap();
        until("the log is purged beyond it", async || {
            (cluster.node(*other).replica.status().purged > behind).then_some(())
        })
        .await;
    }
    let mut interrupted = 0;
    for mebibytes in 0..6 {
        cluster.start_node(at).await;
        let counted = until("so much of it has come", async || {
            let counted = cluster.node(at).replica.status().counters;
            let enough = counted.snapshot_bytes_received >= mebibytes << 20;
            // On a busy machine, the last round may have got all of it before the node was aborted.
            let has_all = cluster.node(at).replica.status().purged > behind;
            (enough || has_all || counted.snapshots_installed > 0).then_some(counted)
        })
        .await;
        interrupted += u32::from(counted.snapshot_bytes_received > 0 && counted.snapshots_installed == 0);
        cluster.abort(at).await;
        let databases = std::fs::read_dir(cluster.dir(at).join("checkpoints")).unwrap().count();
        assert!(databases <= 4, "{databases} names: what was not finished goes away at the next start");
    }
    cluster.start_node(at).await;
    cluster.node(at).serving().await;
    cluster.same_state().await;
    assert!(interrupted > 0, "every time it was too early or too late");
}

#[tokio::test(flavor = "multi_thread")]
async fn checkpoint_requested_during_another_includes_the_latest_entries() {
    let cluster = Cluster::start(1, |_| {}).await;
    let mut subscriber = Client::connect(cluster.node(0), 1, "subscriber").await;
    subscriber.subscribe(cluster.node(0), "t").await;
    let mut publisher = Client::connect(cluster.node(0), 2, "publisher").await;
    publish(&cluster, 0, &mut publisher, 3000, 1000).await;
    for _ in 0..10 {
        publish(&cluster, 0, &mut publisher, 1, 10).await;
        let replica = cluster.node(0).replica.clone();
        let first = tokio::spawn(async move { replica.checkpoint().await });
        publish(&cluster, 0, &mut publisher, 1, 10).await;
        let applied = cluster.node(0).replica.applied();
        let second = cluster.node(0).replica.checkpoint();
        tokio::time::timeout(std::time::Duration::from_secs(20), second).await.expect("it comes").unwrap();
        assert!(cluster.node(0).replica.status().checkpoint >= applied);
        first.await.unwrap().unwrap();
    }
}

//! Tests of snapshot transfers with backlogs: what the receiver keeps after an interruption, and what it rejects.

use super::*;
use crate::disk::backup::BackupExaminer;
use crate::disk::backup::title::BackupTitle;

/// Adds `count` messages to the backlogs, and writes a checkpoint.
fn grow(living: &mut Living, checkpoints: &Checkpoints, count: u16) {
    let settings = Settings { queued_in_memory: 0, ..living.applier.lock().broker.settings().clone() };
    living.apply(ClusterCommand::Upgrade(Upgrade { cluster_version: NEWEST_CLUSTER_VERSION }));
    living.apply(ClusterCommand::Configure(quartet_broker::Configure::new(settings, NEWEST_CLUSTER_VERSION)));
    (0..count).for_each(|number| living.publish(101 + 2 * number));
    living.checkpoint(checkpoints);
}

fn offer(outgoing: &OutgoingCheckpoint<'_>, transfer: u64) -> SnapshotOffer {
    SnapshotOffer {
        transfer,
        index: outgoing.head.index(),
        has_backlog: outgoing.has_backlog(),
        dead: outgoing.dead(),
    }
}

fn stream(outgoing: &OutgoingCheckpoint<'_>, from: &StreamPosition) -> Vec<u8> {
    let mut bytes = Vec::new();
    let sent = outgoing.send(from, |part| {
        if let SnapshotPart::Chunk(chunk) = part {
            bytes.extend(chunk);
        }
        true
    });
    sent.map(|()| bytes).unwrap()
}

/// Makes one transfer attempt that is cut off after `most` bytes. Returns the length of the uncut stream, and the result.
fn attempt(
    outgoing: &OutgoingCheckpoint<'_>,
    to: &Checkpoints,
    transfer: u64,
    most: usize,
) -> (usize, Result<ReceivedCheckpoint, Error>) {
    let OfferAnswer::From(from) = to.position(offer(outgoing, transfer)).unwrap() else {
        panic!("it is refused")
    };
    let (bytes, attempt) = (stream(outgoing, &from), to.begin_stream(transfer).unwrap());
    to.write_stream(attempt, &bytes[..most.min(bytes.len())]).unwrap();
    (bytes.len(), to.finish_stream(attempt))
}

#[test]
fn snapshot_transfer_resumes_after_each_interruption() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let ((ahead, _), (behind, _), mut living) = (open(from.path()), open(to.path()), Living::new());
    grow(&mut living, &ahead, 200);
    let database = ahead.database().unwrap();
    let outgoing = OutgoingCheckpoint::of(&database).unwrap();
    // Interrupt the transfer first within the rows, and then within the message blocks.
    let mut sizes = [3000; 5].into_iter().chain([50_000; 9]);
    let received = sizes.find_map(|most| attempt(&outgoing, &behind, 7, most).1.ok()).expect("it arrives");
    living.is(&behind.adopt(&meta(&outgoing.head), &received).unwrap());

    behind.position(offer(&outgoing, 8)).unwrap();
    let broken = behind.begin_stream(8).unwrap();
    behind.position(offer(&outgoing, 8)).unwrap();
    assert!(behind.write_stream(broken, &[1]).is_err(), "a call that broke unnoticed writes no more");
}

#[test]
fn received_files_are_reused_after_a_restart_but_not_for_an_older_snapshot() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let ((ahead, _), (behind, _), mut living) = (open(from.path()), open(to.path()), Living::new());
    grow(&mut living, &ahead, 200);
    let database = ahead.database().unwrap();
    let first = OutgoingCheckpoint::of(&database).unwrap();
    let (whole, _) = attempt(&first, &behind, 7, 200_000);
    behind.position(offer(&first, 7)).unwrap();
    drop(behind);

    let (behind, _) = open(to.path());
    let earlier = SnapshotOffer { index: first.head.index() - 1, ..offer(&first, 8) };
    assert_eq!(behind.position(earlier).unwrap(), OfferAnswer::AtLeast(first.head.index()));
    grow(&mut living, &ahead, 10);
    let second = OutgoingCheckpoint::of(&database).unwrap();
    let (rest, received) = attempt(&second, &behind, 9, usize::MAX);
    assert!(rest < whole / 2, "{rest} of {whole} bytes were sent again");
    living.is(&behind.adopt(&meta(&second.head), &received.unwrap()).unwrap());
    behind.tidy_reception().unwrap();
    assert!(!to.path().join("received").exists());
}

#[test]
fn damaged_received_file_fails_the_transfer_and_the_next_transfer_succeeds() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let ((ahead, _), (behind, _), mut living) = (open(from.path()), open(to.path()), Living::new());
    grow(&mut living, &ahead, 200);
    let database = ahead.database().unwrap();
    let outgoing = OutgoingCheckpoint::of(&database).unwrap();
    assert!(attempt(&outgoing, &behind, 7, 100_000).1.is_err());
    behind.position(offer(&outgoing, 7)).unwrap();
    let mut collected = fs::read_dir(to.path().join("received")).unwrap().map(|entry| entry.unwrap().path());
    fs::write(
        collected.find(|path| !path.ends_with("INDEX")).unwrap(),
        "other bytes, more than an index has",
    )
    .unwrap();
    assert!(attempt(&outgoing, &behind, 7, usize::MAX).1.is_err());
    attempt(&outgoing, &behind, 8, usize::MAX).1.unwrap();
}

#[test]
fn snapshot_or_backup_missing_backlog_items_or_messages_is_rejected() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let ((ahead, _), (behind, _), mut living) = (open(from.path()), open(to.path()), Living::new());
    grow(&mut living, &ahead, 100);
    let database = ahead.database().unwrap();
    let mut reader = SnapshotReader::default();
    reader.push(&stream(&OutgoingCheckpoint::of(&database).unwrap(), &StreamPosition::default()));
    let rows: Vec<_> = std::iter::from_fn(|| reader.next().unwrap()).collect();
    let piece = rows.iter().position(|row| row.key[0] == quartet_codec::backlog::PIECE);
    for left_out in [None, piece, Some(rows.len() - 2), Some(rows.len() - 1)] {
        let mut writer = SnapshotWriter::new();
        for (_, row) in rows.iter().enumerate().filter(|(at, _)| Some(*at) != left_out) {
            writer.row(row.family, &row.key, &row.value).unwrap();
        }
        let (mut incoming, mut examiner) = (behind.receive().unwrap(), BackupExaminer::default());
        examiner.push(BackupTitle { release: "0.4.0".to_owned(), made: 1 }.line().as_bytes()).unwrap();
        for chunk in writer.finish() {
            incoming.write(&chunk).and_then(|()| examiner.push(&chunk)).unwrap();
        }
        let accepted = (incoming.finish().is_ok(), examiner.finish().is_ok());
        assert_eq!(accepted, (left_out.is_none(), left_out.is_none()), "without row {left_out:?}");
    }
}

#[test]
fn a_snapshot_is_installed_while_the_old_database_is_compacted() {
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (living, ahead, behind) = (Living::new(), open(from.path()).0, open(to.path()).0);
    living.checkpoint(&ahead);
    let (sent, received) = transfer(&ahead, &behind, || ());
    let old = behind.database().unwrap();
    // Filler files slow down the directory's removal enough for a compaction to add a file meanwhile.
    (0..5000).for_each(|number| fs::write(old.path().join(format!("filler-{number}")), "").unwrap());
    std::thread::scope(|scope| {
        let adopting = scope.spawn(|| behind.adopt(&sent, &received));
        while !adopting.is_finished() {
            old.compact(RowFamily::State).ok();
        }
        living.is(&adopting.join().unwrap().unwrap());
    });
    drop((old, behind));
    living.is(&open(to.path()).1);
    assert_eq!(fs::read_dir(to.path()).unwrap().count(), 2, "CURRENT and one database");
}

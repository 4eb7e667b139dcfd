//! Tests with a process that is killed while it writes: all data that was reported as synced can be read afterwards.
//!
//! The test starts itself as a child process, which appends continuously and prints each completed callback. Then it kills the child and
//! reads the log.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use openraft::storage::{RaftLogReader, RaftLogStorage};
use quartet_raft_log::Vote;
use tempfile::TempDir;

use crate::setup::{append, directory, entries, id, read_all, reopen_with_memtable};

const DIR: &str = "QUARTET_KILL_DIR";
/// The number of entries that the child process keeps when it purges, beside its last two bursts.
const KEPT: u64 = 100;

/// How the child writes, and how often it is killed.
struct Plan {
    test: &'static str,
    /// Number of kills. Each child continues with the log of the previous one.
    rounds: u64,
    /// Syncs that the child reports before it is killed.
    flushes: usize,
    bytes: usize,
    /// Further entries in one append of each five.
    burst: u64,
    purge_every: u64,
    /// Bytes of entries before RocksDB starts another write-ahead log.
    memtable: usize,
}

#[tokio::test]
async fn what_was_flushed_survives_a_kill() {
    let plan = Plan {
        test: "kill::what_was_flushed_survives_a_kill",
        rounds: 6,
        flushes: 300,
        bytes: 500,
        burst: 0,
        purge_every: u64::MAX,
        memtable: 256 << 20,
    };
    kill_and_read(&plan).await;
}

/// This test writes enough that RocksDB reuses old write-ahead log files, in which stale records follow the new ones.
#[tokio::test]
async fn what_was_flushed_to_recycled_files_survives_a_kill() {
    let plan = Plan {
        test: "kill::what_was_flushed_to_recycled_files_survives_a_kill",
        rounds: 2,
        flushes: 1150,
        // From 8 KiB on, a fast writer would put the entries into payload files, and too few bytes would reach the write-ahead log.
        bytes: 8_000,
        burst: 0,
        purge_every: 50,
        memtable: 4 << 20,
    };
    if let Some(dir) = kill_and_read(&plan).await {
        let said = std::fs::read_dir(dir.path().join("rocksdb")).unwrap();
        let said = said.map(|file| file.unwrap().path());
        let mut logs = said.filter(|path| path.to_string_lossy().contains("/LOG"));
        let recycled = |path| std::fs::read_to_string(path).unwrap().contains("reusing log");
        assert!(logs.any(recycled), "no write-ahead log was recycled");
    }
}

#[tokio::test]
async fn what_was_flushed_to_files_of_payloads_survives_a_kill() {
    let plan = Plan {
        test: "kill::what_was_flushed_to_files_of_payloads_survives_a_kill",
        rounds: 3,
        flushes: 50,
        bytes: 256 << 10,
        burst: 0,
        purge_every: 30,
        memtable: 4 << 20,
    };
    if let Some(dir) = kill_and_read(&plan).await {
        assert!(!dir.path().join("payloads/1").exists() && dir.path().join("payloads").exists());
    }
}

/// Entries of this size go into files only under a heavy load. One write of 4 MiB is such a load, however slow the machine is.
#[tokio::test]
async fn what_was_flushed_to_files_of_payloads_under_load_survives_a_kill() {
    let plan = Plan {
        test: "kill::what_was_flushed_to_files_of_payloads_under_load_survives_a_kill",
        rounds: 3,
        flushes: 30,
        bytes: 16 << 10,
        burst: 256,
        purge_every: 1,
        memtable: 4 << 20,
    };
    if let Some(dir) = kill_and_read(&plan).await {
        assert!(!dir.path().join("payloads/1").exists() && dir.path().join("payloads").exists());
    }
}

async fn kill_and_read(plan: &Plan) -> Option<TempDir> {
    if let Some(dir) = std::env::var_os(DIR) {
        write_until_killed(Path::new(&dir), plan).await;
        return None;
    }
    let dir = directory();
    let mut boots = 0;
    for round in 1..=plan.rounds {
        let told = run_and_kill(dir.path(), plan);
        let last = |word: &str| {
            let told = told.iter().rev().find_map(|line| line.strip_prefix(word));
            told.map(|number| number.parse::<u64>().unwrap())
        };
        let (flushed, term) = (last("flushed ").unwrap(), last("voted ").unwrap());
        assert!(last("boot ").unwrap() > boots, "a boot was given twice");
        boots = last("boot ").unwrap();

        let mut log = reopen_with_memtable(dir.path(), plan.memtable);
        let end = log.get_log_state().await.unwrap().last_log_id.unwrap().index;
        assert!(end >= flushed, "round {round}: flushed {flushed}, found {end}");
        let mut reader = log.get_log_reader().await;
        let vote = reader.read_vote().await.unwrap().unwrap();
        assert!(vote.leader_id.term >= term, "round {round}: {vote} of {term}");
        // All entries are there, in order and unchanged.
        let purged = log.get_log_state().await.unwrap().last_purged_log_id;
        let start = purged.map_or(0, |purged| purged.index + 1);
        assert!(start <= flushed);
        assert_eq!(read_all(&mut log).await, entries(1, start..end + 1, plan.bytes));
        let committed = log.read_committed().await.unwrap();
        assert!(committed.is_none_or(|committed| committed.index <= end));
    }
    Some(dir)
}

/// Starts the child, kills it while it writes, and returns its output.
fn run_and_kill(dir: &Path, plan: &Plan) -> Vec<String> {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args([plan.test, "--exact", "--nocapture"])
        .env(DIR, dir)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut told = Vec::new();
    while told.iter().filter(|line: &&String| line.starts_with("flushed ")).count() < plan.flushes {
        told.push(lines.next().expect("the child ended by itself").unwrap());
    }
    child.kill().unwrap();
    // Read the child's remaining output, and drop the last line, which the kill may have cut off.
    let mut rest: Vec<String> = lines.map_while(Result::ok).collect();
    rest.pop();
    told.extend(rest);
    child.wait().unwrap();
    told
}

async fn write_until_killed(dir: &Path, plan: &Plan) {
    let say = |word: &str, number: u64| {
        let mut out = std::io::stdout().lock();
        writeln!(out, "{word} {number}").and_then(|()| out.flush()).ok();
    };
    let mut log = reopen_with_memtable(dir, plan.memtable);
    log.use_payload_files();
    say("boot", log.next_boot().await.unwrap());
    let state = log.get_log_state().await.unwrap();
    let mut next = state.last_log_id.map_or(0, |last| last.index + 1);
    let mut reader = log.get_log_reader().await;
    let vote = reader.read_vote().await.unwrap();
    let mut term = vote.map_or(0, |vote| vote.leader_id.term);
    let (queue, mut waiting) = tokio::sync::mpsc::channel(64);
    tokio::spawn(async move {
        while let Some((index, flushed)) = waiting.recv().await {
            let flushed: crate::setup::Flushed = flushed;
            flushed.await.unwrap().unwrap();
            say("flushed", index);
        }
    });
    let kept = KEPT + 2 * plan.burst;
    loop {
        for size in [1 + plan.burst, 2, 3, 4, 5] {
            let flushed = append(&mut log, entries(1, next..next + size, plan.bytes)).await;
            next += size;
            queue.send((next - 1, flushed)).await.unwrap();
            log.save_committed(Some(id(1, next - 1))).await.unwrap();
        }
        if next % plan.purge_every < 15 && next > kept {
            log.purge(id(1, next - kept)).await.unwrap();
        }
        term += 1;
        log.save_vote(&Vote::new(term, 1)).await.unwrap();
        say("voted", term);
    }
}

//! Tests with a full disk: all callers get one clear error, and all synced entries can be read afterwards.
//!
//! The test starts itself as a child process: once with a limit on the size of files, which every system supports, and once on a file
//! system of a few MiB, mounted in the child's own mount namespace.
#![allow(clippy::unwrap_used, reason = "a test that panics has failed")]

#[expect(dead_code, reason = "the other tests of the log use the rest")]
#[path = "raft-log/setup.rs"]
mod setup;

use std::path::Path;
use std::process::{Command, Output};

use openraft::storage::{RaftLogReader, RaftLogStorage};
use quartet_raft_log::{Error, Vote};

use crate::setup::{append, directory, entries, read_all, reopen};

const DIR: &str = "QUARTET_FULL_DIR";
const EXPECT: &str = "QUARTET_FULL_EXPECT";

/// Runs the child test in a shell that first prepares its directory, `$1`.
fn child(shell: &[&str], prepare: &str, expect: &str, dir: &Path) -> Output {
    let script = format!("{prepare} && exec \"$0\" fill_and_reopen --exact --nocapture");
    let (program, before) = shell.split_first().unwrap();
    Command::new(program)
        .args(before)
        .args(["sh", "-c", &script])
        .arg(std::env::current_exe().unwrap())
        .arg(dir)
        .env(DIR, dir)
        .env(EXPECT, expect)
        .output()
        .unwrap()
}

fn passed(output: &Output) {
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    let ran = String::from_utf8_lossy(&output.stdout);
    assert!(ran.contains("1 passed"), "{ran}");
}

#[test]
fn exceeding_the_file_size_limit_fails_the_log_with_a_one_line_error() {
    let dir = tempfile::tempdir().unwrap();
    // SIGXFSZ would kill the process. If it is ignored, the write returns an error. The unit of the limit is 512 or 1024 bytes,
    // depending on the shell: several MiB in both cases.
    let prepare = "trap '' XFSZ && ulimit -f 6000";
    passed(&child(&["env"], prepare, "File too large", dir.path()));
}

#[test]
fn a_full_disk_is_one_clear_error() {
    let dir = tempfile::tempdir().unwrap();
    let mount = "mount -t tmpfs -o size=12m tmpfs \"$1\"";
    let namespaces = [&["unshare", "-rm"][..], &["unshare", "-m"]];
    let allowed = |shell: &&&[&str]| {
        let probe = Command::new(shell[0])
            .args(&shell[1..])
            .args(["sh", "-c", &mount.replace('1', "0")])
            .arg(dir.path())
            .output();
        probe.is_ok_and(|probe| probe.status.success())
    };
    let shell = namespaces
        .iter()
        .find(allowed)
        .expect("this test needs root or user namespaces, to mount a file system");
    passed(&child(shell, mount, "disk full at", dir.path()));
}

/// The child process of the tests above: writes until the disk is full. Run directly, without `QUARTET_FULL_DIR`, it only writes a few
/// entries.
#[tokio::test]
async fn fill_and_reopen() {
    let Some(told) = std::env::var_os(DIR) else {
        let dir = directory();
        setup::append_and_wait(&mut reopen(dir.path()), entries(1, 0..9, 10_000)).await;
        return;
    };
    let dir = Path::new(&told);
    quartet_raft_log::format(dir, &setup::identity()).unwrap();
    let mut log = reopen(dir);
    let failed = log.failed();
    log.save_vote(&Vote::new(7, 1)).await.unwrap();
    let mut flushed = 0;
    let error = loop {
        let next = entries(1, flushed..flushed + 10, 10_000);
        match append(&mut log, next).await.await.unwrap() {
            Ok(()) => flushed += 10,
            Err(error) => break error,
        }
        assert!(flushed < 100_000, "the disk never got full");
    };
    let text = error.to_string();
    assert_eq!(text.lines().count(), 1, "{text}");
    let expected = std::env::var(EXPECT).unwrap();
    assert!(text.contains(&expected), "{text}");
    assert!(text.contains(dir.to_str().unwrap()), "{text}");
    assert_eq!(failed.borrow().as_ref().map(Error::to_string), Some(text.clone()));
    let vote = log.save_vote(&Vote::new(8, 1)).await.unwrap_err();
    assert_eq!(vote.to_string(), text, "a failed log stays failed");
    drop(log);
    assert!(flushed > 50, "{flushed} entries before the disk was full");
    if expected != "disk full at" {
        return;
    }
    // Enlarge the file system by remounting it. All synced entries must then be readable.
    let grown = Command::new("mount").args(["-o", "remount,size=200m"]).arg(dir).status();
    assert!(grown.unwrap().success());
    let mut log = reopen(dir);
    let found = read_all(&mut log).await;
    assert!(found.len() as u64 >= flushed, "{} of {flushed}", found.len());
    assert_eq!(found, entries(1, 0..found.len() as u64, 10_000));
    let mut reader = log.get_log_reader().await;
    assert_eq!(reader.read_vote().await.unwrap(), Some(Vote::new(7, 1)));
}

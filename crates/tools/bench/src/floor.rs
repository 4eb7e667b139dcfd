//! Measures the *floor*: the minimum cost of replicating and syncing one log entry on three nodes on this machine. It is the baseline for
//! the broker's cost per entry.
//!
//! In each round, a leader sends an entry to two followers over loopback. All three write it to a preallocated file and sync it, and the
//! followers reply. The nodes are threads, which cost no more than processes would.

use std::fmt;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::Error;
use crate::formatting::number;
use crate::system::{self, Own};

/// The size in bytes of the test entry, which matches a log entry with a few small commands.
const ENTRY: usize = 300;

/// The pause between two rounds. It lets all three threads go to sleep, as nodes do under a light load.
const PAUSE: Duration = Duration::from_micros(600);

/// The mean latency and CPU time of syncing one log entry on three nodes.
#[derive(Debug, Serialize)]
pub(crate) struct Floor {
    /// The mean time until the leader has synced the entry and has both followers' replies, in microseconds.
    round_microseconds: f64,
    /// CPU time of all three nodes for one round, in microseconds.
    processor_microseconds: f64,
}

impl fmt::Display for Floor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (round, processor) = (number(self.round_microseconds), number(self.processor_microseconds));
        writeln!(f, "one synced entry on three nodes: at least {round} µs, and {processor} µs of processor")
    }
}

/// Measures the cost of a synced log entry over `rounds` rounds, with temporary files in `dir`.
pub(crate) fn measure(dir: &Path, rounds: u32) -> Result<Floor, Error> {
    let failed = |source| Error::Floor { dir: dir.to_owned(), source };
    let file = || written_file(dir, rounds).map_err(failed);
    let (own, followers) = (file()?, [file()?, file()?]);
    let processor = || system::own_seconds(Own::Process);
    let before = processor()?;
    let busy = lead(&own, followers, rounds).map_err(failed)?;
    let each = |seconds: f64| seconds * 1e6 / f64::from(rounds);
    Ok(Floor {
        round_microseconds: each(busy.as_secs_f64()),
        processor_microseconds: each(processor()? - before),
    })
}

/// Creates an unnamed temporary file and fills it, so that its blocks are allocated and later syncs need no file system journal write.
fn written_file(dir: &Path, rounds: u32) -> io::Result<File> {
    let mut file = tempfile::tempfile_in(dir)?;
    file.write_all(&vec![1; rounds as usize * ENTRY])?;
    file.sync_all().map(|()| file)
}

/// Runs the leader, with a thread for each follower. Returns the total time of all rounds, without the pauses.
fn lead(file: &File, followers: [File; 2], rounds: u32) -> io::Result<Duration> {
    thread::scope(|scope| {
        let (listener, mut sockets) = (TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?, Vec::new());
        for file in followers {
            let (ours, (theirs, _)) = (TcpStream::connect(listener.local_addr()?)?, listener.accept()?);
            ours.set_nodelay(true).and(theirs.set_nodelay(true))?;
            sockets.push(ours);
            // The follower's result can be ignored: on an error it closes its socket, which makes the leader fail too.
            scope.spawn(move || follow(&file, theirs, rounds));
        }
        let (entry, mut busy) = ([2; ENTRY], Duration::ZERO);
        for round in 0..rounds {
            let begun = Instant::now();
            sockets.iter_mut().try_for_each(|socket| socket.write_all(&entry))?;
            store(file, round, &entry)?;
            sockets.iter_mut().try_for_each(|socket| socket.read_exact(&mut [0]))?;
            busy += begun.elapsed();
            thread::sleep(PAUSE);
        }
        Ok(busy)
    })
}

fn follow(file: &File, mut leader: TcpStream, rounds: u32) -> io::Result<()> {
    let mut entry = [0; ENTRY];
    (0..rounds).try_for_each(|round| {
        leader.read_exact(&mut entry)?;
        store(file, round, &entry)?;
        leader.write_all(&[0])
    })
}

fn store(file: &File, round: u32, entry: &[u8; ENTRY]) -> io::Result<()> {
    file.write_all_at(entry, u64::from(round) * ENTRY as u64)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measure_leaves_no_file_behind_and_reports_a_missing_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(measure(dir.path(), 5).expect("a floor").round_microseconds > 0.0);
        assert_eq!(dir.path().read_dir().expect("it is there").count(), 0);
        let error = measure(&dir.path().join("gone"), 5).expect_err("no directory").to_string();
        assert!(error.contains("gone") && error.contains("--dir"), "{error}");
    }
}

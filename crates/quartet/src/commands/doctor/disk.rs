//! Checks the disk of `node.data_dir`: free space, and the time of a synced write.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quartet_configuration::Config;
use quartet_edge::system;

use super::finding::{Finding, Severity};
use crate::commands::ownership;

/// The maximum duration of the measurement of synced writes.
const MEASURED_FOR: Duration = Duration::from_secs(1);

/// The maximum number of synced writes that are measured. A fast disk reaches it before `MEASURED_FOR`.
const MOST_WRITES: usize = 1000;

/// The data of each measured write: about the size of a log entry with a few small messages.
const BLOCK: [u8; 4096] = [0; 4096];

/// A median fsync time from which a disk is rated poor: every client that waits for an acknowledgement notices it. Disks made for databases
/// need a tenth of this.
const SLOW: Duration = Duration::from_millis(10);

/// A median fsync time from which a disk is rated bad: a batch of writes then takes as long as an election timeout.
const TOO_SLOW: Duration = Duration::from_millis(100);

/// Checks the free space.
pub(super) fn room(config: &Config) -> Finding {
    let (what, directory) = ("disk, room", existing(&config.node.data_dir));
    let reserve = config.storage.disk_reserve.0;
    match system::free_bytes(directory) {
        Ok(free) => judge_room(free, reserve),
        Err(error) => unreadable(what, directory, &error),
    }
}

fn judge_room(room: u64, reserve: u64) -> Finding {
    let (what, found) = ("disk, room", format!("{} MiB left, {} MiB in reserve", room >> 20, reserve >> 20));
    if room > reserve {
        return Finding::good(what, found);
    }
    let remedy = "free some space, or lower storage.disk_reserve: until then the whole cluster refuses everything that makes its state grow";
    Finding::new(what, Severity::Bad, found, remedy)
}

/// Checks the time of a synced write.
pub(super) fn speed(config: &Config) -> Finding {
    if let Some((found, remedy)) = ownership::obstacle(&config.node.data_dir) {
        return Finding::new("disk, synced writes", Severity::Bad, found, remedy);
    }
    let directory = existing(&config.node.data_dir);
    match measure(directory) {
        Ok(times) => judge_speed(&times),
        Err(error) => unreadable("disk, synced writes", directory, &error),
    }
}

fn judge_speed(sorted: &[Duration]) -> Finding {
    let at = |part: usize| sorted.get(sorted.len() * part / 100).copied().unwrap_or_default();
    let (median, slow) = (at(50), at(99));
    let what = "disk, synced writes";
    let found = format!("half of {} within {median:.1?}, 99 of 100 within {slow:.1?}", sorted.len());
    let remedy = "every acknowledgement waits for a synced write on a majority of the nodes: give node.data_dir a separate disk \
                  whose cache survives a loss of power";
    match () {
        () if median >= TOO_SLOW => Finding::new(what, Severity::Bad, found, remedy),
        () if median >= SLOW => Finding::new(what, Severity::Poor, found, remedy),
        () => Finding::good(what, found),
    }
}

/// Appends and syncs as the log does, to a file that is removed afterwards. Returns the sorted times of the writes.
fn measure(directory: &Path) -> io::Result<Vec<Duration>> {
    let measured = MeasurementFile::new(directory)?;
    let mut file: &File = &measured.file;
    let begin = Instant::now();
    let mut times = Vec::new();
    while times.len() < MOST_WRITES && begin.elapsed() < MEASURED_FOR {
        let before = Instant::now();
        file.write_all(&BLOCK)?;
        file.sync_data()?;
        times.push(before.elapsed());
    }
    times.sort_unstable();
    Ok(times)
}

/// A file for the measurement, which is removed when this value is dropped.
struct MeasurementFile {
    path: PathBuf,
    file: File,
}

impl MeasurementFile {
    fn new(directory: &Path) -> io::Result<Self> {
        let path = directory.join(format!("quartet-doctor-{}", std::process::id()));
        let file = OpenOptions::new().write(true).create_new(true).open(&path)?;
        Ok(Self { path, file })
    }
}

impl Drop for MeasurementFile {
    fn drop(&mut self) {
        // Ignore a failure: it only leaves a small file, and nothing more can be done.
        fs::remove_file(&self.path).ok();
    }
}

/// The data directory, or the nearest existing directory above it.
fn existing(directory: &Path) -> &Path {
    directory.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("."))
}

fn unreadable(what: &str, directory: &Path, error: &io::Error) -> Finding {
    let found = format!("{}: {error}", directory.display());
    Finding::new(
        what,
        Severity::Bad,
        found,
        "run this as the user of the node, and let that user write there",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_speed_measurement_removes_its_temporary_file() {
        let directory = tempfile::tempdir().expect("a directory");
        let times = measure(existing(&directory.path().join("data/of/a/node"))).expect("measured");
        assert!(!times.is_empty() && times.is_sorted());
        assert_eq!(fs::read_dir(directory.path()).expect("there").count(), 0);
    }

    #[test]
    fn slow_and_full_disks_are_reported() {
        let of = |milliseconds| judge_speed(&[Duration::from_millis(milliseconds); 9]).severity;
        assert_eq!([of(1), of(10), of(100)], [Severity::Good, Severity::Poor, Severity::Bad]);
        assert_eq!(judge_room(2 << 30, 1 << 30).severity, Severity::Good);
        assert_eq!(judge_room(1 << 29, 1 << 30).severity, Severity::Bad);
    }
}

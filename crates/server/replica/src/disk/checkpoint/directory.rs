//! The directory of checkpoints. The file CURRENT names the database in use, and replacing it is atomic.
//!
//! ```text
//!   <dir>/CURRENT      "quartet 1 7 5d41402a": format, number of the database in use, checksum
//!   <dir>/7/           that database
//!   <dir>/8/           a database that is being received; not valid until CURRENT names it
//!   <dir>/CURRENT.part the next CURRENT before it is renamed
//! ```
//!
//! CURRENT is written before the first database is created. So a database without CURRENT cannot come from a crash, and is refused.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use super::failed;
use crate::Error;

const CURRENT: &str = "CURRENT";
const PART: &str = "CURRENT.part";
const FORMAT: &str = "quartet 1";

pub(crate) fn database(dir: &Path, number: u64) -> PathBuf {
    dir.join(number.to_string())
}

/// The number of the database in use; `None` in a new directory.
pub(crate) fn current(dir: &Path) -> Result<Option<u64>, Error> {
    let path = dir.join(CURRENT);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return if numbers(dir)?.is_empty() { Ok(None) } else { Err(damaged(&path, "it is missing")) };
        }
        Err(error) => return Err(failed(&path, "reading it", &error)),
    };
    let number = text.trim_end().rsplit_once(' ').and_then(|(told, checksum)| {
        let number = told.strip_prefix(FORMAT)?.trim_start().parse().ok()?;
        (checksum == checksum_of(told)).then_some(number)
    });
    number.map(Some).ok_or_else(|| damaged(&path, "it names no database"))
}

/// Puts the database with this number in use. The change is atomic and durable.
pub(crate) fn switch(dir: &Path, number: u64) -> Result<(), Error> {
    write_part(dir, number)?;
    let path = dir.join(CURRENT);
    fs::rename(dir.join(PART), &path).map_err(|error| failed(&path, "renaming it", &error))?;
    sync(dir)
}

/// Does everything that [`switch`] does before the rename.
pub(crate) fn write_part(dir: &Path, number: u64) -> Result<(), Error> {
    // The directory entry of the new database must be durable before CURRENT names it.
    sync(dir)?;
    let part = dir.join(PART);
    let told = format!("{FORMAT} {number}");
    let write = || {
        let mut file = File::create(&part)?;
        writeln!(file, "{told} {}", checksum_of(&told))?;
        file.sync_all()
    };
    write().map_err(|error| failed(&part, "writing it", &error))
}

/// Removes the databases numbered below `number`. Retries, because the previous database may still be open and creating files. A failure
/// only wastes disk space, so it is logged and does not stop the node.
pub(crate) fn remove_below(dir: &Path, number: u64) {
    /// How often the removal is tried. Only the first attempt takes long, so a new file rarely disturbs a later one.
    const ATTEMPTS: u32 = 10;
    let attempt = || remove(dir, |other| other < number);
    if !(1..ATTEMPTS).any(|_| attempt().is_ok())
        && let Err(error) = attempt()
    {
        tracing::warn!("an old database takes disk space until the next snapshot or start: {error}");
    }
}

fn remove(dir: &Path, which: impl Fn(u64) -> bool) -> Result<(), Error> {
    for number in numbers(dir)?.into_iter().filter(|number| which(*number)) {
        let path = database(dir, number);
        fs::remove_dir_all(&path).map_err(|error| failed(&path, "removing it", &error))?;
    }
    Ok(())
}

/// Removes everything that a crash may have left, except for this database.
pub(crate) fn remove_others(dir: &Path, number: u64) -> Result<(), Error> {
    remove(dir, |other| other != number)?;
    match fs::remove_file(dir.join(PART)) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(failed(&dir.join(PART), "removing it", &error))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn numbers(dir: &Path) -> Result<Vec<u64>, Error> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| failed(dir, "listing it", &error))? {
        let entry = entry.map_err(|error| failed(dir, "listing it", &error))?;
        numbers.extend(entry.file_name().to_str().and_then(|name| name.parse::<u64>().ok()));
    }
    Ok(numbers)
}

fn sync(dir: &Path) -> Result<(), Error> {
    let synced = File::open(dir).and_then(|dir| dir.sync_all());
    synced.map_err(|error| failed(dir, "syncing it", &error))
}

fn checksum_of(told: &str) -> String {
    format!("{:08x}", crc32fast::hash(told.as_bytes()))
}

fn damaged(path: &Path, why: &str) -> Error {
    Error::DamagedCheckpoint { path: path.to_owned(), why: format!("damaged: {why}") }
}

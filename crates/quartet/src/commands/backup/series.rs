//! Regular backups in one directory, named by their time. No other file there is touched.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use jiff::Timestamp;
use jiff::civil::DateTime;
use quartet_units::words;

const NAME: &str = "quartet-%Y-%m-%dT%H%M%SZ.backup";

/// A partial file that has not changed for this long was left by a killed command, and is deleted.
const ABANDONED: Duration = Duration::from_secs(3600);

pub(super) struct BackupSeries {
    directory: PathBuf,
    keep: u16,
}

impl BackupSeries {
    pub(super) fn open(directory: &Path, keep: u16) -> anyhow::Result<Self> {
        let series = Self { directory: directory.to_owned(), keep };
        let is_abandoned = |part: &PathBuf| {
            part.metadata()
                .and_then(|about| about.modified())
                .is_ok_and(|at| at.elapsed().is_ok_and(|age| age > ABANDONED))
        };
        series.parts()?.into_iter().filter(is_abandoned).try_for_each(remove).map(|()| series)
    }

    pub(super) fn next_file(&self) -> PathBuf {
        self.directory.join(Timestamp::now().strftime(NAME).to_string())
    }

    /// Deletes all but the newest `keep` backups. `new`, the backup that was just made, always stays, even if the clock was wrong.
    pub(super) fn prune(&self, new: &Path) -> anyhow::Result<()> {
        self.files(|name| Some(name))?
            .into_iter()
            .rev()
            .filter(|file| file != new)
            .skip(usize::from(self.keep) - 1)
            .try_for_each(remove)
    }

    /// Deletes the oldest backups to free `lacking` bytes, and returns their paths. The newest complete backup and all later files stay. If
    /// the older ones would not free enough, fails without deleting any. If there are unlocked partial files, deletes only those instead.
    pub(super) fn make_room(
        &self,
        lacking: u64,
        is_complete: impl Fn(&Path) -> bool,
    ) -> anyhow::Result<Vec<PathBuf>> {
        let mut dead = self.parts()?;
        dead.retain(|part| {
            fs::File::options().append(true).open(part).is_ok_and(|file| file.try_lock().is_ok())
        });
        if !dead.is_empty() {
            return dead.into_iter().try_for_each(remove).map(|()| Vec::new());
        }
        let mut files = self.files(|name| Some(name))?;
        // Keep the unreadable files after the newest complete backup: a newer release may have written them, so only the operator deletes
        // them.
        let unreadable =
            files.split_off(files.iter().rposition(|file| is_complete(file)).map_or(0, |newest| newest + 1));
        let unreadable = String::from_iter(unreadable.iter().map(|file| {
            format!(
                "\n{} is damaged or cannot be read; see quartet backup show, and delete it",
                file.display()
            )
        }));
        files.pop();
        let mut freed = 0;
        let is_enough = |file: &PathBuf| {
            // A file with another hard link frees nothing.
            freed += file
                .symlink_metadata()
                .ok()
                .filter(|about| about.nlink() == 1)
                .map_or(0, |about| about.len());
            freed >= lacking
        };
        let Some(last) = files.iter().position(is_enough) else {
            bail!(
                "{}: the volume lacks at least {} for the backup, and the last complete backup is never deleted for a new one; \
                 enlarge the volume to hold two or more{unreadable}",
                self.directory.display(),
                words::size(lacking)
            );
        };
        files.truncate(last + 1);
        files.iter().cloned().try_for_each(remove).map(|()| files)
    }

    fn parts(&self) -> anyhow::Result<Vec<PathBuf>> {
        self.files(|name| Some(name.strip_suffix(".part")?.rsplit_once('.')?.0))
    }

    /// Lists the files from whose name `stem` extracts a timestamped backup name, the oldest first.
    fn files(&self, stem: fn(&str) -> Option<&str>) -> anyhow::Result<Vec<PathBuf>> {
        let all = fs::read_dir(&self.directory)
            .with_context(|| format!("{}: with --keep it has to be a directory", self.directory.display()))?;
        let is_ours = |entry: &fs::DirEntry| {
            entry
                .file_name()
                .to_str()
                .and_then(stem)
                .is_some_and(|name| DateTime::strptime(NAME, name).is_ok())
        };
        let mut files = Vec::from_iter(all.flatten().filter(is_ours).map(|entry| entry.path()));
        files.sort();
        Ok(files)
    }
}

fn remove(file: PathBuf) -> anyhow::Result<()> {
    fs::remove_file(&file).with_context(|| format!("removing {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_backups_are_deleted_only_if_that_frees_enough_and_never_the_last_complete_one()
    -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let series = BackupSeries::open(directory.path(), 7)?;
        let all =
            [1, 2, 3, 4].map(|day| directory.path().join(format!("quartet-2020-01-0{day}T030000Z.backup")));
        all.iter().try_for_each(|file| fs::write(file, [0; 10]))?;
        let is_complete = |file: &Path| file != all[3];
        assert!(series.make_room(21, is_complete).is_err() && series.make_room(1, |_| false).is_err());
        let [dead, running] = ["backup.1.part", "backup.2.part"].map(|end| all[0].with_extension(end));
        let (_, lock) = (fs::File::create(&dead)?, fs::File::create(&running)?);
        lock.lock()?;
        assert!(series.make_room(10, is_complete)?.is_empty() && !dead.exists() && running.exists());
        assert_eq!(series.make_room(10, is_complete)?, all[..1]);
        assert_eq!(series.make_room(1, is_complete)?, all[1..2]);
        assert!(
            series
                .make_room(1, is_complete)
                .is_err_and(|error| error.to_string().contains("04T030000Z.backup is damaged"))
        );
        assert_eq!(all.map(|file| file.exists()), [false, false, true, true]);
        Ok(())
    }

    #[test]
    fn prune_deletes_only_the_oldest_timestamped_backups() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let series = BackupSeries::open(directory.path(), 2)?;
        let [old, newer, other] =
            ["quartet-2020-01-01T030000Z.backup", "quartet-2020-01-02T030000Z.backup", "quartet-1.backup"]
                .map(|name| directory.path().join(name));
        let all = [old, newer, other, series.next_file()];
        all.iter().try_for_each(|file| fs::write(file, ""))?;
        series.prune(&all[3])?;
        assert_eq!(all.map(|file| file.exists()), [false, true, true, true]);
        Ok(())
    }
}

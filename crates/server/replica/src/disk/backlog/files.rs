//! The list of the backlog message files in one directory. Their ranges of message numbers do not overlap.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::{fs, io};

use parking_lot::Mutex;

use super::damage::DamageList;
use super::file::{FileName, OpenFile};
use super::writer::PART;
use super::{Damage, MessageFile, failed, make_directory, sync};
use crate::Error;

/// The files, keyed by their last message number. Each costs about 200 bytes of memory, for up to 16 MiB of disk.
type List = BTreeMap<u64, Arc<MessageFile>>;

/// The message files in one directory. The directory is created when the first file is written.
pub(crate) struct MessageFiles {
    dir: PathBuf,
    list: Mutex<List>,
    generation: AtomicU64,
    /// A cache of open files with their generation numbers, most recently used first.
    open: Mutex<VecDeque<(u64, Arc<OpenFile>)>>,
    /// The maximum number of cached open files: a quarter of a database's limit. Usually 64, each with an index of 12 KiB in memory.
    most_open: usize,
    pub(crate) damage: DamageList,
    /// Whether it has been verified that no file was lost while the node was down. Until then, a message that is not found counts as
    /// damaged rather than deleted.
    is_checked: AtomicBool,
}

impl MessageFiles {
    /// Lists the directory, and removes what a crash has left. Blocks.
    pub(crate) fn open(dir: PathBuf) -> Result<Arc<Self>, Error> {
        let (list, left) = scan(&dir)?;
        for path in &left {
            fs::remove_file(path).map_err(|error| failed(path, "removing it", &error))?;
        }
        Ok(Self::new(dir, list))
    }

    /// Lists the directory of a node that may be running, without changing it. Blocks.
    pub(crate) fn open_read_only(dir: PathBuf) -> Result<Arc<Self>, Error> {
        let files = Self::new(dir.clone(), scan(&dir)?.0);
        files.set_checked();
        Ok(files)
    }

    /// Rescans a directory that another process is changing, and forgets cached files and known damage. Blocks the thread.
    pub(crate) fn list_again(&self) -> Result<(), Error> {
        *self.list.lock() = scan(&self.dir)?.0;
        self.open.lock().clear();
        self.damage.forget(&(0..=u64::MAX));
        Ok(())
    }

    fn new(dir: PathBuf, list: List) -> Arc<Self> {
        let generation = AtomicU64::new(list.values().map(|file| file.name.generation).max().unwrap_or(0));
        let most_open = usize::try_from(quartet_raft_log::max_open_files() / 4).unwrap_or(1);
        let (open, damage, is_checked) = Default::default();
        Arc::new(Self { dir, list: Mutex::new(list), generation, open, most_open, damage, is_checked })
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn next_generation(&self) -> u64 {
        self.generation.fetch_add(1, Ordering::Relaxed).wrapping_add(1)
    }

    pub(crate) fn is_checked(&self) -> bool {
        self.is_checked.load(Ordering::Relaxed)
    }

    pub(crate) fn set_checked(&self) {
        self.is_checked.store(true, Ordering::Relaxed);
    }

    /// The number of files, and their bytes.
    pub(crate) fn size(&self) -> (u64, u64) {
        let list = self.list.lock();
        (list.len() as u64, list.values().map(|file| file.bytes).sum())
    }

    /// One past the highest message number in any file; 0 if there are no files.
    pub(crate) fn end(&self) -> u64 {
        self.list.lock().last_key_value().map_or(0, |(last, _)| last + 1)
    }

    /// Returns all files in order, and the result of `meanwhile`, which runs while the list is locked. The files stay on disk until they
    /// are dropped.
    pub(crate) fn hold<T>(&self, meanwhile: impl FnOnce() -> T) -> (Vec<Arc<MessageFile>>, T) {
        let list = self.list.lock();
        (list.values().cloned().collect(), meanwhile())
    }

    /// The files that may have some of these messages, in order.
    pub(crate) fn within(&self, numbers: &RangeInclusive<u64>) -> Vec<Arc<MessageFile>> {
        overlapping(&self.list.lock(), numbers).cloned().collect()
    }

    /// The first file that ends at or after message `number`.
    pub(crate) fn first_from(&self, number: u64) -> Option<Arc<MessageFile>> {
        self.list.lock().range(number..).next().map(|(_, file)| Arc::clone(file))
    }

    /// Returns the gap between files that contains message `number`, as a range of message numbers capped at `last`.
    pub(crate) fn gap(&self, number: u64, last: u64) -> RangeInclusive<u64> {
        let list = self.list.lock();
        let start = list.range(..number).next_back().map_or(0, |(before, _)| before + 1);
        let after = list.range(number..).next().map(|(_, after)| after.name.first.saturating_sub(1));
        start..=after.map_or(last, |after| after.min(last)).max(number)
    }

    /// Builds the `Damage` for message `number`, which should be on disk but is not. `last` is the highest number that may be missing with
    /// it.
    pub(crate) fn missing(&self, number: u64, last: u64) -> Damage {
        match self.within(&(number..=number)).first() {
            Some(file) => file.damage(format!("it lacks the message {number}")),
            None => {
                let why = format!("the file with the message {number} is missing");
                Damage { numbers: self.gap(number, last), path: self.dir.clone(), why }
            }
        }
    }

    /// Puts `new` in the place of `old`. Returns false, and removes `new`, if somebody else has changed that part of the list.
    pub(crate) fn replace(&self, old: &[Arc<MessageFile>], new: Vec<Arc<MessageFile>>) -> bool {
        let mut list = self.list.lock();
        let is_listed = |file: &Arc<MessageFile>| {
            list.get(&file.name.last).is_some_and(|listed| Arc::ptr_eq(listed, file))
        };
        let is_old = |file: &Arc<MessageFile>| old.iter().any(|old| Arc::ptr_eq(old, file));
        if !old.iter().all(is_listed)
            || !new.iter().all(|file| overlapping(&list, &file.numbers()).all(is_old))
        {
            new.iter().for_each(|file| file.retire());
            return false;
        }
        for file in old {
            list.remove(&file.name.last);
            file.retire();
        }
        list.extend(new.into_iter().map(|file| (file.name.last, file)));
        drop(list);
        // Close the replaced files: an open descriptor would keep their disk space in use.
        self.open.lock().retain(|(generation, _)| old.iter().all(|file| file.name.generation != *generation));
        true
    }

    /// Adds files with messages that no other file has.
    pub(crate) fn add(&self, new: Vec<Arc<MessageFile>>) -> Result<(), Error> {
        if self.replace(&[], new) {
            return Ok(());
        }
        let why = "a new file has the messages of another one".to_owned();
        Err(Error::Checkpoint {
            path: self.dir.clone(),
            why,
            remedy: "start this node again, and report this",
        })
    }

    /// Removes the files that lie wholly in one of these ranges. Blocks.
    pub(crate) fn remove_within(&self, ranges: &[RangeInclusive<u64>]) {
        for range in ranges {
            let mut files = self.within(range);
            files.retain(|file| range.contains(&file.name.first) && range.contains(&file.name.last));
            self.replace(&files, Vec::new());
        }
    }

    /// Removes the files that have a message from `number` on, durably. Blocks.
    pub(crate) fn remove_from(&self, number: u64) -> Result<(), Error> {
        let files = self.within(&(number..=u64::MAX));
        if files.is_empty() {
            return Ok(());
        }
        self.replace(&files, Vec::new());
        // Delete the files now instead of on drop: new files will reuse these message numbers, and a crash must not bring the old files
        // back.
        for file in &files {
            match fs::remove_file(&file.path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(failed(&file.path, "removing it", &error));
                }
                Ok(()) | Err(_) => {}
            }
        }
        sync(&self.dir)
    }

    /// Adds files from another directory by hard-linking them, or by copying if linking fails. Stops at the first file that no longer
    /// exists. Blocks the thread.
    pub(crate) fn link(&self, others: &[Arc<MessageFile>]) -> Result<(), Error> {
        if others.is_empty() {
            return Ok(());
        }
        make_directory(&self.dir)?;
        for other in others.iter().take_while(|other| other.path.exists()) {
            let name = FileName { generation: self.next_generation(), ..other.name };
            let file = MessageFile::new(&self.dir, name, other.bytes);
            let copy =
                |_| fs::copy(&other.path, &file.path).and_then(|_| fs::File::open(&file.path)?.sync_all());
            let linked = fs::hard_link(&other.path, &file.path).or_else(copy);
            linked.map_err(|error| failed(&other.path, "linking it", &error))?;
            self.add(vec![Arc::new(file)])?;
        }
        sync(&self.dir)
    }

    /// Opens `file` and reads its index, or takes both from the cache of open files.
    pub(super) fn opened(&self, file: &MessageFile) -> Result<Arc<OpenFile>, Damage> {
        let generation = file.name.generation;
        let known = {
            let mut open = self.open.lock();
            open.iter().position(|(other, _)| *other == generation).and_then(|at| open.remove(at))
        };
        let opened = match known {
            Some((_, opened)) => opened,
            None => Arc::new(file.open()?),
        };
        let mut open = self.open.lock();
        if !file.is_retired() {
            open.push_front((generation, Arc::clone(&opened)));
            open.truncate(self.most_open);
        }
        Ok(opened)
    }

    /// Notes damage that was found in a file, unless that file was replaced meanwhile, and returns it.
    pub(crate) fn found(&self, file: &MessageFile, damage: Damage) -> Damage {
        if !file.is_retired() {
            self.damage.note(&damage);
        }
        damage
    }
}

fn overlapping<'a>(
    list: &'a List,
    numbers: &RangeInclusive<u64>,
) -> impl Iterator<Item = &'a Arc<MessageFile>> + use<'a> {
    let end = *numbers.end();
    list.range(*numbers.start()..).map(|(_, file)| file).take_while(move |file| file.name.first <= end)
}

/// Scans a directory. Returns the valid files, and the paths of leftovers from a crash: partial files, and files that a newer one replaces.
fn scan(dir: &Path) -> Result<(List, Vec<PathBuf>), Error> {
    let (mut files, mut left) = (Vec::new(), Vec::new());
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Default::default()),
        entries => entries.map_err(|error| failed(dir, "listing it", &error))?,
    };
    for entry in entries {
        let entry = entry.map_err(|error| failed(dir, "listing it", &error))?;
        if let Some(name) = entry.file_name().to_str().and_then(FileName::parse) {
            // If the size is unavailable, use 0. Such a file cannot be read either, and its first reader reports that.
            files.push(MessageFile::new(dir, name, entry.metadata().map_or(0, |about| about.len())));
        } else if entry.path().extension().is_some_and(|ending| ending == PART) {
            left.push(entry.path());
        }
    }
    files.sort_unstable_by_key(|file| Reverse(file.name.generation));
    let mut list = List::new();
    for file in files {
        if overlapping(&list, &file.numbers()).next().is_some() {
            left.push(file.path.clone());
        } else {
            list.insert(file.name.last, Arc::new(file));
        }
    }
    Ok((list, left))
}

//! Rewrites message files without their dead messages, and merges small ones.

use std::sync::Arc;

use quartet_replica_core::backlog::{LiveMessages, Sweep};

use crate::Error;
use crate::disk::backlog::block::FRONT;
use crate::disk::backlog::{FILE_BYTES, FilesWriter, MessageFile, MessageFiles};

/// The maximum bytes that a message takes in a file in addition to its topic, properties and payload.
const OVERHEAD: u64 = FRONT as u64 + 17;

/// A rewrite is worthwhile only if it frees more than this many bytes: one file system block.
const LEAST_GAIN: u64 = 4096;

/// A file below this size is merged with its neighbours.
const SMALL: u64 = FILE_BYTES / 4;

/// Small files are merged once this many are adjacent. With a lower number, each new file would cause all earlier ones to be rewritten.
const NEIGHBOURS: usize = 8;

/// A message file, with the count and size of its messages that are still needed.
pub(super) struct LiveFile {
    pub(super) file: Arc<MessageFile>,
    pub(super) live: LiveMessages,
}

impl LiveFile {
    /// The upper bound of the file's size after a rewrite, in bytes.
    fn needed(&self) -> u64 {
        self.file.bytes.min(self.live.bytes + self.live.count * OVERHEAD)
    }

    /// Whether over a quarter of the file is no longer needed. Then a rewrite writes at most three bytes for each that it frees.
    fn is_wasteful(&self) -> bool {
        self.file.bytes - self.needed() > LEAST_GAIN.max(self.file.bytes / 4)
    }
}

/// Groups adjacent files so that each group can be rewritten as one file. `alive` must be in order. Files that need no rewrite are left
/// out.
pub(super) fn plan(alive: Vec<LiveFile>, files: &MessageFiles) -> Vec<Vec<LiveFile>> {
    let (mut groups, mut group, mut bytes) = (Vec::new(), Vec::<LiveFile>::new(), 0);
    let mut end = |group: &mut Vec<LiveFile>, is_wanted: bool| {
        let group = std::mem::take(group);
        if is_wanted || group.len() >= NEIGHBOURS || group.iter().any(LiveFile::is_wasteful) {
            groups.push(group);
        }
    };
    let unsupplied = files.damage.unsupplied();
    for next in alive {
        let is_damaged = files.damage.within(&next.file.numbers()).is_some();
        let is_candidate = !is_damaged && (next.is_wasteful() || next.file.bytes < SMALL);
        // Do not merge across a missing file: the merged file's range would cover the missing messages.
        let spans_damage = group
            .last()
            .is_some_and(|last| files.damage.within(&(last.file.name.last..=next.file.name.first)).is_some());
        if !is_candidate || spans_damage || bytes + next.needed() > FILE_BYTES {
            end(&mut group, false);
            bytes = 0;
        }
        if is_candidate {
            bytes += next.needed();
            group.push(next);
        } else if unsupplied.iter().any(|damage| damage.numbers == next.file.numbers()) {
            // No peer can repair this file, so try rewriting it: the damage may affect only unneeded messages, or may have been a transient
            // error.
            end(&mut vec![next], true);
        }
    }
    end(&mut group, false);
    groups
}

/// Replaces a group by one file, if all its needed messages can be read. Blocks.
pub(super) fn run(files: &Arc<MessageFiles>, group: Vec<LiveFile>, sweep: &Sweep) -> Result<(), Error> {
    // Write a single file without a size limit: after a crash, a newer file replaces all older files that it overlaps.
    let mut writer = FilesWriter::new(files, u64::MAX);
    for LiveFile { file, live } in &group {
        let (mut found, mut damaged) = (0, None);
        for block in file.blocks(0) {
            match block {
                Ok(block) => {
                    for (number, message) in block.messages().filter(|(number, _)| sweep.is_live(*number)) {
                        writer.push(number, message)?;
                        found += 1;
                    }
                }
                Err(damage) => damaged = Some(damage),
            }
        }
        if found < live.count {
            let lacking = || file.damage("it lacks messages that queues refer to".to_owned());
            files.found(file, damaged.unwrap_or_else(lacking));
            return Ok(());
        }
    }
    let old: Vec<_> = group.into_iter().map(|live| live.file).collect();
    if files.replace(&old, writer.finish()?) {
        old.iter().for_each(|file| files.damage.forget(&file.numbers()));
    }
    Ok(())
}

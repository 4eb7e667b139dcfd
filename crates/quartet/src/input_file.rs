//! Reads a command's input from a file, or from standard input if the path is `-`.

use std::fs::File;
use std::io;
use std::path::Path;

use anyhow::{Context, anyhow, bail, ensure};
use nix::sys::resource::{Resource, getrlimit};
use quartet_text_file as text_file;
use quartet_units::words;

/// How large one kind of input may be.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SizeLimit {
    /// Its most bytes, however much memory there is.
    pub(crate) largest: u64,
    /// The bytes of memory that the command needs for each byte of it.
    pub(crate) memory_per_byte: u64,
}

impl SizeLimit {
    /// The most bytes that this process can take.
    pub(crate) fn here(self) -> u64 {
        self.largest.min(memory() / self.memory_per_byte)
    }

    /// Says that an input has more than [`here`](Self::here) bytes.
    pub(crate) fn excess(self) -> String {
        let (most, largest) = (self.here(), words::size(self.largest));
        if most == self.largest {
            return format!("it has more than the {largest} that such a file may have");
        }
        format!(
            "it has more than the {} for which this process has memory; with more memory, the limit is {largest}",
            words::bytes(most)
        )
    }
}

/// The bytes that this process may use, by its container, its machine and `ulimit`.
fn memory() -> u64 {
    let of_shell =
        [Resource::RLIMIT_AS, Resource::RLIMIT_DATA].map(|limit| getrlimit(limit).ok().map(|(soft, _)| soft));
    of_shell.into_iter().chain([quartet_edge::system::allowed_memory()]).flatten().min().unwrap_or(u64::MAX)
}

/// Fails if this process lacks the memory to parse `count` entries of a text, which take `bytes_each` however short they are. They may
/// have half of it: the text and the program need the rest.
pub(crate) fn check_entries(path: &Path, count: usize, bytes_each: u64, what: &str) -> anyhow::Result<()> {
    let most = memory() / 2 / bytes_each;
    ensure!(
        count as u64 <= most,
        "{}: it has more than the {} for which this process has memory; give the command more memory, or give the file in parts",
        path.display(),
        words::count(most, what)
    );
    Ok(())
}

/// Reads the text at `path`, or standard input for `-`.
pub(crate) fn read(path: &Path, limit: SizeLimit) -> anyhow::Result<String> {
    let (place, bytes) = if path == Path::new("-") {
        ("standard input".to_owned(), text_file::read_at_most(io::stdin(), 0, limit.here()))
    } else {
        let Some((size, file)) = open(path) else {
            // This says why the file cannot be opened, and what to do.
            return text_file::read(path, limit.here()).map_err(|fault| anyhow!(fault.at(path)));
        };
        (path.display().to_string(), text_file::read_at_most(file, size, limit.here()))
    };
    let Some(bytes) = bytes.with_context(|| format!("{place}: it cannot be read"))? else {
        bail!("{place}: {}. Is it the right one? Then give it in parts", limit.excess());
    };
    text_file::text(bytes).map_err(|fault| anyhow!(fault.at(path)))
}

fn open(path: &Path) -> Option<(u64, File)> {
    let about = path.metadata().ok().filter(|about| !about.is_dir())?;
    Some((about.len(), File::open(path).ok()?))
}

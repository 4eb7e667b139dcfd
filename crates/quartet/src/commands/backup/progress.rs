//! A progress bar on a terminal; nothing is printed elsewhere.

use std::io::{self, IsTerminal, Read, Write};
use std::time::{Duration, Instant};

use quartet_node::words;

/// Time between two updates: as often as a person can read.
const UPDATE_INTERVAL: Duration = Duration::from_millis(200);

/// Width of the bar, in characters.
const WIDTH: u64 = 30;

/// One line that is overwritten with each update, and removed at the end.
pub(super) struct ProgressBar {
    doing: &'static str,
    done: u64,
    /// Expected number of bytes; 0 if it is not known.
    all: u64,
    shown: Option<Instant>,
    terminal: bool,
}

impl ProgressBar {
    /// A bar for about `all` bytes.
    pub(super) fn new(doing: &'static str, all: u64) -> Self {
        Self { doing, done: 0, all, shown: None, terminal: io::stderr().is_terminal() }
    }

    /// Sets the expected number of bytes.
    pub(super) fn set_all(&mut self, all: u64) {
        self.all = all;
    }

    /// Counts this many bytes more.
    pub(super) fn add(&mut self, bytes: usize) {
        self.done += bytes as u64;
        if !self.terminal || self.shown.is_some_and(|shown| shown.elapsed() < UPDATE_INTERVAL) {
            return;
        }
        self.shown = Some(Instant::now());
        // It does not matter whether this can be written.
        write!(io::stderr(), "\r{}\x1b[K", self.line()).ok();
    }

    fn line(&self) -> String {
        let Self { doing, done, all, .. } = self;
        if *all == 0 {
            return format!("{doing} {}", words::bytes(*done));
        }
        let full = usize::try_from(WIDTH * done.min(all) / all).unwrap_or_default();
        let bar: String = (0..WIDTH as usize).map(|cell| if cell < full { '█' } else { '░' }).collect();
        format!("{doing} {bar} {} of about {}", words::bytes(*done), words::bytes(*all))
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        if self.shown.is_some() {
            write!(io::stderr(), "\r\x1b[K").ok();
        }
    }
}

/// A reader that shows its progress.
pub(super) struct ProgressReader<R> {
    pub(super) from: R,
    pub(super) progress: ProgressBar,
}

impl<R: Read> Read for ProgressReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(buffer)?;
        self.progress.add(read);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_fills() {
        let mut progress = ProgressBar::new("reading", 0);
        progress.done = 3 << 20;
        assert_eq!(progress.line(), "reading 3 MiB");
        progress.set_all(6 << 20);
        let (full, empty) = ("█".repeat(15), "░".repeat(15));
        assert_eq!(progress.line(), format!("reading {full}{empty} 3 MiB of about 6 MiB"));
        progress.done = 7 << 20;
        assert!(progress.line().contains(&"█".repeat(30)), "more than was thought");
    }
}

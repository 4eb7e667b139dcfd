//! The trace of a run: always as a hash, and as text on request.
//!
//! The hash takes in every event. It shows that a seed gives the same run twice.

use core::fmt::Debug;
use core::hash::{Hash, Hasher};

/// The hash so far, and the lines if they are kept. It is FNV-1a with 64 bits, since the standard library's hash may change.
#[derive(Debug)]
pub(crate) struct RunTrace {
    hash: Fnv,
    lines: Option<Vec<String>>,
}

impl RunTrace {
    /// A trace, with its lines or only their hash.
    pub(crate) fn new(keep_lines: bool) -> Self {
        Self { hash: Fnv::default(), lines: keep_lines.then(Vec::new) }
    }

    /// Adds an event of a step.
    pub(crate) fn note(&mut self, step: u64, event: &(impl Debug + Hash)) {
        step.hash(&mut self.hash);
        event.hash(&mut self.hash);
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{step:>6}  {event:?}"));
        }
    }

    /// Adds a line for the reader. It follows from the events, so the hash does not need it.
    pub(crate) fn aside(&mut self, step: u64, what: &impl Debug) {
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{step:>6}    {what:?}"));
        }
    }

    /// The hash so far.
    pub(crate) fn hash(&self) -> u64 {
        self.hash.finish()
    }

    /// The lines, if they were kept.
    pub(crate) fn into_lines(self) -> Vec<String> {
        self.lines.unwrap_or_default()
    }
}

/// FNV-1a over the bytes from `Hash`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fnv(u64);

impl Default for Fnv {
    fn default() -> Self {
        Self(0xCBF2_9CE4_8422_2325)
    }
}

impl Hasher for Fnv {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01B3);
        }
    }
}

/// The hash of one value, the same in every build.
pub(crate) fn hash_of(value: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = Fnv::default();
    value.hash(&mut hasher);
    hasher.finish()
}

//! The trace of a run: always as a hash, and as text on request.
//!
//! The hash covers every event, so tests can check that the same seed always gives the same run.

use core::fmt::Debug;
use core::hash::{Hash, Hasher};

/// The trace of a run: a running hash of its events, and optionally their text. The hash is 64-bit FNV-1a, because the standard library's
/// hash may change.
#[derive(Debug)]
pub(crate) struct RunTrace {
    hash: Fnv,
    lines: Option<Vec<String>>,
}

impl RunTrace {
    /// Creates an empty trace. Without `keep_lines`, only the hash of the events is kept.
    pub(crate) fn new(keep_lines: bool) -> Self {
        Self { hash: Fnv::default(), lines: keep_lines.then(Vec::new) }
    }

    /// Records an event in the hash, and as a line of text if lines are kept.
    pub(crate) fn note(&mut self, step: u64, event: &(impl Debug + Hash)) {
        step.hash(&mut self.hash);
        event.hash(&mut self.hash);
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{step:>6}  {event:?}"));
        }
    }

    /// Adds an explanatory line to the text of the trace. The line is not hashed, because it follows from the hashed events.
    pub(crate) fn aside(&mut self, step: u64, what: &impl Debug) {
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{step:>6}    {what:?}"));
        }
    }

    /// The hash of all events recorded so far.
    pub(crate) fn hash(&self) -> u64 {
        self.hash.finish()
    }

    /// Returns the text of the trace, which is empty unless lines were kept.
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

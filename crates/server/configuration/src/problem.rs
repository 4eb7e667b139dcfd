//! Faults of the configuration, each as one line: the place, the key, what is wrong, what to do.

use std::fmt;

use super::layers::Origin;

/// One fault in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Where the faulty value was written: a line of the file, an environment variable or a flag.
    pub(crate) origin: Origin,
    /// The message, which names the key, what is wrong and what to do.
    pub(crate) text: String,
}

/// The characters that stay at each end of a long message. It begins with where the fault is, and ends with what to do.
const KEPT: usize = 400;

/// Cuts the middle out of a message that quotes a long line or value.
#[must_use]
pub fn without_long_middle(text: String) -> String {
    let start = text.char_indices().nth(KEPT);
    match start.zip(text.char_indices().nth_back(KEPT)) {
        Some(((start, _), (end, _))) if start < end => format!("{} … {}", &text[..start], &text[end..]),
        Some(_) | None => text,
    }
}

impl Problem {
    /// A fault at `origin`.
    pub(crate) fn new(origin: Origin, text: String) -> Self {
        Self { origin, text: without_long_middle(text) }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.origin {
            Origin::Default => write!(f, "{}", self.text),
            origin => write!(f, "{origin}: {}", self.text),
        }
    }
}

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read, or is not text.
    #[error("{0}")]
    File(String),
    /// The configuration has faults. They are displayed one per line.
    #[error("{}", lines(.0))]
    Wrong(Vec<Problem>),
}

fn lines(problems: &[Problem]) -> String {
    problems.iter().map(Problem::to_string).collect::<Vec<_>>().join("\n")
}

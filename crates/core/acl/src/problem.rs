//! Problems of a text that is not a valid list.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::LineNumber;

/// Most problems reported at once: enough to correct a list in one go, and not too many for a file that is no list at all.
pub const MAXIMUM_PROBLEMS: usize = 100;

/// A problem and its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The line.
    pub line: LineNumber,
    /// The character in the line, from 1.
    pub column: u32,
    /// The problem, and what to write instead.
    pub text: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}: {}", self.line, self.column, self.text)
    }
}

/// The first [`MAXIMUM_PROBLEMS`] problems of a text.
#[derive(Debug, Default)]
pub(crate) struct Problems(Vec<Problem>);

impl Problems {
    pub(crate) fn add(&mut self, line: LineNumber, column: u32, text: String) {
        if self.0.len() < MAXIMUM_PROBLEMS {
            self.0.push(Problem { line, column, text });
        }
    }

    /// Whether further problems would be dropped.
    pub(crate) fn are_many(&self) -> bool {
        self.0.len() >= MAXIMUM_PROBLEMS
    }

    /// The problems ordered by line, or the value if there are none.
    pub(crate) fn or<T>(mut self, value: T) -> Result<T, Vec<Problem>> {
        if self.0.is_empty() {
            return Ok(value);
        }
        self.0.sort_by_key(|problem| (problem.line, problem.column));
        Err(self.0)
    }
}

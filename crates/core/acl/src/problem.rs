//! The errors found while parsing an ACL, with their line and column.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::LineNumber;

/// The maximum number of errors reported at once: enough to correct an ACL in one pass, without flooding the output if the file is not an
/// ACL at all.
pub const MAXIMUM_PROBLEMS: usize = 100;

/// An error in the text of an ACL, and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The number of the line that has the error.
    pub line: LineNumber,
    /// The column of the error, in characters, counted from 1.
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

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether further problems would be dropped.
    pub(crate) fn are_many(&self) -> bool {
        self.0.len() >= MAXIMUM_PROBLEMS
    }

    /// Returns `Ok(value)` if no problem was recorded, or else the problems sorted by line and column.
    pub(crate) fn or<T>(mut self, value: T) -> Result<T, Vec<Problem>> {
        if self.0.is_empty() {
            return Ok(value);
        }
        self.0.sort_by_key(|problem| (problem.line, problem.column));
        Err(self.0)
    }
}

//! Errors in files for authentication, in one line: setting, file, line, problem, remedy.

use std::fmt;
use std::path::{Path, PathBuf};

use quartet_edge::file_watch::RefusedFile;
use quartet_text_file as text_file;

/// An error in a file used for authentication, such as a password file or a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct AuthFileError {
    /// The configuration key that names the file.
    pub setting: &'static str,
    path: PathBuf,
    /// The line number, starting at 1. It is 0 if the error concerns the whole file.
    line: usize,
    wrong: String,
}

impl AuthFileError {
    pub(crate) fn of_file(setting: &'static str, path: &Path, wrong: impl Into<String>) -> Self {
        Self { setting, path: path.to_owned(), line: 0, wrong: wrong.into() }
    }

    /// Creates the error for a file that cannot be read as text.
    fn of_text(setting: &'static str, path: &Path, fault: &text_file::TextFileError) -> Self {
        Self::of_line(setting, path, fault.line().unwrap_or(0), fault.wrong())
    }

    pub(crate) fn of_line(setting: &'static str, path: &Path, line: usize, wrong: impl Into<String>) -> Self {
        Self { setting, path: path.to_owned(), line, wrong: wrong.into() }
    }
}

impl From<&AuthFileError> for RefusedFile {
    fn from(error: &AuthFileError) -> Self {
        Self { setting: error.setting.to_owned(), path: error.path.clone(), fault: error.to_string() }
    }
}

impl fmt::Display for AuthFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { setting, path, line, wrong } = self;
        match line {
            0 => write!(f, "{setting} = {path:?}: {wrong}"),
            line => write!(f, "{setting} = {path:?}, line {line}: {wrong}"),
        }
    }
}

/// Reads a key or a secret of at most `most` bytes.
pub(super) fn read(setting: &'static str, path: &Path, most: u64) -> Result<Vec<u8>, AuthFileError> {
    text_file::read_pem(path, most).map_err(|fault| AuthFileError::of_text(setting, path, &fault))
}

pub(super) fn read_text(setting: &'static str, path: &Path, most: u64) -> Result<String, AuthFileError> {
    text_file::read(path, most).map_err(|fault| AuthFileError::of_text(setting, path, &fault))
}

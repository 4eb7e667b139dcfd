//! Reads the text files that people edit by hand: configuration, ACLs, passwords, tokens, keys and certificates.
//!
//! A file is UTF-8, or UTF-16 if its byte order mark says so. Nothing is guessed: any other file is an error that names the line and the
//! cause. [`TextFileError::at`] puts the file's name before that.

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::string::FromUtf8Error;

use nix::unistd::{Uid, User};
use quartet_acl::Lookalike;

/// Why a file cannot be read as text.
#[derive(Debug)]
pub struct TextFileError {
    /// The number of the faulty line, counted from 1. `None` if the error concerns the whole file.
    line: Option<usize>,
    wrong: String,
    /// The kind of I/O error, if the operating system could not read the file.
    cause: Option<ErrorKind>,
}

impl TextFileError {
    fn whole(wrong: impl Into<String>) -> Self {
        Self { line: None, wrong: wrong.into(), cause: None }
    }

    fn in_line(line: usize, wrong: impl Into<String>) -> Self {
        Self { line: Some(line), wrong: wrong.into(), cause: None }
    }

    fn unreadable(path: &Path, error: &io::Error) -> Self {
        let wrong = match error.kind() {
            ErrorKind::NotFound if path.symlink_metadata().is_ok() => {
                "it is a link to a file that does not exist; fix the link".to_owned()
            }
            ErrorKind::NotFound => "there is no such file; write it, or fix the path".to_owned(),
            ErrorKind::IsADirectory => "it is a directory; name a file in it".to_owned(),
            ErrorKind::PermissionDenied => {
                let user = Uid::effective();
                let name =
                    User::from_uid(user).ok().flatten().map_or_else(|| user.to_string(), |user| user.name);
                format!("user {name} may not read it; change its owner or mode, or those of its directory")
            }
            _ => format!("it cannot be read: {error}"),
        };
        Self { line: None, wrong, cause: Some(error.kind()) }
    }

    /// Returns the number of the faulty line, counted from 1. `None` if the error concerns the whole file.
    pub fn line(&self) -> Option<usize> {
        self.line
    }

    /// Returns the text that says what is wrong and how to fix it, without the file name and line number.
    pub fn wrong(&self) -> &str {
        &self.wrong
    }

    /// Whether the file does not exist.
    pub fn is_missing(&self) -> bool {
        self.cause == Some(ErrorKind::NotFound)
    }

    /// Whether this user may not read the file.
    pub fn is_forbidden(&self) -> bool {
        self.cause == Some(ErrorKind::PermissionDenied)
    }

    /// Formats the error as `path:line: message`, or as `path: message` if it has no line number.
    pub fn at(&self, path: &Path) -> String {
        match self.line {
            Some(line) => format!("{}:{line}: {}", path.display(), self.wrong),
            None => format!("{}: {}", path.display(), self.wrong),
        }
    }
}

impl fmt::Display for TextFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.wrong),
            None => f.write_str(&self.wrong),
        }
    }
}

impl std::error::Error for TextFileError {}

/// Reads a text file of at most `most` bytes.
///
/// # Errors
/// Fails if the file cannot be read, is too large, or is not [`text`].
pub fn read(path: &Path, most: u64) -> Result<String, TextFileError> {
    text(read_bytes(path, most)?)
}

/// Normalizes the content of a secret's file. Text is decoded as by [`text`], and binary data is returned unchanged.
pub fn secret(bytes: Vec<u8>) -> Vec<u8> {
    match text(bytes.clone()) {
        // Random bytes may look like UTF-16, so text decoded from UTF-16 is used only if it is pure ASCII.
        Ok(text) if text.is_ascii() || str::from_utf8(&bytes).is_ok() => text.into_bytes(),
        _ => bytes,
    }
}

/// Normalizes a password as a [`secret`].
///
/// # Errors
/// Fails if it has a NUL byte.
pub fn password(bytes: Vec<u8>) -> Result<Vec<u8>, TextFileError> {
    let password = secret(bytes);
    if password.contains(&0) {
        let wrong = "the password has a NUL byte, as in UTF-16 without a byte order mark; give it as UTF-8";
        return Err(TextFileError::whole(wrong));
    }
    Ok(password)
}

/// Reads a file for [`pem`].
///
/// # Errors
/// Fails if the file cannot be read, or has more than `most` bytes.
pub fn read_pem(path: &Path, most: u64) -> Result<Vec<u8>, TextFileError> {
    Ok(pem(read_bytes(path, most)?))
}

/// Gives PEM the one form that all its parsers read. The text around its parts may have any encoding, lines may be indented, and files
/// may be joined without a line end. What is not PEM is treated as a [`secret`].
pub fn pem(bytes: Vec<u8>) -> Vec<u8> {
    let text = decode(bytes.clone()).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    if !text.contains(BEGIN) {
        return secret(bytes);
    }
    let text = text.replace('\u{feff}', "");
    let lines = text.split(['\n', '\r']).map(str::trim_ascii).flat_map(|line| {
        // A parser forgets the rest of a line that begins with the END mark, and with it a part that begins there.
        let joined = if line.starts_with("-----END ") { line.rfind(BEGIN) } else { None };
        let (end, begin) = line.split_at(joined.unwrap_or(0));
        [end.trim_ascii(), begin]
    });
    let lines = lines.filter(|line| !line.is_empty());
    String::from_iter(lines.flat_map(|line| [line, "\n"])).into_bytes()
}

const BEGIN: &str = "-----BEGIN ";
const UTF_8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Reads a file as it is.
///
/// # Errors
/// Fails if the file cannot be read, or has more than `most` bytes.
pub fn read_bytes(path: &Path, most: u64) -> Result<Vec<u8>, TextFileError> {
    let bytes = File::open(path).and_then(|file| {
        // A directory has a size too, but must fail as a directory.
        let about = file.metadata()?;
        read_at_most(file, if about.is_file() { about.len() } else { 0 }, most)
    });
    bytes.map_err(|error| TextFileError::unreadable(path, &error))?.ok_or_else(|| {
        TextFileError::whole(format!(
            "it has more than the {most} bytes that such a file may have; is it the right one?"
        ))
    })
}

/// Reads all of a file or a pipe, or returns `None` if it has more than `most` bytes. `known_size` is 0 for a pipe.
///
/// # Errors
/// Fails if `source` does.
pub fn read_at_most(source: impl Read, known_size: u64, most: u64) -> io::Result<Option<Vec<u8>>> {
    if known_size > most {
        return Ok(None);
    }
    let mut bytes = Vec::with_capacity(usize::try_from(known_size).unwrap_or(0));
    source.take(most + 1).read_to_end(&mut bytes)?;
    Ok((bytes.len() as u64 <= most).then_some(bytes))
}

/// Decodes a text, and ends its lines with `\n`.
///
/// # Errors
/// Fails if the bytes are not plain text in UTF-8, or in UTF-16 with a byte order mark.
pub fn text(bytes: Vec<u8>) -> Result<String, TextFileError> {
    let text = decode(bytes)?;
    // A file can be large, so it is copied only if it changes.
    Ok(if text.contains('\r') { plain_line_ends(&text) } else { text })
}

/// Like [`text`], but keeps the line ends.
///
/// # Errors
/// Fails if the bytes are not plain text in UTF-8, or in UTF-16 with a byte order mark.
pub fn decode(mut bytes: Vec<u8>) -> Result<String, TextFileError> {
    if bytes.starts_with(UTF_8_MARK) {
        bytes.drain(..UTF_8_MARK.len());
    }
    // An error has the text in which U+FFFD stands for what cannot be decoded.
    let (decoded, wrong) = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => {
            (String::from_utf16le(rest).map_err(|_| String::from_utf16le_lossy(rest)), BROKEN_UTF_16)
        }
        [0xfe, 0xff, rest @ ..] => {
            (String::from_utf16be(rest).map_err(|_| String::from_utf16be_lossy(rest)), BROKEN_UTF_16)
        }
        _ => (String::from_utf8(bytes).map_err(FromUtf8Error::into_utf8_lossy), NOT_UTF_8),
    };
    let (Ok(text) | Err(text)) = &decoded;
    // Old programs end a file with Ctrl-Z, which would become part of the last name or password.
    let marks = ['\0', '\u{1a}'].into_iter().chain(decoded.is_err().then_some(char::REPLACEMENT_CHARACTER));
    let Some((at, mark)) = marks.filter_map(|mark| Some((text.find(mark)?, mark))).min() else {
        return decoded.map_err(|_| TextFileError::whole(wrong));
    };
    let wrong = match mark {
        '\0' => HAS_NUL,
        '\u{1a}' => "there is a Ctrl-Z, with which old programs end a file; remove it",
        _ => wrong,
    };
    Err(TextFileError::in_line(plain_line_ends(&text[..at]).matches('\n').count() + 1, wrong))
}

const NOT_UTF_8: &str = "it is not UTF-8: it was saved in another encoding, as Windows-1252 (\"ANSI\"); save it as UTF-8, or convert it: \
    iconv -f WINDOWS-1252 -t UTF-8";
const BROKEN_UTF_16: &str =
    "it begins as UTF-16, but was cut off, or added to in another encoding; save it as UTF-8";
const HAS_NUL: &str = "there is a NUL byte, as in a spreadsheet's own format, UTF-32, UTF-16 without a byte order mark, or a file that was \
    cut off; save it as plain text in UTF-8";

/// Converts these line ends to `\n`: `\r\n` (Windows), `\r` (old Macs) and `\r\r\n` (Windows, converted twice).
fn plain_line_ends(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        match line.strip_suffix('\n') {
            Some(line) => plain.extend([&line.trim_end_matches('\r').replace('\r', "\n"), "\n"]),
            None => plain.push_str(&line.replace('\r', "\n")),
        }
    }
    plain
}

/// Finds the first invisible or typographic character in a line (a no-break space or a curly quote, for example), with its byte offset.
/// Such a character is the likely reason why the line cannot be parsed.
pub fn lookalike(line: &str) -> Option<(usize, Lookalike)> {
    line.char_indices().find_map(|(at, character)| Some((at, Lookalike::of(character)?)))
}

#[cfg(test)]
mod tests;

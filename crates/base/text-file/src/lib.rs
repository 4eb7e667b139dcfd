//! Reads the text files that people edit by hand: configuration, ACLs, passwords, tokens, keys and certificates.
//!
//! ```text
//!   bytes ─► size limit ─► byte order mark, UTF-16 ─► UTF-8 ─► line ends ─► String, lines end with \n
//!                │ no                                  │ no: the line, and what to do
//!                ▼                                     ▼
//!          TextFileError ◄─────────────────────────────┘
//! ```
//! Only the encoding, the byte order mark, the line ends and similar traces of the program that saved the file are normalized. Callers use
//! [`TextFileError::at`] to put the file name and the line number into an error message.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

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
/// Fails if the file cannot be read, is too large, or is not text in a supported encoding.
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

/// Reads a PEM file. The text around its parts may have any encoding, and lines may be indented. A file that is not PEM is read as a
/// [`secret`].
///
/// # Errors
/// The file cannot be read.
pub fn read_pem(path: &Path, most: u64) -> Result<Vec<u8>, TextFileError> {
    let bytes = secret(read_bytes(path, most)?);
    if !bytes.windows(BEGIN.len()).any(|word| word == BEGIN) {
        return Ok(bytes);
    }
    let mut pem = Vec::with_capacity(bytes.len() + 1);
    for line in bytes.split(|byte| matches!(byte, b'\n' | b'\r')) {
        let line = line.strip_prefix(UTF_8_MARK).unwrap_or(line).trim_ascii();
        if !line.is_empty() {
            pem.extend_from_slice(line);
            pem.push(b'\n');
        }
    }
    Ok(pem)
}

const BEGIN: &[u8] = b"-----BEGIN ";
const UTF_8_MARK: &[u8] = b"\xef\xbb\xbf";

fn read_bytes(path: &Path, most: u64) -> Result<Vec<u8>, TextFileError> {
    let unreadable = |error| TextFileError::unreadable(path, &error);
    let too_large = || {
        TextFileError::whole(format!(
            "it has more than the {most} bytes that such a file may have; is it the right one?"
        ))
    };
    let about = fs::metadata(path).map_err(unreadable)?;
    if about.is_dir() {
        return Err(TextFileError::whole("it is a directory; name a file in it"));
    }
    if about.len() > most {
        return Err(too_large());
    }
    let mut bytes = Vec::new();
    // Limit the read too: the size may change during the read, and a pipe has no size.
    File::open(path).and_then(|file| file.take(most + 1).read_to_end(&mut bytes)).map_err(unreadable)?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > most {
        return Err(too_large());
    }
    Ok(bytes)
}

/// Decodes a text in any supported encoding.
///
/// # Errors
/// Fails if the bytes are not plain text in UTF-8 or UTF-16.
pub fn text(bytes: Vec<u8>) -> Result<String, TextFileError> {
    let text = decode(bytes)?;
    // A file can be large, so it is copied only if it changes.
    Ok(if text.contains('\r') { plain_line_ends(&text) } else { text })
}

/// Like [`text`], but keeps the line ends.
///
/// # Errors
/// Fails if the bytes are not plain text in UTF-8 or UTF-16.
pub fn decode(bytes: Vec<u8>) -> Result<String, TextFileError> {
    let mut text = match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(TextFileError::whole("it is saved as UTF-32; save it as UTF-8"));
        }
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        all => match unmarked_utf16(all) {
            Some(text) => text,
            None => utf8(bytes)?,
        },
    };
    // Old editors end a file with Ctrl-Z.
    if text.ends_with('\u{1a}') {
        text.pop();
    }
    if let Some(at) = text.find('\0') {
        let wrong =
            "there is a NUL byte: the file was cut off while it was written, or is no text; write it anew";
        return Err(TextFileError::in_line(line_of(text.as_bytes(), at), wrong));
    }
    if text.starts_with(r"{\rtf") {
        return Err(TextFileError::whole("it is a formatted document (RTF); save it as plain text"));
    }
    Ok(text)
}

fn utf8(mut bytes: Vec<u8>) -> Result<String, TextFileError> {
    if bytes.starts_with(UTF_8_MARK) {
        bytes.drain(..UTF_8_MARK.len());
    }
    if bytes.starts_with(b"PK\x03\x04") {
        return Err(TextFileError::whole(
            "it is a document of a spreadsheet or a ZIP archive; save it as plain text",
        ));
    }
    String::from_utf8(bytes).map_err(|error| {
        let at = error.utf8_error().valid_up_to();
        let bytes = error.as_bytes();
        let byte = bytes.get(at).copied().unwrap_or_default();
        let wrong = format!(
            "byte 0x{byte:02x} is not UTF-8: it was saved in another encoding, as Windows-1252 (\"ANSI\"); save it as UTF-8, or \
             convert it: iconv -f WINDOWS-1252 -t UTF-8"
        );
        TextFileError::in_line(line_of(bytes, at), wrong)
    })
}

fn utf16(bytes: &[u8], unit: impl Fn([u8; 2]) -> u16) -> Result<String, TextFileError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for decoded in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        let Ok(character) = decoded else {
            let wrong = "it begins as UTF-16 and goes on otherwise; save the file as UTF-8";
            return Err(TextFileError::in_line(line_of(text.as_bytes(), text.len()), wrong));
        };
        text.push(character);
    }
    match rest {
        [] => Ok(text),
        _ => Err(TextFileError::in_line(
            line_of(text.as_bytes(), text.len()),
            "it is UTF-16 and half a character is missing: it was cut off, or added to in another encoding; save it as UTF-8",
        )),
    }
}

/// Decodes UTF-16 that has no byte order mark, or returns `None` if the encoding is not certain. The input must contain NUL bytes, which
/// UTF-8 text lacks, and must decode to more than half ASCII, which rules out the wrong byte order.
fn unmarked_utf16(bytes: &[u8]) -> Option<String> {
    if !bytes.contains(&0) {
        return None;
    }
    [u16::from_le_bytes, u16::from_be_bytes].into_iter().find_map(|unit| {
        let text = utf16(bytes, unit).ok()?;
        let (count, ascii) = (text.chars().count(), text.chars().filter(char::is_ascii).count());
        (!text.contains('\0') && ascii * 2 > count).then_some(text)
    })
}

/// The number of the line that holds this byte, counted from 1, with any kind of line end.
fn line_of(bytes: &[u8], at: usize) -> usize {
    let before = bytes.get(..at).unwrap_or(bytes);
    let ends = before.iter().enumerate();
    let ends = ends.filter(|(at, byte)| match byte {
        b'\n' => true,
        b'\r' => bytes.get(at + 1).is_some_and(|next| !matches!(next, b'\r' | b'\n')),
        _ => false,
    });
    ends.count() + 1
}

/// Converts these line ends to `\n`: `\r\n` (Windows), `\r` (old Macs) and `\r\r\n` (Windows, converted twice).
pub fn plain_line_ends(text: &str) -> String {
    if !text.contains('\r') {
        return text.to_owned();
    }
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\r') {
        plain.push_str(&rest[..at]);
        plain.push('\n');
        let behind = rest[at..].trim_start_matches('\r');
        rest = match behind.strip_prefix('\n') {
            Some(behind) => behind,
            // No `\n` follows, so each `\r` is a line end of an old Mac. Consume only one, to keep empty lines.
            None => &rest[at + 1..],
        };
    }
    plain.push_str(rest);
    plain
}

/// Finds the first invisible or typographic character in a line (a no-break space or a curly quote, for example), with its byte offset.
/// Such a character is the likely reason why the line cannot be parsed.
pub fn lookalike(line: &str) -> Option<(usize, Lookalike)> {
    line.char_indices().find_map(|(at, character)| Some((at, Lookalike::of(character)?)))
}

#[cfg(test)]
mod tests;

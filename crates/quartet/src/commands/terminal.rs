//! Detects the width of the terminal, and wraps text to a given width.

use std::borrow::Cow;

use textwrap::{Options, WordSplitter};
use unicode_width::UnicodeWidthStr;

/// Returns the terminal's width in characters, or `None` if standard output is a pipe or a file.
pub(super) fn width() -> Option<usize> {
    // Ignore the terminal in unit tests, so that their output does not depend on its width.
    let (width, _) = terminal_size::terminal_size_of(std::io::stdout()).filter(|_| !cfg!(test))?;
    Some(width.0.into())
}

/// Breaks a text at spaces, and within words that are longer than a line.
pub(super) fn wrap(text: &str, width: usize) -> Vec<Cow<'_, str>> {
    // Flags and client ids have hyphens.
    textwrap::wrap(text, Options::new(width).word_splitter(WordSplitter::NoHyphenation))
}

/// Joins words into lines without breaking any word. `first` is the maximum width of the first line, and `others` that of later lines.
pub(super) fn fill(
    words: impl IntoIterator<Item = impl AsRef<str>>,
    first: usize,
    others: usize,
) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        let (word, width) = (word.as_ref(), if lines.len() == 1 { first } else { others });
        match lines.last_mut() {
            Some(line) if line.width() + word.width() < width => line.extend([" ", word]),
            Some(_) | None => lines.push(word.to_owned()),
        }
    }
    lines
}

//! Detects the width of the terminal, and wraps text to a given width.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Returns the terminal's width in characters, or `None` if standard output is a pipe or a file.
pub(super) fn width() -> Option<usize> {
    // Ignore the terminal in unit tests, so that their output does not depend on its width.
    let (width, _) = terminal_size::terminal_size_of(std::io::stdout()).filter(|_| !cfg!(test))?;
    Some(width.0.into())
}

/// Breaks a text at spaces, and within words that are longer than a line.
pub(super) fn wrap(mut text: &str, width: usize) -> Vec<&str> {
    let mut lines = Vec::new();
    loop {
        let mut used = 0;
        let beyond = text.char_indices().find(|(at, character)| {
            used += character.width().unwrap_or(0);
            used > width && *at > 0
        });
        let Some((end, next)) = beyond else { break };
        let (line, rest) = match text[..end + next.len_utf8()].rfind(' ') {
            Some(space) if space > 0 => (&text[..space], &text[space + 1..]),
            Some(_) | None => text.split_at(end),
        };
        lines.push(line);
        text = rest;
    }
    lines.push(text);
    lines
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

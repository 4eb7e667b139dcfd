//! The width of the terminal, and text in lines of a given width.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// The columns of standard output; `None` for a pipe or a file.
pub(super) fn width() -> Option<usize> {
    // Unit tests compare text, at whatever terminal they run.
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

/// Puts words on lines without breaking any. The first line may have `first` columns, the others `others`.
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

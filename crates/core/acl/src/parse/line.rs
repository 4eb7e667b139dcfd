//! Splits a line into words, quoted names and the rest.

use alloc::format;
use alloc::string::String;

use super::LineFault;

/// The maximum number of characters of the input that an error message quotes.
const SHOWN: usize = 60;

/// A word and its column.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    pub(crate) text: &'a str,
    /// The column of the token's first character, counted from 1.
    pub(crate) column: u32,
}

/// The words of a line.
#[derive(Clone, Debug)]
pub(crate) struct Tokens<'a> {
    rest: &'a str,
    column: u32,
}

impl<'a> Tokens<'a> {
    pub(crate) fn new(line: &'a str) -> Self {
        Self::at(line.trim_end(), 1)
    }

    /// Creates a tokenizer for a part of a line that starts at `column`.
    pub(crate) fn at(text: &'a str, column: u32) -> Self {
        let mut words = Self { rest: text, column };
        words.skip_space();
        words
    }

    /// The column of the next word, or of the line's end.
    pub(crate) fn column(&self) -> u32 {
        self.column
    }

    /// Consumes and returns the next word up to whitespace, without interpreting quotes. `None` at the end of the line.
    pub(crate) fn bare(&mut self) -> Option<Token<'a>> {
        if self.rest.is_empty() {
            return None;
        }
        let end = self.rest.find(char::is_whitespace).unwrap_or(self.rest.len());
        let word = Token { text: &self.rest[..end], column: self.column };
        self.advance(end);
        self.skip_space();
        Some(word)
    }

    /// Returns the next word without consuming it.
    pub(crate) fn peek(&self) -> Option<&'a str> {
        self.clone().bare().map(|word| word.text)
    }

    /// The rest of the line.
    pub(crate) fn rest(self) -> Token<'a> {
        Token { text: self.rest, column: self.column }
    }

    /// Consumes the next name: a plain word, or a quoted string with the escapes `\"`, `\\`, `\n` and `\r`.
    pub(crate) fn name(&mut self) -> Result<Option<String>, LineFault> {
        if !self.rest.starts_with('"') {
            return Ok(self.bare().map(|word| word.text.into()));
        }
        let began = self.column;
        let mut name = String::new();
        let mut characters = self.rest.char_indices().skip(1);
        while let Some((at, character)) = characters.next() {
            match character {
                '"' => {
                    self.advance(at + 1);
                    if !self.rest.is_empty() && !self.rest.starts_with(char::is_whitespace) {
                        return Err((self.column, "a space must follow the quotation mark".into()));
                    }
                    self.skip_space();
                    return Ok(Some(name));
                }
                '\\' => match characters.next() {
                    Some((_, escaped @ ('"' | '\\'))) => name.push(escaped),
                    Some((_, 'n')) => name.push('\n'),
                    Some((_, 'r')) => name.push('\r'),
                    Some(_) | None => {
                        let said = "in quotation marks a backslash stands before \", \\, n or r";
                        return Err((began, said.into()));
                    }
                },
                other => name.push(other),
            }
        }
        Err((began, "the quotation mark is not closed".into()))
    }

    fn skip_space(&mut self) {
        let end = self.rest.find(|c: char| !c.is_whitespace()).unwrap_or(self.rest.len());
        self.advance(end);
    }

    fn advance(&mut self, bytes: usize) {
        let (gone, rest) = self.rest.split_at(bytes);
        let characters = u32::try_from(gone.chars().count()).unwrap_or(u32::MAX);
        self.column = self.column.saturating_add(characters);
        self.rest = rest;
    }
}

/// Quotes a text for an error message: escaped, and truncated to `SHOWN` characters.
pub(crate) fn shown(text: &str) -> String {
    let mut short: String = text.chars().take(SHOWN).collect();
    if short.len() < text.len() {
        short.push('…');
    }
    format!("{short:?}")
}

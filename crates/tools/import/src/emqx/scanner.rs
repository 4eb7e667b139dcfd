//! What the parsers of HOCON and `acl.conf` share: spaces, comments, quoted strings, line numbers and limits.

use super::term::{DEEPEST, MOST_VALUES};

pub(super) struct Scanner<'a> {
    pub(super) rest: &'a str,
    pub(super) line: usize,
    /// The markers that start a line comment.
    comments: &'static [&'static str],
    values: usize,
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str, comments: &'static [&'static str]) -> Self {
        Self { rest: text, line: 1, comments, values: 0 }
    }

    /// Formats an error message with the current line number. The input is not quoted, because it contains secrets.
    pub(super) fn fault(&self, what: &str) -> String {
        format!("line {}: {what}", self.line)
    }

    /// Counts one more parsed value at nesting level `depth`. Fails if the limit on depth or on the number of values is exceeded.
    pub(super) fn count(&mut self, depth: usize) -> Result<(), String> {
        self.values += 1;
        if depth > DEEPEST {
            return Err(self.fault("it is nested too deeply"));
        }
        if self.values > MOST_VALUES { Err(self.fault("it has too many values")) } else { Ok(()) }
    }

    pub(super) fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken
    }

    pub(super) fn take_while(&mut self, wanted: impl Fn(char) -> bool) -> &'a str {
        self.take(self.rest.find(|c| !wanted(c)).unwrap_or(self.rest.len()))
    }

    /// Skips whitespace and comments, and returns the next character without consuming it.
    pub(super) fn peek(&mut self) -> Option<char> {
        loop {
            self.take_while(char::is_whitespace);
            if !self.comments.iter().any(|mark| self.rest.starts_with(mark)) {
                return self.rest.chars().next();
            }
            self.take_while(|c| c != '\n');
        }
    }

    /// Consumes `token` if it comes next, and returns whether it did.
    pub(super) fn accept(&mut self, token: &str) -> bool {
        let found = self.peek().is_some() && self.rest.starts_with(token);
        if found {
            self.take(token.len());
        }
        found
    }

    pub(super) fn require(&mut self, token: &str) -> Result<(), String> {
        if self.accept(token) { Ok(()) } else { Err(self.fault(&format!("`{token}` is missing"))) }
    }

    fn character(&mut self) -> Option<char> {
        let found = self.rest.chars().next()?;
        self.take(found.len_utf8());
        Some(found)
    }

    /// Reads a quoted string whose opening quote `mark` is already consumed. Decodes Erlang's escapes, which EMQX also writes in HOCON.
    pub(super) fn quoted(&mut self, mark: char) -> Result<String, String> {
        let mut text = String::new();
        loop {
            match self.character() {
                None => return Err(self.fault("a quotation mark is not closed")),
                Some('\\') => text.push(self.escaped().ok_or_else(|| self.fault("an escape is invalid"))?),
                Some(found) if found == mark => return Ok(text),
                Some(found) => text.push(found),
            }
        }
    }

    fn escaped(&mut self) -> Option<char> {
        let code = |digits, radix| char::from_u32(u32::from_str_radix(digits, radix).ok()?);
        let octal = self.rest.chars().take(3).take_while(|c| c.is_digit(8)).count();
        if octal > 0 {
            return code(self.take(octal), 8);
        }
        Some(match self.character()? {
            'x' if self.accept("{") => {
                code(self.take_while(|c| c != '}'), 16).filter(|_| self.accept("}"))?
            }
            'x' => code(self.take(self.rest.get(..2)?.len()), 16)?,
            '^' => char::from_u32(u32::from(self.character()?) & 31)?,
            'b' => '\x08',
            'd' => '\x7f',
            'e' => '\x1b',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            's' => ' ',
            't' => '\t',
            'v' => '\x0b',
            other => other,
        })
    }
}

//! Splits CSV text into rows and cells (RFC 4180). The `csv` crate is not used because it accepts malformed quoting, so one missing
//! quotation mark would swallow later rows.

const OPEN_QUOTE: &str =
    "a cell begins with a quotation mark and does not end with one; close it, and double the marks inside it";

/// An iterator over CSV rows, each with the number of its first line. It stops after the first error.
#[derive(Clone)]
pub(super) struct Records<'a> {
    rest: &'a str,
    line: usize,
    separator: char,
}

impl<'a> Records<'a> {
    pub(super) fn new(rest: &'a str, line: usize, separator: char) -> Self {
        Self { rest, line, separator }
    }

    fn cell(&mut self) -> Option<String> {
        let ends = [self.separator, '\n'];
        let Some(mut quoted) = self.rest.trim_start_matches(' ').strip_prefix('"') else {
            let end = self.rest.bytes().position(|byte| byte == b'\n' || char::from(byte) == self.separator);
            let (cell, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
            self.rest = rest;
            return Some(cell.trim_end_matches('\r').to_owned());
        };
        let mut cell = String::new();
        loop {
            let (part, after) = quoted.split_once('"')?;
            cell += part;
            let Some(more) = after.strip_prefix('"') else {
                self.rest = after.trim_start_matches([' ', '\r']);
                self.line += cell.matches('\n').count();
                return (self.rest.is_empty() || self.rest.starts_with(ends)).then_some(cell);
            };
            cell.push('"');
            quoted = more;
        }
    }
}

impl Iterator for Records<'_> {
    type Item = (usize, Result<Vec<String>, String>);

    fn next(&mut self) -> Option<Self::Item> {
        /// Maximum cells in a row, the same limit as in spreadsheets. It bounds memory, which even empty cells use.
        const MOST_CELLS: usize = 16_384;
        if self.rest.is_empty() {
            return None;
        }
        let (line, mut cells) = (self.line, Vec::new());
        let fault = loop {
            let Some(cell) = self.cell() else { break OPEN_QUOTE.to_owned() };
            if cells.len() == MOST_CELLS {
                break format!("it has more than {MOST_CELLS} cells");
            }
            cells.push(cell);
            let goes_on = self.rest.starts_with(self.separator);
            self.rest = self.rest.get(1..).unwrap_or_default();
            if !goes_on {
                self.line += 1;
                return Some((line, Ok(cells)));
            }
        };
        self.rest = "";
        Some((line, Err(fault)))
    }
}

/// A spreadsheet may begin a new cell after each of these, since the separator depends on the country and on the file's name.
const CELL_ENDS: [char; 4] = [';', '\t', '\n', '\r'];

/// Whether a spreadsheet would treat `text`, without its leading apostrophes, as a formula. It removes quotation marks around a cell, and
/// a tab or carriage return before the first part.
fn is_formula(text: &str, is_first: bool) -> bool {
    let text = text.trim_start_matches(['\'', '"']);
    text.starts_with(['=', '+', '-', '@']) || (is_first && text.starts_with(['\t', '\r']))
}

/// Puts an apostrophe wherever a spreadsheet could take the text for a formula.
pub(super) fn guarded(text: &str) -> String {
    let mut guarded = String::new();
    for part in text.split_inclusive(CELL_ENDS) {
        if is_formula(part, guarded.is_empty()) {
            guarded.push('\'');
        }
        guarded.push_str(part);
    }
    guarded
}

/// Undoes [`guarded`].
pub(super) fn unguarded(cell: &str) -> String {
    if !cell.contains('\'') {
        return cell.to_owned();
    }
    let mut text = String::new();
    for part in cell.split_inclusive(CELL_ENDS) {
        match part.strip_prefix('\'') {
            Some(rest) if is_formula(rest, text.is_empty()) => text.push_str(rest),
            _ => text.push_str(part),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_separator_makes_a_formula_and_the_import_gets_the_text_back() {
        for text in ["=1", "Hall 2;=1+1;", "a\n@b", "a\r\n-b\t+c", "a;\"=1\"", "a;'=1", "it's;'b'", ""] {
            let cell = guarded(text);
            let is_safe = |part: &str| !part.trim_start_matches('"').starts_with(['=', '+', '-', '@']);
            assert!(cell.split(CELL_ENDS).all(is_safe), "{cell:?}");
            assert_eq!(unguarded(&cell), text);
        }
    }

    #[test]
    fn empty_line_from_windows_gets_no_apostrophe() {
        assert_eq!(guarded("one\r\n\r\ntwo"), "one\r\n\r\ntwo");
    }
}

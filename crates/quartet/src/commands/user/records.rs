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
            let (cell, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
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

/// Whether a spreadsheet would treat `text`, without its leading apostrophes, as a formula.
fn is_formula(text: &str) -> bool {
    text.trim_start_matches('\'').starts_with(['=', '+', '-', '@', '\t', '\r'])
}

/// Prefixes an apostrophe to text that a spreadsheet would take for a formula.
pub(super) fn guarded(text: String) -> String {
    if is_formula(&text) { format!("'{text}") } else { text }
}

pub(super) fn unguarded(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|text| is_formula(text)).unwrap_or(cell)
}

//! Plain tables: columns as wide as their content, with two spaces between them.
//!
//! A pipe or a file gets the whole table, with a line for each row. A terminal that is too narrow gets fewer columns, with a line that names
//! the others, and long cells continue on the next line. No text is cut off.

mod escape;

use std::fmt::{self, Display};

use anstyle::Style;
use unicode_width::UnicodeWidthStr;

use super::style::{self, FAINT};
use super::terminal::{self, wrap};
pub(crate) use escape::{escaped, escaped_name};

/// Spaces between two columns.
const GAP: usize = 2;

/// Optional columns are dropped before any cell up to this width is wrapped. 36 characters fit a UUID, a common client id.
const UNBROKEN: usize = 36;

/// Maximum column width in piped output; a wider cell shifts only the rest of its own row. Otherwise one client id of 65,535 bytes would
/// pad every row to that width.
const WIDEST_ALIGNED: usize = 100;

/// The alignment of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Align {
    Left,
    Right,
}

#[derive(Clone, Debug)]
pub(crate) struct Cell {
    text: String,
    style: Style,
}

impl Cell {
    pub(crate) fn plain(text: impl Display) -> Self {
        Self::styled(text, style::PLAIN)
    }

    pub(crate) fn styled(text: impl Display, style: Style) -> Self {
        Self { text: escaped_name(&text.to_string()), style }
    }

    fn width(&self) -> usize {
        self.text.width()
    }
}

/// A text table with column headings. Its `Display` output ends every row with a newline.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    aligns: Vec<Align>,
    /// All rows, starting with the row of headings.
    rows: Vec<Vec<Cell>>,
    dispensable: &'static [&'static str],
    legend: &'static [(&'static str, &'static str)],
}

impl Table {
    /// Creates an empty table from the heading and alignment of each column.
    pub(crate) fn new(columns: &[(&str, Align)]) -> Self {
        let heading = columns.iter().map(|(name, _)| Cell::styled(name, FAINT)).collect();
        Self {
            aligns: columns.iter().map(|(_, align)| *align).collect(),
            rows: vec![heading],
            dispensable: &[],
            legend: &[],
        }
    }

    /// Sets the columns that may be omitted in a narrow terminal, least important first.
    pub(crate) fn dropping(self, dispensable: &'static [&'static str]) -> Self {
        Self { dispensable, ..self }
    }

    /// Adds the meanings of columns, which are printed below the table.
    pub(crate) fn explaining(self, legend: &'static [(&'static str, &'static str)]) -> Self {
        Self { legend, ..self }
    }

    /// Whether there is no row below the headings.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.len() == 1
    }

    /// The number of rows, without the headings.
    pub(crate) fn len(&self) -> usize {
        self.rows.len() - 1
    }

    /// Adds the rows of a table with the same columns.
    pub(crate) fn append(&mut self, other: Self) {
        self.rows.extend(other.rows.into_iter().skip(1));
    }

    /// Adds a row, with a cell for each column.
    pub(crate) fn row(&mut self, cells: Vec<Cell>) {
        self.rows.push(cells);
    }

    /// Fits the table into a terminal that is `room` characters wide. Returns the index and width of each shown column, and the headings of
    /// the dropped columns.
    fn layout(&self, room: usize) -> (Vec<(usize, usize)>, &[&str]) {
        let width = |column: usize| self.rows.iter().filter_map(|row| row.get(column)).map(Cell::width).max();
        let mut shown: Vec<_> =
            (0..self.aligns.len()).map(|column| (column, width(column).unwrap_or(0))).collect();
        let fits = |shown: &[(usize, usize)], widest: usize| {
            shown.iter().map(|(_, width)| widest.min(*width) + GAP).sum::<usize>() <= room + GAP
        };
        let mut dropped = 0;
        while let Some(heading) = self.dispensable.get(dropped).filter(|_| !fits(&shown, UNBROKEN)) {
            shown.retain(|(column, _)| self.rows[0][*column].text != *heading);
            dropped += 1;
        }
        let widest = (1..=room).rev().find(|widest| fits(&shown, *widest)).unwrap_or(1);
        (
            shown.into_iter().map(|(column, width)| (column, width.min(widest))).collect(),
            &self.dispensable[..dropped],
        )
    }

    /// Returns the index and width of each column for output to a pipe or a file.
    fn piped_layout(&self) -> Vec<(usize, usize)> {
        let width = |column: usize| {
            let widths = self.rows.iter().filter_map(|row| row.get(column)).map(Cell::width);
            widths.filter(|width| *width <= WIDEST_ALIGNED).max().unwrap_or(0)
        };
        (0..self.aligns.len()).map(|column| (column, width(column))).collect()
    }

    fn write_row(
        &self,
        f: &mut fmt::Formatter<'_>,
        row: &[Cell],
        shown: &[(usize, usize)],
        wraps: bool,
    ) -> fmt::Result {
        let cells = shown.iter().filter_map(|&(column, width)| {
            let cell = row.get(column)?;
            let lines = if wraps && cell.width() > width {
                wrap(&cell.text, width)
            } else {
                vec![cell.text.as_str().into()]
            };
            Some((lines, cell.style, self.aligns[column], width))
        });
        let cells: Vec<_> = cells.collect();
        for line in 0..cells.iter().map(|(lines, ..)| lines.len()).max().unwrap_or(0) {
            // Spaces are only written before text, so no line ends with them.
            let mut spaces = 0;
            for (lines, style, align, width) in &cells {
                let text = lines.get(line).map_or("", AsRef::as_ref);
                let fill = width.saturating_sub(text.width());
                let (before, after) = if *align == Align::Right { (fill, 0) } else { (0, fill) };
                spaces += before;
                if !text.is_empty() {
                    write!(f, "{}{style}{text}{style:#}", " ".repeat(std::mem::take(&mut spaces)))?;
                }
                spaces += after + GAP;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

impl Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let room = terminal::width();
        let (shown, dropped) = room.map_or_else(|| (self.piped_layout(), &[][..]), |room| self.layout(room));
        self.rows.iter().try_for_each(|row| self.write_row(f, row, &shown, room.is_some()))?;
        let legend = self.legend.iter().filter(|(heading, _)| !dropped.contains(heading));
        let legend: Vec<_> = legend.map(|(heading, meaning)| format!("{heading}: {meaning}")).collect();
        let notes = [
            (!legend.is_empty()).then(|| format!("({})", legend.join("; "))),
            (!dropped.is_empty())
                .then(|| format!("(not shown: {}; widen the terminal, or add | cat)", dropped.join(", "))),
        ];
        notes
            .iter()
            .flatten()
            .flat_map(|note| wrap(note, room.unwrap_or(usize::MAX)))
            .try_for_each(|line| writeln!(f, "{FAINT}{line}{FAINT:#}"))
    }
}

/// Formats name-value pairs, one per line, with the values aligned.
pub(crate) fn facts(facts: &[(&str, String)]) -> String {
    let width = facts.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    facts.iter().map(|(name, fact)| format!("{name:<width$}  {}\n", escaped(fact))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(Cell::plain("a\n\u{1b}[2Jb").text, "a\\n\\u{1b}[2Jb");
        assert_eq!(Cell::plain("größe 'x'").text, "größe 'x'");
    }

    #[test]
    fn long_cell_does_not_widen_other_rows_in_piped_output() {
        let (mut table, long) =
            (Table::new(&[("id", Align::Left), ("n", Align::Right)]), "long ".repeat(999) + "id");
        table.row(vec![Cell::plain(&long), Cell::plain(1)]);
        table.row(vec![Cell::plain("abc "), Cell::plain(2)]);
        let plain = anstream::adapter::strip_str(&table.to_string()).to_string();
        assert_eq!(plain, format!("id         n\n{long}  1\nabc\\u{{20}}  2\n"));
    }

    #[test]
    fn columns_are_aligned_without_trailing_space() {
        let mut table =
            Table::new(&[("filter", Align::Left), ("qos", Align::Right), ("options", Align::Left)]);
        table.row(vec![Cell::plain("a/#"), Cell::plain(2), Cell::plain("")]);
        table.row(vec![Cell::plain("größe/+"), Cell::styled(10, style::BAD), Cell::plain("no local")]);
        let plain = anstream::adapter::strip_str(&table.to_string()).to_string();
        assert_eq!(plain, "filter   qos  options\na/#        2\ngröße/+   10  no local\n");
    }
}

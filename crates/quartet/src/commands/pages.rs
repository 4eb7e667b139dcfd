//! Fetches and prints the paginated lists of the admin API.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::{Value, json};

use super::output::Output;
use super::table::Table;

/// The rows of short pages are gathered up to this number, so that the headings are not repeated every few lines.
const TABLE_ROWS: usize = 100;

/// Fetches all pages of a list, and passes each to `take`, both typed and as JSON. `ask` gets the previous page's `next` cursor, which is
/// empty at first.
pub(super) async fn each<P: Serialize>(
    mut ask: impl AsyncFnMut(String) -> anyhow::Result<P>,
    mut take: impl FnMut(P, &Value) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut from = Some(String::new());
    while let Some(at) = from {
        let page = ask(at).await?;
        let json = json!(page);
        let next = &json["next"];
        from = next.as_str().map(str::to_owned).or_else(|| next.as_u64().map(|number| number.to_string()));
        take(page, &json)?;
    }
    Ok(())
}

/// Prints a list as tables, or each page as one line of JSON. Empty tables after the first are left out.
pub(super) async fn print<P: Serialize>(
    ask: impl AsyncFnMut(String) -> anyhow::Result<P>,
    output: Output,
    table: fn(&P) -> Table,
) -> anyhow::Result<()> {
    if output.json {
        each(ask, |_, json| Ok(writeln!(io::stdout(), "{json}")?)).await
    } else {
        write_tables(&mut anstream::stdout(), ask, table).await
    }
}

async fn write_tables<P: Serialize>(
    out: &mut impl Write,
    ask: impl AsyncFnMut(String) -> anyhow::Result<P>,
    table: fn(&P) -> Table,
) -> anyhow::Result<()> {
    let (mut rows, mut is_first) = (RowBuffer::default(), true);
    let fetched = each(ask, |page, _| {
        let table = table(&page);
        if std::mem::take(&mut is_first) || !table.is_empty() {
            rows.push(out, table)?;
        }
        Ok(())
    })
    .await;
    rows.flush(out)?;
    fetched
}

/// Joins short pages into tables of at least [`TABLE_ROWS`] rows.
#[derive(Default)]
pub(super) struct RowBuffer(Option<Table>);

impl RowBuffer {
    pub(super) fn push(&mut self, out: &mut impl Write, page: Table) -> io::Result<()> {
        match &mut self.0 {
            Some(earlier) => earlier.append(page),
            None => self.0 = Some(page),
        }
        if self.0.as_ref().is_some_and(|table| table.len() >= TABLE_ROWS) {
            self.flush(out)?;
        }
        Ok(())
    }

    /// Writes the remaining rows. Call it at the end of the list, and also when a page cannot be fetched.
    pub(super) fn flush(&mut self, out: &mut impl Write) -> io::Result<()> {
        self.0.take().map_or(Ok(()), |table| write!(out, "{table}"))
    }
}

#[cfg(test)]
mod tests {
    use anyhow::Context;

    use super::*;
    use crate::commands::table::{Align, Cell};

    /// Lists pages with these numbers of rows; `None` is a request that fails. Returns the number of rows in each table, and success.
    async fn list(pages: &[Option<usize>]) -> (Vec<usize>, bool) {
        let ask = async |from: String| {
            let at: usize = from.parse().unwrap_or(0);
            Ok(
                json!({ "rows": pages[at].context("no answer")?, "next": (at + 1 < pages.len()).then_some(at + 1) }),
            )
        };
        let table = |page: &Value| {
            let mut table = Table::new(&[("heading", Align::Left)]);
            (0..page["rows"].as_u64().expect("a count")).for_each(|_| table.row(vec![Cell::plain("row")]));
            table
        };
        let mut out = Vec::new();
        let is_ok = write_tables(&mut out, ask, table).await.is_ok();
        let text = String::from_utf8_lossy(&out);
        (text.split("heading").skip(1).map(|table| table.matches("row").count()).collect(), is_ok)
    }

    #[tokio::test]
    async fn short_pages_share_one_heading() {
        assert_eq!(list(&[0, 60, 60, 5, 5].map(Some)).await, (vec![120, 10], true));
    }

    #[tokio::test]
    async fn only_an_empty_list_prints_an_empty_table() {
        assert_eq!(list(&[0, 0].map(Some)).await, (vec![0], true));
        assert_eq!(list(&[100, 0].map(Some)).await, (vec![100], true));
    }

    #[tokio::test]
    async fn rows_before_a_failed_page_are_printed() {
        assert_eq!(list(&[Some(3), Some(4), None]).await, (vec![7], false));
    }
}

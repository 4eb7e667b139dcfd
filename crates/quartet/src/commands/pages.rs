//! Fetches and prints the paginated lists of the admin API.

use std::io::Write;

use serde::Serialize;
use serde_json::{Value, json};

use super::table::Table;

/// The rows of short pages are gathered up to this number, so that the headings are not repeated every few lines.
pub(super) const TABLE_ROWS: usize = 100;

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

/// Prints a list as tables, or each page as one JSON object with `as_json`. Empty tables after the first are left out.
pub(super) async fn print<P: Serialize>(
    ask: impl AsyncFnMut(String) -> anyhow::Result<P>,
    as_json: bool,
    table: fn(&P) -> Table,
) -> anyhow::Result<()> {
    let (mut first, mut gathered) = (true, None::<Table>);
    each(ask, |page, json| {
        let mut out = anstream::stdout().lock();
        if as_json {
            return Ok(writeln!(out, "{json}")?);
        }
        match &mut gathered {
            Some(earlier) => earlier.append(table(&page)),
            None => gathered = Some(table(&page)),
        }
        let Some(table) = gathered.take_if(|table| table.len() >= TABLE_ROWS || json["next"].is_null())
        else {
            return Ok(());
        };
        if first || !table.is_empty() {
            write!(out, "{table}")?;
            first = false;
        }
        Ok(())
    })
    .await
}

//! PostgreSQL as a link's target. The table `quartet_links` has a row for each link's stream of messages, with the last written position
//! and the number of the runner (the task that runs the link).
//!
//! A new runner writes its own number into that row, and reads the position. A batch is one transaction, whose last statement moves the
//! position and fails if the row names another runner. So a runner that is still alive elsewhere commits nothing more.
//!
//! A pooler may give each transaction another connection. So no statement has a name, and all settings end with their transaction.

mod connection;
mod deaths;
mod guard;
mod rows;
mod statements;
mod tables;

use quartet_link::postgres::PostgresPlan;
use quartet_link::{Answer, Disposition, Hint, Record, Refusal, Rejection};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Error, SimpleQueryMessage};

use crate::Runner;
use crate::batches::{BatchTarget, Reach};
use crate::error::{Failure, PostgresError, TrialRefusal};
use crate::hosts::first_open;
use crate::output_room::OUTPUT_ROOM;
use crate::timeouts::{WRITE_TIMEOUT, step};
use connection::Connection;
use deaths::Deaths;
use rows::Rows;
use tables::{Layout, Tables};

/// After a row has failed, this many clean batches are still written row by row. A failed batch costs more than that.
const CAREFUL_BATCHES: u32 = 4;

/// The SQLSTATE classes that a row seldom causes: connection, transaction, resources, locks, operator and system. Writing row by row could
/// repeat a long wait for each row, so these errors count as [`Hint::Busy`], which retries the whole batch first.
const OF_THE_SERVER: [&str; 7] = ["08", "25", "40", "53", "55", "57", "58"];

pub(crate) struct PostgresTarget<'a> {
    runner: &'a Runner,
    connection: Connection,
    tables: Tables<'a>,
    layout: Layout,
    /// The fencing token: the log index at which this runner took the link. Later runners have higher numbers.
    number: i64,
    position: i64,
    /// What `note_moved` has been told since the last commit. It goes into a second row, which needs no column of its own.
    moved: Option<i64>,
    careful_batches: u32,
    deaths: Deaths,
}

impl<'a> PostgresTarget<'a> {
    pub(crate) async fn open(
        runner: &'a Runner,
        plan: &'a PostgresPlan,
        number: i64,
    ) -> Result<Self, Failure> {
        first_open(runner, |host, address| async move {
            let connection = Connection::open(runner, plan, host, address).await?;
            step("opening its tables", WRITE_TIMEOUT, Self::claim(runner, plan, connection, number)).await
        })
        .await
    }

    async fn claim(
        runner: &'a Runner,
        plan: &'a PostgresPlan,
        mut connection: Connection,
        number: i64,
    ) -> Result<Self, Failure> {
        connection.begin().await?;
        let tables = Tables::find(&connection.client, plan).await?;
        tables.create(&connection.client).await?;
        let layout = tables.layout(&connection.client).await?;
        let parameters: [(&(dyn ToSql + Sync), _); 3] =
            [(&runner.stream, Type::TEXT), (&runner.name, Type::TEXT), (&number, Type::INT8)];
        let claimed = connection.client.query_typed(&statements::claim(&tables), &parameters).await?;
        let position = claimed.first().ok_or(PostgresError::Fenced)?.try_get(0)?;
        connection.client.batch_execute("COMMIT").await?;
        connection.is_open = false;
        layout.warning.iter().for_each(|warning| runner.progress.warn(warning));
        Ok(Self {
            runner,
            connection,
            tables,
            layout,
            number,
            position,
            moved: None,
            careful_batches: 0,
            deaths: Deaths::default(),
        })
    }

    /// Inserts the rows, and returns the rejected records by index. `None` if the table's columns have changed since the rows were built.
    async fn insert(&mut self, rows: &Rows) -> Result<Option<Vec<(usize, Rejection)>>, Error> {
        let (begin, parameters) = (self.connection.beginning(), rows.parameters());
        let (client, is_careful) = (&self.connection.client, self.careful_batches > 0);
        let several = rows.has_several_of_one_record();
        let (first, then) = match is_careful {
            true => (
                statements::declare(&self.layout, several),
                statements::one_by_one(&self.tables, &self.layout, several),
            ),
            false => (
                statements::insert_all(&self.tables, &self.layout),
                "SET CONSTRAINTS ALL IMMEDIATE".to_owned(),
            ),
        };
        // The four statements are pipelined. The INSERT's lock keeps the table from changing before its columns are read.
        let (begun, inserted, failed, columns) = futures::join!(
            client.batch_execute(&begin),
            client.query_typed(&first, &parameters),
            client.simple_query(&then),
            self.tables.fingerprint(client)
        );
        let failed = begun.and(inserted).and(failed)?.into_iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => {
                Some((row.get(0)?.parse().ok()?, rejection(row.get(1)?, row.get(2)?, row.get(3)?)))
            }
            _ => None,
        });
        Ok((columns? == self.layout.fingerprint).then(|| failed.collect()))
    }
}

impl BatchTarget for PostgresTarget<'_> {
    fn position(&self) -> Option<u64> {
        Some(self.position.cast_unsigned())
    }

    /// The table of refused messages has those that became dead letters.
    async fn reach_of(&mut self, stream: &str, _: u64) -> Result<Option<Reach>, Failure> {
        let query = statements::read_reach(&self.tables);
        let rows = self.connection.client.query_typed(&query, &[(&stream, Type::TEXT)]).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let position: i64 = row.try_get(0)?;
        let moved: Option<i64> = row.try_get(1)?;
        Ok(Some(Reach { position: position.cast_unsigned(), moved: moved.map(i64::cast_unsigned) }))
    }

    fn note_moved(&mut self, until: u64) {
        self.moved = self.moved.max(Some(until.cast_signed()));
    }

    async fn stage(&mut self, records: &[Record]) -> Result<Answer, Failure> {
        self.deaths.note(records, &self.runner.plan.shape);
        // The caller's time-out ends this loop if the table's columns never stop changing.
        loop {
            let (rows, mut dispositions) = Rows::of(&self.runner.plan.shape, &self.layout, records);
            let _room = OUTPUT_ROOM.take(rows.bytes, &self.runner.progress)?;
            let error = match self.insert(&rows).await {
                Ok(Some(failed)) => {
                    self.careful_batches = if failed.is_empty() {
                        self.careful_batches.saturating_sub(1)
                    } else {
                        CAREFUL_BATCHES
                    };
                    for (place, rejection) in failed {
                        dispositions[place] = Disposition::Rejected(rejection);
                    }
                    return Ok(Answer::Each(dispositions));
                }
                Ok(None) => None,
                Err(error) => match error
                    .as_db_error()
                    .filter(|found| !OF_THE_SERVER.iter().any(|class| found.code().code().starts_with(class)))
                {
                    Some(found) => Some(rejection(
                        found.code().code(),
                        found.constraint().unwrap_or_default(),
                        found.message(),
                    )),
                    None => return Err(error.into()),
                },
            };
            self.undo().await?;
            let layout = self.tables.layout(&self.connection.client).await?;
            let has_changed =
                std::mem::replace(&mut self.layout, layout).fingerprint != self.layout.fingerprint;
            match error.filter(|_| !has_changed) {
                // Even the row-by-row insert has failed as a whole: the database's encoding lacks a character, or the user may not use
                // PL/pgSQL.
                Some(rejection) if std::mem::take(&mut self.careful_batches) > 0 => {
                    return Ok(Answer::Whole(dispositions.len(), rejection));
                }
                Some(_) => self.careful_batches = CAREFUL_BATCHES,
                None => {}
            }
        }
    }

    async fn leave(&mut self, _: &[Record]) {
        self.connection.cancel().await;
        self.connection.close();
    }

    fn close(&mut self) -> bool {
        self.connection.close();
        true
    }

    async fn reopen(&mut self) -> Result<(), Failure> {
        Self::open(self.runner, self.tables.plan, self.number)
            .await
            .map(|new| *self = Self { deaths: std::mem::take(&mut self.deaths), moved: self.moved, ..new })
    }

    async fn undo(&mut self) -> Result<(), Failure> {
        if std::mem::take(&mut self.connection.is_open) {
            self.connection.client.batch_execute("ROLLBACK").await?;
        }
        Ok(())
    }

    async fn commit(&mut self, until: u64, refused: &[(Record, Refusal)]) -> Result<(), Failure> {
        self.connection.begin().await?;
        self.deaths.mark(&self.connection.client, &self.tables, self.layout.deaths, until).await?;
        if let Some(moved) = self.moved {
            let parameters: [(&(dyn ToSql + Sync), _); 2] =
                [(&self.runner.stream, Type::TEXT), (&moved, Type::INT8)];
            self.connection.client.query_typed(&statements::raise_moved(&self.tables), &parameters).await?;
        }
        let (until, notes) = (until.cast_signed(), Rows::of_refused(refused, self.connection.has_utf8));
        let mut parameters = if refused.is_empty() { Vec::new() } else { notes.parameters() };
        let statement = statements::finish(&self.tables, parameters.len());
        let own: [(&(dyn ToSql + Sync), _); 4] = [
            (&self.runner.stream, Type::TEXT),
            (&self.number, Type::INT8),
            (&self.position, Type::INT8),
            (&until, Type::INT8),
        ];
        parameters.extend(own);
        let client = &self.connection.client;
        let (moved, committed) =
            futures::join!(client.query_typed(&statement, &parameters), client.batch_execute("COMMIT"));
        moved.map_err(|error| {
            if error.code() == Some(&SqlState::DIVISION_BY_ZERO) {
                PostgresError::Fenced
            } else {
                error.into()
            }
        })?;
        committed?;
        (self.position, self.moved, self.connection.is_open) = (until, None, false);
        Ok(())
    }
}

/// Checks the database and its tables without changing them. Returns a summary, and the rows that `record` would become, as JSON.
pub(crate) async fn try_out(
    runner: &Runner,
    plan: &PostgresPlan,
    record: Option<&Record>,
) -> Result<(String, Result<Vec<serde_json::Value>, TrialRefusal>), Failure> {
    let mut connection =
        first_open(runner, |host, address| Connection::open(runner, plan, host, address)).await?;
    connection.begin().await?;
    let client = &connection.client;
    client.batch_execute("SET TRANSACTION READ ONLY").await?;
    let tables = Tables::find(client, plan).await?;
    let (found, layout) = tables.inspect(client).await?;
    let (rows, dispositions) =
        Rows::of(&runner.plan.shape, &layout, record.map_or(&[], std::slice::from_ref));
    match dispositions.into_iter().next() {
        Some(Disposition::Unreadable(why)) => return Ok((found, Err(why.into()))),
        Some(Disposition::Rejected(rejection)) => return Ok((found, Err(TrialRefusal::Rejected(rejection)))),
        Some(Disposition::Written | Disposition::Filtered) | None => {}
    }
    let shown = match client.query_typed(&statements::show(&layout), &rows.parameters()).await {
        Ok(rows) => {
            Ok(rows.iter().filter_map(|row| serde_json::from_str(row.try_get(0).ok()?).ok()).collect())
        }
        Err(error) => Err(TrialRefusal::Database(error.into())),
    };
    Ok((found, shown))
}

fn rejection(code: &str, constraint: &str, message: &str) -> Rejection {
    // Whether a column's type, a unique key or a check constraint has rejected a value. A missing partition has the code of a check
    // violation too, but names no constraint.
    let is_value = (code.starts_with("22") && code != "2200H")
        || matches!(code, "23505" | "42601")
        || (code == "23514" && !constraint.is_empty());
    let answer = PostgresError::Server { code: code.to_owned(), message: message.to_owned() };
    Rejection::new(if is_value { Hint::Message } else { Hint::Open }, answer.to_string())
}

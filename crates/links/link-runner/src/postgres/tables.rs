//! Finds, creates and inspects the three PostgreSQL tables of a link: for messages, for refused messages and for positions.

use quartet_link::Field;
use quartet_link::postgres::{Column, ColumnType, PostgresPlan, STANDARD};
use quartet_link::sparkplug::STATE_COLUMNS;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error};

use super::deaths::DeathsShown;
use super::statements::quoted;
use crate::error::{Failure, PostgresError};

/// A query whose result changes with the columns of table $1.
const FINGERPRINT: &str = "SELECT coalesce(string_agg(concat_ws(' ', attname, atttypid, atttypmod, attnotnull, atthasdef), ',' ORDER BY attnum), '')
    FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped";

/// A query for each column of table $1: its name, its base type with domains resolved, its type modifier, and whether an INSERT must give
/// it a value.
const COLUMNS: &str = "WITH RECURSIVE found AS (
        SELECT attnum, attname, atttypid AS type, atttypmod AS modifier, attnotnull AND NOT atthasdef AND attidentity = ''
            AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = attrelid AND NOT tgisinternal) AS is_required
        FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
        UNION ALL
        SELECT attnum, attname, typbasetype, typtypmod, is_required FROM found JOIN pg_type ON pg_type.oid = type AND typtype = 'd')
    SELECT attname::text, format_type(type, -1), modifier, is_required
    FROM found JOIN pg_type ON pg_type.oid = type AND typtype <> 'd' ORDER BY attnum";

/// The SQL names of a link's tables.
pub(super) struct Tables<'a> {
    pub(super) plan: &'a PostgresPlan,
    pub(super) rows: String,
    pub(super) refused: String,
    pub(super) positions: String,
}

/// How the columns of the link's table get their values.
#[derive(Default)]
pub(super) struct Layout {
    pub(super) fingerprint: String,
    /// The columns that are written, and their values in SQL.
    pub(super) assignments: Vec<(String, String)>,
    /// The columns whose values the link extracts from the message and sends as text.
    pub(super) fields: Vec<FieldColumn>,
    /// The names of the standard columns that are written directly, and not through `fields`.
    standard: Vec<&'static str>,
    /// The type of the column `time`; empty if there is none.
    pub(super) time_type: String,
    pub(super) deaths: DeathsShown,
    pub(super) warning: Option<String>,
}

pub(super) struct FieldColumn {
    pub(super) field: Field,
    pub(super) column_type: ColumnType,
}

/// A column of the table.
struct Found {
    name: String,
    column_type: ColumnType,
    is_required: bool,
}

impl<'a> Tables<'a> {
    /// Finds the link's tables. Like SQL, it takes `sensorlog` for `SensorLog`, unless the table with capitals exists.
    pub(super) async fn find(client: &Client, plan: &'a PostgresPlan) -> Result<Self, Failure> {
        let named = |fold: fn(&str) -> String| {
            let name = |table: &str| {
                plan.schema
                    .as_deref()
                    .into_iter()
                    .chain([table])
                    .map(|name| quoted(&fold(name)))
                    .collect::<Vec<_>>()
                    .join(".")
            };
            Self {
                plan,
                rows: name(&plan.table),
                refused: name(&format!("{}_refused", plan.table)),
                positions: name("quartet_links"),
            }
        };
        let (exact, folded) = (named(str::to_owned), named(str::to_ascii_lowercase));
        let is_folded = exact.rows != folded.rows
            && !exists(client, &exact.rows).await?
            && exists(client, &folded.rows).await?;
        Ok(if is_folded { folded } else { exact })
    }

    /// The standard columns of a new table. A table of Sparkplug metrics needs no copy of the message, so it gets only `position`, `time`
    /// and those in its key.
    fn standard(&self) -> impl Iterator<Item = (&'a str, &'static str)> {
        STANDARD
            .into_iter()
            .filter(|(name, _)| !self.plan.skipped.iter().any(|skipped| skipped == name))
            .filter(|(name, _)| {
                !self.plan.has_metrics
                    || ["position", "time"].contains(name)
                    || self.plan.upsert.iter().any(|key| key == name)
            })
    }

    /// Returns the statements that create the missing tables and columns. Columns are added only to a table that has all standard columns,
    /// because the link then treats the table as its own.
    async fn missing(&self, client: &Client) -> Result<Vec<String>, Failure> {
        let (plan, required) =
            (self.plan, |(name, sql_type)| format!("{} {sql_type} NOT NULL", quoted(name)));
        let standard =
            || self.standard().filter(|(name, _)| plan.columns.iter().all(|own| own.name != *name));
        let own = || {
            plan.columns
                .iter()
                .map(|column| (column, format!("{} {}", quoted(&column.name), column.sql_type)))
        };
        let key = (!plan.upsert.is_empty()).then(|| {
            format!(
                "PRIMARY KEY ({})",
                plan.upsert.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(", ")
            )
        });
        let mut statements = Vec::new();
        for (table, columns) in [
            (&self.rows, standard().map(required).chain(own().map(|(_, sql)| sql)).chain(key).collect::<Vec<_>>().join(", ")),
            (&self.refused, STANDARD.map(required).join(", ") + ", reason text NOT NULL"),
            (&self.positions, "stream text PRIMARY KEY, link text NOT NULL, position bigint NOT NULL, runner bigint NOT NULL".to_owned()),
        ] {
            // Check first, because CREATE TABLE IF NOT EXISTS needs the CREATE privilege even if the table exists.
            if !exists(client, table).await? {
                statements.push(format!("CREATE TABLE IF NOT EXISTS {table} ({columns})"));
            }
        }
        let found = self.columns(client).await?;
        let has = |name: &str| found.iter().any(|column| column.name == name);
        let has_metrics = plan.has_metrics
            && plan
                .columns
                .iter()
                .all(|column| !is_of_metrics(column) || is_of_state(column) || has(&column.name));
        if has_metrics || STANDARD.iter().all(|(name, _)| has(name)) {
            let new = own().filter(|(column, _)| !has(&column.name) && !is_of_state(column));
            statements.extend(
                new.map(|(_, sql)| format!("ALTER TABLE {} ADD COLUMN IF NOT EXISTS {sql}", self.rows)),
            );
        }
        Ok(statements)
    }

    pub(super) async fn create(&self, client: &Client) -> Result<(), Failure> {
        for statement in self.missing(client).await? {
            let explain = |error: Error| PostgresError::SchemaChange {
                why: Box::new(error.into()),
                statement: statement.clone(),
            };
            client.batch_execute(&statement).await.map_err(explain)?;
        }
        Ok(())
    }

    /// Checks the tables without changing them. Returns a description of the schema changes that the link would make, and the resulting
    /// layout.
    pub(super) async fn inspect(&self, client: &Client) -> Result<(String, Layout), Failure> {
        let (missing, mut found) = (self.missing(client).await?, self.columns(client).await?);
        let rights = "SELECT coalesce(has_any_column_privilege(to_regclass($1), 'INSERT'), has_schema_privilege(coalesce($2, current_schema()), 'CREATE'))";
        for table in [&self.rows, &self.refused, &self.positions] {
            let allowed =
                client.query_typed(rights, &[(table, Type::TEXT), (&self.plan.schema, Type::TEXT)]).await?;
            if allowed.first().and_then(|row| row.try_get(0).ok()) != Some(true) {
                return Err(PostgresError::NoPrivilege { table: table.clone() }.into());
            }
        }
        if missing.iter().any(|statement| statement.contains(&format!(" {} ", self.rows))) {
            let is_new = found.is_empty();
            let own = self
                .plan
                .columns
                .iter()
                .filter(|column| is_new || !is_of_state(column))
                .map(|column| (column.name.as_str(), column.sql_type));
            for (name, sql_type) in own.chain(self.standard()) {
                let sql_type = sql_type
                    .replace("timestamptz", "timestamp with time zone")
                    .replace("float8", "double precision");
                if found.iter().all(|column| column.name != name) {
                    found.push(Found {
                        name: name.to_owned(),
                        column_type: ColumnType { name: sql_type, modifier: -1 },
                        is_required: false,
                    });
                }
            }
        }
        let words = if missing.is_empty() {
            format!("the table {} fits", self.rows)
        } else {
            format!("the link will run: {}", missing.join("; "))
        };
        let layout = self.assign(found)?;
        Ok((layout.warning.as_ref().map(|warning| format!("{warning}; {words}")).unwrap_or(words), layout))
    }

    pub(super) async fn fingerprint(&self, client: &Client) -> Result<String, Error> {
        client
            .query_typed(FINGERPRINT, &[(&self.rows, Type::TEXT)])
            .await?
            .first()
            .map_or(Ok(String::new()), |row| row.try_get(0))
    }

    async fn columns(&self, client: &Client) -> Result<Vec<Found>, Error> {
        let found = |row: &tokio_postgres::Row| {
            Ok(Found {
                name: row.try_get(0)?,
                column_type: ColumnType { name: row.try_get(1)?, modifier: row.try_get(2)? },
                is_required: row.try_get(3)?,
            })
        };
        client.query_typed(COLUMNS, &[(&self.rows, Type::TEXT)]).await?.iter().map(found).collect()
    }

    /// Reads the table's columns, and decides from the link's definition how each gets its value.
    pub(super) async fn layout(&self, client: &Client) -> Result<Layout, Failure> {
        // Read the fingerprint before the columns. A schema change in between then leaves a stale fingerprint, which the next insert
        // detects.
        let fingerprint = self.fingerprint(client).await?;
        Ok(Layout { fingerprint, ..self.assign(self.columns(client).await?)? })
    }

    /// Warns if an upsert fills columns of the user's own table only because of their names.
    fn overwritten(&self, found: &[Found]) -> Option<String> {
        let has = |name: &str| found.iter().any(|column| column.name == name);
        let is_unasked = |name: &&str| has(name) && self.plan.columns.iter().all(|own| own.name != *name);
        let is_other_time = found
            .iter()
            .any(|column| column.name == "time" && !column.column_type.name.starts_with("timestamp"));
        let names = ["position", "properties"].into_iter().chain(is_other_time.then_some("time"));
        let names = Vec::from_iter(names.filter(is_unasked)).join(",");
        let is_own = self.standard().all(|(name, _)| has(name));
        (!self.plan.upsert.is_empty() && !is_own && !names.is_empty()).then(|| {
format!("--upsert overwrites {names} in the table {} with the link's own values; to keep yours, add --skip-column {names}", self.rows)
})
    }

    fn assign(&self, mut found: Vec<Found>) -> Result<Layout, PostgresError> {
        if let Some(column) =
            found.iter().find(|column| column.is_required && self.plan.skipped.contains(&column.name))
        {
            return Err(PostgresError::RequiredColumn {
                table: self.rows.clone(),
                name: column.name.clone(),
            });
        }
        found.retain(|column| !self.plan.skipped.contains(&column.name));
        let (plan, table, mut layout) =
            (self.plan, &self.rows, Layout { warning: self.overwritten(&found), ..Layout::default() });
        let lacks = |name: &str| found.iter().all(|column| column.name != name);
        if let Some(name) = plan
            .columns
            .iter()
            .filter(|column| !is_of_metrics(column))
            .map(|column| &column.name)
            .chain(&plan.upsert)
            .find(|name| lacks(name))
        {
            return Err(PostgresError::MissingColumn { table: table.clone(), name: name.clone() });
        }
        let has_value = |column: &Column| {
            !is_of_metrics(column) || (column.name.starts_with("value") && !lacks(&column.name))
        };
        if !plan.columns.iter().any(has_value) && lacks("payload") {
            return Err(PostgresError::NoPayloadColumn { table: table.clone() });
        }
        let has_state = plan.has_metrics && !STATE_COLUMNS.into_iter().any(lacks);
        let is_standard = |name: &str, sql_type: &str| {
            found.iter().any(|column| column.name == name && column.column_type.name == sql_type)
                && plan.columns.iter().all(|column| column.name != name || is_of_metrics(column))
        };
        let can_mark = is_standard("online", "boolean")
            && is_standard("position", "bigint")
            && ["group_id", "node_id", "device_id"].iter().all(|name| is_standard(name, "text"));
        // A table keeps all values, and not only the latest, if it has no upsert key or if `time` is part of that key.
        let is_history = plan.upsert.is_empty() || plan.upsert.iter().any(|key| key == "time");
        layout.deaths = match (has_state, is_history) {
            (true, true) => DeathsShown::AsRows,
            (true, false) if can_mark => DeathsShown::AsMarks,
            _ => DeathsShown::Not,
        };
        for Found { name, column_type, is_required } in found {
            if name == "time" {
                layout.time_type.clone_from(&column_type.name);
            }
            let own = plan
                .columns
                .iter()
                .find(|column| column.name == name && (has_state || !is_of_state(column)))
                .map(|column| column.field.clone());
            let value = if let Some(field) =
                own.or((name == "payload" && column_type.name != "bytea").then_some(Field::Payload))
            {
                let text = format!("field_{}", layout.fields.len());
                let of_time = column_type
                    .sql_of_time(&text, plan.time_zone.is_some())
                    .filter(|_| matches!(field, Field::Time));
                let value = of_time.unwrap_or_else(|| column_type.sql(&text));
                layout.fields.push(FieldColumn { field, column_type });
                value
            } else if let Some((standard, _)) = STANDARD.into_iter().find(|(standard, _)| *standard == name) {
                layout.standard.push(standard);
                column_type
                    .sql_of_time(&quoted(standard), true)
                    .filter(|_| standard == "time")
                    .unwrap_or_else(|| format!("{}::{}", quoted(standard), column_type.name))
            } else if is_required {
                return Err(PostgresError::RequiredColumn { table: table.clone(), name });
            } else {
                continue;
            };
            layout.assignments.push((quoted(&name), value));
        }
        Ok(layout)
    }
}

impl Layout {
    /// Whether the link writes this standard column directly, and not through a field.
    pub(super) fn has(&self, standard: &str) -> bool {
        self.standard.contains(&standard)
    }
}

async fn exists(client: &Client, table: &str) -> Result<bool, Error> {
    client
        .query_typed("SELECT 1 WHERE to_regclass($1) IS NOT NULL", &[(&table, Type::TEXT)])
        .await
        .map(|rows| !rows.is_empty())
}

/// Whether this is a built-in column for Sparkplug metrics. An existing table may lack such columns.
fn is_of_metrics(column: &Column) -> bool {
    matches!(column.field, Field::Metric(_))
}

fn is_of_state(column: &Column) -> bool {
    is_of_metrics(column) && STATE_COLUMNS.contains(&column.name.as_str())
}

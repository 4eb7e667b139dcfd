//! A link to PostgreSQL: its table, its columns and how it connects.

mod column;
mod connection;
mod decimal;
mod value;
pub(crate) mod zone;

use crate::error::{DefinitionError, TableError};
use crate::{Field, LinkDefinition, TargetUrl, sparkplug};
pub use column::Column;
use column::check_identifier;
pub use connection::{ChannelBinding, ConnectionPlan, SslMode, TcpPlan};
pub use value::ColumnType;

/// Maximum length of a table name in bytes. PostgreSQL allows 63, and the table of refused rows appends `_refused`.
const LONGEST_TABLE: usize = 55;

/// The names and types of the standard columns. In an existing table, the link fills only the standard columns that are present.
pub const STANDARD: [(&str, &str); 5] = [
    ("position", "bigint"),
    ("time", "timestamptz"),
    ("topic", "text"),
    ("payload", "bytea"),
    ("properties", "jsonb"),
];

/// The validated settings of a link to PostgreSQL.
#[derive(Clone, Debug)]
pub struct PostgresPlan {
    /// How the link connects.
    pub connection: ConnectionPlan,
    /// The schema of the tables; `None`: by the user's search path.
    pub schema: Option<String>,
    /// The name of the table that receives the messages.
    pub table: String,
    /// The columns besides the standard ones.
    pub columns: Vec<Column>,
    /// The key columns of an upsert, which keeps only the latest row for each key. Empty if every message adds a row.
    pub upsert: Vec<String>,
    /// Whether each row is a metric of Sparkplug.
    pub has_metrics: bool,
    /// `--time-zone`, as PostgreSQL must be given it.
    pub time_zone: Option<String>,
    /// The standard columns that the link does not write.
    pub skipped: Vec<String>,
}

impl PostgresPlan {
    pub(crate) fn new(
        name: &str,
        definition: &LinkDefinition,
        url: &TargetUrl,
    ) -> Result<Self, DefinitionError> {
        let connection = ConnectionPlan::new(url, definition.authority_secret.is_some())?;
        let whole = definition.table.clone().unwrap_or_else(|| name.to_lowercase().replace(['-', '.'], "_"));
        let (schema, table) = whole
            .split_once('.')
            .map_or((connection.schema.as_deref(), whole.as_str()), |(schema, table)| (Some(schema), table));
        schema.into_iter().chain([table]).try_for_each(|name| check_identifier(name, LONGEST_TABLE))?;
        let (schema, table, mut columns) =
            (schema.map(str::to_owned), table.to_owned(), Column::parse_all(&definition.columns)?);
        let has_metrics = definition.decode.is_some();
        let of_metrics = sparkplug::COLUMNS
            .into_iter()
            .filter(|(name, ..)| has_metrics && columns.iter().all(|own| own.name != *name));
        let of_metrics = Vec::from_iter(of_metrics.map(|(name, sql_type, read)| Column {
            name: name.to_owned(),
            sql_type,
            field: Field::Metric(read),
        }));
        columns.splice(..0, of_metrics);
        let upsert: Vec<_> = definition
            .upsert
            .iter()
            .flat_map(|key| key.split(','))
            .map(|key| key.trim().to_owned())
            .collect();
        if let Some(key) =
            upsert.iter().find(|key| *key != "topic" && columns.iter().all(|column| column.name != **key))
        {
            return Err(TableError::UnknownKey { key: key.clone() }.into());
        }
        definition.time_zone.iter().try_for_each(|zone| check_identifier(zone, LONGEST_TABLE))?;
        let skipped = Vec::from_iter(
            definition
                .skip_columns
                .iter()
                .flat_map(|names| names.split(','))
                .map(|name| name.trim().to_owned()),
        );
        let is_needed =
            |name: &String| upsert.contains(name) || columns.iter().any(|column| column.name == *name);
        if let Some(name) = skipped
            .iter()
            .find(|name| is_needed(name) || STANDARD.iter().all(|(standard, _)| standard != name))
        {
            return Err(TableError::NotSkippable { name: name.clone() }.into());
        }
        let time_zone = definition.time_zone.as_deref().map(zone::for_database);
        Ok(Self { connection, schema, table, columns, upsert, has_metrics, time_zone, skipped })
    }

    /// The name of the column that holds each row's tenant, if any. With an upsert key, the column must be part of that key.
    #[must_use]
    pub fn tenant_column(&self) -> Option<&str> {
        let parts_rows = |column: &&Column| {
            matches!(column.field, Field::Tenant)
                && (self.upsert.is_empty() || self.upsert.contains(&column.name))
        };
        self.columns.iter().find(parts_rows).map(|column| column.name.as_str())
    }
}

//! A column of a link's table: `NAME[:TYPE]=FIELD`.

use crate::Field;
use crate::error::TableError;

/// Maximum number of columns. Each is a parameter of the statement, and is computed for every message.
const MAXIMUM_COLUMNS: usize = 100;
/// Maximum length of a column name in bytes. PostgreSQL truncates longer names.
const LONGEST_COLUMN: usize = 63;

/// The types with which a link creates columns. They go into SQL unescaped, so no others are allowed.
const TYPES: [&str; 13] = [
    "text",
    "boolean",
    "smallint",
    "integer",
    "bigint",
    "real",
    "double precision",
    "float8",
    "numeric",
    "timestamptz",
    "date",
    "jsonb",
    "uuid",
];

/// A column and its source.
#[derive(Clone, Debug)]
pub struct Column {
    /// The column's name.
    pub name: String,
    /// The column's type if the link creates the table.
    pub sql_type: &'static str,
    /// The field that supplies the column's value.
    pub field: Field,
}

impl Column {
    pub(crate) fn parse_all(texts: &[String]) -> Result<Vec<Self>, TableError> {
        if texts.len() > MAXIMUM_COLUMNS {
            return Err(TableError::TooManyColumns { max: MAXIMUM_COLUMNS });
        }
        let mut columns: Vec<Self> = Vec::new();
        for text in texts {
            let column = Self::parse(text)
                .map_err(|why| TableError::InColumn { text: text.clone(), why: why.into() })?;
            if columns.iter().any(|other| other.name == column.name) {
                return Err(TableError::DuplicateColumn { name: column.name });
            }
            columns.push(column);
        }
        Ok(columns)
    }

    fn parse(text: &str) -> Result<Self, TableError> {
        let (left, field) = text.split_once('=').ok_or(TableError::ColumnSyntax)?;
        let (name, sql_type) = left.split_once(':').unwrap_or((left, "text"));
        check_identifier(name.trim(), LONGEST_COLUMN)?;
        let known = TYPES.into_iter().find(|known| known.eq_ignore_ascii_case(sql_type.trim()));
        let sql_type = known.ok_or(TableError::UnknownType { known: &TYPES })?;
        Ok(Self { name: name.trim().to_owned(), sql_type, field: Field::parse(field.trim())? })
    }
}

/// Checks a name for PostgreSQL. It is always quoted there.
pub(crate) fn check_identifier(name: &str, longest: usize) -> Result<(), TableError> {
    match name.is_empty() || name.len() > longest || name.contains(char::is_control) {
        true => Err(TableError::InvalidIdentifier { name: name.to_owned(), longest }),
        false => Ok(()),
    }
}

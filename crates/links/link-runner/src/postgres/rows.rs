//! A batch as the parameters of a statement: one array for each column. An array that the table does not need stays empty.

use std::time::SystemTime;

use quartet_broker::Message;
use quartet_link::error::{ContentError, ValueError};
use quartet_link::message_json::PropertiesJson;
use quartet_link::{Disposition, Field, Hint, Part, Record, Refusal, Rejection, Shape};
use tokio_postgres::types::{ToSql, Type};

use super::deaths::DeathsShown;
use super::tables::Layout;
use crate::batches::Shaped;

/// The names and SQL types of the standard array parameters, which precede those of the fields. `place` is the record's index in its batch.
pub(super) const ARRAYS: [(&str, &str); 7] = [
    ("place", "integer"),
    ("position", "bigint"),
    ("time", "timestamptz"),
    ("topic", "text"),
    ("payload", "bytea"),
    ("properties", "text"),
    ("is_live", "boolean"),
];

#[derive(Default)]
pub(super) struct Rows {
    pub(super) bytes: usize,
    places: Vec<i32>,
    positions: Vec<i64>,
    times: Vec<SystemTime>,
    topics: Vec<String>,
    payloads: Vec<Vec<u8>>,
    properties: Vec<String>,
    are_live: Vec<bool>,
    fields: Vec<Vec<Option<String>>>,
}

/// The values that are specific to one row. A record can become several rows, which share its position and topic.
struct Row {
    time: SystemTime,
    is_live: bool,
    payload: Option<Vec<u8>>,
    properties: Option<String>,
    /// The values, or why one does not fit its column.
    values: Result<Vec<Option<String>>, ValueError>,
}

impl Rows {
    /// Builds the rows for a prefix of `records`. Also returns the outcome of each of those records, assuming that the database accepts the
    /// rows.
    pub(super) fn of(shape: &Shape, layout: &Layout, records: &[Record]) -> (Self, Vec<Disposition>) {
        let with_deaths = (layout.deaths == DeathsShown::AsRows).then(|| shape.with_deaths());
        let shape = with_deaths.as_ref().unwrap_or(shape);
        let Shaped { mut dispositions, parts, bytes } = Shaped::new(shape, records, |part| row(layout, part));
        let mut rows = Self { fields: vec![Vec::new(); layout.fields.len()], bytes, ..Self::default() };
        let has_topic = layout.has("topic");
        for (place, parts) in parts {
            if let Some(why) = parts.iter().find_map(|row| row.values.as_ref().err()) {
                dispositions[place] = Disposition::Rejected(Rejection::new(Hint::Message, why.to_string()));
                continue;
            }
            let record = &records[place];
            for Row { time, is_live, payload, properties, values } in parts {
                rows.are_live.extend(shape.decodes.then_some(is_live));
                rows.push(place, record, time);
                rows.topics.extend(has_topic.then(|| record.message.topic.as_str().to_owned()));
                rows.properties.extend(properties);
                rows.payloads.extend(payload);
                rows.fields
                    .iter_mut()
                    .zip(values.into_iter().flatten())
                    .for_each(|(column, value)| column.push(value));
            }
        }
        (rows, dispositions)
    }

    /// The rows for the table of dead letters. The reason is their only field.
    pub(super) fn of_refused(refused: &[(Record, Refusal)], has_utf8: bool) -> Self {
        let mut rows = Self { fields: vec![Vec::new()], ..Self::default() };
        let text = |text: &str| {
            if has_utf8 || text.is_ascii() { text.to_owned() } else { text.escape_default().to_string() }
        };
        for (record, refusal) in refused {
            rows.push(0, record, record.time());
            rows.topics.push(text(record.message.topic.as_str()));
            rows.payloads.push(record.message.payload.to_vec());
            rows.properties.push(
                Some(properties(&record.message))
                    .filter(|json| has_utf8 || json.is_ascii())
                    .unwrap_or_else(|| "{}".to_owned()),
            );
            rows.fields[0].push(Some(text(&refusal.answer)));
        }
        rows
    }

    fn push(&mut self, place: usize, record: &Record, time: SystemTime) {
        self.places.push(i32::try_from(place).unwrap_or(i32::MAX));
        self.positions.push(record.link_position().cast_signed());
        self.times.push(time);
    }

    pub(super) fn has_several_of_one_record(&self) -> bool {
        self.places.windows(2).any(|pair| pair[0] == pair[1])
    }

    /// The arrays, in the order of [`ARRAYS`] and then of the fields.
    pub(super) fn parameters(&self) -> Vec<(&(dyn ToSql + Sync), Type)> {
        let standard: [(&(dyn ToSql + Sync), Type); 7] = [
            (&self.places, Type::INT4_ARRAY),
            (&self.positions, Type::INT8_ARRAY),
            (&self.times, Type::TIMESTAMPTZ_ARRAY),
            (&self.topics, Type::TEXT_ARRAY),
            (&self.payloads, Type::BYTEA_ARRAY),
            (&self.properties, Type::TEXT_ARRAY),
            (&self.are_live, Type::BOOL_ARRAY),
        ];
        standard.into_iter().chain(self.fields.iter().map(|column| (column as _, Type::TEXT_ARRAY))).collect()
    }
}

fn row(layout: &Layout, part: &Part<'_>) -> Result<(Row, usize), ContentError> {
    let read = layout.fields.iter().map(|column| column.field.read(part)).collect::<Result<Vec<_>, _>>()?;
    let texts = layout
        .fields
        .iter()
        .zip(read)
        .map(|(column, value)| column.column_type.text(value, matches!(column.field, Field::Time)));
    let row = Row {
        time: part.time(),
        is_live: part.is_live(),
        payload: layout.has("payload").then(|| part.bytes().to_vec()),
        properties: layout.has("properties").then(|| {
            properties(&Message { properties: part.properties(), ..Message::clone(&part.record.message) })
        }),
        values: texts.collect(),
    };
    let (message, values) =
        (&part.record.message, row.values.iter().flatten().flatten().map(String::len).sum::<usize>());
    let size =
        values + row.payload.as_ref().map_or(0, Vec::len) + message.size() as usize - message.payload.len();
    Ok((row, size))
}

fn properties(message: &Message) -> String {
    serde_json::to_string(&PropertiesJson::from(message)).unwrap_or_default()
}

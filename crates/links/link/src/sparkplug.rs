//! `--decode sparkplug`: the metrics of a record, and their columns.

mod births;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quartet_broker::Message;
use quartet_packet::sparkplug::{SparkplugTopic, is_host_state, is_of_broker};
use quartet_packet::{PublishProperties, PublishProperty, Utf8String};
use quartet_sparkplug::{Birth, Metric, Value};

pub use births::Births;

use crate::Record;

/// A dead letter carries its part of its birth in user properties of this name, since another birth may be in force at its retry.
const BIRTH_PROPERTY: &str = "quartet.birth";
/// In Base64 so many bytes fit into one property.
const PROPERTY_BYTES: usize = 48_000;

/// Reads one column of a metric.
pub type MetricField = fn(SparkplugTopic<'_>, &Metric) -> Option<String>;

/// The columns of a table of metrics, beside `position` and `time`. `device_id` is never NULL, so that it can be part of a key.
pub(crate) const COLUMNS: [(&str, &str, MetricField); 11] = [
    ("group_id", "text", |topic, _| Some(topic.group.to_owned())),
    ("node_id", "text", |topic, _| Some(topic.node.to_owned())),
    ("device_id", "text", |topic, _| Some(topic.device.unwrap_or_default().to_owned())),
    ("kind", "text", |topic, _| Some(topic.kind.to_owned())),
    ("name", "text", |_, metric| Some((*metric.name).to_owned())),
    ("type", "text", |_, metric| Some(format!("{:?}", metric.data_type))),
    ("value_number", "numeric", |_, metric| {
        if let Value::Number(number) = &metric.value { Some(number.clone()) } else { None }
    }),
    ("value_boolean", "boolean", |_, metric| {
        matches!(metric.value, Value::Boolean(_)).then(|| metric.value.json())
    }),
    // PLCs pad their strings with NUL, which PostgreSQL does not take.
    ("value_text", "text", |_, metric| {
        if let Value::Text(text) = &metric.value {
            Some(text.trim_end_matches('\0').to_owned())
        } else {
            None
        }
    }),
    ("value_json", "jsonb", |_, metric| matches!(metric.value, Value::Json(_)).then(|| metric.value.json())),
    ("historical", "boolean", |_, metric| Some(metric.is_historical.to_string())),
];

/// A certificate repeats a birth, so it has none.
pub(crate) fn metrics(record: &Record) -> Result<impl Iterator<Item = (SparkplugTopic<'_>, Metric)>, String> {
    let Message { topic, payload, .. } = &*record.message;
    let parsed = SparkplugTopic::parse(topic.as_str());
    let metrics = match (parsed, &record.birth) {
        (None, _) if is_host_state(topic.as_str()) || is_of_broker(topic) => Vec::new(),
        (None, _) => return Err("its topic is not spBv1.0/GROUP/KIND/NODE[/DEVICE]".to_owned()),
        (Some(topic), Some(Err(why))) if topic.is_data() => {
            return Err(format!("no known birth: {why} {}; ask the edge node for a rebirth", topic.birth()));
        }
        (Some(_), Some(Ok(birth))) => quartet_sparkplug::decode(payload, birth)?,
        (Some(_), _) => quartet_sparkplug::decode(payload, &Birth::default())?,
    };
    Ok(parsed.into_iter().cycle().zip(metrics))
}

/// The properties with which a record becomes a dead letter.
pub(crate) fn with_birth(record: &Record) -> PublishProperties {
    let Some(birth) = &record.birth else { return record.message.properties.clone() };
    let part = birth
        .as_ref()
        .ok()
        .and_then(|birth| birth.part_for(&record.message.payload).ok())
        .unwrap_or_default()
        .to_bytes();
    let text = |text: &str| Utf8String::try_from(text).unwrap_or_default();
    let pieces = part.chunks(PROPERTY_BYTES).chain(part.is_empty().then_some(&[][..]));
    let added = Vec::from_iter(
        pieces
            .map(|piece| PublishProperty::UserProperty(text(BIRTH_PROPERTY), text(&STANDARD.encode(piece)))),
    );
    PublishProperties::new(Vec::from_iter(record.message.properties.iter().chain(added.clone())))
        .or_else(|_| PublishProperties::new(added))
        .unwrap_or_default()
}

/// Takes the birth out of a record that was a dead letter.
fn take_birth(record: &mut Record) -> Option<Birth> {
    let (mut pieces, mut others) = (Vec::new(), Vec::new());
    for property in record.message.properties.iter() {
        match property {
            PublishProperty::UserProperty(name, piece) if name.as_str() == BIRTH_PROPERTY => {
                pieces.push(STANDARD.decode(piece.as_bytes()).unwrap_or_default())
            }
            other => others.push(other),
        }
    }
    pieces.first()?;
    record.message = Message {
        properties: PublishProperties::new(others).unwrap_or_default(),
        ..Message::clone(&record.message)
    }
    .into();
    Some(Birth::read(&pieces.concat().into()).unwrap_or_default())
}

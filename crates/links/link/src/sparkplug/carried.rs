//! Stores the aliases and types that a Sparkplug dead letter needs in its user properties, because another birth may be valid when it is
//! retried.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quartet_broker::Message;
use quartet_packet::{PublishProperties, PublishProperty, Utf8String};
use quartet_sparkplug::Birth;

use super::context::{Context, Doubt};
use crate::Record;

const BIRTH: &str = "quartet.birth";

/// The user property for a birth that may be outdated, because messages went missing after it. A retry uses it only with `--no-seq-check`.
const DOUBTED_BIRTH: &str = "quartet.birth-in-doubt";

/// The number of bytes that fit into one user property after Base64 encoding.
const PROPERTY_BYTES: usize = 48_000;

/// Returns the properties for a record's dead letter: the message's own, plus the part of the Sparkplug birth that decodes it.
pub(crate) fn with_birth(record: &Record) -> PublishProperties {
    let Some(context) = &record.context else { return record.message.properties.clone() };
    let part = || context.birth.part_for(&record.message.payload).unwrap_or_default();
    let (name, part) = match context.doubt {
        None => (BIRTH, part().to_bytes()),
        Some(Doubt::Break | Doubt::Shed) => (DOUBTED_BIRTH, part().to_bytes()),
        Some(_) => (BIRTH, Default::default()),
    };
    let text = |text: &str| Utf8String::try_from(text).unwrap_or_default();
    let pieces = part.chunks(PROPERTY_BYTES).chain(part.is_empty().then_some(&[][..]));
    let added = Vec::from_iter(
        pieces.map(|piece| PublishProperty::UserProperty(text(name), text(&STANDARD.encode(piece)))),
    );
    PublishProperties::new(Vec::from_iter(record.message.properties.iter().chain(added.clone())))
        .or_else(|_| PublishProperties::new(added))
        .unwrap_or_default()
}

/// Removes the birth properties from a retried dead letter, and returns the context that they describe. `None` if the record has none.
pub(super) fn take(record: &mut Record, checks_seq: bool) -> Option<Context> {
    let (mut pieces, mut others, mut doubt) = (Vec::new(), Vec::new(), None);
    for property in record.message.properties.iter() {
        match property {
            PublishProperty::UserProperty(name, piece) if [BIRTH, DOUBTED_BIRTH].contains(&name.as_str()) => {
                doubt = (checks_seq && name.as_str() == DOUBTED_BIRTH).then_some(Doubt::Break);
                pieces.push(STANDARD.decode(piece.as_bytes()).unwrap_or_default());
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
    let birth = Birth::read(&pieces.concat().into()).unwrap_or_default().into();
    Some(Context { birth, doubt, is_written: true, is_late: true, ..Context::default() })
}

//! Reads EMQX's table of retained messages. A record's key is the list of topic levels. Its fields are the message and its expiry time (0
//! for none).

use std::collections::BTreeMap;

use quartet_broker::Message;
use quartet_packet::{PublishProperties, PublishProperty, QoS, Topic, Utf8String, is_reserved};

use super::Notes;
use super::archive::RETAINED;
use super::table::Record;
use super::term::Term;
use crate::Outcome;

/// Maps each topic to its retained message, or to the reason why the message is not imported.
pub(super) type Retained = BTreeMap<Vec<u8>, Result<Message, LeftOut>>;

pub(super) enum LeftOut {
    Expired,
    System,
    Invalid,
}

/// Adds a record; `None` if its form is unknown. `now` is in milliseconds since 1970.
pub(super) fn add(retained: &mut Retained, record: &Record, now: i64) -> Option<()> {
    let Term::List(levels) = &record.key else { return None };
    // EMQX stores an empty topic level as an Erlang atom rather than a binary.
    let levels = levels.iter().map(|level| level.bytes().or_else(|| level.text().map(Vec::from)));
    let key = levels.collect::<Option<Vec<_>>>()?.join(&b'/');
    if record.fields.is_empty() {
        retained.remove(&key);
        return Some(());
    }
    let [stored, Term::Integer(expiry), ..] = record.fields.as_slice() else { return None };
    let [_tag, _id, Term::Integer(qos), _from, _flags, headers, topic, payload, ..] = stored.fields() else {
        return None;
    };
    let message = || {
        let seconds = u32::try_from(expiry.abs_diff(now).div_ceil(1000)).unwrap_or(u32::MAX);
        Some(Message {
            topic: Topic::try_from(topic.text()?).ok()?,
            qos: QoS::from_u8(u8::try_from(*qos).ok()?)?,
            retain: true,
            message_expiry: (*expiry != 0).then_some(seconds),
            properties: properties(headers.get("properties").unwrap_or(&Term::Other))?,
            payload: payload.bytes().filter(|payload| !payload.is_empty())?.into(),
            published_by: None,
            id: None,
        })
    };
    let found = if is_reserved(key.iter().copied()) {
        Err(LeftOut::System)
    } else if *expiry != 0 && *expiry <= now {
        Err(LeftOut::Expired)
    } else {
        message().ok_or(LeftOut::Invalid)
    };
    retained.insert(key, found);
    Some(())
}

fn properties(map: &Term) -> Option<PublishProperties> {
    let string = |term: &Term| Utf8String::try_from(term.text()?).ok();
    let mut all = Vec::new();
    if let Some(format) = map.get("Payload-Format-Indicator") {
        all.push(PublishProperty::PayloadFormatIndicator(*format == Term::Integer(1)));
    }
    if let Some(kind) = map.get("Content-Type") {
        all.push(PublishProperty::ContentType(string(kind)?));
    }
    if let Some(topic) = map.get("Response-Topic") {
        all.push(PublishProperty::ResponseTopic(Topic::try_from(topic.text()?).ok()?));
    }
    if let Some(data) = map.get("Correlation-Data") {
        all.push(PublishProperty::CorrelationData(data.bytes()?.into()));
    }
    if let Some(Term::List(pairs)) = map.get("User-Property") {
        for pair in pairs {
            let [name, value] = pair.fields() else { return None };
            all.push(PublishProperty::UserProperty(string(name)?, string(value)?));
        }
    }
    PublishProperties::new(all).ok()
}

/// Returns the messages to import, sorted by topic, and adds notes on the messages that are left out.
pub(super) fn collect(retained: Option<Retained>, notes: &mut Notes) -> Vec<Message> {
    let Some(retained) = retained else {
        let text = "the backup lacks this table; copy them from the running EMQX with `quartet import --from mqtt://HOST`";
        notes.add(RETAINED, "retained messages", Outcome::Missing, text);
        return Vec::new();
    };
    let original = format!("retained messages: {}", retained.len());
    let (mut messages, mut expired, mut system) = (Vec::new(), 0, 0);
    for (topic, found) in retained {
        match found {
            Ok(message) => messages.push(message),
            Err(LeftOut::Expired) => expired += 1,
            Err(LeftOut::System) => system += 1,
            Err(LeftOut::Invalid) => {
                let text =
                    "left out: the message is empty, or Quartet does not accept its topic or properties";
                notes.add(RETAINED, String::from_utf8_lossy(&topic), Outcome::Missing, text);
            }
        }
    }
    notes.add(
        RETAINED,
        original,
        Outcome::Same,
        format!("{} kept, {expired} expired, {system} of EMQX's own $SYS", messages.len()),
    );
    messages
}

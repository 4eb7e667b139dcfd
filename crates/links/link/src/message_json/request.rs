//! Parses the messages in an HTTP publish request. A payload may be any JSON, `null` stands for a default, and each error names its field.

use std::collections::BTreeMap;

use quartet_broker::Message;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

use super::{MessageJson, PropertiesJson};
use crate::error::MessageError;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with topic and payload")]
struct Fields<'a> {
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    topic: &'a RawValue,
    payload: Option<&'a RawValue>,
    payload_base64: Option<&'a RawValue>,
    qos: Option<&'a RawValue>,
    retain: Option<&'a RawValue>,
    properties: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with the list messages")]
struct Batch<'a> {
    #[serde(borrow)]
    messages: Vec<&'a RawValue>,
}

/// Reads one message, with its idempotency key.
///
/// # Errors
/// The field that is wrong, and why.
pub fn read(json: &str) -> Result<(Option<String>, Message), MessageError> {
    if json.trim_start().starts_with('[') {
        return Err(MessageError::ListAsMessage);
    }
    let fields: Fields<'_> =
        serde_json::from_str(json).map_err(|error| MessageError::NotAMessage { error })?;
    let key = match fields.key {
        Some(number) if number.get().bytes().all(|byte| byte.is_ascii_digit()) => {
            Some(number.get().to_owned())
        }
        key => field("key", key)?,
    };
    if key.as_deref() == Some("") {
        return Err(MessageError::EmptyKey);
    }
    let message = MessageJson {
        topic: field("topic", Some(fields.topic))?.unwrap_or_default(),
        payload: match fields.payload {
            // Keep a JSON payload byte for byte, so that no number is rounded and a signature stays valid.
            Some(json) if !json.get().starts_with('"') => Some(json.get().to_owned()),
            text => field("payload", text)?,
        },
        payload_base64: field("payload_base64", fields.payload_base64)?,
        qos: field("qos", fields.qos)?,
        retain: field("retain", fields.retain)?.unwrap_or(false),
        properties: field("properties", fields.properties)?
            .map_or_else(|| Ok(PropertiesJson::default()), properties)?,
    };
    Ok((key, message.into_message()?))
}

/// The JSON of each message of a batch.
///
/// # Errors
/// The JSON is not an object with just the list `messages`.
pub fn split_batch(json: &str) -> Result<Vec<&str>, MessageError> {
    if json.trim_start().starts_with('[') {
        return Err(MessageError::ListAsBatch);
    }
    let batch: Batch<'_> = serde_json::from_str(json).map_err(|error| MessageError::NotABatch { error })?;
    Ok(batch.messages.into_iter().map(RawValue::get).collect())
}

fn field<T: DeserializeOwned>(
    name: &'static str,
    json: Option<&RawValue>,
) -> Result<Option<T>, MessageError> {
    let fault = |error| MessageError::FieldType { name, error };
    json.map(|json| serde_json::from_str(json.get()).map_err(fault)).transpose()
}

fn properties(mut all: BTreeMap<String, Value>) -> Result<PropertiesJson, MessageError> {
    all.retain(|_, value| !value.is_null());
    PropertiesJson::deserialize(Value::from_iter(all.clone())).map_err(|error| {
        let wrong =
            all.into_iter().find(|one| PropertiesJson::deserialize(Value::from_iter([one.clone()])).is_err());
        MessageError::PropertyType { name: wrong.unwrap_or_default().0, error }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_payload_is_kept_byte_for_byte() {
        for payload in [r#"{"b": 1.10, "a": 12345678901234567890123}"#, "[1]", "21.5", "false"] {
            let json = format!(
                r#"{{"topic": "t", "payload": {payload}, "key": 7, "retain": null, "properties": {{"user": null}}}}"#
            );
            let (key, message) = read(&json).expect("valid");
            assert_eq!(
                (key.as_deref(), &message.payload[..], message.retain),
                (Some("7"), payload.as_bytes(), false)
            );
        }
        assert_eq!(read(r#"{"topic": "t", "payload": "a\"b"}"#).expect("valid").1.payload, "a\"b");
    }

    #[test]
    fn parse_error_names_the_invalid_field() {
        for (more, name) in [
            (r#""qos": "1""#, "qos: "),
            (r#""retain": 1"#, "retain: "),
            (r#""key": """#, "key is empty"),
            (r#""retian": true"#, "`retian`"),
            (r#""properties": {"content_type": "a", "message_expiry": -1}"#, "properties.message_expiry: "),
        ] {
            let error = read(&format!(r#"{{"topic": "t", "payload": "", {more}}}"#)).expect_err("refused");
            assert!(error.to_string().contains(name), "{error}");
        }
        // A `null` payload must not default to empty, because an empty retained payload would delete the topic's retained message.
        assert!(read(r#"{"topic": "t", "payload": null}"#).is_err());
    }

    #[test]
    fn base64_may_be_wrapped() {
        let payload = |text: &str| read(&format!(r#"{{"topic": "t", "payload_base64": "{text}"}}"#)).ok();
        assert_eq!(payload(r"YWJj\r\nZA==\n").expect("valid").1.payload, "abcd");
        assert!(payload(r"\n").is_none() && payload("YWJj ZA==").is_none());
    }
}

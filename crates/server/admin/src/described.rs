//! Types that only provide schemas for the JSON that the crate `link` reads and writes. This crate passes that JSON on as text
//! (`Embedded`).

#![expect(dead_code, reason = "only their schemas are used")]

use schemars::JsonSchema;

/// The options of `quartet link add`
#[derive(JsonSchema)]
pub(crate) struct LinkDefinition {
    #[schemars(default)]
    to: String,
    from: Option<String>,
    from_stream: Option<String>,
    since: Option<String>,
    r#where: Option<String>,
    each: Option<String>,
    body: Option<String>,
    topic: Option<String>,
    #[schemars(default)]
    upsert: Vec<String>,
    skip_columns: Option<Vec<String>>,
    time_zone: Option<String>,
    kafka_compression: Option<String>,
    #[schemars(default)]
    all_tenants: bool,
    #[schemars(default)]
    kafka_tombstones: bool,
    #[schemars(default)]
    kafka_escape: bool,
    #[schemars(default)]
    kafka_from_beginning: bool,
    maximum_qos: Option<u8>,
    #[schemars(default)]
    no_retain: bool,
    state_topic: Option<String>,
    alpn: Option<String>,
    #[schemars(default)]
    no_host_check: bool,
    format: Option<String>,
    method: Option<String>,
    content_type: Option<String>,
    #[schemars(default)]
    headers: Vec<String>,
    url_secret: Option<String>,
    #[schemars(default)]
    filters: Vec<String>,
    #[schemars(default)]
    columns: Vec<String>,
    #[schemars(default)]
    remote_filters: Vec<String>,
    #[schemars(default, extend("readOnly" = true))]
    retired_filters: Vec<String>,
    #[schemars(default)]
    header_secrets: Vec<String>,
    batch: Option<u16>,
    linger: Option<String>,
    patience: Option<String>,
    order: Option<String>,
    decode: Option<String>,
    rebirth: Option<bool>,
    derive_keys: Option<bool>,
    pass_deletions: Option<bool>,
    no_seq_check: Option<bool>,
    table: Option<String>,
    kafka_topic: Option<String>,
    kafka_key: Option<String>,
    local_prefix: Option<String>,
    remote_prefix: Option<String>,
    client_id: Option<String>,
    password_secret: Option<String>,
    authority_secret: Option<String>,
    certificate_secret: Option<String>,
    key_secret: Option<String>,
}

/// A message. It has either `payload` or `payload_base64`
#[derive(JsonSchema)]
pub(crate) struct Message {
    #[schemars(pattern(crate::grammar::TOPIC))]
    topic: String,
    payload: Option<String>,
    payload_base64: Option<String>,
    #[schemars(extend("default" = 2, "enum" = [0, 1, 2]))]
    qos: Option<u8>,
    #[schemars(default)]
    retain: bool,
    #[schemars(default)]
    properties: Properties,
}

/// A message to publish. It has either `payload` or `payload_base64`
#[derive(JsonSchema)]
#[schemars(transform = with_any_payload)]
pub(crate) struct RequestedMessage {
    /// The idempotency key, in place of the header
    #[schemars(length(min = 1))]
    key: Option<String>,
    #[schemars(flatten)]
    message: Message,
}

fn with_any_payload(schema: &mut schemars::Schema) {
    if let Some(fields) = schema.get_mut("properties") {
        fields["payload"] = serde_json::json!({ "description": "A string is published as its text, and other JSON as it is written" });
    }
}

#[derive(Default, JsonSchema)]
struct Properties {
    content_type: Option<String>,
    payload_is_utf8: Option<bool>,
    message_expiry: Option<u32>,
    response_topic: Option<String>,
    correlation_data_base64: Option<String>,
    /// Pairs of a name and a value
    #[schemars(default)]
    user: Vec<[String; 2]>,
}

#[cfg(test)]
mod tests {
    use quartet_link::message_json::{MessageJson, PropertiesJson};
    use serde::de::DeserializeOwned;

    use super::*;
    use crate::openapi::Shape;

    /// Asserts that the schema of `Described` has exactly the fields that `Read` deserializes, as listed in serde's error for an unknown
    /// field.
    fn assert_describes<Described: JsonSchema, Read: DeserializeOwned>() {
        let error = serde_json::from_str::<Read>(r#"{"?":0}"#).err().expect("refused").to_string();
        let mut read = Vec::from_iter(error.split('`').skip(3).step_by(2));
        read.sort_unstable();
        let schema = Shape::of::<Described>().whole();
        assert_eq!(Vec::from_iter(schema["properties"].as_object().expect("fields").keys()), read);
    }

    #[test]
    fn schemas_have_exactly_the_fields_of_the_types_they_describe() {
        assert_describes::<LinkDefinition, quartet_link::LinkDefinition>();
        assert_describes::<Message, MessageJson>();
        assert_describes::<Properties, PropertiesJson>();
    }
}

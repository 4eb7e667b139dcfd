//! Types that only provide schemas for the JSON that the crate `link` reads and writes. This crate passes that JSON on as text
//! (`Embedded`).

#![expect(dead_code, reason = "only their schemas are used")]

use schemars::JsonSchema;

macro_rules! definition {
    ($($(#[doc = $help:literal])+ $field:ident $(as $key:literal)?: $type:ty = $about:expr;)*) => {
        /// The options of `quartet link add`
        #[derive(JsonSchema)]
        #[schemars(transform = with_help)]
        pub(crate) struct LinkDefinition {
            $(#[schemars(default $(, rename = $key)?)] $field: $type,)*
        }
    };
}

quartet_link_options::with_link_options!(definition);

fn with_help(schema: &mut schemars::Schema) {
    let Some(fields) = schema.get_mut("properties") else { return };
    for option in quartet_link_options::OPTIONS {
        fields[option.key]["description"] = option.help.into();
        if option.flag.is_none() {
            fields[option.key]["readOnly"] = true.into();
        }
    }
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

/// A request for a device. It has either `payload` or `payload_base64`, and is neither retained nor delayed
#[derive(JsonSchema)]
pub(crate) struct DeviceRequest {
    /// The topic on which the device responds. An MQTT 5.0 device finds it in the request
    #[schemars(pattern(crate::grammar::TOPIC))]
    response_topic: String,
    /// How long to wait after the request is published: whole seconds from `1s` to `50s`, by default `10s`
    #[schemars(pattern(crate::grammar::SPAN))]
    timeout: Option<String>,
    /// Also take a response without correlation data, which MQTT 3.1.1 lacks. Each open request then needs a response topic of its own
    #[schemars(default)]
    uncorrelated: bool,
    #[schemars(flatten)]
    message: RequestedMessage,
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
        assert_describes::<Message, MessageJson>();
        assert_describes::<Properties, PropertiesJson>();
    }
}

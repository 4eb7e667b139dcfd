//! A message as JSON: what a link sends over HTTP, and what the HTTP API publishes.

pub mod request;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quartet_broker::Message;
use quartet_packet::{PublishProperties, PublishProperty, QoS, Topic, Utf8String};
use serde::{Deserialize, Serialize};

use crate::error::MessageError;

/// The JSON form of an MQTT message.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MessageJson {
    topic: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_base64: Option<String>,
    qos: Option<u8>,
    #[serde(default)]
    retain: bool,
    #[serde(default)]
    properties: PropertiesJson,
}

/// The MQTT 5.0 properties of a message.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PropertiesJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    content_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_is_utf8: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_expiry: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response_topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    correlation_data_base64: Option<String>,
    /// The user properties. They are pairs and not a map, because a name may be repeated and the order matters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    user: Vec<(String, String)>,
}

impl From<&Message> for PropertiesJson {
    fn from(message: &Message) -> Self {
        let mut json = Self { message_expiry: message.message_expiry, ..Self::default() };
        for property in message.properties.iter() {
            match property {
                PublishProperty::PayloadFormatIndicator(is_utf8) => json.payload_is_utf8 = Some(is_utf8),
                PublishProperty::ContentType(text) => json.content_type = Some(text.as_str().to_owned()),
                PublishProperty::ResponseTopic(topic) => {
                    json.response_topic = Some(topic.as_str().to_owned())
                }
                PublishProperty::CorrelationData(data) => {
                    json.correlation_data_base64 = Some(STANDARD.encode(data))
                }
                PublishProperty::UserProperty(name, value) => {
                    json.user.push((name.as_str().to_owned(), value.as_str().to_owned()))
                }
            }
        }
        json
    }
}

impl From<&Message> for MessageJson {
    fn from(message: &Message) -> Self {
        let payload = str::from_utf8(&message.payload).ok().map(str::to_owned);
        Self {
            topic: message.topic.as_str().to_owned(),
            payload_base64: payload.is_none().then(|| STANDARD.encode(&message.payload)),
            payload,
            qos: Some(message.qos.value()),
            retain: message.retain,
            properties: message.into(),
        }
    }
}

impl MessageJson {
    /// Removes the payload from this value, and returns its decoded bytes.
    ///
    /// # Errors
    /// The payload is missing, is given in both forms, or is not valid Base64.
    pub fn take_payload(&mut self) -> Result<Bytes, MessageError> {
        match (self.payload.take(), self.payload_base64.take()) {
            (Some(text), None) => Ok(text.into()),
            (None, Some(encoded)) => binary("payload_base64", &encoded),
            _ => Err(MessageError::NeedsOnePayload),
        }
    }

    /// Validates the fields and converts them to a `Message`. The default QoS is 2.
    ///
    /// # Errors
    /// The field that MQTT does not allow, and why.
    pub fn into_message(mut self) -> Result<Message, MessageError> {
        let payload = self.take_payload()?;
        if self.properties.payload_is_utf8 == Some(true) && str::from_utf8(&payload).is_err() {
            return Err(MessageError::PayloadNotUtf8);
        }
        Ok(Message {
            topic: topic("topic", &self.topic)?,
            qos: QoS::from_u8(self.qos.unwrap_or(2)).ok_or(MessageError::InvalidQos)?,
            retain: self.retain,
            message_expiry: self.properties.message_expiry,
            properties: self.properties.into_properties()?,
            payload,
            published_by: None,
            id: None,
        })
    }
}

impl PropertiesJson {
    fn into_properties(self) -> Result<PublishProperties, MessageError> {
        let string = |text: String| {
            Utf8String::try_from(text).map_err(|problem| MessageError::PropertyText { problem })
        };
        let mut all = Vec::from_iter(self.payload_is_utf8.map(PublishProperty::PayloadFormatIndicator));
        all.extend(self.content_type.map(string).transpose()?.map(PublishProperty::ContentType));
        if let Some(text) = self.response_topic {
            all.push(PublishProperty::ResponseTopic(topic("response_topic", &text)?));
        }
        if let Some(text) = self.correlation_data_base64 {
            all.push(PublishProperty::CorrelationData(binary("correlation_data_base64", &text)?));
        }
        for (name, value) in self.user {
            all.push(PublishProperty::UserProperty(string(name)?, string(value)?));
        }
        PublishProperties::new(all).map_err(|problem| MessageError::Properties { problem })
    }
}

fn topic(field: &'static str, text: &str) -> Result<Topic, MessageError> {
    Topic::try_from(text).map_err(|problem| MessageError::InvalidTopic { field, problem })
}

fn binary(field: &'static str, text: &str) -> Result<Bytes, MessageError> {
    // MIME encoders and `base64` wrap their lines. Line ends alone stay an error, since an empty payload can delete a retained message.
    let joined = text.contains(['\r', '\n']).then(|| text.replace(['\r', '\n'], ""));
    let text = joined.as_deref().filter(|joined| !joined.is_empty()).unwrap_or(text);
    STANDARD.decode(text).map(Bytes::from).map_err(|error| MessageError::NotBase64 { field, error })
}

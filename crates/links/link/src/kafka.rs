//! The settings of links to and from Kafka, and the conversion between MQTT messages and Kafka records.

mod cursor;
mod epochs;
mod oversized;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quartet_broker::{Message, text_digest};
use quartet_packet::{PublishProperties, PublishProperty, QoS, Topic, Utf8String};

use crate::error::{ContentError, DefinitionError, UrlError};
use crate::local::{LocalPlan, with_body};
use crate::url::choice;
use crate::{LinkDefinition, Part, TargetUrl, Template};

pub use cursor::{Identity, OffsetRange, TopicCursor};
pub use epochs::{LeaderEpochs, end_of_truncated_log};
pub use oversized::Oversized;

/// The user property with the key of a record from Kafka.
pub(crate) const KEY_PROPERTY: &str = "kafka.key";

/// Kafka's maximum length of a topic name, in characters.
const LONGEST_TOPIC: usize = 249;

/// The validated settings of a link that writes to Kafka.
#[derive(Clone, Debug)]
pub struct KafkaPlan {
    /// The template for each record's Kafka topic.
    pub topic: Template,
    key: Template,
    /// The SASL mechanism for the login.
    pub sasl: &'static str,
    /// The compression codec.
    pub compression: &'static str,
    has_tombstones: bool,
    always_escapes: bool,
    /// Whether a value is escaped if Kafka forbids one of its characters. Otherwise that becomes `_`, as in links from before 0.9.0.
    pub(crate) escapes_forbidden: bool,
}

/// The validated settings of a link that reads from Kafka.
#[derive(Clone, Debug)]
pub struct KafkaSourcePlan {
    /// The topics that the link reads.
    pub topics: Vec<String>,
    /// The SASL mechanism for the login.
    pub sasl: &'static str,
    /// How the link publishes the Kafka records in this cluster.
    pub local: LocalPlan,
}

/// A message for Kafka.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KafkaRecord {
    /// The record's topic.
    pub topic: String,
    /// The topic name with escaped field values, if it differs from `topic`. It is the fallback after a collision: Kafka allows no two
    /// topics that differ only in `.` and `_`.
    pub escaped_topic: Option<String>,
    /// The record's key, which chooses the partition.
    pub key: String,
    /// The record's value. `None` for a tombstone.
    pub value: Option<Bytes>,
    /// The record's headers.
    pub headers: Vec<(String, Bytes)>,
    /// The record's timestamp, in milliseconds since 1970.
    pub time: u64,
}

impl KafkaPlan {
    pub(crate) fn new(
        name: &str,
        definition: &LinkDefinition,
        url: &TargetUrl,
    ) -> Result<Self, DefinitionError> {
        let topic = Template::parse(definition.kafka_topic.as_deref().unwrap_or(name))?;
        // The template must begin with a literal letter or digit. Otherwise publishers could choose any topic, or a name that Kafka does
        // not allow.
        if !topic
            .texts()
            .next()
            .is_some_and(|first| first.starts_with(|letter: char| letter.is_ascii_alphanumeric()))
        {
            return Err(DefinitionError::KafkaTopicStart);
        }
        topic.texts().try_for_each(check_characters)?;
        let codecs = ["none", "gzip", "snappy", "lz4", "zstd"].map(|codec| (codec, codec));
        Ok(Self {
            topic,
            key: Template::parse(definition.kafka_key.as_deref().unwrap_or("{topic}"))?,
            sasl: sasl(url)?,
            compression: choice(
                "--kafka-compression ",
                definition.kafka_compression.as_deref().unwrap_or("none"),
                &codecs,
            )?,
            has_tombstones: definition.kafka_tombstones,
            always_escapes: definition.kafka_escape,
            escapes_forbidden: true,
        })
    }

    pub(crate) fn reads_tenant(&self) -> bool {
        self.topic.reads_tenant() || self.key.reads_tenant()
    }

    /// Builds the Kafka record for one part of a message. Also returns its size in bytes.
    ///
    /// # Errors
    /// A jq expression in the template of the topic or the key fails on the message, or the topic is that of a successor.
    pub fn record(&self, part: &Part<'_>) -> Result<(KafkaRecord, usize), ContentError> {
        self.topic.spare_successor(part)?;
        let plain = self.topic.fill(part, |value| {
            if self.escapes_forbidden && !value.chars().all(is_topic_character) {
                escaped(value)
            } else {
                value.replace(|letter| !is_topic_character(letter), "_")
            }
        })?;
        let (topic, escaped_topic) = match self.topic.constant() {
            Some(_) => (plain, None),
            None => match shortened(self.topic.fill(part, escaped)?) {
                escaped if self.always_escapes || escaped == plain => (escaped, None),
                escaped => (plain.chars().take(LONGEST_TOPIC).collect(), Some(escaped)),
            },
        };
        let message = with_body(part, part.body());
        let value = Some(message.payload.clone()).filter(|value| !value.is_empty() || !self.has_tombstones);
        let (key, time) = (self.key.fill(part, |value| value)?, part.record.date());
        let record = KafkaRecord { topic, escaped_topic, key, value, headers: headers(part, &message), time };
        let size = record.size();
        Ok((record, size))
    }
}

impl KafkaRecord {
    /// The total size in bytes of the record's key, value and headers.
    #[must_use]
    pub fn size(&self) -> usize {
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len) + headers
    }
}

fn headers(part: &Part<'_>, message: &Message) -> Vec<(String, Bytes)> {
    let text = |name: &str, value: String| (name.to_owned(), value.into());
    let mut headers = vec![
        text("quartet.position", part.record.link_position().to_string()),
        ("mqtt.topic".to_owned(), message.topic.as_utf8().bytes().clone()),
        text("mqtt.qos", message.qos.value().to_string()),
    ];
    headers.extend(part.number.map(|number| text("quartet.element", number.to_string())));
    headers.extend(part.sent_id().map(|id| text("quartet.message_id", id)));
    headers.extend(message.retain.then(|| text("mqtt.retain", "true".to_owned())));
    headers.extend(
        part.record.message.message_expiry.map(|seconds| text("mqtt.message_expiry", seconds.to_string())),
    );
    headers.extend(message.properties.iter().map(|property| match property {
        PublishProperty::PayloadFormatIndicator(is_utf8) => text("mqtt.payload_is_utf8", is_utf8.to_string()),
        PublishProperty::ContentType(value) => ("mqtt.content_type".to_owned(), value.bytes().clone()),
        PublishProperty::ResponseTopic(topic) => {
            ("mqtt.response_topic".to_owned(), topic.as_utf8().bytes().clone())
        }
        PublishProperty::CorrelationData(data) => ("mqtt.correlation_data".to_owned(), data),
        PublishProperty::UserProperty(name, value) => {
            // A publisher must not forge the link's own headers.
            let is_reserved = ["mqtt.", "quartet."].iter().any(|prefix| name.as_str().starts_with(prefix));
            ([if is_reserved { "mqtt.user." } else { "" }, name.as_str()].concat(), value.bytes().clone())
        }
    }));
    headers
}

/// Escapes a value for a topic name: each byte other than a letter or digit becomes `-` and two hexadecimal digits.
fn escaped(value: String) -> String {
    value
        .bytes()
        .map(
            |byte| {
                if byte.is_ascii_alphanumeric() {
                    char::from(byte).to_string()
                } else {
                    format!("-{byte:02X}")
                }
            },
        )
        .collect()
}

/// Cuts a topic name that is too long for Kafka, and ends it with a hash of the full name.
fn shortened(name: String) -> String {
    if name.len() <= LONGEST_TOPIC {
        return name;
    }
    let hash = format!("--{:016x}", text_digest(&name));
    name[..LONGEST_TOPIC - hash.len()].to_owned() + &hash
}

fn is_topic_character(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._-".contains(letter)
}

fn check_characters(text: &str) -> Result<(), DefinitionError> {
    text.chars().all(is_topic_character).then_some(()).ok_or(DefinitionError::KafkaTopicCharacters)
}

fn sasl(url: &TargetUrl) -> Result<&'static str, UrlError> {
    if !url.path.is_empty() {
        return Err(UrlError::KafkaPath);
    }
    let mechanisms =
        [("plain", "PLAIN"), ("scram-sha-256", "SCRAM-SHA-256"), ("scram-sha-512", "SCRAM-SHA-512")];
    Ok(url.parameter("sasl", &mechanisms)?.unwrap_or("SCRAM-SHA-512"))
}

impl KafkaSourcePlan {
    pub(crate) fn new(
        name: &str,
        definition: &LinkDefinition,
        url: &TargetUrl,
    ) -> Result<Self, DefinitionError> {
        let mut topics: Vec<_> =
            definition.kafka_topic.as_deref().unwrap_or(name).split(',').map(str::to_owned).collect();
        topics.sort();
        topics.dedup();
        topics.iter().try_for_each(|topic| check_characters(if topic.is_empty() { "," } else { topic }))?;
        Ok(Self {
            topics,
            sasl: sasl(url)?,
            local: LocalPlan::new(definition.topic.as_deref().unwrap_or("{topic}"), definition)?,
        })
    }
}

/// Converts a Kafka record to a message on `topic`. The key and the headers become user properties. A value that is not a valid MQTT string
/// is encoded in Base64, and its name gets the suffix `_base64`.
pub fn message_of<'a>(
    topic: Topic,
    key: Option<&'a [u8]>,
    headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    value: &[u8],
) -> Message {
    let plain = |bytes: &[u8]| {
        Utf8String::try_from(str::from_utf8(bytes).ok()?).ok().filter(|text| text.disallowed().is_none())
    };
    let property = |(name, value): (&str, &[u8])| match plain(value) {
        Some(value) => Some(PublishProperty::UserProperty(plain(name.as_bytes())?, value)),
        None => Some(PublishProperty::UserProperty(
            plain(format!("{name}_base64").as_bytes())?,
            plain(STANDARD.encode(value).as_bytes())?,
        )),
    };
    let all = key
        .map(|key| (KEY_PROPERTY, key))
        .into_iter()
        .chain(headers.filter(|(name, _)| *name != KEY_PROPERTY));
    Message {
        topic,
        qos: QoS::ExactlyOnce,
        retain: false,
        message_expiry: None,
        properties: PublishProperties::new(all.filter_map(property).collect::<Vec<_>>()).unwrap_or_default(),
        payload: Bytes::copy_from_slice(value),
        published_by: None,
        id: None,
    }
}

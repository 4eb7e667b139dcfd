//! A link as an operator defines it. The same JSON is in the HTTP API and in the replicated state.

use quartet_broker::Namespace;

use serde::{Deserialize, Serialize};

use crate::error::{DefinitionError, InvalidName};

/// Maximum size in bytes of a definition as JSON. Definitions are written with each checkpoint.
const MAX_BYTES: usize = 16 << 10;

/// Maximum number of characters in the name of a link or secret. A link's name becomes part of identifiers at the target.
const LONGEST_NAME: usize = 48;

/// The definition of a link. It names secrets, and holds none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LinkDefinition {
    /// The URL of the target.
    pub to: String,
    /// In place of `to`: the URL of a Kafka whose records are published here.
    pub from: Option<String>,
    /// Topic filters of the messages that go to the target.
    pub filters: Vec<String>,
    /// The stream from which the link takes its messages, beginning in the past.
    pub from_stream: Option<String>,
    /// Where the link begins in `from_stream`, in the syntax that MQTT clients use for streams. The default is `earliest`.
    pub since: Option<String>,
    /// The payload format to decode. The only value is `sparkplug`, which delivers each metric separately.
    pub decode: Option<String>,
    /// Sparkplug: whether the link asks an edge node for a rebirth when it lacks a reliable birth to decode the node's data.
    pub rebirth: bool,
    /// Sparkplug: whether a birth stays valid after a gap in the `seq` numbers.
    pub no_seq_check: bool,
    /// A jq condition. Only the messages or metrics that satisfy it are delivered.
    #[serde(rename = "where")]
    pub condition: Option<String>,
    /// A jq expression that selects an array. Each element is delivered separately.
    pub each: Option<String>,
    /// An expression of jq for what is sent in place of the payload.
    pub body: Option<String>,
    /// The template of the topic on which messages are published here.
    pub topic: Option<String>,
    /// Maximum number of messages in one transaction or request.
    pub batch: Option<u16>,
    /// How long a batch may wait to fill, as in `1s`.
    pub linger: Option<String>,
    /// How long messages wait for a target that reports temporary errors or fails intermittently, as in `15min`.
    pub patience: Option<String>,
    /// Which messages keep their order: all of the `link`, or those of each `tenant`. With `tenant`, one tenant holds up no other.
    pub order: Option<String>,
    /// Whether the link may read and write the topics of all tenants. Otherwise it reaches only the tenants that it names.
    pub all_tenants: bool,
    /// Whether the target gets keys that stay the same over retries and restores, and message ids.
    pub derive_keys: bool,
    /// Whether a message that deletes a retained value or a Kafka key bypasses `where` and `body`.
    pub pass_deletions: bool,
    /// PostgreSQL: the table.
    pub table: Option<String>,
    /// PostgreSQL: further columns, each `NAME[:TYPE]=FIELD`.
    pub columns: Vec<String>,
    /// PostgreSQL: the key columns of an upsert. Only the latest row for each key is kept.
    pub upsert: Vec<String>,
    /// PostgreSQL: the standard columns that the link leaves alone.
    pub skip_columns: Vec<String>,
    /// PostgreSQL: the time zone for timestamps that have none.
    pub time_zone: Option<String>,
    /// Kafka: the template of the topic. With `from`, the topics that are read, with commas between them.
    pub kafka_topic: Option<String>,
    /// Kafka: the template of the key.
    pub kafka_key: Option<String>,
    /// Kafka: the compression.
    pub kafka_compression: Option<String>,
    /// Kafka: whether an empty payload deletes its key.
    pub kafka_tombstones: bool,
    /// Kafka: whether field values in topic names are always escaped, so that different values never give the same topic.
    pub kafka_escape: bool,
    /// Kafka: whether a new link also reads the records that are there already.
    pub kafka_from_beginning: bool,
    /// MQTT: the highest QoS.
    pub maximum_qos: Option<u8>,
    /// MQTT: whether messages lose their RETAIN flag.
    pub no_retain: bool,
    /// MQTT: a topic at the other broker that says whether the link is connected.
    pub state_topic: Option<String>,
    /// MQTT: the ALPN protocol name for the TLS handshake.
    pub alpn: Option<String>,
    /// MQTT: whether the other broker's certificate may be for any host.
    pub no_host_check: bool,
    /// MQTT: topic filters of the messages that come from the other broker.
    pub remote_filters: Vec<String>,
    /// MQTT: subscriptions of earlier definitions, which the link ends at the other broker. The cluster sets them.
    pub retired_filters: Vec<String>,
    /// MQTT: the topic prefix in this cluster, which corresponds to `remote_prefix`.
    pub local_prefix: Option<String>,
    /// MQTT: the topic prefix at the other broker, which corresponds to `local_prefix`.
    pub remote_prefix: Option<String>,
    /// MQTT: the client id at the other broker.
    pub client_id: Option<String>,
    /// HTTP: how messages become requests: `batch`, `single` or `lines`.
    pub format: Option<String>,
    /// HTTP: the method.
    pub method: Option<String>,
    /// HTTP: the type of the body.
    pub content_type: Option<String>,
    /// HTTP: headers, each `HEADER=TEMPLATE`.
    pub headers: Vec<String>,
    /// HTTP: the secret with the whole URL.
    pub url_secret: Option<String>,
    /// HTTP: headers, each `HEADER=SECRET`.
    pub header_secrets: Vec<String>,
    /// The secret with the password.
    pub password_secret: Option<String>,
    /// The secret with the CAs that may sign the target's certificate.
    pub authority_secret: Option<String>,
    /// The secret with the link's certificate.
    pub certificate_secret: Option<String>,
    /// The secret with the private key of the link's certificate.
    pub key_secret: Option<String>,
}

impl LinkDefinition {
    /// The names of all secrets that the definition refers to.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        let single = [
            &self.url_secret,
            &self.password_secret,
            &self.authority_secret,
            &self.certificate_secret,
            &self.key_secret,
        ];
        single
            .into_iter()
            .flatten()
            .map(String::as_str)
            .chain(self.header_secrets.iter().filter_map(|pair| Some(pair.split_once('=')?.1.trim())))
    }

    /// Parses a definition from JSON.
    ///
    /// # Errors
    /// The text is too long, or is not the JSON of a definition.
    pub fn from_json(text: &str) -> Result<Self, DefinitionError> {
        if text.len() > MAX_BYTES {
            return Err(DefinitionError::TooLarge { max: MAX_BYTES });
        }
        serde_json::from_str(text).map_err(|error| DefinitionError::Json { error })
    }

    /// The fields that are set, as a JSON object.
    #[must_use]
    pub fn fields(&self) -> serde_json::Map<String, serde_json::Value> {
        let Ok(serde_json::Value::Object(mut fields)) = serde_json::to_value(self) else {
            return serde_json::Map::new();
        };
        fields.retain(|_, value| {
            !value.is_null() && *value != false && value.as_array().is_none_or(|items| !items.is_empty())
        });
        if self.to.is_empty() {
            fields.remove("to");
        }
        fields
    }

    /// If the link reads a stream: the stream's name, the starting point and the topic filters.
    #[must_use]
    pub fn reading(&self) -> Option<(&str, Option<&str>, &[String])> {
        Some((self.from_stream.as_deref()?, self.since.as_deref(), &self.filters))
    }

    /// If the link reads a tenant's stream: the tenant, and the stream's name within that tenant.
    pub(crate) fn stream_of_tenant(&self) -> Option<(Namespace<'_>, &str)> {
        Namespace::split_name(self.from_stream.as_deref()?).filter(|(tenant, _)| tenant.is_valid())
    }

    /// Whether all of the link's topics have the same first level, and so the same tenant or none.
    pub(crate) fn has_one_namespace(&self) -> bool {
        let mut firsts = self.filters.iter().filter_map(|filter| filter.split('/').next());
        self.stream_of_tenant().is_some()
            || firsts
                .next()
                .is_some_and(|first| !["+", "#"].contains(&first) && firsts.all(|other| other == first))
    }

    /// The inverse of [`from_json`](Self::from_json).
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::Value::Object(self.fields()).to_string()
    }
}

/// Checks the name of a link or of a secret.
///
/// # Errors
/// The name is invalid. The error states the rules but omits the name, which may be a secret's value by mistake.
pub fn check_name(of: &str, name: &str) -> Result<(), InvalidName> {
    let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
    if is_plain && name.len() <= LONGEST_NAME && name.starts_with(|first: char| first.is_ascii_alphanumeric())
    {
        return Ok(());
    }
    Err(InvalidName { of: of.to_owned(), max: LONGEST_NAME })
}

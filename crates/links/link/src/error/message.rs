//! Errors in a message that enters this cluster over HTTP or through a link.

use quartet_packet::{PacketProblem, StringProblem, TopicProblem};

/// Why JSON is not a message, or not a batch of messages.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    #[error("give either payload or payload_base64")]
    NeedsOnePayload,
    #[error("payload_is_utf8 is true, and the payload is not UTF-8")]
    PayloadNotUtf8,
    #[error("qos is 0, 1 or 2")]
    InvalidQos,
    #[error("{field}: {problem}")]
    InvalidTopic { field: &'static str, problem: TopicProblem },
    #[error("{field} is not Base64: {error}")]
    NotBase64 { field: &'static str, error: base64::DecodeError },
    #[error("properties: {problem}")]
    Properties { problem: PacketProblem },
    #[error("properties: {problem}")]
    PropertyText { problem: StringProblem },
    #[error("properties.{name}: {error}")]
    PropertyType { name: String, error: serde_json::Error },
    #[error("{name}: {}", without_location(.error))]
    FieldType { name: &'static str, error: serde_json::Error },
    #[error(r#"a list is no message; send {{"messages": […]}} to /api/v1/publish/batch"#)]
    ListAsMessage,
    #[error("the body is no message: {error}")]
    NotAMessage { error: serde_json::Error },
    #[error(r#"a list is no batch; write {{"messages": […]}}"#)]
    ListAsBatch,
    #[error(r#"this is no batch: {error}; write {{"messages": […]}}"#)]
    NotABatch { error: serde_json::Error },
    #[error("key is empty")]
    EmptyKey,
}

/// A message breaks a rule that the node also has for its MQTT clients.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForbiddenMessage {
    #[error("topics under $sparkplug/ belong to a cluster that is Sparkplug Aware")]
    SparkplugTopic,
    #[error("its topic belongs to a tenant that the link may not reach; give the link --all-tenants")]
    TopicOfTenant,
    #[error(
        "the topic or a property has the character {character:?}, at which clients close their connection"
    )]
    Character { character: char },
    #[error("the properties have more than {largest} bytes (limits.maximum_properties_size)")]
    PropertiesTooLarge { largest: u32 },
    #[error("it is larger than limits.maximum_packet_size")]
    TooLarge,
    #[error("its topic has more than {} levels", quartet_packet::MAX_LEVELS)]
    TooManyLevels,
}

/// The error's text without line and column. The parser counts those within the field and not the request, which would mislead.
fn without_location(error: &serde_json::Error) -> String {
    error.to_string().split(" at line ").next().unwrap_or_default().to_owned()
}

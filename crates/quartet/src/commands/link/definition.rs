//! The flags that define a link.

use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use quartet_link::{LinkDefinition, LinkPlan};

#[derive(Args, Debug)]
pub(super) struct DefinitionFlags {
    /// Target URL: postgresql://, kafka://, kafkas://, mqtt://, mqtts://, ws://, wss://, http://, https://, or local:// for this cluster
    #[arg(long, value_name = "URL")]
    to: Option<String>,

    /// Instead of --to: URL of a Kafka cluster whose records the link publishes in this cluster
    #[arg(long, value_name = "URL")]
    from: Option<String>,

    /// Topic filter of the messages that go to the target; may be repeated
    #[arg(long)]
    filter: Vec<String>,

    /// Read the messages from this stream, including its history
    #[arg(long, value_name = "NAME")]
    stream: Option<String>,
    /// Where to start in the stream: earliest (the default), position:N, last:N, 1h, or 2027-03-31T18:00:00Z
    #[arg(long, value_name = "START")]
    since: Option<String>,
    /// Payload decoder: sparkplug forwards each Sparkplug B metric separately, with the name and type from its birth message
    #[arg(long, value_name = "FORMAT")]
    decode: Option<String>,
    /// Scope of the message order: link keeps all messages in one order; tenant keeps the order only within each tenant, so that a failing
    /// tenant does not block the others
    #[arg(long, value_name = "SCOPE")]
    order: Option<String>,
    /// Let the link read and write the topics of all tenants. Without it a link reaches only the tenants that it names, unless it uses a
    /// message's tenant in a field or in --order
    #[arg(long)]
    all_tenants: bool,
    /// Send the message id and an idempotency key with each message. The key stays the same after a retry, and after a restore from a
    /// backup
    #[arg(long)]
    derive_keys: bool,
    /// Let a message that deletes a retained value or a Kafka key bypass --where and --body
    #[arg(long)]
    pass_deletions: bool,
    /// With --decode: ask an edge node for a rebirth when the link has no birth message for its data, at most every 30 s
    #[arg(long)]
    rebirth: bool,
    /// With --decode: ignore gaps in the Sparkplug sequence number (seq), for edge nodes that count wrongly. If a birth message is lost,
    /// metrics can then get wrong names
    #[arg(long)]
    no_seq_check: bool,
    /// Forward only messages for which this jq expression is true, such as '.celsius > 90'
    #[arg(long = "where", value_name = "JQ")]
    condition: Option<String>,

    /// Forward each element of this array separately; a jq expression such as .readings
    #[arg(long, value_name = "JQ")]
    each: Option<String>,

    /// Send the result of this jq expression instead of the payload, such as '{topic: $topic, celsius}'
    #[arg(long, value_name = "JQ")]
    body: Option<String>,

    /// With local:// or --from: the topic on which messages are published in this cluster
    #[arg(long, value_name = "TEMPLATE")]
    topic: Option<String>,

    /// Maximum messages per transaction or request; by default 4096, for PostgreSQL 1024, for local:// and --from 256, for HTTP 100
    #[arg(long, value_name = "COUNT")]
    batch: Option<u16>,
    /// How long to wait for a batch to fill, such as 1s; at most 20s
    #[arg(long, value_name = "TIME", value_parser = quartet_units::parse_duration)]
    linger: Option<Duration>,
    /// Retry timeout: how long the link retries after a temporary error of its target, while later messages wait; by default 15min
    #[arg(long, value_name = "TIME", value_parser = quartet_units::parse_duration)]
    patience: Option<Duration>,

    /// TABLE or SCHEMA.TABLE, created if it is missing; by default the link's name
    #[arg(long, help_heading = "PostgreSQL")]
    table: Option<String>,

    /// An additional column, such as celsius:numeric=json.temperature; may be repeated
    #[arg(long, value_name = "NAME[:TYPE]=FIELD", help_heading = "PostgreSQL")]
    column: Vec<String>,

    /// Keep only the latest row for each value of these comma-separated key columns
    #[arg(long, value_name = "KEY", help_heading = "PostgreSQL")]
    upsert: Vec<String>,

    /// Do not write this standard column, such as position, because your table uses that name for something else; may be repeated
    #[arg(long, value_name = "NAME", help_heading = "PostgreSQL")]
    skip_column: Vec<String>,

    /// Time zone for timestamps that have none, such as Europe/Berlin or +02:00; by default the database's
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true, help_heading = "PostgreSQL")]
    time_zone: Option<String>,

    /// Kafka topic to write to; by default the link's name. With --from: the comma-separated topics to read
    #[arg(long, value_name = "TEMPLATE", help_heading = "Kafka")]
    kafka_topic: Option<String>,

    /// Record key, which chooses the partition; by default {topic}
    #[arg(long, value_name = "TEMPLATE", help_heading = "Kafka")]
    kafka_key: Option<String>,

    /// Compression codec: gzip, snappy, lz4 or zstd; by default none
    #[arg(long, value_name = "CODEC", help_heading = "Kafka")]
    kafka_compression: Option<String>,

    /// Send an empty payload as a tombstone, which deletes its key
    #[arg(long, help_heading = "Kafka")]
    kafka_tombstones: bool,

    /// In values that are inserted into the --kafka-topic template, escape every byte except letters and digits as -XX, so that different
    /// values get different topics
    #[arg(long, help_heading = "Kafka")]
    kafka_escape: bool,

    /// With --from: also read the records that are there already
    #[arg(long, help_heading = "Kafka")]
    kafka_from_beginning: bool,

    /// Topic filter of the messages that come from the other broker; may be repeated
    #[arg(long, value_name = "FILTER", help_heading = "Other brokers")]
    remote_filter: Vec<String>,

    /// Topic prefix in this cluster; it is removed from outgoing messages and added to incoming ones
    #[arg(long, value_name = "PREFIX", help_heading = "Other brokers")]
    local_prefix: Option<String>,

    /// Topic prefix at the other broker; it is added to outgoing messages and removed from incoming ones
    #[arg(long, value_name = "PREFIX", help_heading = "Other brokers")]
    remote_prefix: Option<String>,

    /// The client id at the other broker; by default the name of the link's stream
    #[arg(long, value_name = "ID", help_heading = "Other brokers")]
    client_id: Option<String>,

    /// Maximum QoS of forwarded messages; the brokers of AWS and Azure need 1
    #[arg(long, value_name = "QOS", help_heading = "Other brokers")]
    maximum_qos: Option<u8>,

    /// Clear the RETAIN flag of outgoing messages
    #[arg(long, help_heading = "Other brokers")]
    no_retain: bool,

    /// Topic at the other broker that is set to 1 while the link is connected, and to 0 otherwise
    #[arg(long, value_name = "TOPIC", help_heading = "Other brokers")]
    state_topic: Option<String>,

    /// Application protocol to request in the TLS handshake (ALPN), such as x-amzn-mqtt-ca
    #[arg(long, value_name = "PROTOCOL", help_heading = "Other brokers")]
    alpn: Option<String>,

    /// Do not check the host name in the broker's certificate; it must still be signed by a CA of --authority-secret
    #[arg(long, help_heading = "Other brokers")]
    no_host_check: bool,

    /// Request format: batch (many messages as JSON), single (one message per request; the default with --body or template fields) or lines
    /// (one message per line)
    #[arg(long, help_heading = "HTTP")]
    format: Option<String>,

    /// HTTP method: POST (the default), PUT, PATCH, DELETE or GET
    #[arg(long, help_heading = "HTTP")]
    method: Option<String>,

    /// Content type of the request body
    #[arg(long, value_name = "TYPE", help_heading = "HTTP")]
    content_type: Option<String>,

    /// A request header; may be repeated
    #[arg(long, value_name = "HEADER=TEMPLATE", help_heading = "HTTP")]
    header: Vec<String>,

    /// A request header whose value is a secret; may be repeated
    #[arg(long, value_name = "HEADER=SECRET", help_heading = "HTTP")]
    header_secret: Vec<String>,

    /// The full URL, for URLs that contain a credential; --to then names only the host
    #[arg(long, value_name = "SECRET", help_heading = "HTTP")]
    url_secret: Option<String>,

    /// The password of the URL's user; for HTTP without a user, a bearer token
    #[arg(long, value_name = "SECRET", help_heading = "Secrets")]
    password_secret: Option<String>,

    /// The CAs (PEM) that verify the target's certificate; by default the system CAs of the node's machine
    #[arg(long, value_name = "SECRET", help_heading = "Secrets")]
    authority_secret: Option<String>,

    /// Client certificate (PEM) that the link presents to the target
    #[arg(long, value_name = "SECRET", help_heading = "Secrets")]
    certificate_secret: Option<String>,

    /// Private key (PEM) of the client certificate
    #[arg(long, value_name = "SECRET", help_heading = "Secrets")]
    key_secret: Option<String>,
}

impl DefinitionFlags {
    pub(super) fn into_definition(self) -> LinkDefinition {
        LinkDefinition {
            to: self.to.unwrap_or_default(),
            from: self.from,
            filters: self.filter,
            from_stream: self.stream,
            since: self.since,
            condition: self.condition,
            each: self.each,
            body: self.body,
            topic: self.topic,
            batch: self.batch,
            linger: self.linger.map(|linger| format!("{}ms", linger.as_millis())),
            patience: self.patience.map(|time| format!("{}s", time.as_millis().div_ceil(1000))),
            order: self.order,
            all_tenants: self.all_tenants,
            decode: self.decode,
            rebirth: self.rebirth,
            derive_keys: self.derive_keys,
            pass_deletions: self.pass_deletions,
            no_seq_check: self.no_seq_check,
            table: self.table,
            columns: self.column,
            upsert: self.upsert,
            skip_columns: self.skip_column,
            time_zone: self.time_zone,
            kafka_topic: self.kafka_topic,
            kafka_key: self.kafka_key,
            kafka_compression: self.kafka_compression,
            kafka_tombstones: self.kafka_tombstones,
            kafka_escape: self.kafka_escape,
            kafka_from_beginning: self.kafka_from_beginning,
            remote_filters: self.remote_filter,
            local_prefix: self.local_prefix,
            remote_prefix: self.remote_prefix,
            client_id: self.client_id,
            maximum_qos: self.maximum_qos,
            no_retain: self.no_retain,
            state_topic: self.state_topic,
            alpn: self.alpn,
            no_host_check: self.no_host_check,
            format: self.format,
            method: self.method,
            content_type: self.content_type,
            headers: self.header,
            header_secrets: self.header_secret,
            url_secret: self.url_secret,
            password_secret: self.password_secret,
            authority_secret: self.authority_secret,
            certificate_secret: self.certificate_secret,
            key_secret: self.key_secret,
            retired_filters: Vec::new(),
        }
    }

    pub(super) fn checked(self, name: &str) -> anyhow::Result<LinkDefinition> {
        check(name, self.into_definition())
    }
}

/// Checks a definition before it is sent to a node, so that a password in the URL does not leave this machine.
pub(super) fn check(name: &str, definition: LinkDefinition) -> anyhow::Result<LinkDefinition> {
    let plan = LinkDefinition::from_json(&definition.to_json()).and_then(|read| LinkPlan::new(name, read));
    plan.map(|plan| plan.definition).map_err(|why| anyhow!(why))
}

//! The flags that define a link.

use anyhow::anyhow;
use clap::Args;
use quartet_link::{LinkDefinition, LinkPlan};

#[derive(Args, Debug)]
pub(super) struct DefinitionFlags {
    /// The target: postgresql://, kafka://, kafkas://, mqtt://, mqtts://, ws://, wss://, http://, https://, or local:// for topics here
    #[arg(long, value_name = "URL")]
    to: Option<String>,

    /// In place of --to: a Kafka whose records are published here
    #[arg(long, value_name = "URL")]
    from: Option<String>,

    /// Topic filter of the messages that go to the target; may be repeated
    #[arg(long)]
    filter: Vec<String>,

    /// Take them from this stream, beginning in the past
    #[arg(long, value_name = "NAME")]
    stream: Option<String>,
    /// Where in that stream: earliest (the default), position:N, last:N, 1h, or 2027-03-31T18:00:00Z
    #[arg(long, value_name = "START")]
    since: Option<String>,
    /// Carry only messages for which this is true, as in '.celsius > 90'
    #[arg(long = "where", value_name = "JQ")]
    condition: Option<String>,

    /// Carry each element of this array on its own, as in .readings
    #[arg(long, value_name = "JQ")]
    each: Option<String>,

    /// Send this in place of the payload, as in '{topic: $topic, celsius}'
    #[arg(long, value_name = "JQ")]
    body: Option<String>,

    /// With local:// or --from: the topic on which messages are published here
    #[arg(long, value_name = "TEMPLATE")]
    topic: Option<String>,

    /// Most messages in one transaction or request; by default 4096, for PostgreSQL 1024, for HTTP 100
    #[arg(long, value_name = "COUNT")]
    batch: Option<u16>,

    /// TABLE or SCHEMA.TABLE, created if it is missing; by default the link's name
    #[arg(long, help_heading = "PostgreSQL")]
    table: Option<String>,

    /// A further column, as in celsius:numeric=json.temperature; may be repeated
    #[arg(long, value_name = "NAME[:TYPE]=FIELD", help_heading = "PostgreSQL")]
    column: Vec<String>,

    /// Keep only the latest row for each value of these columns, with commas between them
    #[arg(long, value_name = "KEY", help_heading = "PostgreSQL")]
    upsert: Vec<String>,

    /// The zone of times that name none, as in Europe/Berlin; by default the database's
    #[arg(long, value_name = "ZONE", help_heading = "PostgreSQL")]
    time_zone: Option<String>,

    /// The topic; by default the link's name. With --from: the topics to read, with commas between them
    #[arg(long, value_name = "TEMPLATE", help_heading = "Kafka")]
    kafka_topic: Option<String>,

    /// The key, which chooses the partition; by default {topic}
    #[arg(long, value_name = "TEMPLATE", help_heading = "Kafka")]
    kafka_key: Option<String>,

    /// gzip, snappy, lz4 or zstd; by default none
    #[arg(long, value_name = "CODEC", help_heading = "Kafka")]
    kafka_compression: Option<String>,

    /// Send an empty payload as a tombstone, which deletes its key
    #[arg(long, help_heading = "Kafka")]
    kafka_tombstones: bool,

    /// Write all but letters and digits of a field as -XX in the topic, so that no two values share one
    #[arg(long, help_heading = "Kafka")]
    kafka_escape: bool,

    /// With --from: also read the records that are there already
    #[arg(long, help_heading = "Kafka")]
    kafka_from_beginning: bool,

    /// Topic filter of the messages that come from the other broker; may be repeated
    #[arg(long, value_name = "FILTER", help_heading = "Other brokers")]
    remote_filter: Vec<String>,

    /// The beginning of topics here, which the other broker does not see
    #[arg(long, value_name = "PREFIX", help_heading = "Other brokers")]
    local_prefix: Option<String>,

    /// The beginning of topics there, which this cluster does not see
    #[arg(long, value_name = "PREFIX", help_heading = "Other brokers")]
    remote_prefix: Option<String>,

    /// The client id at the other broker; by default the name of the link's stream
    #[arg(long, value_name = "ID", help_heading = "Other brokers")]
    client_id: Option<String>,

    /// The highest QoS; the brokers of AWS and Azure need 1
    #[arg(long, value_name = "QOS", help_heading = "Other brokers")]
    maximum_qos: Option<u8>,

    /// Send no message with RETAIN
    #[arg(long, help_heading = "Other brokers")]
    no_retain: bool,

    /// A topic at the other broker that has 1 while the link is connected, and otherwise 0
    #[arg(long, value_name = "TOPIC", help_heading = "Other brokers")]
    state_topic: Option<String>,

    /// The protocol that TLS names, as in x-amzn-mqtt-ca
    #[arg(long, value_name = "PROTOCOL", help_heading = "Other brokers")]
    alpn: Option<String>,

    /// Accept a certificate of --authority-secret for any host
    #[arg(long, help_heading = "Other brokers")]
    no_host_check: bool,

    /// batch: many messages as JSON; single: one for each request, the default with --body or fields; lines: one on each line
    #[arg(long, help_heading = "HTTP")]
    format: Option<String>,

    /// POST (the default), PUT, PATCH, DELETE or GET
    #[arg(long, help_heading = "HTTP")]
    method: Option<String>,

    /// The type of the body
    #[arg(long, value_name = "TYPE", help_heading = "HTTP")]
    content_type: Option<String>,

    /// A header; may be repeated
    #[arg(long, value_name = "HEADER=TEMPLATE", help_heading = "HTTP")]
    header: Vec<String>,

    /// A header whose value is a secret; may be repeated
    #[arg(long, value_name = "HEADER=SECRET", help_heading = "HTTP")]
    header_secret: Vec<String>,

    /// The whole URL, if it has a key; --to then names only its host
    #[arg(long, value_name = "SECRET", help_heading = "HTTP")]
    url_secret: Option<String>,

    /// The password of the URL's user; for HTTP without a user, a bearer token
    #[arg(long, value_name = "SECRET", help_heading = "Secrets")]
    password_secret: Option<String>,

    /// The authorities (PEM) for the target's certificate; by default those of the node's machine
    #[arg(long, value_name = "SECRET", help_heading = "Secrets")]
    authority_secret: Option<String>,

    /// A certificate (PEM) that the link shows to the target
    #[arg(long, value_name = "SECRET", help_heading = "Secrets")]
    certificate_secret: Option<String>,

    /// The key (PEM) of that certificate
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
            table: self.table,
            columns: self.column,
            upsert: self.upsert,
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

/// It is checked here too, so that a password in the URL does not leave this machine.
pub(super) fn check(name: &str, definition: LinkDefinition) -> anyhow::Result<LinkDefinition> {
    let plan = LinkDefinition::from_json(&definition.to_json()).and_then(|read| LinkPlan::new(name, read));
    plan.map(|plan| plan.definition).map_err(|why| anyhow!(why))
}

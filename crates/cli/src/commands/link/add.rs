//! `quartet link add`.

use std::time::{Duration, Instant};

use anyhow::anyhow;
use clap::Args;
use quartet_admin::links::{LinkAction, LinkState};
use quartet_link::{LinkDefinition, LinkPlan};

use super::NamedLink;

/// How long the command waits for the result of the link's first attempt.
const FIRST_ATTEMPT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(50);

/// Add a link, which carries all messages that match its filters from now on
///
/// One node runs the link, and another takes over if it dies. PostgreSQL and Kafka get each message
/// exactly once, another broker at the message's QoS, an HTTP server at least once.
///
/// A FIELD is topic, topic.N (a level, from 1), payload, json.NAME, property.NAME, position or time.
/// A SECRET is a name: each node reads QUARTET_SECRET_NAME, or the file NAME in links.secrets.
///
/// Exit codes: 0 added, also if the target cannot be used yet; 1 not added.
///
/// Examples:
///   quartet link add readings --filter 'plant/#' --to postgresql://app@db/plant --password-secret db
///   quartet link add stream --filter 'plant/#' --to kafka://kafka-1,kafka-2 --kafka-topic plant
///   quartet link add cloud --filter 'plant/#' --remote-filter 'orders/#' --to mqtts://hub.example
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// The target; the schemes are postgresql, kafka, kafkas, mqtt, mqtts, http and https
    #[arg(long, value_name = "URL")]
    to: String,

    /// Topic filter of the messages that go to the target; may be repeated
    #[arg(long)]
    filter: Vec<String>,

    /// Replace the definition if the link exists; its waiting messages and its position stay
    #[arg(long)]
    replace: bool,

    /// Most messages in one transaction or request; by default 4096, for PostgreSQL 512, for HTTP 100
    #[arg(long, value_name = "COUNT")]
    batch: Option<u16>,

    /// PostgreSQL: TABLE or SCHEMA.TABLE, created if it is missing; by default the link's name
    #[arg(long)]
    table: Option<String>,

    /// PostgreSQL: a further column, as in celsius:numeric=json.temperature; may be repeated
    #[arg(long, value_name = "NAME[:TYPE]=FIELD")]
    column: Vec<String>,

    /// Kafka: the topic, which may have a {FIELD}; by default the link's name
    #[arg(long, value_name = "TEMPLATE")]
    kafka_topic: Option<String>,

    /// Kafka: the key, which chooses the partition; by default {topic}
    #[arg(long, value_name = "TEMPLATE")]
    kafka_key: Option<String>,

    /// MQTT: topic filter of the messages that come from the other broker; may be repeated
    #[arg(long, value_name = "FILTER")]
    remote_filter: Vec<String>,

    /// MQTT: the beginning of topics here, which the other broker does not see
    #[arg(long, value_name = "PREFIX")]
    local_prefix: Option<String>,

    /// MQTT: the beginning of topics there, which this cluster does not see
    #[arg(long, value_name = "PREFIX")]
    remote_prefix: Option<String>,

    /// MQTT: the client id at the other broker; by default the name of the link's stream
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,

    /// HTTP: a header whose value is a secret; may be repeated
    #[arg(long, value_name = "HEADER=SECRET")]
    header_secret: Vec<String>,

    /// The password of the URL's user; for HTTP without a user, a bearer token
    #[arg(long, value_name = "SECRET")]
    password_secret: Option<String>,

    /// The authorities (PEM) for the target's certificate; by default those of the node's machine
    #[arg(long, value_name = "SECRET")]
    authority_secret: Option<String>,

    /// A certificate (PEM) that the link shows to the target
    #[arg(long, value_name = "SECRET")]
    certificate_secret: Option<String>,

    /// The key (PEM) of that certificate
    #[arg(long, value_name = "SECRET")]
    key_secret: Option<String>,

    #[command(flatten)]
    link: NamedLink,
}

/// Returns the text to print.
pub(super) async fn run(arguments: Arguments) -> anyhow::Result<String> {
    let definition = LinkDefinition {
        to: arguments.to,
        filters: arguments.filter,
        batch: arguments.batch,
        table: arguments.table,
        columns: arguments.column,
        kafka_topic: arguments.kafka_topic,
        kafka_key: arguments.kafka_key,
        remote_filters: arguments.remote_filter,
        retired_filters: Vec::new(),
        local_prefix: arguments.local_prefix,
        remote_prefix: arguments.remote_prefix,
        client_id: arguments.client_id,
        header_secrets: arguments.header_secret,
        password_secret: arguments.password_secret,
        authority_secret: arguments.authority_secret,
        certificate_secret: arguments.certificate_secret,
        key_secret: arguments.key_secret,
    }
    .to_json();
    let named = arguments.link;
    // Checked here too, so that a password in the URL does not leave this machine.
    LinkDefinition::from_json(&definition)
        .and_then(|read| LinkPlan::new(&named.name, read))
        .map_err(|why| anyhow!(why))?;
    let reply = named
        .change(if arguments.replace { LinkAction::Replace } else { LinkAction::Add }, definition, false)
        .await?;
    let (mut link, began, members) = (reply.link, Instant::now(), named.flags.target.members().await?);
    while matches!(link.state(), LinkState::Starting | LinkState::Unknown) && began.elapsed() < FIRST_ATTEMPT
    {
        tokio::time::sleep(POLL).await;
        link = named.find(&members).await.unwrap_or(link);
    }
    let state = match link.state() {
        LinkState::Running => format!("and runs on {}", link.node()),
        LinkState::Failing => format!("and keeps its messages while it tries again:\n{}", link.last_error()),
        LinkState::Paused => "and is paused".to_owned(),
        LinkState::Starting | LinkState::Unknown => {
            "and has not reached its target yet; see quartet link list".to_owned()
        }
    };
    let done = if reply.added { "is added" } else { "has this definition" };
    Ok(named.text(&link, format!("the link {} {done}, {state}", link.name)))
}

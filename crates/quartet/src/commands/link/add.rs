//! `quartet link add`: creates or replaces a link, and reports whether it reaches its target.

use std::time::{Duration, Instant};

use clap::{ArgGroup, Args};
use quartet_admin::links::{ChangedLink, LinkAction, LinkState};

use super::NamedLink;
use super::definition::DefinitionFlags;
use crate::commands::plan::{PlanFlags, warn};

/// How long the command waits for the result of the link's first attempt.
const FIRST_ATTEMPT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(50);

/// Add a link, which forwards all messages that match its filters from now on
///
/// One node runs the link, and another takes over if it dies. PostgreSQL and Kafka get each message
/// exactly once, another broker at the message's QoS, an HTTP server at least once.
///
/// A FIELD is topic, topic.N (a level, from 1), payload, json.NAME, property.NAME, client, user,
/// position, time, tenant, tenant_topic, tenant_topic.N, or an expression of jq such as .air["PM2.5"].
/// A TEMPLATE is text with {FIELD}s.
/// A SECRET is a name: each node reads QUARTET_SECRET_NAME, or the file NAME in links.secrets.
///
/// Exit codes: 0 added, even if the target cannot be used yet; 1 not added.
///
/// Examples:
///   quartet link add readings --filter 'plant/#' --to postgresql://app@db/plant --password-secret db
///   quartet link add past --stream plant --since 2d --filter '#' --to postgresql://app@db/plant
///   quartet link add events --filter 'plant/#' --to kafka://kafka-1,kafka-2 --kafka-topic plant
///   quartet link add cloud --filter 'plant/#' --remote-filter 'orders/#' --to mqtts://hub.example
///   quartet link add hot --filter 'plant/#' --where '.celsius > 90' --to local:// --topic 'alarms/{topic.2}'
///   quartet link add orders --from kafka://kafka-1 --topic 'orders/{key}'
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, group = ArgGroup::new("where_to").args(["to", "from"]).required(true))]
pub(crate) struct Arguments {
    /// Replace the whole definition if the link exists; its queued messages and its position are kept
    #[arg(long)]
    replace: bool,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    definition: DefinitionFlags,

    #[command(flatten)]
    link: NamedLink,
}

/// Adds the link, waits for the result of its first connection attempt, and prints that.
pub(super) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let named = arguments.link;
    let definition = arguments.definition.checked(&named.name)?.to_json();
    let reply = named
        .change(
            if arguments.replace { LinkAction::Replace } else { LinkAction::Add },
            definition,
            arguments.plan,
        )
        .await?;
    first_attempt(&named, reply).await
}

pub(super) async fn first_attempt(named: &NamedLink, reply: ChangedLink) -> anyhow::Result<()> {
    let (mut link, began, members) = (reply.link, Instant::now(), named.target.members().await?);
    while matches!(link.state(), LinkState::Starting | LinkState::Unknown) && began.elapsed() < FIRST_ATTEMPT
    {
        tokio::time::sleep(POLL).await;
        link = named.find(&members).await.unwrap_or(link);
    }
    if let Some(warning) = link.last_error.as_ref().filter(|_| link.state() == LinkState::Running) {
        warn(warning);
    }
    if let Some(shortfall) = &link.shortfall {
        warn(shortfall);
    }
    let terms =
        link.terms.as_ref().map(|terms| format!("\nthe other broker grants: {terms}")).unwrap_or_default();
    let state = match link.state() {
        LinkState::Running => format!("and runs on {}", link.node()),
        LinkState::Failing => format!("and keeps its messages while it tries again:\n{}", link.last_error()),
        LinkState::Paused => "and is paused".to_owned(),
        LinkState::Starting | LinkState::Unknown => {
            "and has not reached its target yet; see quartet link list".to_owned()
        }
    };
    let done = if reply.added { "is added" } else { "has this definition" };
    named.print(&link, format!("the link {} {done}, {state}{terms}", link.name))
}

//! `quartet link test`: checks a link's target, and shows what the link would send for a sample message, without writing anything.

use std::process::ExitCode;

use clap::Args;
use quartet_admin::links::{LinkTest, LinkTested, TestLink};
use quartet_link::LinkDefinition;
use serde_json::{Value, json};

use super::NamedLink;
use super::definition::{DefinitionFlags, check};
use crate::commands::table::escaped;

/// Check a link's target, and show what a message would become; nothing is written
///
/// With --to or --from, the flags define the whole link, which need not exist. Otherwise they override the
/// options of the existing link for this test. One of the nodes connects to the target, using that node's
/// secrets.
///
/// Exit codes: 0 the target works, and the message would not become a dead letter; 1 otherwise.
///
/// Examples:
///   quartet link test readings
///   quartet link test readings -t plant/press-7 -m '{"celsius": 71.5}' --where '.celsius > 70'
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// The topic of the message; with --from, the topic of the record in Kafka
    #[arg(short = 't', long, value_name = "TOPIC")]
    message_topic: Option<String>,

    /// The payload of the message
    #[arg(short = 'm', long, value_name = "TEXT", requires = "message_topic", allow_hyphen_values = true)]
    message: Option<String>,

    /// A user property of the message; may be repeated
    #[arg(long, value_name = "NAME=VALUE", requires = "message_topic")]
    message_property: Vec<String>,

    /// The client id of the message's publisher
    #[arg(long, value_name = "ID", requires = "message_topic")]
    message_client: Option<String>,

    /// The user of the message's publisher
    #[arg(long, value_name = "USER", requires = "message_topic")]
    message_user: Option<String>,

    /// Log in even if that sends a secret to another machine without TLS
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    definition: DefinitionFlags,

    #[command(flatten)]
    link: NamedLink,
}

pub(super) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let (named, given) = (arguments.link, arguments.definition.into_definition());
    let definition = match given.fields() {
        fields if fields.is_empty() => None,
        fields if fields.contains_key("to") || fields.contains_key("from") => Some(given),
        fields => {
            let stored = named.find(&named.target.members().await?).await?.definition;
            let mut all = LinkDefinition::from_json(&stored).map_err(anyhow::Error::msg)?.fields();
            all.extend(fields);
            Some(serde_json::from_value(all.into())?)
        }
    };
    let definition = definition
        .map(|definition| check(&named.name, definition))
        .transpose()?
        .map(|definition| definition.fields().into());
    let properties: Vec<_> =
        arguments.message_property.iter().map(|pair| pair.split_once('=').unwrap_or((pair, ""))).collect();
    let payload = arguments.message.unwrap_or_default();
    let message = arguments
        .message_topic
        .map(|topic| json!({ "topic": topic, "payload": payload, "properties": { "user": properties } }));
    let has_message = message.is_some();
    let body = LinkTest {
        definition,
        message,
        client_id: arguments.message_client,
        user: arguments.message_user,
        force: arguments.force,
    };
    let tested = named.ask(TestLink { name: named.name.clone(), body }).await?;
    let code =
        if tested.target_works && tested.refused.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    named.print(&tested, describe(&tested, has_message))?;
    Ok(code)
}

fn describe(tested: &LinkTested, has_message: bool) -> String {
    let target = format!(
        "target   {}: {}\n",
        if tested.target_works { "works" } else { "fails" },
        escaped(&tested.target)
    );
    let message = match (&tested.refused, &tested.outputs[..]) {
        _ if !has_message => return target,
        _ if !tested.matches_filters => "matches no filter of the link".to_owned(),
        (Some(why), _) => format!("would become a dead letter: {}", escaped(why)),
        (None, []) => "is left out by --where, --each or --body".to_owned(),
        (None, outputs) => {
            format!("becomes\n{}", outputs.iter().map(Value::to_string).collect::<Vec<_>>().join("\n"))
        }
    };
    format!("{target}message  {message}")
}

//! `quartet rr`: an MQTT client that publishes a request and prints the response, with the flags of `mosquitto_rr`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{anyhow, bail};
use clap::{ArgGroup, Args};
use quartet_client::Error;
use quartet_client::subscriber::{self, AfterMessage, SubscribeOptions};
use quartet_packet::{Publish, PublishProperties, PublishProperty, QoS, Topic, TopicFilter};

use super::connect_flags::{ConnectFlags, parse_qos, parse_topic, reporter};
use super::dialect::{Dialect, TimedOut, wrong_usage};
use super::publish::payload;
use super::subscribe::{EXPIRY_OF_OTHERS, Interruption, Printer, interruption};

/// Publish a request, and print its response
///
/// The command subscribes to the topic of -e, publishes the request, and exits after the first message on
/// that topic. With MQTT 5.0 the request names that topic as its response topic.
///
/// It takes the flags of mosquitto_rr. When run through a symlink of that name, it also uses that program's
/// defaults and exit codes (docs/pub-sub-reference.md).
///
/// Exit codes: 0 the response has come; 1 it has not.
///
/// Examples:
///   quartet rr -t ovens/7/ask -e desks/3/answer -m temperature -W 5
///   quartet rr -t ovens/7/ask -e desks/3/answer -f request.json -q 1 -F %J
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, disable_help_flag = true, args_override_self = true)]
#[command(group(ArgGroup::new("payload").required(true).args(["message", "null", "file", "stdin_file"])))]
pub(crate) struct Arguments {
    /// Topic of the request
    #[arg(short, long, value_name = "TOPIC", value_parser = parse_topic, required_unless_present = "url")]
    topic: Option<Topic>,

    /// Topic of the response
    #[arg(short = 'e', long, value_name = "TOPIC", value_parser = parse_topic)]
    response_topic: Topic,

    /// Payload of the request
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    message: Option<OsString>,

    /// Publish all of standard input as the request
    #[arg(short, long)]
    stdin_file: bool,

    /// Publish an empty payload
    #[arg(short, long, alias = "null-message")]
    null: bool,

    /// Publish the content of this file; - is standard input
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,

    /// Quality of service of the request, and the maximum for the response: 0, 1 or 2
    #[arg(short, long, value_name = "QOS", default_value = "0", value_parser = parse_qos)]
    qos: QoS,

    /// Ignore retained messages on the response topic
    #[arg(short = 'R', long)]
    skip_retained: bool,

    /// Give up after this number of seconds
    #[arg(short = 'W', long, value_name = "SECONDS", value_parser = quartet_units::parse_seconds::<u32>)]
    wait: Option<u32>,

    #[command(flatten)]
    printer: Printer,

    /// Ignored; accepted for compatibility with mosquitto_rr
    #[arg(short = 'M', hide = true)]
    max_inflight: Option<u16>,

    #[command(flatten)]
    connect: ConnectFlags,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    run_as(arguments, Dialect::Quartet).await
}

pub(super) async fn run_as(mut arguments: Arguments, dialect: Dialect) -> anyhow::Result<ExitCode> {
    arguments.connect = arguments.connect.preferring_v5();
    let exit_style = arguments.connect.exit_style(dialect);
    exit_style.exit_code(request(arguments, dialect).await)
}

async fn request(arguments: Arguments, dialect: Dialect) -> anyhow::Result<()> {
    let mut plan = arguments.connect.plan("rr", &["publish", "subscribe"], dialect)?;
    plan.options.extras.asks_for_refusals = true;
    let topic = match &plan.topic {
        Some(topic) => parse_topic(topic).map_err(|why| wrong_usage(format!("-L: {why}")))?,
        None => {
            arguments.topic.ok_or_else(|| wrong_usage("-L has no topic; add /TOPIC to it, or give -t"))?
        }
    };
    let filter = TopicFilter::try_from(arguments.response_topic.as_str())
        .map_err(|why| wrong_usage(format!("-e: {why}")))?;
    let given = &plan.properties.publish.forwarded;
    if given.iter().any(|property| matches!(property, PublishProperty::ResponseTopic(_))) {
        return Err(wrong_usage("-e names the response topic; leave out -D publish response-topic"));
    }
    let properties = PublishProperties::new(
        given.iter().chain([PublishProperty::ResponseTopic(arguments.response_topic)]),
    )?;
    let request = Publish {
        qos: arguments.qos,
        message_expiry: plan.properties.publish.expiry,
        topic_alias: plan.properties.topic_alias,
        properties,
        ..Publish::new(topic, payload(arguments.message, arguments.file, arguments.stdin_file)?)
    };
    let subscribe = SubscribeOptions {
        filters: vec![filter],
        qos: arguments.qos,
        persistent: plan.persistent,
        session_expiry: plan.session_expiry.unwrap_or(EXPIRY_OF_OTHERS),
        identifier: plan.properties.subscription_identifier,
        subscribe_properties: plan.properties.subscribe,
        request: Some(request),
        ..SubscribeOptions::default()
    };
    let mut is_answered = false;
    let mut hear = |publish: &Publish| {
        if arguments.skip_retained && publish.retain {
            return Ok(AfterMessage::Continue);
        }
        is_answered = true;
        arguments.printer.print(publish, dialect, plan.quiet).map(|()| AfterMessage::Stop)
    };
    let (interruption, mut timed_out) = (interruption(arguments.wait)?, false);
    let stop = async { timed_out = interruption.await == Interruption::TimeIsOver };
    match subscriber::run(&plan.options, &subscribe, &mut hear, &mut reporter(plan.quiet), stop).await {
        // A denial is a failure even when running as `mosquitto_rr`, because a script would mistake exit code 0 for an empty response.
        Err(Error::Denied(refusal)) => Err(anyhow!(refusal)),
        Err(error) => Err(error.into()),
        Ok(()) if is_answered => Ok(()),
        Ok(()) if timed_out && dialect == Dialect::Mosquitto => Err(TimedOut.into()),
        Ok(()) if timed_out => bail!("-W passed, and no response has come"),
        Ok(()) => bail!("interrupted before a response came"),
    }
}

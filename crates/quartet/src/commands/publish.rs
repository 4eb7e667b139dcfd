//! `quartet pub`: an MQTT client that publishes messages, with the flags of `mosquitto_pub`.

use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, stdin};
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use clap::{ArgGroup, Args};
use quartet_client::publisher::{self, PublishOptions};
use quartet_client::{Feature, Keys};
use quartet_packet::{Publish, QoS, Topic};
use tokio::sync::mpsc;

use super::connect_flags::{ConnectFlags, parse_qos, parse_topic, reporter};
use super::dialect::{Dialect, wrong_usage};
use crate::input_file::SizeLimit;

/// Publish messages, and wait until the broker has acknowledged them
///
/// At QoS 1 and 2 the command survives a lost connection: it reconnects, to any node, and continues the
/// handshake.
///
/// It takes the flags of mosquitto_pub. When run through a symlink of that name, it also uses that program's
/// defaults and exit codes (docs/pub-sub-reference.md).
///
/// Exit codes: 0 all messages were acknowledged; 1 some were refused, or there
/// is no connection.
///
/// Examples:
///   quartet pub -t demo/hello -m hello -q 2
///   seq 1000 | quartet pub -t demo/numbers -l -q 2 -V 311
///   quartet pub -L mqtts://localhost/demo/hello --cafile ca.pem -m hello
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, disable_help_flag = true, args_override_self = true)]
#[command(group(ArgGroup::new("payload").required(true).args(["message", "lines", "null", "file", "stdin_file"])))]
pub(crate) struct Arguments {
    /// Topic to publish to
    #[arg(short, long, value_name = "TOPIC", value_parser = parse_topic, required_unless_present = "url")]
    topic: Option<Topic>,

    /// Payload of the message
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    message: Option<OsString>,

    /// Publish each line of standard input as a message, without its line end
    #[arg(short, long, alias = "stdin-line")]
    lines: bool,

    /// Publish all of standard input as one message
    #[arg(short, long)]
    stdin_file: bool,

    /// Publish an empty payload
    #[arg(short, long, alias = "null-message")]
    null: bool,

    /// Publish the content of this file; - is standard input
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,

    /// Quality of service: 0 at most once, 1 at least once, 2 exactly once
    #[arg(short, long, value_name = "QOS", default_value = "0", value_parser = parse_qos)]
    qos: QoS,

    /// Retain the message: the broker keeps the last one of each topic for later subscribers
    #[arg(short, long)]
    retain: bool,

    /// Publish the message this number of times; no effect with -l
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    repeat: u64,

    /// Seconds between the messages of --repeat, such as 0.5
    #[arg(long, value_name = "SECONDS", default_value = "0", value_parser = parse_delay)]
    repeat_delay: Duration,

    /// Publish the message only if no earlier one on this topic had this key. With -l or --repeat, the keys are KEY-1, KEY-2 and so on. MQTT 5.0 only
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,

    /// With -l: maximum number of messages in flight; 0 is as many as the broker allows [default: 100]
    #[arg(short = 'M', long, value_name = "COUNT")]
    max_inflight: Option<u16>,

    #[command(flatten)]
    connect: ConnectFlags,
}

/// How many lines of standard input may be buffered while the publisher waits for acknowledgements.
const READ_AHEAD: usize = 64;

/// Largest line or file, in bytes. MQTT packets cannot be larger.
const LONGEST: SizeLimit = SizeLimit { largest: 256 << 20, memory_per_byte: 4 };

/// The default for messages in flight (`-M`) in `mosquitto_pub`. The Mosquitto broker accepts no more, and cannot announce that before MQTT
/// 5.0.
const WINDOW_OF_MOSQUITTO: usize = 20;

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    run_as(arguments, Dialect::Quartet).await
}

pub(super) async fn run_as(arguments: Arguments, dialect: Dialect) -> anyhow::Result<ExitCode> {
    let exit_style = arguments.connect.exit_style(dialect);
    exit_style.exit_code(publish(arguments, dialect).await)
}

async fn publish(arguments: Arguments, dialect: Dialect) -> anyhow::Result<()> {
    let mut plan = arguments.connect.plan("pub", &["publish"], dialect)?;
    let topic = match &plan.topic {
        Some(topic) => parse_topic(topic).map_err(|why| wrong_usage(format!("-L: {why}")))?,
        None => {
            arguments.topic.ok_or_else(|| wrong_usage("-L has no topic; add /TOPIC to it, or give -t"))?
        }
    };
    let mut options = PublishOptions::new(Publish {
        qos: arguments.qos,
        retain: arguments.retain,
        message_expiry: plan.properties.publish.expiry,
        topic_alias: plan.properties.topic_alias,
        properties: plan.properties.publish.forwarded,
        ..Publish::new(topic, Bytes::new())
    });
    options.keys = arguments
        .idempotency_key
        .map(|text| Keys { text, is_numbered: arguments.lines || arguments.repeat > 1 });
    if let Some(keys) = &options.keys {
        if arguments.qos == QoS::AtMostOnce {
            return Err(wrong_usage("--idempotency-key needs -q 1 or -q 2"));
        }
        // Only an MQTT 5.0 CONNACK can confirm that the broker supports idempotency keys. Before 5.0 the key goes into the topic, so a
        // broker without support would publish where nobody reads.
        if !plan.options.version.is_v5() {
            return Err(wrong_usage("--idempotency-key needs MQTT 5.0: add -V 5"));
        }
        if keys.text.is_empty()
            || keys.apply(options.message.clone(), u64::MAX, plan.options.version).is_none()
        {
            return Err(wrong_usage("--idempotency-key is empty or too long"));
        }
        plan.options.extras.feature = Some(Feature::IdempotencyKeys);
    }
    options.persistent = plan.persistent;
    options.session_expiry = plan.session_expiry.unwrap_or(options.session_expiry);
    options.confirms = dialect == Dialect::Quartet;
    // `mosquitto_pub` exits with 0 after a refusal, so a script would lose the message unawares. It waits instead.
    plan.options.extras.asks_for_refusals = dialect == Dialect::Quartet;
    let (sender, payloads) = mpsc::channel(READ_AHEAD);
    if arguments.lines {
        options.window = match arguments.max_inflight {
            Some(0) => u16::MAX.into(),
            Some(most) => most.into(),
            None if dialect == Dialect::Mosquitto => WINDOW_OF_MOSQUITTO,
            None => options.window,
        };
        // Read stdin on a separate thread, because the read blocks and the process must be able to exit meanwhile.
        std::thread::spawn(move || read_lines(&sender));
    } else {
        let payload = payload(arguments.message, arguments.file, arguments.stdin_file)?;
        (options.window, options.pause) = (1, arguments.repeat_delay);
        tokio::spawn(repeat(payload, arguments.repeat, sender));
    }
    Ok(publisher::run(&plan.options, &options, payloads, &mut reporter(plan.quiet)).await?)
}

/// The payload of `-m`, `-f` or `-s`; without them it is empty.
pub(super) fn payload(
    message: Option<OsString>,
    file: Option<PathBuf>,
    stdin_file: bool,
) -> anyhow::Result<Bytes> {
    let payload = match (message, file) {
        (Some(text), _) => Bytes::from(text.into_vec()),
        (None, Some(file)) => read_file(&file)?,
        (None, None) if stdin_file => read_file(Path::new("-"))?,
        (None, None) => Bytes::new(),
    };
    // Reject empty input: it may come from a failed command earlier in the pipeline, and would delete a retained message.
    ensure!(!stdin_file || !payload.is_empty(), "standard input is empty; -n publishes an empty message");
    Ok(payload)
}

async fn repeat(payload: Bytes, times: u64, sender: mpsc::Sender<std::io::Result<Bytes>>) {
    for _ in 0..times {
        if sender.send(Ok(payload.clone())).await.is_err() {
            return;
        }
    }
}

/// Parses `--repeat-delay`. A number without a unit is seconds and may have a fraction, as in `mosquitto_pub`.
fn parse_delay(text: &str) -> Result<Duration, &'static str> {
    let bare = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let delay = bare.or_else(|| quartet_units::parse_duration(text).ok());
    delay
        .filter(|delay| *delay <= Duration::from_secs(u32::MAX.into()))
        .ok_or("expected seconds or a time, such as 2, 0.5 or 500ms")
}

fn read_lines(sender: &mpsc::Sender<std::io::Result<Bytes>>) {
    let mut input = BufReader::new(stdin());
    let longest = LONGEST.here();
    loop {
        let mut line = Vec::new();
        let item = match (&mut input).take(longest + 1).read_until(b'\n', &mut line) {
            Ok(0) => return,
            Ok(length) if length as u64 > longest => {
                Err(std::io::Error::other(format!("a line is too long: {}", LONGEST.excess())))
            }
            Ok(_) => {
                if line.last() == Some(&b'\n') {
                    line.pop();
                }
                Ok(Bytes::from(line))
            }
            Err(error) => Err(error),
        };
        let failed = item.is_err();
        if sender.blocking_send(item).is_err() || failed {
            return;
        }
    }
}

fn read_file(path: &Path) -> anyhow::Result<Bytes> {
    let payload = if path.as_os_str() == "-" {
        quartet_text_file::read_at_most(stdin(), 0, LONGEST.here())
    } else {
        File::open(path)
            .and_then(|file| quartet_text_file::read_at_most(&file, file.metadata()?.len(), LONGEST.here()))
    };
    let Some(payload) = payload.with_context(|| format!("{}: it cannot be read", path.display()))? else {
        let why = match LONGEST.here() == LONGEST.largest {
            true => "it is larger than an MQTT packet may be (256 MiB)".to_owned(),
            false => LONGEST.excess(),
        };
        return Err(anyhow!("{}: {why}; publish it in parts", path.display()));
    };
    Ok(Bytes::from(payload))
}

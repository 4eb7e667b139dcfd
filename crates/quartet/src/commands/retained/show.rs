//! `quartet retained show`: prints the payload of one topic's retained message.

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use anyhow::{anyhow, ensure};
use clap::Args;
use quartet_admin::Error;
use quartet_admin::retained::GetRetained;
use quartet_link::message_json::MessageJson;
use serde_json::json;

use crate::commands::table::escaped;
use crate::commands::target::Target;

/// Print the payload of a retained message
///
/// A file or pipe gets the exact bytes. On a terminal, control characters are escaped.
///
/// Exit codes: 0 printed; 1 the topic has none, it has more than 2 MiB, or no node answers.
///
/// Examples:
///   quartet retained show building/1/door
///   quartet retained show building/1/door --json
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, mut_arg("json", |flag| flag.help("Print only JSON on standard output, with QoS, properties, and when and by whom it was set")))]
pub(crate) struct Arguments {
    /// Topic, without wildcards
    #[arg(value_name = "TOPIC")]
    topic: String,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let member = arguments.target.newest().await?;
    let reply = member.address.ask(GetRetained { topic: arguments.topic }).await;
    let reply = reply.map_err(|error| match error {
        Error::Absent(why) => anyhow!("{why}; see quartet retained list"),
        _ => member.describe(error),
    })?;
    let payload =
        serde_json::from_str::<MessageJson>(&reply.message)?.take_payload().map_err(anyhow::Error::msg)?;
    ensure!(
        payload.len() as u64 == reply.payload_bytes,
        "it has {} bytes; read it with quartet sub",
        reply.payload_bytes
    );
    let mut out = std::io::stdout().lock();
    if arguments.target.output.json {
        writeln!(out, "{}", json!(reply))?;
    } else if out.is_terminal() {
        String::from_utf8_lossy(&payload).lines().try_for_each(|line| writeln!(out, "{}", escaped(line)))?;
    } else {
        out.write_all(&payload)?;
    }
    out.flush()?;
    Ok(ExitCode::SUCCESS)
}

//! `quartet trace`: prints the packets of one client live, whichever node it is connected to.

use std::io::Write;
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use futures::StreamExt;
use futures::stream::select_all;
use quartet_admin::exchanges::TraceLine;
use quartet_admin::sessions::TraceHere;
use quartet_units::words;
use quartet_units::{Span, parse_span};

use super::calendar::time_of_day;
use super::style::FAINT;
use super::target::Target;

/// Watch the packets of one client, whichever node it is connected to
///
/// Each packet is a line: ← from the client, → to the client. A line with · shows another event, such as a
/// denied or dropped message. Payloads are not shown, nor packets that have no meaning for the cluster, such
/// as PINGREQ.
///
/// Exit codes: 0 ended by --for; 1 no node answers.
///
/// Examples:
///   quartet trace alice
///   quartet trace alice --for 1min --address 10.0.0.1:2884
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, mut_arg("json", |flag| flag.help("Print only JSON on standard output, one object for each line")))]
pub(crate) struct Arguments {
    /// Client id; the client need not be connected yet
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    #[command(flatten)]
    target: Target,

    /// End after this time, such as 30s or 5min [default: until Ctrl-C]
    #[arg(long = "for", value_name = "TIME", value_parser = parse_span)]
    span: Option<Span>,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let members = arguments.target.members().await?;
    let mut streams = Vec::new();
    for member in &members {
        match member.ask(TraceHere { client_id: arguments.client_id.clone() }).await {
            Ok(lines) => streams.push(lines.map(|line| (member.name.clone(), line)).boxed()),
            Err(error) => writeln!(anstream::stderr(), "{error}")?,
        }
    }
    if streams.is_empty() {
        bail!("no node answers");
    }
    let nodes = words::count(u64::try_from(streams.len()).unwrap_or(u64::MAX), "node");
    writeln!(anstream::stderr(), "{FAINT}watching {:?} on {nodes}{FAINT:#}", arguments.client_id)?;
    let mut lines = select_all(streams);
    let print = async {
        while let Some((node, line)) = lines.next().await {
            // A node's trace stream fails when that node stops. Keep reading the streams of the other nodes.
            let Ok(line) = line else { continue };
            arguments.target.output.print_line(&TraceLine { node, packet: line }, in_words)?;
        }
        anyhow::Ok(())
    };
    match arguments.span {
        Some(span) => tokio::time::timeout(span.0, print).await.unwrap_or(Ok(()))?,
        None => print.await?,
    }
    Ok(ExitCode::SUCCESS)
}

fn in_words(TraceLine { node, packet }: &TraceLine) -> String {
    let line = format!("{FAINT}{} {node}{FAINT:#}  {}", time_of_day(packet.at), packet.text);
    if packet.left_out == 0 {
        return line;
    }
    format!("{FAINT}{} left out{FAINT:#}\n{line}", words::count(packet.left_out, "line"))
}

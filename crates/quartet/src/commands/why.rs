//! `quartet why`: explains why a client is not connected, or does not get a message.

use std::fmt::Write;
use std::process::ExitCode;

use clap::Args;
use quartet_admin::why::{ExplainClient, Finding, FindingLevel};

use super::style::{BAD, GOOD, WARNING};
use super::table::escaped;
use super::target::Target;
use super::terminal;

/// Width in characters of the label ("fine", "note" or "problem") in front of each finding.
const INDENT: usize = 9;

/// Explain why a client is not connected, or does not get a message
///
/// The command shows why the client was last disconnected, what it was refused, whether a subscription
/// matches, which ACL rule decides, what is queued for it, and what it has missed. It works after the fact,
/// even for a client without a session. Each node remembers about 15,000 clients until that node stops.
///
/// Exit codes: 0 there is an answer; 1 no node answers.
///
/// Examples:
///   quartet why press-7
///   quartet why press-7 presses/press-7/command
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Client id, or the name of a user
    #[arg(value_name = "CLIENT_ID")]
    client_id: String,

    /// A topic that the client should receive or publish to
    #[arg(value_name = "TOPIC")]
    topic: Option<String>,

    /// Treat the argument as a user name, even if a client has that id
    #[arg(long)]
    user: bool,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { client_id, topic, user, target } = arguments;
    let answer =
        target.ask(ExplainClient { client_id, is_user: user, topic: topic.unwrap_or_default() }).await?;
    let mut out = String::new();
    let width = terminal::width().map_or(usize::MAX, |width| width.saturating_sub(INDENT).max(INDENT));
    for Finding { level, text } in &answer.findings {
        let (style, word) = match level {
            FindingLevel::Fine => (GOOD, "fine"),
            FindingLevel::Note => (WARNING, "note"),
            FindingLevel::Problem => (BAD, "problem"),
        };
        let lines = terminal::wrap(&escaped(text), width).join(&format!("\n{:INDENT$}", ""));
        writeln!(out, "{style}{word:INDENT$}{style:#}{lines}")?;
    }
    target.print(&answer, |_| out)
}

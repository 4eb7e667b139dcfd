//! `quartet client limit`: sets how fast one client, or each client of one user, may publish.

use std::process::ExitCode;

use clap::{ArgGroup, Args};
use quartet_admin::backlog::{ChangeQueueRule, Holder, RuleValues};

use crate::commands::plan::PlanFlags;
use crate::commands::target::Target;

/// Limit how fast one client, or each client of one user, may publish
///
/// It applies at once, also to open connections. A faster client is read more slowly.
/// The rate of a client id overrides that of its user, which overrides the node's
/// publishes_per_second. `quartet backlog limits` lists the rates.
///
/// Exit codes: 0 the rate is in force; 1 refused, or no node answers.
///
/// Examples:
///   quartet client limit press-7 --rate 10
///   quartet client limit --user backend --rate unlimited
///   quartet client limit press-7 --rate default
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, group(ArgGroup::new("whose").required(true)))]
pub(crate) struct Arguments {
    /// Client id
    #[arg(value_name = "CLIENT_ID", group = "whose")]
    client_id: Option<String>,

    /// Each connection of this user
    #[arg(long, value_name = "NAME", group = "whose")]
    user: Option<String>,

    /// Messages per second; `unlimited` also lifts the node's limits, and `default` removes the rate
    #[arg(long, value_name = "COUNT")]
    rate: String,

    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(
    Arguments { client_id, user, rate, plan, target }: Arguments,
) -> anyhow::Result<ExitCode> {
    let (holder, who) = if user.is_some() {
        (Holder::User, "each connection of the user")
    } else {
        (Holder::Session, "the client")
    };
    let name = user.or(client_id).unwrap_or_default();
    let body = RuleValues { rate: Some(rate), ..RuleValues::default() };
    let rule = plan.ask(&target, ChangeQueueRule { holder, name, body }).await?;
    target.print(&rule, |rule| match &rule.values.rate {
        Some(rate) => format!("{who} {:?} may publish {rate} messages per second", rule.name),
        None => format!("{who} {:?} has no rate of its own", rule.name),
    })
}

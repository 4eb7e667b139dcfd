//! `quartet backlog limit`, `limits` and `reset`: set, list and remove the queue limits of single users, sessions, links and work queues.

use clap::Args;
use quartet_admin::backlog::{
    ChangeQueueRule, Holder, ListQueueRules, QueueRule, RemoveQueueRule, RuleValues,
};
use quartet_admin::name_of;

use crate::commands::plan::PlanFlags;
use crate::commands::table::{Align, Cell, Table};
use crate::commands::target::{Target, ask_member};

/// Set limits for the queues of one user, or for the queue of one session, link or work queue
///
/// Limits that you do not name are unchanged, and the value `default` removes a limit. A session's limits
/// override its user's, which override the cluster settings. A user's message and byte limits apply to all
/// its sessions together. A session's limits may be set before the session exists, and outlive it. A link's
/// limits are removed with the link.
///
/// Exit codes: 0 the limits are in force; 1 refused, or no node answers.
///
/// Examples:
///   quartet backlog limit --session dashboard --messages 1000 --when-full drop-oldest
///   quartet backlog limit --user sensors --bytes 10GiB --age 7d
///   quartet backlog limit --link readings --bytes unlimited --when-full keep
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Change {
    #[command(flatten)]
    whose: Whose,

    #[command(flatten)]
    values: Values,
    #[command(flatten)]
    plan: PlanFlags,

    #[command(flatten)]
    target: Target,
}

/// List the limits that are set for individual users, sessions and links
///
/// `quartet settings` shows the cluster-wide limits, and `quartet client show` the limits that apply to a client.
///
/// Exit codes: 0 listed; 1 no node answers.
///
/// Examples:
///   quartet backlog limits
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct List {
    #[command(flatten)]
    target: Target,
}

/// Remove all limits of one user, session or link, so that the cluster settings apply to it
///
/// Exit codes: 0 removed; 1 it had none, or no node answers.
///
/// Examples:
///   quartet backlog reset --session dashboard
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Remove {
    #[command(flatten)]
    whose: Whose,
    #[command(flatten)]
    plan: PlanFlags,
    #[command(flatten)]
    target: Target,
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
struct Whose {
    /// The queues of this user's sessions
    #[arg(long, value_name = "NAME")]
    user: Option<String>,

    /// The queue of this client id
    #[arg(long, value_name = "ID")]
    session: Option<String>,

    /// The queue of this link
    #[arg(long, value_name = "NAME")]
    link: Option<String>,
    /// This work queue
    #[arg(long, value_name = "NAME")]
    queue: Option<String>,
}

/// The node parses these values, so that the API has the same spellings and errors.
#[derive(Args, Debug)]
#[group(required = true, multiple = true)]
struct Values {
    /// Maximum number of queued messages, or `unlimited`
    #[arg(long, value_name = "N")]
    messages: Option<String>,

    /// Maximum total size of the queued messages, such as 10GiB, or `unlimited`
    #[arg(long, value_name = "SIZE")]
    bytes: Option<String>,

    /// Time after which newly queued messages expire, such as 7d, or `never`
    #[arg(long, value_name = "SPAN")]
    age: Option<String>,

    /// What happens at a limit: keep (publishers wait), drop-newest or drop-oldest
    #[arg(long, value_name = "RULE")]
    when_full: Option<String>,
}

pub(super) async fn change(Change { whose, values, plan, target }: Change) -> anyhow::Result<()> {
    let (holder, name) = whose.named();
    let Values { messages, bytes, age, when_full } = values;
    let body = RuleValues { messages, bytes, age, when_full, rate: None };
    let rule = plan.show(
        ask_member(&target.newest().await?, plan.of(ChangeQueueRule { holder, name, body })).await?,
        target.output,
    )?;
    Ok(target.output.print(&rule, |rule| table(std::slice::from_ref(rule)))?)
}

pub(super) async fn list(List { target }: List) -> anyhow::Result<()> {
    let rules = ask_member(&target.newest().await?, ListQueueRules {}).await?;
    let none = "no user, session or link has limits of its own; quartet settings shows those of the cluster";
    Ok(target.output.print(&rules, |rules| {
        if rules.limits.is_empty() { none.to_owned() } else { table(&rules.limits) }
    })?)
}

pub(super) async fn remove(Remove { whose, plan, target }: Remove) -> anyhow::Result<()> {
    let (holder, name) = whose.named();
    let rule = plan.show(
        ask_member(&target.newest().await?, plan.of(RemoveQueueRule { holder, name })).await?,
        target.output,
    )?;
    Ok(target
        .output
        .print(&rule, |rule| format!("the limits of the {} {:?} are removed", name_of(holder), rule.name))?)
}

impl Whose {
    fn named(self) -> (Holder, String) {
        if let Some(name) = self.queue {
            return (Holder::Queue, name);
        }
        match (self.user, self.link) {
            (Some(name), _) => (Holder::User, name),
            (None, Some(name)) => (Holder::Link, name),
            (None, None) => (Holder::Session, self.session.unwrap_or_default()),
        }
    }
}

fn table(rules: &[QueueRule]) -> String {
    let columns = [
        ("for", Align::Left),
        ("name", Align::Left),
        ("messages", Align::Right),
        ("bytes", Align::Right),
        ("age", Align::Right),
        ("when full", Align::Left),
        ("rate", Align::Right),
    ];
    let has_rates = rules.iter().any(|rule| rule.values.rate.is_some());
    let shown = if has_rates { columns.len() } else { columns.len() - 1 };
    let mut table = Table::new(&columns[..shown]);
    for QueueRule { holder, name, values: RuleValues { messages, bytes, age, when_full, rate } } in rules {
        let values =
            [messages, bytes, age, when_full, rate].map(|value| Cell::plain(value.as_deref().unwrap_or("-")));
        table.row(
            [Cell::plain(name_of(holder)), Cell::plain(name)].into_iter().chain(values).take(shown).collect(),
        );
    }
    table.to_string()
}

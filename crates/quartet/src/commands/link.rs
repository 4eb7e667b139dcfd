//! The subcommands of `quartet link`, which manage the links that forward messages to and from other systems.

mod add;
mod change;
mod definition;
mod describe;
mod refused;
mod test;

use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Subcommand};
use quartet_admin::links::{
    AskRebirth, ChangeLink, ChangedLink, DismissLosses, Link, LinkAction, Links, LinksHere, RenameLink,
    SkipMessages,
};
use quartet_admin::members::{self, Member};
use quartet_admin::{Operation, everywhere};
use serde::Serialize;

use super::plan::PlanFlags;
use crate::commands::target::{Target, ask_member};

/// Forward messages to PostgreSQL, Kafka, an HTTP server, another broker or other topics.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Add(Box<add::Arguments>),
    Change(Box<change::Arguments>),
    /// Rename a link; it keeps its messages, its position and its keys
    ///
    /// Towards its target, the link keeps using its original name, for example in keys and in its client id.
    ///
    /// Examples:
    ///   quartet link rename readings plant-readings
    #[command(verbatim_doc_comment)]
    Rename {
        #[command(flatten)]
        link: NamedLink,
        /// The new name
        new_name: String,
        #[command(flatten)]
        plan: PlanFlags,
    },
    Test(Box<test::Arguments>),
    /// List the links with their node, position, waiting messages, rate and last error
    ///
    /// Exit codes: 0 listed; 1 no node answers.
    ///
    /// Examples:
    ///   quartet link list
    #[command(verbatim_doc_comment)]
    List(Target),
    /// Show one link with its definition
    ///
    /// Exit codes: 0 shown; 1 there is no such link, or no node answers.
    ///
    /// Examples:
    ///   quartet link show readings --json
    #[command(verbatim_doc_comment)]
    Show(NamedLink),
    /// Pause a link; its messages are queued, within the limits of a session's queue
    ///
    /// Exit codes: 0 paused; 1 there is no such link, or this was not committed.
    ///
    /// Examples:
    ///   quartet link pause readings
    #[command(verbatim_doc_comment)]
    Pause {
        #[command(flatten)]
        link: NamedLink,
        #[command(flatten)]
        plan: PlanFlags,
    },
    /// Resume a paused link
    ///
    /// Exit codes: 0 resumed; 1 there is no such link, or this was not committed.
    ///
    /// Examples:
    ///   quartet link resume readings
    #[command(verbatim_doc_comment)]
    Resume {
        #[command(flatten)]
        link: NamedLink,
        #[command(flatten)]
        plan: PlanFlags,
    },
    Refused(refused::Arguments),
    /// Retry a link's dead letters; they are queued again with new positions
    ///
    /// Exit codes: 0 the messages are queued again; 1 there is no such link, its queue is full, or the plan needs --force.
    ///
    /// Examples:
    ///   quartet link retry readings
    #[command(verbatim_doc_comment)]
    Retry {
        #[command(flatten)]
        link: NamedLink,
        /// Retry only this many dead letters, oldest first
        #[arg(long)]
        count: Option<u64>,
        #[command(flatten)]
        plan: PlanFlags,
    },
    /// Skip the message that blocks a link, and move it to the dead-letter queue
    ///
    /// Exit codes: 0 the message is skipped once the link is connected; 1 no message is queued, or there is no such link.
    ///
    /// Examples:
    ///   quartet link skip readings
    #[command(verbatim_doc_comment)]
    Skip {
        #[command(flatten)]
        link: NamedLink,
        /// Number of positions to skip
        #[arg(long, default_value_t = 1)]
        count: u64,
        /// Skip messages in this tenant's side queue, where the link keeps a failing tenant's messages
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
        #[command(flatten)]
        plan: PlanFlags,
    },
    /// Clear the alarm about messages that a link's target or source has lost
    ///
    /// Exit codes: 0 dismissed, or nothing was lost; 1 there is no such link, or this was not committed.
    ///
    /// Examples:
    ///   quartet link dismiss readings
    #[command(verbatim_doc_comment)]
    Dismiss(NamedLink),
    /// Ask a Sparkplug edge node to resend its birth messages; all links and host applications get them
    ///
    /// Exit codes: 0 the request is published, whether or not the edge node is connected; 1 it is not.
    ///
    /// Examples:
    ///   quartet link rebirth plant/edge-1
    #[command(verbatim_doc_comment)]
    Rebirth {
        /// The group id and the edge node id. For a tenant's edge node, write TENANT/GROUP/NODE
        #[arg(value_name = "GROUP/NODE")]
        edge_node: String,
        #[command(flatten)]
        target: Target,
    },
    /// Remove a link; nothing at its target is changed
    ///
    /// Exit codes: 0 removed; 1 the link still has messages, there is no such link, or this was not committed.
    ///
    /// Examples:
    ///   quartet link remove readings
    #[command(verbatim_doc_comment)]
    Remove {
        #[command(flatten)]
        link: NamedLink,
        #[command(flatten)]
        plan: PlanFlags,
    },
}

#[derive(Args, Debug)]
pub(crate) struct NamedLink {
    /// Name of the link
    name: String,

    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Test(arguments) => return test::run(*arguments).await,
        Command::Refused(arguments) => refused::run(arguments).await,
        Command::Retry { link, count, plan } => refused::retry(&link, count, plan).await,
        Command::Skip { link, count, tenant, plan } => {
            let incoming = if tenant.is_some() {
                "those that it would publish here are deleted; for others "
            } else {
                ""
            };
            let changed = link
                .planned(plan, SkipMessages { name: link.name.clone(), count: Some(count), tenant })
                .await?;
            let messages = quartet_units::words::count(count, "message");
            link.print(
                &changed.link,
                format!("the link {0} skips {messages}; {incoming}see quartet link refused {0}", link.name),
            )
        }
        Command::Dismiss(link) => {
            let changed = link.ask(DismissLosses { name: link.name.clone() }).await?;
            link.print(&changed.link, format!("the losses of the link {} are dismissed", link.name))
        }
        Command::Rebirth { edge_node, target } => {
            let asked = ask_member(&target.newest().await?, AskRebirth { edge_node }).await?;
            Ok(target
                .output
                .print_line(&asked, |asked| format!("the request is published on {}", asked.topic))?)
        }
        Command::Add(arguments) => add::run(*arguments).await,
        Command::Change(arguments) => change::run(*arguments).await,
        Command::Rename { link, new_name, plan } => {
            let changed =
                plan.ask(&link.target, RenameLink { name: link.name.clone(), to: new_name }).await?;
            link.print(&changed.link, format!("the link {} is now {}", link.name, changed.link.name))
        }
        Command::List(target) => {
            let links = Links { links: all(&target.members().await?).await?, ..Links::default() };
            Ok(target.output.print_line(&links, |all| describe::list(&all.links))?)
        }
        Command::Show(link) => {
            let found = link.find(&link.target.members().await?).await?;
            link.print(&found, describe::details(&found))
        }
        Command::Pause { link, plan } => {
            link.act(LinkAction::Pause, plan, "is paused; its messages wait").await
        }
        Command::Resume { link, plan } => link.act(LinkAction::Resume, plan, "continues").await,
        Command::Remove { link, plan } => link.act(LinkAction::Remove, plan, "is removed").await,
    }?;
    Ok(ExitCode::SUCCESS)
}

/// Fetches all links, each with the live status from the node that runs it.
async fn all(members: &[Member]) -> anyhow::Result<Vec<Link>> {
    let member = members::newest_of(members)?;
    let reply = member.ask(LinksHere {}).await?;
    let answering = members.iter().filter(|member| member.status.is_ok());
    let nodes: Vec<_> = answering.map(|member| (member.name.clone(), member.address.clone())).collect();
    Ok(everywhere::links(&nodes, reply.links).await)
}

impl NamedLink {
    async fn find(&self, members: &[Member]) -> anyhow::Result<Link> {
        let found = all(members).await?.into_iter().find(|link| link.name == self.name);
        found.with_context(|| format!("there is no link {:?}; see quartet link list", self.name))
    }

    async fn change(
        &self,
        action: LinkAction,
        definition: String,
        plan: PlanFlags,
    ) -> anyhow::Result<ChangedLink> {
        self.planned(plan, ChangeLink { name: self.name.clone(), action: action.into(), definition }).await
    }

    async fn planned<O: Operation>(&self, plan: PlanFlags, request: O) -> anyhow::Result<O::Answer> {
        plan.show(self.ask(plan.of(request)).await?, self.target.output)
    }

    async fn ask<O: Operation>(&self, request: O) -> anyhow::Result<O::Answer> {
        ask_member(&self.target.newest().await?, request).await
    }

    async fn act(&self, action: LinkAction, plan: PlanFlags, result: &str) -> anyhow::Result<()> {
        let link = self.change(action, String::new(), plan).await?.link;
        self.print(&link, format!("the link {} {result}", self.name))
    }

    fn print(&self, answer: &impl Serialize, text: String) -> anyhow::Result<()> {
        Ok(self.target.output.print_line(answer, |_| text)?)
    }
}
